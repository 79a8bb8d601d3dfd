//! The applied state of a node, which outlives restarts of the store process.
//!
//! | file | contents |
//! |---|---|
//! | `shared.rs` | the state machine, its watchers, and the tasks that wait for an index |
//! | `divergence.rs` | state hashes, and the reasons for halting |

mod divergence;
mod shared;

pub(super) use divergence::Halt;
pub(super) use shared::{ReplicaState, SharedState};
