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
//! | `paged_map.rs` | the copy-on-write map that makes the state cheap to clone |
//! | `replica.rs` | control commands, the state hash and cost estimates, for replicated stores |
//! | `snapshot.rs`, `pieces.rs` | snapshot encoding, whole and in pieces |

mod apply;
mod command;
mod evaluate;
mod key_space;
mod leases;
mod paged_map;
#[cfg(feature = "raft")]
mod pieces;
#[cfg(feature = "raft")]
mod replica;
mod sessions;
mod snapshot;

#[cfg(test)]
mod property_tests;
#[cfg(test)]
mod tests;

pub use apply::Machine;
pub use command::{Applied, Command, LeaseChange, Proposal, Refusal, Response, SessionId, Stamp};
#[cfg(feature = "raft")]
pub(crate) use pieces::{Assembler, Pieces};
#[cfg(feature = "raft")]
pub(crate) use replica::Control;
pub use snapshot::SnapshotError;
