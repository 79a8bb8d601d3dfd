//! The runs of one test: stored plans, then seeds, up to the first failure.

use std::ops::ControlFlow;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::clients::Tally;
use super::determinism::check_determinism;
use super::failovers;
use super::failure::{Failure, describe};
use super::recommended::Recommendation;
use super::rehearsal::{self, Rehearsed};
use super::results_file;
use super::summary::{IDLE_FAULTS, Summary, inconclusive};
use super::test_id::TestId;
use super::variables::named_seed;
use super::ways::Purpose;
use super::workloads;
use crate::fault::Episode;
use crate::record::{Outcome, Syntax};
use crate::run::Scenario;
use crate::run::isolation::{
    Monitor, PROPTEST, RelayError, Separation, case_generator, notify, relay_with_digest,
};
use crate::run::os::OperationLog;
use crate::run::runtime::check_std_clocks;
use crate::run::runtime::ownership::{Policy, Site, is_orphan};
use crate::search::capsule::StoredRun;
use crate::search::confirmation::deciding_run;
use crate::search::examination::{DETERMINISM, Examiner, first_findings, for_census};
use crate::search::kept::{Replayed, plan_of_seed, replay_stored};
use crate::search::verdict::Doubt;
use crate::shrink::PlanSize;
use crate::sweep::{PlannedRun, Reachability, Seeds, Source, Sweep, Watchdog, run_seed};

/// The maximum number of findings that the report of another failure mentions.
const FINDINGS_MAX: usize = 2;

/// The scenario of a test, and the state that its runs share with it.
pub(super) struct Prepared {
    pub(super) scenario: Arc<dyn Scenario>,
    pub(super) id: TestId,
    pub(super) purpose: Purpose,
    pub(super) hosts: Vec<&'static str>,
    pub(super) has_clients_and_hosts: bool,
    pub(super) nodes: u32,
    pub(super) tally: Option<Arc<Tally>>,
    pub(super) monitor: Arc<Monitor>,
    pub(super) policy: Arc<Policy>,
    /// The kinds and starts of the faults that the test scheduled by name.
    pub(super) scheduled: Vec<(&'static str, Duration)>,
    /// The origin of the recommended faults, and the run to which they are fitted.
    pub(super) recommendation: Recommendation,
    pub(super) rehearsal: Rehearsed,
}

/// The runs to make, and their limits. `None` selects a limit's default.
pub(super) struct Checks {
    /// Plans that are run before any seed.
    pub(super) stored: Vec<StoredRun>,
    pub(super) seeds: Option<Seeds>,
    /// The number of parallel runs.
    pub(super) jobs: Option<usize>,
    /// The time limit for shrinking a failed run.
    pub(super) shrink: Option<Duration>,
    pub(super) check_determinism: bool,
    pub(super) watchdog: Option<Watchdog>,
}

impl Prepared {
    pub(super) fn into_runs(self, mut checks: Checks) -> Runs {
        let stored = checks.stored.into_iter();
        checks.stored = Vec::from_iter(stored.map(|run| run.for_hosts(&self.hosts, self.nodes)));
        Runs {
            watchdog: checks.watchdog.unwrap_or_default(),
            test: self,
            checks,
        }
    }
}

/// The runs of a test.
pub(super) struct Runs {
    pub(super) test: Prepared,
    pub(super) checks: Checks,
    pub(super) watchdog: Watchdog,
}

/// The reason why a test's runs have ended early.
enum Stop {
    /// Holds the failure report.
    Failed(String),
    /// The runs must start again, and read their logs.
    NeedsLogs,
}

/// The result of a test's runs.
#[derive(Serialize, Deserialize)]
pub(super) enum TestResult<T = ()> {
    /// All runs passed, with this output.
    Passed(Box<Summary>, T),
    /// A run failed. Holds the failure report.
    Failed(String),
}

impl TestResult {
    /// Gives a test that has passed its output, or fails it with the error.
    pub(super) fn with_output<T>(
        self,
        output: impl FnOnce() -> Result<T, String>,
    ) -> TestResult<T> {
        match self {
            Self::Passed(summary, ()) => match output() {
                Ok(output) => TestResult::Passed(summary, output),
                Err(text) => TestResult::Failed(text),
            },
            Self::Failed(text) => TestResult::Failed(text),
        }
    }
}

/// Returns the output of the process that has run a test's seeds, and panics if there is none.
#[track_caller]
pub(super) fn expect_relayed<T>(result: Result<Result<T, String>, RelayError>) -> T {
    match result {
        Ok(Ok(output)) => output,
        Ok(Err(error)) => panic!("a seed could not be run: {error}"),
        Err(error @ RelayError::OtherCase { .. }) => panic!("{error}"),
        Err(error) => panic!("the seeds could not be run: {error}"),
    }
}

impl Runs {
    /// Calls `run` in a process that can fork, checks determinism if requested, and prints the summary.
    /// Returns the output of a test that has passed, and panics if it has failed or is inconclusive.
    #[track_caller]
    pub(super) fn check<T: Serialize + DeserializeOwned + Send>(
        &self,
        run: impl FnOnce(Watchdog) -> Result<TestResult<T>, String>,
    ) -> T {
        let undecided = check_determinism(self);
        let result = relay_with_digest(self.digest(), |separation| {
            run(self.watchdog.with_separation(separation))
        });
        results_file::record(&results_file::Entry::OfSimulator);
        match expect_relayed(result) {
            TestResult::Passed(summary, output) => {
                // The report of a run that is killed again says more, so this comes second.
                if let Err(undecided) = undecided {
                    panic!("{undecided}");
                }
                if self.test.purpose == Purpose::Verdict {
                    summary.print();
                }
                let doubts = summary.doubts();
                let name = self.test.scenario.name();
                assert!(doubts.is_empty(), "\n{}\n", inconclusive(name, &doubts));
                output
            }
            // Skip the panic hook: proptest prints the message of the minimal case, and the
            // intermediate ones are noise.
            TestResult::Failed(text) if case_generator() == Some(PROPTEST) => {
                resume_unwind(Box::new(format!("\n{text}\n")))
            }
            TestResult::Failed(text) => panic!("\n{text}\n"),
        }
    }

