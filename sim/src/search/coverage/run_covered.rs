//! An isolated run that also computes its coverage.

use super::run_coverage::RunCoverage;
use crate::isolation::{Ending, IsolationError, isolate};
use crate::record::{Outcome, PlannedRun};
use crate::run::{Scenario, Source, Watchdog, run_plan};
use crate::search::comparison::run_source;
use crate::trace::Capture;

/// Runs a scenario once in a separate process and computes its coverage there. A failing
/// run is repeated as in [`run_seed`](crate::sweep::run_seed), to produce the same report.
///
/// # Errors
///
/// See [`IsolationError`].
pub fn run_covered(
    scenario: &dyn Scenario,
    source: Source<'_>,
    watchdog: Watchdog,
) -> Result<(PlannedRun, RunCoverage), IsolationError> {
    let ending = isolate(watchdog.limit, || {
        let plan = match source {
            Source::Seed(seed) => scenario.plan(seed),
            Source::Plan(plan) => plan.clone(),
        };
        let mut run = run_plan(scenario, &plan, Capture::All);
        let coverage = RunCoverage::of(&run.trace);
        run.trace = Vec::new();
        (PlannedRun { plan, run }, coverage)
    })?;
    let coverage = match ending {
        Ending::Returned((planned, coverage)) => {
            if planned.run.report.outcome == Outcome::Passed {
                return Ok((planned, coverage));
            }
            coverage
        }
        // The second run reports the failure.
        Ending::Panicked(_) | Ending::TimedOut | Ending::Signalled { .. } | Ending::Exited(_) => {
            RunCoverage::default()
        }
    };
    Ok((run_source(scenario, source, watchdog)?, coverage))
}
