//! Delivery of messages, monitors and tasks between nodes.
//!
//! | file | contents |
//! |---|---|
//! | `link.rs` | an ordered, windowed byte stream between two nodes, without I/O |
//! | `frame.rs` | the frames of that stream |
//! | `hub.rs`, `peer.rs` | requests to other nodes, and their flow control |
//! | `incoming.rs`, `endpoint.rs`, `task.rs` | requests from other nodes, and their receivers |
//! | `driver.rs` | the process that connects the links to the network |

mod driver;
mod endpoint;
mod frame;
mod hub;
mod incoming;
mod link;
mod peer;
mod task;

pub(super) use driver::run_driver;
pub(super) use endpoint::{Endpoint, Inlet, rejection};
pub(super) use frame::{Envelope, Lane, Mode, hash};
pub(super) use hub::{Counts, Hub, Request};
pub use task::Task;
pub(super) use task::TaskType;
