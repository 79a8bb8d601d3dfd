//! The `consistent` backend, which commits each registration to a store first. It accepts
//! changes only while the store is available.
//!
//! | contents | file |
//! |---|---|
//! | configuration and errors | `config.rs`, `error.rs` |
//! | key layout and value encoding in the store | `naming.rs`, `row.rs` |
//! | this node's view and its own registrations (no I/O) | `view.rs` |
//! | queued changes and their transactions (no I/O) | `job.rs`, `plan.rs` |
//! | shared state, the `Backend` implementation, the driver process | `store.rs`, `backend.rs`, `driver.rs` |

mod backend;
mod config;
mod driver;
mod error;
mod job;
mod naming;
mod plan;
mod row;
mod store;
#[cfg(test)]
mod tests;
mod view;

pub use config::{ConsistentConfig, ConsistentConfigError, OnLoss};
pub use error::ConsistencyError;
pub use store::Consistent;
