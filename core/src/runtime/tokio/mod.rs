//! The production runtime, built on tokio's tasks, timers, files and sockets.
//!
//! This module implements the runtime capabilities on the operating system. A
//! [`TokioRuntime`] is one incarnation of one node. Build it inside a tokio runtime that
//! has timers enabled, and also I/O if TCP is used.
//!
//! ```
//! use steadfast::process::Node;
//! use steadfast::runtime::NodeId;
//! use steadfast::runtime::tokio::TokioRuntime;
//!
//! # let executor = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
//! # executor.block_on(async {
//! let runtime = TokioRuntime::builder(NodeId(1)).build()?;
//! let node = Node::new(runtime);
//! # drop(node);
//! # Ok::<(), steadfast::runtime::tokio::BuildError>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `node.rs` | the runtime type: identity, observer and the five capabilities |
//! | `builder.rs` | the builder |
//! | `incarnation.rs` | the default incarnation |
//! | `clock.rs`, `storage.rs` | time and files |
//! | `claim.rs` | locking of the storage directory |
//! | `termination.rs` | termination signals |
//! | `thread.rs` | the dedicated thread for system tasks |
//! | `ports.rs` | a node's inboxes and message counters |
//! | `local.rs` | the in-process network |
//! | `secret.rs` | the format of a cluster secret |
//! | `tcp/` | the TCP network, and its TLS |

mod builder;
mod claim;
mod clock;
mod incarnation;
mod local;
mod node;
mod ports;
pub(crate) mod secret;
mod storage;
mod tcp;
mod termination;
mod thread;

#[cfg(test)]
pub(crate) mod tests;

pub use builder::{BuildError, TokioBuilder};
pub use local::LocalNetwork;
pub use node::TokioRuntime;
pub use ports::NetworkCounts;
pub use tcp::{AddressError, PeerState, Peers, TcpNetwork};
#[cfg(fuzzing)]
pub(crate) use tcp::{classify, read_header, read_hello, read_payload};
pub use termination::termination_requested;

/// Logs one event of the adapter, with fields as for [`log_escaped`](super::log_escaped).
macro_rules! log {
    ($level:ident $name:tt $($fields:tt)*) => {
        $crate::runtime::log_escaped!($level [target: "steadfast::tokio",] event = $name, $($fields)*)
    };
}
use log;
