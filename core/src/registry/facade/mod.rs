//! The public registry API, which delegates every operation to the backend.
//!
//! | file | contents |
//! |---|---|
//! | `registry.rs` | the handle, with all operations |
//! | `starting.rs` | starting a registry |
//! | `active_backend.rs` | the currently active backend |
//! | `shared.rs`, `notify.rs` | state shared by handles; the gate that blocks changes during a switch |
//! | `changes.rs`, `meter.rs` | mutating operations and their metrics |
//! | `waiting.rs`, `clearing.rs` | waiting for a name and for its lock; clearing a scope |
//! | `via.rs`, `dispatch.rs` | sending to a name, and to a group |
//! | `tree.rs` | the processes of a registry |
//! | `switch.rs`, `switching.rs` | options, results and steps of a backend switch |

mod active_backend;
mod changes;
mod clearing;
mod dispatch;
mod meter;
mod notify;
mod registry;
mod shared;
mod starting;
mod switch;
mod switching;
mod tree;
mod via;
mod waiting;

#[cfg(test)]
pub(super) use active_backend::ActiveBackend;
pub use changes::RegisterAllError;
pub use clearing::Cleared;
pub use dispatch::{CallResult, Dispatched, Outcome};
pub use meter::{Operation, OperationStats};
pub use registry::Registry;
pub(super) use shared::Shared;
pub use starting::StartRegistryError;
pub use switch::{SwitchError, SwitchOptions, Switched};
pub use via::{Via, ViaCallError, ViaError};
