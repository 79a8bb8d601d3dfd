//! Runs shrinking candidates and enforces the limits.

use std::ops::ControlFlow;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::limits::ShrinkLimits;
use super::minimize::Oracle;
use super::same_failure::Failure;
use crate::plan::{Plan, Premises};
use crate::run::Scenario;
use crate::run::isolation::{IsolationError, Separation, Stopwatch};
use crate::search::try_compare;
use crate::search::work::{Budget, Work};
use crate::sweep::{Keep, PlannedRun, Pool, Source, Watchdog, run_isolated};

/// The number of explanation lines for the final failure.
const TAIL_LINES: usize = 24;

/// The timeout of a candidate, as a multiple of the longest run so far.
const TIMEOUT_FACTOR: u32 = 10;

/// The minimum timeout of a candidate.
const TIMEOUT_MIN: Duration = Duration::from_millis(500);

/// The default budget.
const BUDGET: Budget = Budget {
    records: 1_000_000,
    runs_min: 50,
};

/// That of a test, which is rarely optimized.
const TEST_BUDGET: Budget = Budget {
    records: 250_000,
    ..BUDGET
};

/// The default time limit for a hang, each of whose runs lasts until its timeout.
const HANG_TIME: Duration = Duration::from_secs(5);

/// Runs plans of a scenario and checks them for one specific failure.
pub(super) struct Runner<'a> {
    scenario: &'a dyn Scenario,
    failure: Failure,
    limits: ShrinkLimits,
    watchdog: Watchdog,
    since: Stopwatch,
    work: Work,
    budget: Budget,
    /// The duration of the longest run that was not killed.
    longest: Duration,
}

/// A plan for a worker, with its timeout.
#[derive(Serialize, Deserialize)]
struct Job {
    plan: Plan,
    limit: Duration,
}

/// A run and its wall-clock duration.
#[derive(Serialize, Deserialize)]
struct Timed {
    planned: PlannedRun,
    took: Duration,
}

impl<'a> Runner<'a> {
    pub(super) fn new(
        scenario: &'a dyn Scenario,
        failure: Failure,
        premises: Option<&Premises>,
        mut limits: ShrinkLimits,
        watchdog: Watchdog,
    ) -> Self {
        limits.time = limits.time.or(failure.is_hang().then_some(HANG_TIME));
        Self {
            scenario,
            failure,
            limits,
            watchdog,
            since: Stopwatch::start(),
            work: Work::new(premises),
            budget: premises.map_or(BUDGET, |_| TEST_BUDGET),
            longest: Duration::ZERO,
        }
    }

    /// Returns the number of runs so far.
    pub(super) const fn count(&self) -> u64 {
        self.work.runs
    }

    /// Reproduces the original failure.
    pub(super) fn first(
        &mut self,
        failed: &PlannedRun,
        premises: Option<&Premises>,
    ) -> Result<Option<PlannedRun>, IsolationError> {
        if !self.failure.is_hang() {
            return self.fails(&failed.plan);
        }
        // Rerunning a hang would take the full timeout again. Instead, measure a normal run
        // using the plan without faults and operations.
        let mut baseline = failed.plan.clone();
        baseline.episodes.clear();
        baseline.operations.clear();
        if let Some(premises) = premises {
            premises.restore(&failed.plan, &mut baseline);
        }
        let hangs = self.fails(&baseline)?;
        Ok(Some(hangs.unwrap_or_else(|| failed.clone())))
    }

    /// Reruns the plan to capture an explanation, and returns the run if it still fails.
    pub(super) fn explained(&mut self, plan: &Plan) -> Result<Option<PlannedRun>, IsolationError> {
        let timed = self.run(plan, Keep::Tail(TAIL_LINES), self.timeout())?;
        Ok(self.evaluate(timed))
    }

