//! An isolated run that also computes its coverage.

use crate::search::coverage::run_coverage::RunCoverage;
use crate::run::isolation::isolate::Ending;
use crate::run::isolation::isolate::IsolationError;
use crate::run::isolation::isolate::isolate;
use crate::record::outcome::Outcome;
use crate::run::driver::run_plan;
use crate::run::scenario::Scenario;
use crate::run::watchdog::PlannedRun;
use crate::run::watchdog::Source;
use crate::run::watchdog::Watchdog;
use crate::search::sweep::driver::run_source;
use crate::record::trace::recorder::Capture;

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
