//! The client side of a node, which outlives restarts of the store process.
//!
//! | file | contents |
//! |---|---|
//! | `engine.rs` | forwarding to the leader, retries and timeouts |
//! | `dedup.rs` | the stamps by which the store applies a retried proposal only once |
//! | `operations.rs` | the operations of [`Engine`](crate::store::Engine) |
//! | `leader_calls.rs` | membership changes and leadership transfer |
//! | `removal.rs` | the handover that precedes the removal of a member |

mod dedup;
mod engine;
pub(super) mod leader_calls;
mod operations;
pub(super) mod removal;

pub(super) use engine::{DynRaftEngine, RaftEngine};
