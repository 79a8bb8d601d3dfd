//! The control socket, through which `steadfastctl` operates a running node.
//!
//! This module is public only for that command. It is not covered by the compatibility guarantee.
//!
//! | file | contents |
//! |---|---|
//! | `protocol.rs` | the messages and their framing |
//! | `socket.rs` | the socket file and its permissions |
//! | `connection.rs` | the exchange with one client |
//! | `server.rs` | the process that accepts connections, and their limits |
//! | `handler.rs` | the components that requests use, and requests that only read |
//! | `changes.rs` | requests that change the cluster, with their checks |
//! | `actors.rs` | requests that list, show, repair and retire actors |
//! | `backup.rs` | backups of running and of stopped nodes |
//! | `failure.rs` | the classification of errors |

mod actors;
#[cfg(feature = "raft")]
mod backup;
mod changes;
mod connection;
mod failure;
mod handler;
mod protocol;
mod server;
mod socket;
#[cfg(test)]
mod tests;

#[cfg(feature = "raft")]
pub use backup::inspect;
pub use failure::{Failure, FailureKind};
pub use protocol::{
    ActorState, Change, Child, Command, Cursor, LateActor, NodeReport, Outcome, REQUEST_LEN_MAX,
    Reminder, Request, Response, decode, encode, quoted,
};
pub(crate) use server::child_spec;

pub use crate::runtime::tokio::secret::generate as generate_secret;
