//! Shrinking: reproduces a failure with as few faults and operations as possible.
//!
//! Pure functions generate the candidates, and [`shrink()`] runs each in its own process.

// `search` chooses the next candidate from `deletion` and `variants` (with `simpler` and
// `fewer_nodes`). `minimize` is the loop, and `runner` runs the candidates.
mod deletion;
mod fewer_nodes;
mod limits;
mod minimize;
mod runner;
mod same_failure;
mod search;
mod shrunk;
mod simpler;
mod test_source;
#[cfg(test)]
mod tests;
mod variants;

pub use limits::ShrinkLimits;
pub(crate) use same_failure::is_same_failure;
pub use shrunk::{PlanSize, Shrunk};
pub use test_source::test_source;

use self::minimize::minimize;
use self::runner::Runner;
use self::same_failure::Failure;
use crate::run::Scenario;
use crate::run::isolation::{IsolationError, Stopwatch};
use crate::sweep::{PlannedRun, Watchdog};

/// Shrinks a failing run: removes faults, operations, nodes and time, and simplifies what
/// remains, as long as the run fails in the same way. Of a [`Test`](crate::Test), it only removes generated
/// faults and operations.
///
/// Two runs fail in the same way if they have the same
/// [`Outcome::key`](crate::Outcome::key). Stalled runs must also hit the same bound, and
/// errors returned by the scenario must have the same wording. The returned plan has been
/// observed to fail in that way. If the run passed, or its failure cannot be reproduced, it
/// is returned unchanged.
///
/// As with [`run_isolated`](crate::sweep::run_isolated), the calling process must be
/// single-threaded.
///
/// # Errors
///
/// Returns an [`IsolationError`] if a candidate cannot be run in isolation.
pub fn shrink(
    scenario: &dyn Scenario,
    failed: &PlannedRun,
    limits: ShrinkLimits,
    watchdog: Watchdog,
) -> Result<Shrunk, IsolationError> {
    let since = Stopwatch::start();
    let before = PlanSize::of(&failed.plan);
    let shrunk = |planned: PlannedRun, runs, finished| Shrunk {
        before,
        after: PlanSize::of(&planned.plan),
        planned,
        runs,
        elapsed: since.elapsed(),
        finished,
    };
    let Some(failure) = Failure::from_run(failed) else {
        return Ok(shrunk(failed.clone(), 0, true));
    };
    let premises = scenario.premises(failed.plan.seed);
    let premises = premises.as_ref();
    let mut runner = Runner::new(scenario, failure, premises, limits, watchdog);
    let Some(first) = runner.first(failed, premises)? else {
        return Ok(shrunk(failed.clone(), runner.count(), false));
    };
    let (smallest, finished) = minimize(first, premises, &mut runner)?;
    let mut explained = None;
    // A test's duration is cut only to speed up the search. A correct program may need all of it.
    if premises.is_some() && smallest.plan.limits != failed.plan.limits {
        let mut plan = smallest.plan.clone();
        plan.limits = failed.plan.limits.clone();
        explained = runner.explained(&plan)?;
    }
    if explained.is_none() {
        explained = runner.explained(&smallest.plan)?;
    }
    let planned = explained.unwrap_or(smallest);
    Ok(shrunk(planned, runner.count(), finished))
}
