//! The single-node, in-memory engine.
//!
//! | file | contents |
//! |---|---|
//! | `store.rs` | the public constructors and options |
//! | `engine.rs` | the state machine behind a lock |
//! | `driver.rs` | the process that expires leases |

mod driver;
mod engine;
mod store;
#[cfg(test)]
mod tests;

pub use store::{LocalOptions, LocalStore};
