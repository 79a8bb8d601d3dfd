//! openraft on the runtime of this crate.
//!
//! | file | contents |
//! |---|---|
//! | `types.rs` | the types with which openraft is instantiated |
//! | `batch.rs` | the contents of a log entry, and their application |
//! | `async_runtime.rs` | openraft's runtime trait |
//! | `current_runtime.rs` | the thread-local that identifies the current node |
//! | `tasks.rs` | the executor for openraft's tasks |
//! | `delegation.rs` | the parts of a caller's request that run on that executor |

mod async_runtime;
mod batch;
mod current_runtime;
mod delegation;
mod tasks;
mod types;

pub(super) use async_runtime::{RaftInstant, disable_timeout};
pub(super) use batch::{Batch, Reply, Step};
pub(super) use current_runtime::{Host, Weight, WithRuntime, Work, current, discard, offload};
pub(super) use delegation::delegate;
pub(super) use tasks::Tasks;
pub(super) use types::{
    Entry, LogId, Membership, Meta, Metrics, RaftHandle, RaftStorageError, Types, Vote,
};
