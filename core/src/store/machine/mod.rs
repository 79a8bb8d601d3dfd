//! The store's replicated state machine: applies commands and returns responses, without
//! I/O.
//!
//! The same sequence of commands yields the same state and responses on every replica. The
//! state has no clock: the leader proposes [`Command::Expire`] when leases expire.
//!
//! | file | contents |
//! |---|---|
//! | `command.rs` | commands and their responses |
//! | `key_space.rs` | keys, their history, compaction |
//! | `leases.rs` | leases and their keys |
//! | `sessions.rs` | responses cached for retries |
//! | `apply.rs` | the state machine |
//! | `evaluate.rs` | comparisons and reads |
//! | `snapshot.rs` | snapshot encoding |

mod apply;
mod command;
mod evaluate;
mod key_space;
mod leases;
mod sessions;
mod snapshot;

#[cfg(test)]
mod model;
#[cfg(test)]
mod model_tests;
#[cfg(test)]
mod tests;

pub use apply::Machine;
pub use command::{Applied, Command, LeaseChange, Proposal, Refusal, Response, SessionId, Stamp};
pub use snapshot::SnapshotError;
