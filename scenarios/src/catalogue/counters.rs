//! Clients on three nodes add to, replace and read shared counters.

use std::sync::Arc;

use steadfast_sim::Scenario;
use steadfast_sim::check::linearizability::{Counter, Linearizable};
use steadfast_sim::check::{CounterBounds, CounterFacts};

use crate::coordination::{self, COUNTERS, CounterImpl, LAST, all_can_be_read, use_counters};
use crate::fault_profiles;

/// Builds the scenario for the given counter implementation.
pub(crate) fn scenario(
    name: &'static str,
    story: &'static str,
    implementation: CounterImpl,
) -> Arc<dyn Scenario> {
    let body =
        move |context, name, coordinator| use_counters(context, name, coordinator, implementation);
    let works = move |coordinator| all_can_be_read(coordinator, implementation, LAST);
    let scenario = coordination::scenario(name, story, fault_profiles::of_replicas, body, works)
        .checker(|| CounterBounds::new(COUNTERS));
    match implementation {
        CounterImpl::Library => scenario
            .checker(|| Linearizable::new(COUNTERS, Counter))
            .checker(|| CounterFacts::new(COUNTERS))
            .build(),
        CounterImpl::Broken(_) => scenario.build(),
    }
}
