//! Tasks on a simulated node or on tokio.
//!
//! Every task on a simulated node is also a tokio task, so task IDs, the cooperative budget
//! and task-local values are tokio's own.
//!
//! # Limits on a simulated node
//!
//! - `spawn_blocking`, `block_in_place` and `Handle::block_on` run on the only thread, so they
//!   cannot wait for another task. A worker that loops on `blocking_recv` fails the run. Make it
//!   an async task.
//! - On tokio, `Handle::block_on` and `blocking_recv` panic in an async task. On a node, they
//!   succeed if they need not wait, so also run such code in an ordinary test.
//! - A node counts as a multi-thread runtime, so `block_in_place` succeeds even if your `main`
//!   uses `current_thread`. As on such a runtime, `spawn_local` panics outside a `LocalSet`, and
//!   `block_in_place` panics inside one.

pub(crate) mod branch;
mod join_handle;
mod join_set;
mod local_context;
mod local_set;
mod spawn;

pub use join_handle::JoinHandle;
pub use join_set::JoinSet;
pub use local_set::{LocalEnterGuard, LocalSet, spawn_local};
pub use spawn::{block_in_place, spawn, spawn_blocking};
pub(crate) use spawn::{
    may_block, spawn_blocking_on, spawn_blocking_on_tokio, spawn_on, spawn_on_tokio, track,
};
pub use tokio::task::coop::{Unconstrained, consume_budget, unconstrained};
pub use tokio::task::{AbortHandle, Id, JoinError, LocalKey, coop, futures, id, try_id, yield_now};