    /// Runs a plan once, or twice if the failure is a divergence.
    fn run(&self, plan: &Plan, keep: Keep, limit: Duration) -> Result<Timed, IsolationError> {
        let since = Stopwatch::start();
        let watchdog = self.watchdog.silent().lowered_to(limit);
        let run = || run_isolated(self.scenario, Source::Plan(plan), keep, watchdog);
        let mut planned = run()?;
        if self.failure.is_divergence()
            && let Ok(Some(diverged)) = try_compare(&planned, &run()?)
        {
            planned.run.report.outcome = diverged;
        }
        Ok(Timed {
            planned,
            took: since.elapsed(),
        })
    }

    /// Counts a run, and returns it if it fails in the same way.
    fn evaluate(&mut self, timed: Timed) -> Option<PlannedRun> {
        self.work.add(&timed.planned.run.report);
        if let Some(name) = &self.limits.progress {
            let seconds = self.since.elapsed().as_secs();
            self.work
                .report_progress(format_args!("{name}: still shrinking after {seconds}s"));
        }
        let failure = Failure::from_run(&timed.planned);
        if !failure.as_ref().is_some_and(Failure::is_hang) {
            self.longest = self.longest.max(timed.took);
        }
        (failure.as_ref() == Some(&self.failure)).then_some(timed.planned)
    }

    /// Returns the timeout of the next run. A hung run must not use up the whole time
    /// budget.
    fn timeout(&self) -> Duration {
        let Some(time) = self.limits.time.filter(|time| *time < Duration::MAX) else {
            // The result must not depend on the speed of the machine.
            return self.watchdog.limit;
        };
        let limit = if self.longest.is_zero() {
            // No run has been timed yet.
            if self.failure.is_hang() {
                time / 4
            } else {
                self.watchdog.limit
            }
        } else {
            self.longest * TIMEOUT_FACTOR
        };
        limit.max(TIMEOUT_MIN).min(self.watchdog.limit)
    }

    /// Returns a pool of workers for parallel runs, if one can be created.
    fn workers(&self) -> Option<Pool<Job, Timed>> {
        if self.limits.jobs < 2 || self.watchdog.separation == Separation::Thread {
            return None;
        }
        let work = |job: Job| {
            self.run(&job.plan, Keep::Report, job.limit)
                .map_err(|error| error.to_string())
        };
        // Fall back to sequential runs, which will surface any persistent error.
        Pool::fork(self.limits.jobs, work).ok()
    }
}

impl Oracle for Runner<'_> {
    type Error = IsolationError;

    fn nodes_min(&self) -> u32 {
        self.scenario.nodes_min()
    }

    fn is_exhausted(&self) -> bool {
        let is_spent = match self.limits.time {
            Some(time) => self.since.elapsed() >= time,
            None => self.work.exceeds(self.budget),
        };
        is_spent || self.work.runs >= self.limits.runs || self.limits.stop.load(Ordering::Relaxed)
    }

    fn run_each(
        &mut self,
        plans: &mut dyn Iterator<Item = Plan>,
        on_result: &mut dyn FnMut(Option<PlannedRun>) -> ControlFlow<()>,
    ) -> Result<(), IsolationError> {
        let Some(pool) = self.workers() else {
            while !self.is_exhausted()
                && let Some(plan) = plans.next()
                && on_result(self.fails(&plan)?).is_continue()
            {}
            return Ok(());
        };
        let limit = self.timeout();
        let jobs = plans.map(|plan| Job { plan, limit });
        let ran = pool.stopped_by(self.limits.stop.clone()).run(
            jobs,
            |_| (),
            |timed| {
                if self.is_exhausted() {
                    return ControlFlow::Break(());
                }
                on_result(self.evaluate(timed))
            },
        );
        if ran.is_err() {
            // Continue without workers; a run that cannot start then reports the cause.
            self.limits.jobs = 1;
        }
        Ok(())
    }

    fn fails(&mut self, plan: &Plan) -> Result<Option<PlannedRun>, IsolationError> {
        let timed = self.run(plan, Keep::Report, self.timeout())?;
        Ok(self.evaluate(timed))
    }
}
