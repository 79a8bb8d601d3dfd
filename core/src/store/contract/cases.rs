//! The list of all cases.

use super::harness::Harness;
use super::{contention, expiry, history, keys, leases, reads, transactions, watches};
use crate::runtime::contract::{Case, Report, run_each};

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

/// Runs all cases sequentially, each on a new harness.
pub async fn run_all<H: Harness>(fresh: impl AsyncFn() -> H) -> Report {
    run_each(cases(), fresh).await
}