    /// Returns the doubt about a test whose runs share its process, so that no leak is counted. Those of
    /// a property test always do, which its author knows.
    fn doubt_on_threads(&self) -> Option<Doubt> {
        let policy = &self.test.policy;
        let needs_census = policy.checks_tasks && !policy.skips_census;
        (needs_census && case_generator().is_none()).then(|| {
            Doubt::new(
                "it runs on threads instead of processes, because a second execution of the test does \
                 not make the same call: statics are not reset, leaks are not counted, and a failure \
                 is not shrunk and has no logs",
                "call it from the thread of a `#[test]`, with the same cases in every execution, or \
                 add `.no_census()`",
            )
        })
    }

    /// Returns a digest of the first seed's plan.
    pub(super) fn digest(&self) -> u128 {
        let first = self.checks.seeds.map_or(0, |seeds| seeds.range().start);
        // A panic during plan generation is reported by the run itself.
        let plan = plan_of_seed(&*self.test.scenario, first);
        postcard::to_vec(&plan).map_or(0, |bytes| xxh3_128(&bytes))
    }

    /// Makes all runs up to the first failure. `traced` is the run of the only seed, if it exists already.
    pub(super) fn run(
        &self,
        watchdog: Watchdog,
        traced: Option<&PlannedRun>,
    ) -> Result<TestResult, String> {
        let Prepared {
            scenario, policy, ..
        } = &self.test;
        let is_isolated = watchdog.separation == Separation::Process;
        let mut summary = Summary::new(scenario.name(), watchdog.separation);
        summary.is_replay = self.test.purpose == Purpose::Verdict
            && (self.checks.seeds.is_none() || named_seed().is_some());
        if !is_isolated {
            summary.unchecked.extend(self.doubt_on_threads());
        }
        let seeds = self.checks.seeds.iter().flat_map(Seeds::range);
        check_std_clocks(seeds.map(|seed| scenario.plan(seed)))?;
        // On threads, the process is shared with other tests. A snapshot shows one course of events,
        // which need not reach every assertion.
        let counts_assertions = is_isolated && self.test.purpose == Purpose::Verdict;
        let reachability = counts_assertions.then(Reachability::collect);
        let mut log = (counts_assertions && policy.has_processes).then(OperationLog::collect);
        let failure = match self.replay_stored(watchdog, &mut log, &mut summary)? {
            Some(failure) => Some(failure),
            None => self.run_own_seeds(watchdog, traced, log, &mut summary)?,
        };
        match failure {
            Some(Stop::Failed(text)) => Ok(TestResult::Failed(text)),
            Some(Stop::NeedsLogs) => self.run(watchdog, traced),
            None => self.conclude(summary, reachability.as_ref(), watchdog),
        }
    }

