//! The `consistent` backend, which commits each registration to a store first. It accepts
//! changes only while the store is available.
//!
//! | file | contents |
//! |---|---|
//! | `config.rs` | the configuration |
//! | `encoding.rs` | the keys and values in the store |
//! | `view.rs` | this node's view and its own registrations (no I/O) |
//! | `handles.rs` | the handles of registrations that are in flight |
//! | `job.rs`, `plan.rs` | queued changes and their transactions (no I/O) |
//! | `shared.rs`, `backend.rs` | the view behind its lock, and the `Backend` implementation |
//! | `driver.rs` | the process that maintains the session and calls the store |

mod backend;
mod config;
mod driver;
mod encoding;
mod handles;
mod job;
mod plan;
mod shared;
#[cfg(test)]
mod tests;
mod view;

pub use config::{ConsistentConfig, ConsistentConfigError, OnLoss};
pub use driver::ConsistencyError;
pub use shared::Consistent;
