//! Code that several domains share.
//!
//! - `draw` and `fault_profiles` generate plans, and `uniform` disables their per-seed mix.
//! - `handles` and `tree` let a driver reach the nodes' components and supervisors.
//! - `panics` has the scenario builder and tells intended panics from others.
//! - `model` is the harness of the model-based scenarios.

mod draw;
pub(crate) mod fault_profiles;
mod handles;
pub(crate) mod model;
pub(crate) mod panics;
pub(crate) mod tree;
mod uniform;

use std::sync::Arc;

use steadfast_sim::{Scenario, TestError, World};

use crate::{CaughtBy, Specimen};

pub(crate) use draw::{Draw, network};
pub(crate) use handles::Handles;
pub(crate) use uniform::Uniform;

/// Pairs a scenario that has a planted bug with the failure that must detect it.
pub(crate) const fn specimen(scenario: Arc<dyn Scenario>, caught_by: CaughtBy) -> Specimen {
    Specimen {
        scenario,
        caught_by,
    }
}

/// Waits until the safety phase ends. Drives scenarios whose workload runs entirely on the
/// nodes.
pub(crate) async fn safety_ends(world: World) -> Result<(), TestError> {
    world.sleep_until(world.plan().limits.safety).await;
    Ok(())
}

/// Asserts that the scenario passes for each seed.
#[cfg(test)]
pub(crate) fn assert_passes(scenario: &dyn Scenario, seeds: impl Iterator<Item = u64>) {
    use steadfast_sim::isolation::{Ending, on_fresh_thread};
    use steadfast_sim::trace::Capture;
    use steadfast_sim::{Outcome, run_plan};

    for seed in seeds {
        let run = || run_plan(scenario, &scenario.plan(seed), Capture::Nothing);
        let ending = on_fresh_thread(|| run().report.outcome).unwrap();
        assert_eq!(ending, Ending::Returned(Outcome::Passed), "seed {seed}");
    }
}
