//! Collects what a later replay needs to know about a failure.

use super::neighbourhood::Neighbourhood;
use crate::plan::Plan;
use crate::record::PlannedRun;
use crate::run::{Keep, Scenario, Source, Watchdog, run_isolated};
use crate::search::capsule::{CapsuleOrigin, FailureRate};
use crate::search::shrink::is_same_failure;
use crate::search::work::Budget;

/// The limits of the measurement of a [`FailureRate`].
const FAILURES_MAX: u32 = 6;
const SAMPLES_MAX: u32 = 100;
const BUDGET: Budget = Budget {
    records: 250_000,
    runs_min: 12,
};

impl CapsuleOrigin {
    /// Creates the origin of the failure `shrunk`, which was shrunk from `original`.
    ///
    /// Repeats the run to read its trace, so the calling process must be single-threaded,
    /// as for [`run_isolated`]. If there is no trace, the origin holds only the plan.
    #[must_use]
    pub fn new(
        scenario: &dyn Scenario,
        original: Plan,
        shrunk: &PlannedRun,
        watchdog: Watchdog,
    ) -> Self {
        // These are the files of other runs.
        scenario.take_read_files();
        let traced = shrunk.run.report.known_digest().and_then(|_| {
            run_isolated(
                scenario,
                Source::Plan(&shrunk.plan),
                Keep::Trace,
                watchdog.silent(),
            )
            .ok()
        });
        let mut origin = Self::of_run(scenario, original, traced.as_ref().unwrap_or(shrunk));
        origin.measure_rate(scenario, shrunk, watchdog);
        origin
    }

    /// Measures how many random neighbours of a test's shrunk failure also fail.
    pub(crate) fn measure_rate(
        &mut self,
        scenario: &dyn Scenario,
        failed: &PlannedRun,
        watchdog: Watchdog,
    ) {
        if self.scheduled.is_none() || failed.run.report.known_digest().is_none() {
            return;
        }
        let mut near = Neighbourhood::new(scenario, &failed.plan, &self.anchors, watchdog);
        let mut rate = FailureRate::default();
        while rate.failed < FAILURES_MAX && rate.runs < SAMPLES_MAX && !near.work.exceeds(BUDGET) {
            let sample = near.sample(rate.runs);
            // An error only lowers the rate, which makes a replay more cautious.
            let run = sample.and_then(|(plan, _)| near.run(&plan, Keep::Report));
            rate.runs += 1;
            rate.failed += u32::from(run.is_ok_and(|run| is_same_failure(&run, failed)));
        }
        self.nearby = Some(rate);
        self.shrunk = true;
    }
}