    /// Returns `true` if a failed run must be repeated with its logs, which later runs then read.
    pub(super) fn needs_logs(&self, planned: &PlannedRun) -> bool {
        let outcome = &planned.run.report.outcome;
        self.test.policy.starts_reading_logs(outcome)
    }

    fn replay_stored(
        &self,
        watchdog: Watchdog,
        log: &mut Option<OperationLog>,
        summary: &mut Summary,
    ) -> Result<Option<Stop>, String> {
        for stored in &self.checks.stored {
            let changes = stored.changed_files();
            let replayed = replay_stored(&*self.test.scenario, stored, watchdog);
            summary.add_counts(log.as_mut().and_then(|log| log.take(stored.plan.seed)));
            match replayed.map_err(|error| error.to_string())? {
                Replayed::Passed {
                    reports,
                    note,
                    doubts,
                } => {
                    for report in &reports {
                        summary.add(report);
                    }
                    summary.unchecked.extend(doubts);
                    summary.notes.extend(changes);
                    match note {
                        // The user is checking a fix, and the harness would hide the summary.
                        Some(note) if self.checks.seeds.is_none() => notify(&note),
                        note => summary.notes.extend(note),
                    }
                }
                Replayed::Unreached(text) => return Ok(Some(Stop::Failed(text))),
                Replayed::Failed { planned, .. } if self.needs_logs(&planned) => {
                    return Ok(Some(Stop::NeedsLogs));
                }
                Replayed::Failed { planned, remarks } => {
                    let is_shrunk = stored.is_shrunk()
                        && PlanSize::of(&stored.plan) == PlanSize::of(&planned.plan);
                    let mut failure = self.failure(*planned, None, watchdog);
                    if is_shrunk {
                        failure.shrink = Some(Duration::ZERO);
                    }
                    failure.stored = Some(stored);
                    failure.remarks.extend(remarks.into_iter().chain(changes));
                    failure.remarks.extend(summary.describe_printed());
                    return Ok(Some(Stop::Failed(describe(&failure))));
                }
            }
        }
        Ok(None)
    }

    fn run_own_seeds(
        &self,
        watchdog: Watchdog,
        traced: Option<&PlannedRun>,
        log: Option<OperationLog>,
        summary: &mut Summary,
    ) -> Result<Option<Stop>, String> {
        let mut failed = self.first_failure(watchdog, traced, log, summary)?;
        if failed.is_none() {
            failed = self.repeat_failed_rehearsal(watchdog)?;
        }
        let Some(planned) = failed else {
            return Ok(None);
        };
        if self.needs_logs(&planned) {
            return Ok(Some(Stop::NeedsLogs));
        }
        // The remedy for a single orphan, such as keepalive, would leave a leak in place.
        if is_orphan(&planned.run.report.outcome)
            && watchdog.separation == Separation::Process
            && !self.test.policy.skips_census
            && let Some(leak) =
                self.examine(watchdog, |examiner| examiner.leak_of(&planned.plan))?
        {
            return Ok(Some(Stop::Failed(
                self.describe_further_run(leak, watchdog),
            )));
        }
        let seed = planned.plan.seed;
        let mut failure = self.failure(planned, Some(seed), watchdog);
        failure.remarks.extend(summary.describe_printed());
        Ok(Some(Stop::Failed(describe(&failure))))
    }

    /// Returns the failure of the rehearsal, if the test's own seeds do not include that run.
    fn repeat_failed_rehearsal(&self, watchdog: Watchdog) -> Result<Option<PlannedRun>, String> {
        let has_failed = (self.test.rehearsal.get()).is_some_and(|rehearsal| rehearsal.has_failed);
        let omits_it = |seeds: Seeds| !seeds.range().contains(&rehearsal::SEED);
        let is_whole_test = self.test.purpose == Purpose::Verdict && named_seed().is_none();
        if !(has_failed && is_whole_test && self.checks.seeds.is_some_and(omits_it)) {
            return Ok(None);
        }
        let planned = run_seed(&*self.test.scenario, rehearsal::SEED, watchdog);
        let planned = planned.map_err(|error| error.to_string())?;
        Ok(Some(planned).filter(|planned| planned.run.report.outcome != Outcome::Passed))
    }

