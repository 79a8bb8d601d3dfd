//! A conformance test suite that every runtime adapter must pass.
//!
//! Implement a [`Harness`] that starts, crashes and restarts the adapter's nodes, and run
//! each [`Case`] on a fresh harness:
//!
//! ```
//! use std::sync::Arc;
//! use steadfast::runtime::contract::{self, Harness, Report};
//!
//! async fn check<H: Harness>(fresh: impl AsyncFn() -> H) -> Report {
//!     contract::run_all(fresh).await
//! }
//!
//! async fn check_one<H: Harness>(harness: H, id: &str) {
//!     let cases = contract::cases::<H>();
//!     let case = cases.iter().find(|case| case.id() == id).expect("a case of that name");
//!     if let Err(broken) = case.run(Arc::new(harness)).await {
//!         panic!("{}: {broken}", case.claim());
//!     }
//! }
//! ```
//!
//! A case has a stable id and a one-sentence claim, and takes well under a second of real
//! time on a conforming adapter. Cases assume only what the traits guarantee: messages can
//! be lost, delayed, duplicated and reordered, so a message that must arrive is
//! retransmitted until it does. Cases run in both real and simulated time. Fault injection
//! must be disabled.
//!
//! | file | contents |
//! |---|---|
//! | `harness.rs` | the interface that an adapter implements |
//! | `case.rs`, `cases.rs` | the case type, and the list of all cases |
//! | `verdict.rs`, `report.rs` | results |
//! | `patience.rs` | timeouts that do not depend on the adapter's clock |
//! | `identity.rs`, `spawner.rs`, `clock.rs`, `entropy.rs`, `network.rs`, `delivery.rs`, `storage.rs`, `durability.rs` | the cases by capability |
//! | `request.rs` | requests over the adapter's network and clock |

pub(crate) mod case;
mod cases;
mod clock;
mod delivery;
mod durability;
mod entropy;
mod harness;
mod identity;
mod network;
mod patience;
mod report;
mod request;
mod spawner;
mod storage;
mod verdict;

pub use case::Case;
pub(crate) use case::run_each;
pub use cases::{cases, run_all};
pub use harness::{Harness, NODES, STRANGER};
pub use report::{CaseReport, Report};
pub use verdict::Broken;
