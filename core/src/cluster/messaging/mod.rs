//! Delivery of messages, monitors and tasks between nodes.
//!
//! Each file uses only those that are listed before it. The first group performs no I/O.
//!
//! | file | contents |
//! |---|---|
//! | `link.rs`, `frame.rs` | an ordered, windowed byte stream between two nodes, and its frames |
//! | `queue/` | the messages that wait for one name, in order |
//! | `open_calls.rs` | the limit on deferred replies |
//! | | |
//! | `caller.rs`, `endpoint.rs` | the deadline and the trace of a call, and the mailboxes that have a name |
//! | `peer.rs`, `transport.rs`, `waiter.rs` | requests to other nodes, and their flow control |
//! | `letter.rs`, `courier.rs`, `outbox.rs` | the messages in the queues, the effects of a queue, and its timers |
//! | `hub.rs` | the state that senders share with the driver |
//! | `task.rs`, `incoming.rs` | tasks, and requests from other nodes |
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
mod courier;
mod driver;
mod endpoint;
mod frame;
mod hub;
mod incoming;
mod letter;
mod link;
mod open_calls;
mod outbox;
mod peer;
mod queue;
mod task;
mod transport;
mod waiter;

pub(crate) use caller::Caller;
pub(super) use driver::run_driver;
pub(super) use endpoint::{Endpoint, Inlet, inlet};
pub(super) use frame::{Envelope, Lane, Mode, hash};
pub(super) use hub::Hub;
pub(super) use letter::{Delivered, Destination, Letter, Parcel};
pub(super) use outbox::Backlog;
pub(super) use peer::QueueId;
pub(super) use queue::{Holder, Policy};
pub use task::Task;
pub(super) use task::{TaskType, request_task};
pub(super) use transport::{Counts, LinkLimit};
#[cfg(fuzzing)]
pub(crate) use {frame::Frame, link::Packet};