    /// Completes the summary of runs that have all passed, and examines them for leaks and orphans.
    fn conclude(
        &self,
        mut summary: Summary,
        reachability: Option<&Reachability>,
        watchdog: Watchdog,
    ) -> Result<TestResult, String> {
        if let Some(tally) = &self.test.tally {
            summary.operations = tally.totals();
        }
        let names = summary.operations.keys().cloned();
        summary.may_fail = names
            .filter(|name| self.test.policy.allows(&Site::named(name.clone())))
            .collect();
        summary.never_held = reachability
            .into_iter()
            .flat_map(Reachability::never_held)
            .collect();
        let policy = &self.test.policy;
        summary.needs_messages =
            self.test.has_clients_and_hosts && self.test.recommendation != Recommendation::None;
        summary.may_idle = policy.allows_name(IDLE_FAULTS);
        summary.missed_failovers = (summary.never_held.iter())
            .filter_map(|assertion| failovers::doubt(assertion, policy))
            .collect();
        summary.missed_workloads = (summary.never_held.iter())
            .filter_map(|assertion| workloads::doubt(assertion, policy, self.test.recommendation))
            .collect();
        summary.scheduled = self
            .test
            .scheduled
            .iter()
            .map(|fault| fault.0.to_owned())
            .collect();
        for remark in self.test.monitor.remarks() {
            if remark.is_limit && !policy.allows_name(&remark.topic) {
                let remedy = Syntax::Rust.allow_site(&remark.topic);
                summary.unchecked.push(Doubt::new(remark.text, remedy));
            }
        }
        // A kept failure must fail again, even if it was recorded as a single orphan.
        let kept = Vec::from_iter(self.checks.stored.iter().map(|stored| stored.plan.clone()));
        // A snapshot is compared with that of an earlier process anyway.
        let digest = summary
            .first_digest
            .filter(|_| self.test.purpose == Purpose::Verdict);
        let first = self.checks.seeds.map(|seeds| seeds.range().start);
        let first = first.or(self.checks.stored.first().map(|stored| stored.plan.seed));
        let examined = self.examine(watchdog, |examination| {
            examination.examine((first.unwrap_or(0), digest), kept)
        })?;
        if let Some(failed) = examined.failure {
            return Ok(TestResult::Failed(
                self.describe_further_run(failed, watchdog),
            ));
        }
        summary.unchecked.extend(examined.doubts);
        summary.notes.extend(examined.notes);
        Ok(TestResult::Passed(Box::new(summary), ()))
    }

    pub(super) fn examine<T>(&self, watchdog: Watchdog, work: impl FnOnce(Examiner<'_>) -> T) -> T {
        work(Examiner {
            scenario: &*self.test.scenario,
            policy: &self.test.policy,
            counts_leaks: !self.test.policy.skips_census,
            watchdog,
            source: &|seed| self.source(seed),
            is_interrupted: &|| false,
        })
    }

    fn describe_further_run(&self, planned: PlannedRun, watchdog: Watchdog) -> String {
        let seed = planned.plan.seed;
        let seed = matches!(self.source(seed), Source::Seed(_)).then_some(seed);
        let has_diverged = matches!(planned.run.report.outcome, Outcome::Diverged { .. });
        let mut failure = self.failure(planned, seed, for_census(watchdog));
        (failure.remarks).extend(has_diverged.then(|| Syntax::Rust.allow_site(DETERMINISM)));
        // Census runs are long, and most have no faults to remove.
        failure.shrink = Some(Duration::ZERO);
        describe(&failure)
    }

    /// Returns a seed of the test, or else the stored plan with that seed.
    fn source(&self, seed: u64) -> Source<'_> {
        let is_own = self
            .checks
            .seeds
            .is_some_and(|seeds| seeds.range().contains(&seed));
        let mut kept = self.checks.stored.iter();
        match kept.find(|stored| stored.plan.seed == seed) {
            Some(stored) if !is_own => Source::Plan(&stored.plan),
            Some(_) | None => Source::Seed(seed),
        }
    }

    /// Runs every seed, continuing after failures.
    pub(super) fn run_all(&self, separation: Separation) -> Result<Vec<PlannedRun>, String> {
        let watchdog = self.watchdog.with_separation(separation);
        let mut all = Vec::new();
        self.run_seeds(self.checks.seeds, watchdog, |planned| {
            all.push(planned);
            ControlFlow::Continue(())
        })?;
        Ok(all)
    }

