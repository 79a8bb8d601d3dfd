//! Delivery of messages, monitors and tasks between nodes.
//!
//! | file | contents |
//! |---|---|
//! | `link.rs` | an ordered, windowed byte stream between two nodes, without I/O |
//! | `frame.rs` | the frames of that stream |
//! | `caller.rs` | the deadline and the trace of a call |
//! | `outbox.rs`, `letter.rs` | the messages that wait for a receiver, in order |
//! | `transport.rs`, `peer.rs` | requests to other nodes, and their flow control |
//! | `incoming.rs`, `open_calls.rs`, `endpoint.rs`, `task.rs` | requests from other nodes, and their receivers |
//! | `driver.rs` | the process that connects the links to the network |
//!
//! Each pair of nodes has its own link over the lossy `Network`: a retransmitted byte stream with a
//! 64 KiB window and credit per receiver. A failed link is never resumed, which gives order and at-
//! most-once delivery. Its failure fires monitors and kills remote tasks. One `Requester` request
//! per message would give no order, allow duplicates and cost a packet each.
//!
//! Only the driver writes to the network. A caller that wrote its own request would save a tenth of
//! a call's latency over loopback, but would make a system call under locks that Raft's thread needs.

mod caller;
mod driver;
mod endpoint;
mod frame;
mod incoming;
mod letter;
mod link;
mod open_calls;
mod outbox;
mod peer;
mod task;
mod transport;

pub(crate) use caller::Caller;
pub(super) use driver::run_driver;
pub(super) use endpoint::{Endpoint, Inlet, inlet};
pub(super) use frame::{Envelope, Lane, Mode, hash};
pub(super) use letter::{Delivered, Destination, Holder, Letter, Parcel};
pub(super) use outbox::{Outbox, QueueId, Urgency};
pub use task::Task;
pub(super) use task::TaskType;
pub(super) use transport::{Counts, Hub, LinkLimit};
#[cfg(fuzzing)]
pub(crate) use {frame::Frame, link::Packet};
