//! Processes across a cluster: messages, monitors and tasks between nodes, and a supervisor
//! that moves its children when a node is lost. [Actors](crate::actor) are built on it, and are
//! the simpler way to keep state across a cluster.
//!
//! ```
//! use std::time::Duration;
//! use serde::{Deserialize, Serialize};
//! use steadfast::cluster::Message;
//! use steadfast::process::{FullPolicy, Reply};
//! use steadfast::{Context, System, SystemError};
//!
//! #[derive(Serialize, Deserialize)]
//! struct Double(u32, Reply<u32>);
//!
//! impl Message for Double {
//!     const NAME: &str = "double";
//! }
//!
//! async fn doubler(context: Context) -> Result<(), SystemError> {
//!     let (address, mut mailbox) = context.mailbox(64, FullPolicy::Wait);
//!     context.serve("services", "doubler", &address).await?;
//!     while let Some(Double(number, reply)) = mailbox.receive().await {
//!         reply.answer(number * 2);
//!     }
//!     Ok(())
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let builder = System::builder().names("services").messaging();
//!     let system = builder.worker("doubler", doubler).start().await?;
//!     // The same code works on every node of a cluster.
//!     let doubler = system.cluster()?.address("services", "doubler");
//!     let limit = Duration::from_secs(5);
//!     assert_eq!(doubler.call(limit, |reply| Double(21, reply)).await?, 42);
//!     system.stop().await?;
//!     Ok(())
//! }
//! ```
//!
//! | task | API |
//! |---|---|
//! | receive messages under a name | [`Context::serve`](crate::Context::serve) |
//! | send to a name, a group or a cluster child | [`Cluster::address`], [`ClusterAddress`] |
//! | monitor a process on any node | [`Cluster::monitor`] |
//! | run a task on a given node | [`Task`], [`Cluster::run`] |
//! | run a child on exactly one node | [`ChildType`], [`Cluster::start_child`], [`SystemBuilder::singleton`](crate::SystemBuilder::singleton) |
//! | move children | [`Cluster::drain`], [`Cluster::move_child`] |
//!
//! # Source layout
//!
//! | file | contents |
//! |---|---|
//! | `handle.rs`, `address.rs`, `monitor.rs`, `error.rs` | the public API |
//! | `message.rs`, `format.rs`, `remote_reply.rs` | message types, their formats, and the reply channels in them |
//! | `positional.rs`, `stack_guard.rs` | postcard, with its errors and a limit on its nesting |
//! | `encoding/` | the self-describing encoding of messages and states, and the checks of both encodings |
//! | `wire.rs` | the bodies of messages and replies |
//! | `deadline.rs`, `jobs.rs` | lazy timers, and a set of futures that one task polls |
//! | `liveness.rs` | the probe of a name's holder, for the registry |
//! | `messaging/` | links, flow control and delivery between nodes |
//! | `supervisor/` | the cluster supervisor |

mod address;
mod deadline;
pub(crate) mod encoding;
mod error;
mod format;
mod handle;
mod jobs;
mod liveness;
mod message;
mod messaging;
mod monitor;
mod positional;
pub(crate) mod remote_reply;
#[cfg(feature = "raft")]
mod removal;
mod stack_guard;
mod supervisor;
pub(crate) mod wire;

pub use address::ClusterAddress;
pub(crate) use deadline::Timer;
pub use error::{ChildError, Interruption, ReceiverError, Rejection, RemoteError};
pub(crate) use format::{Format, Payload, Preamble};
pub use handle::Cluster;
pub(crate) use handle::ClusterSpec;
pub(crate) use jobs::Jobs;
pub(crate) use message::{DecodeError, LEN_MAX as MESSAGE_LEN_MAX, catch_errors, truncated};
pub use message::{Encoding, Message};
pub(crate) use messaging::Caller;
pub use messaging::Task;
pub use monitor::{Down, Monitor};
pub(crate) use positional::{PostcardError, decode};
#[cfg(test)]
pub(crate) use supervisor::encode_loadable;
pub(crate) use supervisor::{
    Activity, Alarm, AlarmTime, Body, Deployment, Directory, DueTime, Ending, Fence, Limits, Mail,
    Messages, Origin, Packer, Remains, Report, STATE_LEN_MAX, STOP_GRACE, SharedVoter, StartArgs,
    Survey, Visit, batch_len_max, transact_batch,
};
pub use supervisor::{Child, ChildLocation, ChildType, ClusterChild, StateReport};
#[cfg(all(unix, feature = "control"))]
pub(crate) use supervisor::{Hold, RetireError};
#[cfg(feature = "raft")]
pub(crate) use supervisor::{Quorum, Voter, depart_early};
#[cfg(fuzzing)]
pub(crate) use {
    messaging::{Frame, Packet},
    supervisor::{HostRecord, Record},
};
