//! The list of all runtime contract cases.

use super::case::{Case, run_each};
use super::harness::Harness;
use super::report::Report;
use super::{clock, delivery, durability, entropy, identity, network, request, spawner, storage};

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
