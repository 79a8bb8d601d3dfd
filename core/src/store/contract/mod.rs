//! Tests that every engine of the store must pass.
//!
//! Implement [`Harness`] for the engine and run each [`Case`] on a fresh harness, with
//! [`run_all`] or individually, as for [`runtime::contract`](crate::runtime::contract).
//! Cases run in both real and simulated time, without injected faults.
//!
//! | file | contents |
//! |---|---|
//! | `harness.rs` | the trait for an engine under test |
//! | `cases.rs` | the list of all cases |
//! | `verdict.rs` | assertions and helpers |
//! | `keys.rs`, `reads.rs`, `transactions.rs`, `contention.rs`, `watches.rs`, `history.rs`, `leases.rs`, `expiry.rs` | the cases |

mod cases;
mod contention;
mod expiry;
mod harness;
mod history;
mod keys;
mod leases;
mod reads;
mod transactions;
mod verdict;
mod watches;

pub use crate::runtime::contract::Case;
pub use cases::{cases, run_all};
pub use harness::Harness;
