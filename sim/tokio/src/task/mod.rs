//! Tasks on a simulated node or on tokio.
//!
//! Every task on a simulated node is also a tokio task, so task IDs, the cooperative budget
//! and task-local values are tokio's own.

mod join_handle;
mod join_set;
mod local_context;
mod local_set;
mod spawn;

pub use join_handle::JoinHandle;
pub use join_set::JoinSet;
pub use local_set::{LocalEnterGuard, LocalSet, spawn_local};
pub use spawn::{block_in_place, spawn, spawn_blocking};
pub(crate) use spawn::{spawn_blocking_on, spawn_blocking_on_tokio, spawn_on, spawn_on_tokio};
pub use tokio::task::coop::{Unconstrained, consume_budget, unconstrained};
pub use tokio::task::{AbortHandle, Id, JoinError, LocalKey, coop, futures, id, try_id, yield_now};
