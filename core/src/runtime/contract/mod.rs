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
//! | `harness.rs` | the interface that an adapter implements, and timeouts on its clock |
//! | `case.rs` | cases, their runner and its report |
//! | `verdict.rs` | assertions |
//! | `identity.rs`, `spawner.rs`, `clock.rs`, `entropy.rs`, `network.rs`, `delivery.rs`, `storage.rs`, `durability.rs` | the cases by capability |
//! | `request.rs` | requests over the adapter's network and clock |

pub(crate) mod case;
mod clock;
mod delivery;
mod durability;
mod entropy;
mod harness;
mod identity;
mod network;
mod request;
mod spawner;
mod storage;
mod verdict;

pub(crate) use case::run_each;
pub use case::{Case, CaseReport, Report};
pub use harness::{Harness, NODES, STRANGER};
pub use verdict::Broken;

/// Returns all cases, grouped by capability, in a fixed order.
#[must_use]
pub fn cases<H: Harness>() -> Vec<Case<H>> {
    let mut cases = identity::cases();
    cases.extend(spawner::cases());
    cases.extend(clock::cases());
    cases.extend(entropy::cases());
    cases.extend(network::cases());
    cases.extend(delivery::cases());
    cases.extend(request::cases());
    cases.extend(storage::cases());
    cases.extend(durability::cases());
    cases
}

/// Runs all cases sequentially, each on a fresh harness.
pub async fn run_all<H: Harness>(fresh: impl AsyncFn() -> H) -> Report {
    run_each(cases(), fresh).await
}
