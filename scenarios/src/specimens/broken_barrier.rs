//! Barriers with one planted bug each.

use std::sync::Arc;

use steadfast::process::Node;
use steadfast::supervision::ChildSpec;
use steadfast_sim::check::{Barriers, DoubleBarriers};
use steadfast_sim::{Plan, Scenario, ScenarioBuilder, SimRuntime, TestError};

use super::specimen;
use super::specimen::{CaughtBy, Specimen};
use crate::coordination::{
    BarrierBug, DoubleBarrierBug, Fixture, use_broken_barrier, use_broken_double_barrier,
};
use crate::fault_profiles;
use crate::settle::safety_ends;

/// The kind of barrier and its bug.
#[derive(Clone, Copy)]
enum Broken {
    /// A double barrier, which a fixed number of participants enter together.
    Double(DoubleBarrierBug),
    /// A barrier that one client holds while others wait.
    Single(BarrierBug),
}

/// Builds a scenario in which one client on each of three nodes uses a broken barrier.
fn scenario(name: &'static str, story: &'static str, broken: Broken) -> Arc<dyn Scenario> {
    ScenarioBuilder::new(name, story)
        .plan(|plan| plan.episodes = fault_profiles::of_clocks(plan))
        .boot(move |node, plan| async move { boot(node, &plan, broken).await })
        .drive(safety_ends)
        .settle(|world| async move { Fixture::settles(&world, |_| async { true }).await })
        .checker(Barriers::new)
        .checker(DoubleBarriers::new)
        .build()
}

async fn boot(node: Node<SimRuntime>, plan: &Plan, broken: Broken) -> Result<(), TestError> {
    let fixture = Fixture::new(node, plan);
    let coordinator = fixture.coordinator.clone();
    let guest = ChildSpec::worker("guest", move |context| {
        let coordinator = coordinator.clone();
        async move {
            match broken {
                Broken::Double(bug) => use_broken_double_barrier(context, coordinator, bug).await,
                Broken::Single(bug) => use_broken_barrier(context, coordinator, bug).await,
            }
        }
    });
    fixture.run(vec![guest]).await
}

pub(super) fn specimens() -> Vec<Specimen> {
    let barrier = |name, story, broken, invariant| {
        let checker = match broken {
            Broken::Double(_) => "assemblies",
            Broken::Single(_) => "gates",
        };
        let caught_by = CaughtBy::Invariant { checker, invariant };
        specimen(scenario(name, story, broken), caught_by)
    };
    vec![
        barrier(
            "barrier_ghosts",
            "a participant that timed out is still counted, so the others pass the barrier \
             without it",
            Broken::Double(DoubleBarrierBug::CountsGhosts),
            "nobody_passes_before_all_are_there",
        ),
        barrier(
            "reset_drops_waiters",
            "resetting a barrier does not notify its waiters",
            Broken::Double(DoubleBarrierBug::ForgetsWhoWaits),
            "a_reset_answers_all_who_wait",
        ),
        barrier(
            "barrier_held_twice",
            "check-then-act race: two clients find a barrier free and both hold it",
            Broken::Single(BarrierBug::LooksThenHolds),
            "one_holds_a_barrier",
        ),
        barrier(
            "barrier_passed_early",
            "a waiter treats any change to a barrier as its release",
            Broken::Single(BarrierBug::TakesNewsForTheEnd),
            "nobody_passes_a_held_barrier",
        ),
    ]
}
