//! The runs of one test: stored plans, then seeds, up to the first failure.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::clients::Tally;
use super::failovers;
use super::failure::{Failure, describe};
use super::summary::Summary;
use super::test_id::TestId;
use crate::record::Outcome;
use crate::run::Scenario;
use crate::run::isolation::{Monitor, Separation, notify};
use crate::run::os::OperationLog;
use crate::run::runtime::ownership::{Policy, Site, is_orphan};
use crate::search::capsule::StoredRun;
use crate::search::examination::{Examiner, first_findings, for_census};
use crate::search::kept::{Replayed, plan_of_seed, replay_stored};
use crate::shrink::PlanSize;
use crate::sweep::{PlannedRun, Reachability, Seeds, Source, Sweep, Watchdog, run_seed};

/// The maximum number of findings that the report of another failure mentions.
const FINDINGS_MAX: usize = 2;

/// The runs of a test and their settings.
pub(super) struct Runs {
    pub(super) scenario: Arc<dyn Scenario>,
    /// Plans that are run before any seed.
    pub(super) stored: Vec<StoredRun>,
    pub(super) seeds: Option<Seeds>,
    /// The number of parallel runs.
    pub(super) jobs: usize,
    pub(super) watchdog: Watchdog,
    /// The time limit for shrinking a failed run, unless it is the default.
    pub(super) shrink: Option<Duration>,
    pub(super) tally: Option<Arc<Tally>>,
    pub(super) monitor: Arc<Monitor>,
    pub(super) id: TestId,
    pub(super) policy: Arc<Policy>,
    /// The kinds and starts of the faults that the test scheduled by name.
    pub(super) scheduled: Vec<(&'static str, Duration)>,
}

/// The result of a test's runs.
#[derive(Serialize, Deserialize)]
pub(super) enum TestResult {
    /// All runs passed.
    Passed(Box<Summary>),
    /// A run failed. Holds the failure report.
    Failed(String),
}

impl Runs {
    /// Returns a digest of the first seed's plan.
    pub(super) fn digest(&self) -> u128 {
        let first = self.seeds.map_or(0, |seeds| seeds.range().start);
        plan_digest(&*self.scenario, first)
    }

    pub(super) fn run(&self, separation: Separation) -> Result<TestResult, String> {
        let seeds = self.seeds.iter().flat_map(Seeds::range);
        crate::run::runtime::check_std_clocks(seeds.map(|seed| self.scenario.plan(seed)))?;
        let watchdog = self.watchdog.with_separation(separation);
        let mut summary = Summary::new(self.scenario.name(), separation);
        // On threads, the process is shared with other tests.
        let reachability = (separation == Separation::Process).then(Reachability::collect);
        let mut log =
            (reachability.is_some() && self.policy.has_processes).then(OperationLog::collect);
        let needs_logs = |it: &PlannedRun| self.policy.starts_reading_logs(&it.run.report.outcome);
        for stored in &self.stored {
            let changes = stored.changed_files();
            let replayed = replay_stored(&*self.scenario, stored, watchdog);
            summary.add_counts(log.as_mut().and_then(|log| log.take(stored.plan.seed)));
            match replayed.map_err(|error| error.to_string())? {
                Replayed::Passed {
                    reports,
                    note,
                    warnings,
                } => {
                    for report in &reports {
                        summary.add(report);
                    }
                    summary.warnings.extend(warnings.into_iter().chain(changes));
                    match note {
                        // The user is checking a fix, and the harness would hide the summary.
                        Some(note) if self.seeds.is_none() => notify(&note),
                        note => summary.notes.extend(note),
                    }
                }
                Replayed::Unreached(text) => return Ok(TestResult::Failed(text)),
                Replayed::Failed { planned, .. } if needs_logs(&planned) => {
                    return self.run(separation);
                }
                Replayed::Failed { planned, remarks } => {
                    let is_shrunk = stored.is_shrunk()
                        && PlanSize::of(&stored.plan) == PlanSize::of(&planned.plan);
                    let mut failure =
                        self.failure(*planned, None, watchdog.with_model(stored.model()));
                    if is_shrunk {
                        failure.shrink = Some(Duration::ZERO);
                    }
                    failure.stored = Some(stored);
                    failure.remarks.extend(remarks.into_iter().chain(changes));
                    failure.remarks.extend(summary.describe_printed());
                    return Ok(TestResult::Failed(describe(&failure)));
                }
            }
        }
        self.policy.set_kept(None);
        if let Some(seeds) = self.seeds
            && let Some(planned) = self.first_failure(seeds, watchdog, log, &mut summary)?
        {
            if needs_logs(&planned) {
                return self.run(separation);
            }
            // The remedy for a single orphan, such as keepalive, would leave a leak in place.
            if is_orphan(&planned.run.report.outcome)
                && separation == Separation::Process
                && !self.policy.skips_census
                && let Some(leak) = self.examine(watchdog, |it| it.leak_of(&planned.plan))?
            {
                return Ok(self.leak_failure(leak, watchdog));
            }
            let seed = planned.plan.seed;
            let mut failure = self.failure(planned, Some(seed), watchdog);
            failure.remarks.extend(summary.describe_printed());
            return Ok(TestResult::Failed(describe(&failure)));
        }
        self.conclude(summary, reachability.as_ref(), watchdog)
    }

