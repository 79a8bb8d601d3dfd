//! Consensus: clients on three nodes agree on one value per round.

use std::sync::Arc;

use steadfast_sim::Scenario;
use steadfast_sim::check::Decisions;

use crate::coordination::{self, ConsensusImpl, LAST, all_can_be_learned, use_consensus};
use crate::fault_profiles;

/// Builds the scenario for the given consensus implementation.
pub(crate) fn scenario(
    name: &'static str,
    story: &'static str,
    implementation: ConsensusImpl,
) -> Arc<dyn Scenario> {
    let body =
        move |context, name, coordinator| use_consensus(context, name, coordinator, implementation);
    let works = move |coordinator| all_can_be_learned(coordinator, implementation, LAST);
    coordination::scenario(name, story, fault_profiles::of_replicas, body, works)
        .single_threaded()
        .checker(Decisions::new)
        .build()
}
