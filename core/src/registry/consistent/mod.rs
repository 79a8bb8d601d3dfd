//! The `consistent` backend, which commits each registration to a store first. It accepts
//! changes only while the store is available.
//!
//! | file | contents |
//! |---|---|
//! | `config.rs` | the configuration |
//! | `encoding.rs` | the keys and values in the store |
//! | `mirror.rs`, `writer.rs` | the known contents of the store; the state machine that changes them |
//! | `view.rs`, `state.rs` | the registrations that readers see, and their derivation from the writer (no I/O) |
//! | `requests.rs` | callers' changes, their writes and their results (no I/O) |
//! | `shared.rs`, `backend.rs`, `takeover.rs` | the state behind its lock, and the backend's traits |
//! | `driver.rs` | the process that maintains the session and calls the store |

mod backend;
mod config;
mod driver;
mod encoding;
mod mirror;
mod requests;
mod shared;
mod state;
mod takeover;
#[cfg(test)]
mod tests;
mod view;
mod writer;

pub use config::{ConsistentConfig, ConsistentConfigError, OnLoss};
pub use driver::ConsistencyError;
pub(super) use encoding::{decoded, encoded};
pub(super) use requests::is_queue_full;
pub use shared::Consistent;
