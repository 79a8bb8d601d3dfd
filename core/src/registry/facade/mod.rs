//! The public registry API, which delegates every operation to the backend.
//!
//! | file | contents |
//! |---|---|
//! | `registry.rs` | the handle, with all operations |
//! | `start.rs`, `supervisors.rs` | starting a registry; its supervision tree |
//! | `shared.rs`, `active_backend.rs` | state shared by handles; the gate that blocks writes during a switch |
//! | `writes.rs`, `metrics.rs` | mutating operations and their metrics |
//! | `successor.rs` | registrations that wait for the names of a cluster child's earlier instance |
//! | `subscription.rs`, `key_lock.rs`, `wait.rs` | subscriptions and name locks, and waiting on them |
//! | `via.rs`, `dispatch.rs` | sending to a name, and to a group |
//! | `clear.rs` | clearing a scope |
//! | `phase.rs`, `attempt.rs` | the pure state machine of every switch, and its driver |
//! | `switch.rs`, `monitor.rs` | backend switches of one node; health checks and failover |
//! | `cluster/` | the backend of a cluster, and the switch of all its nodes |

mod active_backend;
mod attempt;
mod clear;
mod cluster;
mod dispatch;
mod key_lock;
mod metrics;
mod monitor;
mod phase;
mod registry;
mod shared;
mod start;
mod subscription;
mod successor;
mod supervisors;
mod switch;
mod via;
mod wait;
mod writes;

pub use clear::Cleared;
pub use cluster::ClusterBackend;
pub(crate) use cluster::Peers;
pub use dispatch::{CallResult, Dispatched, Outcome};
pub use key_lock::KeyGuard;
pub use metrics::{OperationStats, RegistryOperation};
pub use registry::Registry;
pub use start::StartRegistryError;
pub(crate) use start::create;
pub use subscription::RegistrySubscription;
pub(crate) use successor::{ClusterLiveness, Liveness};
pub use switch::{SwitchError, SwitchOptions, Switched};
pub use via::{Via, ViaCallError, ViaError};
pub use writes::RegisterAllError;
#[cfg(test)]
pub(super) use {
    active_backend::ActiveBackend,
    key_lock::{KeyLocks, LockRequest},
};