    /// Returns the run of the lowest failing seed, regardless of the number of jobs.
    fn first_failure(
        &self,
        watchdog: Watchdog,
        traced: Option<&PlannedRun>,
        mut log: Option<OperationLog>,
        summary: &mut Summary,
    ) -> Result<Option<PlannedRun>, String> {
        let mut seeds = self.checks.seeds;
        loop {
            let mut failed = None;
            let mut on_run = |planned: PlannedRun| {
                summary.add(&planned.run.report);
                summary.first_digest = summary.first_digest.or(planned.run.report.known_digest());
                summary.add_scheduled(&self.test.scheduled, &planned);
                summary.add_counts(log.as_mut().and_then(|log| log.take(planned.plan.seed)));
                if planned.run.report.outcome == Outcome::Passed {
                    return ControlFlow::Continue(());
                }
                failed = Some(planned);
                ControlFlow::Break(())
            };
            match traced {
                Some(planned) => _ = on_run(planned.clone()),
                None => self.run_seeds(seeds, watchdog, on_run)?,
            }
            let Some(failed) = failed else {
                return Ok(None);
            };
            let deciding = deciding_run(&*self.test.scenario, failed, watchdog);
            let deciding = deciding.map_err(|error| error.to_string())?;
            if deciding.run.report.outcome != Outcome::Passed {
                return Ok(Some(deciding));
            }
            let seed = deciding.plan.seed;
            summary.unpreempted += 1;
            seeds = seeds.and_then(|seeds| Seeds::new(seed + 1..seeds.range().end).ok());
        }
    }

    /// Runs the seeds and passes each run to `on_run` in seed order.
    fn run_seeds(
        &self,
        seeds: Option<Seeds>,
        watchdog: Watchdog,
        mut on_run: impl FnMut(PlannedRun) -> ControlFlow<()>,
    ) -> Result<(), String> {
        let Some(seeds) = seeds else {
            return Ok(());
        };
        // The default is also cargo's number of parallel tests.
        let cpus = || thread::available_parallelism().map_or(1, usize::from);
        let count = usize::try_from(seeds.count()).unwrap_or(usize::MAX);
        let jobs = self.checks.jobs.unwrap_or_else(cpus).min(count);
        // Parallel runs need separate processes: threads would share process-wide state.
        if jobs > 1 && watchdog.separation == Separation::Process {
            return Sweep::new(vec![self.test.scenario.clone()], jobs, watchdog)
                .run(seeds, |_| (), |result| on_run(result.planned))
                .map_err(|error| error.to_string());
        }
        for seed in seeds.range() {
            let planned = run_seed(&*self.test.scenario, seed, watchdog);
            if on_run(planned.map_err(|error| error.to_string())?).is_break() {
                break;
            }
        }
        Ok(())
    }

    pub(super) fn failure(
        &self,
        planned: PlannedRun,
        seed: Option<u64>,
        watchdog: Watchdog,
    ) -> Failure<'_> {
        let mut remarks = Vec::new();
        for remark in self.test.monitor.remarks() {
            remarks.extend(remark.to_string().lines().map(str::to_owned));
        }
        let findings =
            first_findings(&self.test.policy, |seed| seed == planned.plan.seed).unwrap_or_default();
        for (_, finding) in findings.iter().take(FINDINGS_MAX) {
            remarks.push(format!("warning: {}", finding.heading()));
        }
        let episodes = &planned.plan.episodes;
        if self.test.recommendation != Recommendation::None
            && episodes.iter().any(Episode::is_permanent)
        {
            let remedy = Syntax::Rust.allow_site(failovers::SITE);
            remarks.push(format!(
                "this seed keeps a replica down, which the test needs; {remedy}"
            ));
        }
        let has_default_faults = self.test.recommendation == Recommendation::Default
            && (self.test.rehearsal.get()).is_some_and(|rehearsal| !rehearsal.has_own_faults);
        if has_default_faults && !episodes.is_empty() {
            remarks.push("these faults are the default; `.no_faults()` turns them off".to_owned());
        }
        Failure {
            scenario: &*self.test.scenario,
            planned,
            stored: None,
            command: self.test.id.command(seed),
            id: &self.test.id,
            monitor: &self.test.monitor,
            remarks,
            shrink: self.checks.shrink,
            watchdog,
        }
    }
}
