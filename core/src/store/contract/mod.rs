//! Tests that every engine of the store must pass.
//!
//! Implement [`Harness`] for the engine and run each [`Case`] on a fresh harness, with
//! [`run_all`] or individually, as for [`runtime::contract`](crate::runtime::contract).
//! Cases run in both real and simulated time, without injected faults.
//!
//! Case IDs, such as `contention.g21_conflict`, are stable identifiers.
//!
//! `verdict.rs` has the assertions, and each other file has the cases of one topic.

mod contention;
mod expiry;

mod history;
mod keys;
mod leases;
mod quota;
mod reads;
mod transactions;
mod verdict;
mod watches;

use std::time::Duration;

use super::handle::Store;
use crate::runtime::Clock;
use crate::runtime::contract::{Report, run_each};

pub use crate::runtime::contract::Case;

/// An engine under test: runs an empty store for one case, without injected faults.
pub trait Harness: Send + Sync + 'static {
    /// The type of the clock.
    type Clock: Clock + Clone + Send + Sync + 'static;

    /// Returns a handle that is ready for use. For a replicated store, each call may return
    /// the handle of a different node.
    fn store(&self) -> impl Future<Output = Store> + Send;

    /// Returns the clock of the store's clients.
    fn clock(&self) -> Self::Clock;

    /// Deposes the leader that expires leases, as a crash would. Another node, or the same
    /// one, takes over; the store may be unavailable meanwhile. Completes when the old
    /// leader has lost leadership.
    fn depose(&self) -> impl Future<Output = ()> + Send;

    /// Returns a short TTL that the engine grants exactly.
    fn ttl(&self) -> Duration;

    /// Returns the maximum delay of a lease's expiry past its TTL, absent a leader change.
    fn slack(&self) -> Duration;

    /// Waits for `duration`.
    fn pass(&self, duration: Duration) -> impl Future<Output = ()> + Send {
        let clock = self.clock();
        async move { clock.sleep(duration).await }
    }
}

/// Returns all cases in a fixed order.
#[must_use]
pub fn cases<H: Harness>() -> Vec<Case<H>> {
    let mut cases = keys::cases();
    cases.extend(reads::cases());
    cases.extend(transactions::cases());
    cases.extend(contention::cases());
    cases.extend(watches::cases());
    cases.extend(history::cases());
    cases.extend(leases::cases());
    cases.extend(expiry::cases());
    cases
}

/// Returns the further cases that fill the store. Their harness needs a quota of 1 to 4 MB.
#[must_use]
pub fn quota_cases<H: Harness>() -> Vec<Case<H>> {
    quota::cases()
}

/// Runs all cases sequentially, each on a new harness.
pub async fn run_all<H: Harness>(fresh: impl AsyncFn() -> H) -> Report {
    run_each(cases(), fresh).await
}
