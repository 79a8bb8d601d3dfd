//! Clients on three nodes synchronize at barriers and double barriers.

use std::sync::Arc;

use steadfast_sim::Scenario;
use steadfast_sim::check::{Barriers, DoubleBarriers};

use crate::coordination::{self, LAST, barriers_work, use_barriers};
use crate::fault_profiles;

/// Builds the scenario.
pub(super) fn scenario() -> Arc<dyn Scenario> {
    coordination::scenario(
        "barriers",
        "participants on three nodes synchronize at barriers and double barriers over many \
         generations",
        fault_profiles::of_punctual_replicas,
        use_barriers,
        |coordinator| barriers_work(coordinator, LAST),
    )
    .checker(Barriers::new)
    .checker(DoubleBarriers::new)
    .build()
}