    /// Completes the summary of runs that have all passed, and examines them for leaks and orphans.
    fn conclude(
        &self,
        mut summary: Summary,
        reachability: Option<&Reachability>,
        watchdog: Watchdog,
    ) -> Result<TestResult, String> {
        if let Some(tally) = &self.tally {
            summary.operations = tally.totals();
        }
        let names = summary.operations.keys().cloned();
        summary.may_fail = names
            .filter(|name| self.policy.allows(&Site::named(name.clone())))
            .collect();
        summary.never_held = reachability
            .into_iter()
            .flat_map(Reachability::never_held)
            .collect();
        let unmet = summary.never_held.iter();
        summary.warnings.extend(
            unmet
                .filter_map(|it| failovers::warning(it))
                .map(|it| format!("{} passed, but {it}", self.scenario.name())),
        );
        summary.scheduled = self.scheduled.iter().map(|it| it.0.to_owned()).collect();
        summary.run_warnings = self.monitor.warnings();
        // A kept failure must fail again, even if it was recorded as a single orphan.
        let kept = self.stored.iter().filter(|_| self.policy.checks_tasks);
        let kept = kept.map(|stored| stored.plan.clone()).collect();
        let first = self.seeds.map(|seeds| seeds.range().start);
        let first = first.or(self.stored.first().map(|it| it.plan.seed));
        let examined = self.examine(watchdog, |it| it.examine(first.unwrap_or(0), kept))?;
        if let Some(leak) = examined.leak {
            return Ok(self.leak_failure(leak, watchdog));
        }
        summary.run_warnings.extend(examined.warnings);
        summary.notes.extend(examined.notes);
        Ok(TestResult::Passed(Box::new(summary)))
    }

    fn examine<T>(&self, watchdog: Watchdog, work: impl FnOnce(Examiner<'_>) -> T) -> T {
        work(Examiner {
            scenario: &*self.scenario,
            policy: &self.policy,
            watchdog,
            source: &|seed| self.source(seed),
            is_interrupted: &|| false,
        })
    }

    fn leak_failure(&self, planned: PlannedRun, watchdog: Watchdog) -> TestResult {
        let seed = planned.plan.seed;
        let seed = matches!(self.source(seed), Source::Seed(_)).then_some(seed);
        let mut failure = self.failure(planned, seed, for_census(watchdog));
        // Census runs are long, and most have no faults to remove.
        failure.shrink = Some(Duration::ZERO);
        TestResult::Failed(describe(&failure))
    }

    /// Returns a seed of the test, or else the stored plan with that seed.
    fn source(&self, seed: u64) -> Source<'_> {
        let is_own = self
            .seeds
            .is_some_and(|seeds| seeds.range().contains(&seed));
        match self.stored.iter().find(|stored| stored.plan.seed == seed) {
            Some(stored) if !is_own => Source::Plan(&stored.plan),
            Some(_) | None => Source::Seed(seed),
        }
    }

    /// Runs every seed, continuing after failures.
    pub(super) fn run_all(&self, separation: Separation) -> Result<Vec<PlannedRun>, String> {
        let watchdog = self.watchdog.with_separation(separation);
        let mut all = Vec::new();
        if let Some(seeds) = self.seeds {
            self.run_seeds(seeds, watchdog, |planned| {
                all.push(planned);
                ControlFlow::Continue(())
            })?;
        }
        Ok(all)
    }

    /// Returns the run of the lowest failing seed, regardless of the number of jobs.
    fn first_failure(
        &self,
        seeds: Seeds,
        watchdog: Watchdog,
        mut log: Option<OperationLog>,
        summary: &mut Summary,
    ) -> Result<Option<PlannedRun>, String> {
        let mut failed = None;
        self.run_seeds(seeds, watchdog, |planned| {
            summary.add(&planned.run.report);
            summary.add_starts(&self.scheduled, &planned);
            summary.add_counts(log.as_mut().and_then(|log| log.take(planned.plan.seed)));
            if planned.run.report.outcome == Outcome::Passed {
                return ControlFlow::Continue(());
            }
            failed = Some(planned);
            ControlFlow::Break(())
        })?;
        Ok(failed)
    }

    /// Runs the seeds and passes each run to `on_run` in seed order.
    fn run_seeds(
        &self,
        seeds: Seeds,
        watchdog: Watchdog,
        mut on_run: impl FnMut(PlannedRun) -> ControlFlow<()>,
    ) -> Result<(), String> {
        let count = usize::try_from(seeds.count()).unwrap_or(usize::MAX);
        // Parallel runs need separate processes: threads would share process-wide state.
        if self.jobs.min(count) > 1 && watchdog.separation == Separation::Process {
            return Sweep::new(vec![self.scenario.clone()], self.jobs.min(count), watchdog)
                .run(seeds, |_| (), |result| on_run(result.planned))
                .map_err(|error| error.to_string());
        }
        for seed in seeds.range() {
            let planned = run_seed(&*self.scenario, seed, watchdog);
            if on_run(planned.map_err(|error| error.to_string())?).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn failure(&self, planned: PlannedRun, seed: Option<u64>, watchdog: Watchdog) -> Failure<'_> {
        let mut remarks = Vec::new();
        for text in self.monitor.warnings() {
            remarks.extend(format!("warning: {text}").lines().map(str::to_owned));
        }
        let findings =
            first_findings(&self.policy, |seed| seed == planned.plan.seed).unwrap_or_default();
        remarks.extend(
            findings
                .iter()
                .take(FINDINGS_MAX)
                .map(|(_, finding)| format!("warning: {}", finding.heading())),
        );
        Failure {
            scenario: &*self.scenario,
            planned,
            stored: None,
            command: self.id.command(seed),
            id: &self.id,
            monitor: &self.monitor,
            remarks,
            shrink: self.shrink,
            watchdog,
        }
    }
}

/// Returns a digest of the seed's plan.
pub(super) fn plan_digest(scenario: &dyn Scenario, seed: u64) -> u128 {
    // A panic during plan generation is reported by the run itself.
    let plan = plan_of_seed(scenario, seed);
    postcard::to_stdvec(&plan).map_or(0, |bytes| xxh3_128(&bytes))
}
