//! The default mode of `run`: a sweep over a range of seeds.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use steadfast_sim::__private::host::OperationLog;
use steadfast_sim::__private::isolation::Stopwatch;
use steadfast_sim::__private::{PassedRuns, examine};
use steadfast_sim::Scenario;
use steadfast_sim::sweep::{Hunt, Reachability, SeedResult, Sweep};

use super::arguments::RunArguments;
use super::failures::{FailureHandler, Overtaking};
use super::{next_steps, test};
use crate::capsules::current_build;
use crate::catalogue::{Builtins, Catalogue, Entry};
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::interruption::Interruption;
use crate::options::Format;
use crate::output::progress::Progress;
use crate::output::table::pluralize;
use crate::output::{Output, note};
use crate::sweep::journal::{Header, Journal};
use crate::sweep::junit::JunitFile;
use crate::sweep::results::{Batch, BatchBuilder, Findings, Results, Totals};
use crate::sweep::runs::{Division, RunId, RunSet};
use crate::sweep::summary::{REPORTS_MAX, Summary, SummaryOptions};
use crate::sweep::{require_assertions, sweep_error, write_summary};

/// Default number of seeds per scenario.
const SEEDS_DEFAULT: u64 = 100;

/// Maximum number of runs per sweep, because every run's digest is kept in memory.
const RUNS_MAX: u64 = 100_000_000;

/// Number of runs, and time, after which a batch is written to the journal.
const BATCH_RUNS_MAX: usize = 10_000;
const BATCH_INTERVAL: Duration = Duration::from_secs(5);

/// The time, and the number of runs, from which an optimized build is worth its compile time.
const LONG_TIME: Duration = Duration::from_secs(300);
const LONG_RUNS: u64 = 5_000;

/// Returns the runs that the arguments select, and prints how they could be run faster.
fn select_runs(
    arguments: &RunArguments,
    names: &[&str],
    builtins: &Builtins,
) -> Result<RunSet, CommandError> {
    let has_test_file = arguments.has_test_file();
    let count = if has_test_file {
        test::SEEDS
    } else {
        SEEDS_DEFAULT
    };
    let is_timed = arguments.time.is_some() && arguments.seeds.is_none();
    let has_favoured = builtins.favoured.is_some_and(|name| names.contains(&name));
    let division = if is_timed && has_favoured && names.len() > 1 {
        if arguments.verbose {
            note("cheaper scenarios run more seeds; with --seeds, all run the same ones");
        }
        Division::Rounds
    } else {
        Division::Equal
    };
    let runs = RunSet {
        scenarios: names.len(),
        seeds: arguments.range(count)?,
        shard: arguments.shard,
        division,
    };
    let is_long = arguments
        .time
        .map_or(runs.count() >= LONG_RUNS, |time| time >= LONG_TIME);
    if is_long && builtins.is_slow_build && !has_test_file {
        note("a build with `--profile dist` runs a long sweep several times as fast");
    }
    Ok(runs)
}

pub(super) fn run_seeds(
    arguments: &RunArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let builtins = &catalogue.builtins;
    let scenarios = catalogue.select(&arguments.scenarios, "run", Entry::is_scenario)?;
    let names: Vec<_> = scenarios.iter().map(|scenario| scenario.name()).collect();
    let test_file = scenarios.first().filter(|_| arguments.has_test_file());
    let runs = select_runs(arguments, &names, builtins)?;
    let failures = FailureHandler::open(arguments, builtins, &scenarios)?;
    let junit = arguments.junit.as_deref().map(JunitFile::open);
    let mut junit = junit.transpose()?;
    let mut sweep = SeedSweep::open(arguments, names, runs, failures)?;
    if let Some(junit) = &mut junit {
        junit.truncate()?;
    }
    let interruption = Interruption::install()?;
    sweep.pending = test_file.map(|file| test::unexamined(&**file, arguments));
    let resumed = sweep.results.done;
    let mut error = sweep.run(&scenarios, builtins, &interruption, output);
    if let Some(file) = test_file.filter(|_| error.is_none()) {
        error = sweep.examine(&**file, resumed, &interruption).err();
    }
    let SeedSweep {
        results,
        failures,
        journal,
        ..
    } = &mut sweep;
    let shrunk = failures.shrink(&mut results.groups, &interruption, |shrunk| {
        journal
            .as_mut()
            .map_or(Ok(()), |journal| journal.add_shrunk(shrunk))
    });
    failures.report_unwritten();
    let replayed = failures.annotate(&mut results.groups, &interruption);
    let mut error = error.or(shrunk.err()).or(replayed.err());
    let is_complete = sweep.results.is_complete();
    if !is_complete && arguments.time.is_some() {
        sweep.results.drop_unstarted_seeds();
    }
    let planned = (!is_complete).then(|| sweep.results.expected());
    let mut totals = Totals::of(vec![sweep.results]);
    if error.is_none() && !interruption.is_requested() {
        let inconclusive = test_file.and_then(|_| test::inconclusive(&mut totals));
        let missed = arguments
            .require_assertions
            .as_ref()
            .and_then(|named| require_assertions(&mut totals, named, builtins));
        error = inconclusive.or(missed);
    }
    if let Some(error) = &error {
        // Still report the results collected before the error.
        error.print();
    }
    let options = SummaryOptions {
        planned,
        was_interrupted: interruption.is_requested(),
        was_census_interrupted: sweep.was_census_interrupted,
        error: error.map(|error| error.code),
        never_held: totals.never_held(),
        hides_assertions: arguments.quick && !arguments.verbose,
        is_of_other_release: false,
        verbose: arguments.verbose,
    };
    let summary = Summary::new(totals, options);
    write_summary(&summary, arguments.format, junit, catalogue, output)?;
    let has_passed = summary.worst() == ExitCode::Passed;
    if arguments.format == Format::Text && has_passed && test_file.is_none() {
        next_steps::after_sweep(catalogue, arguments, output);
    }
    Ok(summary.worst())
}

/// A sweep in progress.
struct SeedSweep<'a> {
    arguments: &'a RunArguments,
    builder: BatchBuilder,
    results: Results,
    journal: Option<Journal>,
    failures: FailureHandler<'a>,
    reachability: Reachability,
    operations: Option<OperationLog>,
    /// The findings of a test file until its leaks have been counted.
    pending: Option<Findings>,
    was_census_interrupted: bool,
    /// Time since the last batch.
    since: Stopwatch,
}

impl<'a> SeedSweep<'a> {
    /// Opens the journal, if any, and loads the runs that are already complete.
    fn open(
        arguments: &'a RunArguments,
        names: Vec<&'static str>,
        runs: RunSet,
        failures: FailureHandler<'a>,
    ) -> Result<Self, CommandError> {
        let (journal, results) = match &arguments.journal {
            None => (None, Results::new(runs, names.iter().copied())),
            Some(path) => {
                let scenarios = names.iter().map(|name| (*name).to_owned()).collect();
                let file = names.first().filter(|_| arguments.has_test_file());
                let digest = file.copied().map(crate::test_file::digest).transpose()?;
                let header = Header::new(current_build()?, scenarios, runs, digest);
                let (journal, results) = Journal::open(path, &header)?;
                if results.done > 0 {
                    let done = pluralize(results.done, "run");
                    note(&format!("resuming after the {done} in {}", path.display()));
                    if file.is_some() {
                        note(
                            "the notes of those runs, and leaks that need their faults, may be missing",
                        );
                    }
                }
                (Some(journal), results)
            }
        };
        Ok(Self {
            arguments,
            builder: BatchBuilder::new(names),
            results,
            journal,
            failures,
            reachability: Reachability::collect(),
            operations: arguments.has_test_file().then(OperationLog::collect),
            pending: None,
            was_census_interrupted: false,
            since: Stopwatch::start(),
        })
    }

    /// Executes the remaining runs. Returns the error that stopped the sweep, if any.
    fn run(
        &mut self,
        scenarios: &[Arc<dyn Scenario>],
        builtins: &Builtins,
        interruption: &Interruption,
        output: &mut Output,
    ) -> Option<CommandError> {
        if self.should_stop() {
            return None;
        }
        let runs = self.results.planned();
        let time = self.arguments.time.map(|time| {
            // Time spent before an interruption counts toward the limit.
            time.saturating_sub(self.results.wall)
        });
        let mut progress = match time {
            Some(time) => Progress::of_time(time, self.results.done),
            None => Progress::of_runs(runs.count(), self.results.done),
        };
        let since = Stopwatch::start();
        let mut cutoff = Cutoff::after(&self.results);
        let is_time_over = || time.is_some_and(|time| since.elapsed() >= time);
        let sweep = self.arguments.sweep(scenarios.to_vec(), interruption);
        self.since = Stopwatch::start();
        let overtaking = Overtaking::default();
        let failure = loop {
            let executed = self.next_runs(builtins).and_then(|runs| {
                let runs = runs.map_while(|run| cutoff.admit(run, is_time_over));
                self.execute(&sweep, runs, &mut progress, &overtaking, output)
            });
            let is_over = cutoff.end.is_some() || interruption.is_requested();
            if executed.is_err() || is_over || self.should_stop() {
                break executed.err();
            }
        };
        progress.bar().finish_and_clear();
        // The runs before an error keep their results.
        let finished = self.finish(&cutoff);
        let mut failure = failure.or(finished.err());
        // The result of `--fail-fast` must not depend on the number of jobs.
        if failure.is_some() || interruption.is_requested() {
            if self.arguments.time.is_some() && cutoff.runs > self.results.done {
                let mut batch = self.builder.take_batch(Duration::ZERO);
                batch.started = Some(cutoff.runs);
                failure = failure.or(self.add_batch(batch).err());
            }
            for result in overtaking.into_undelivered() {
                let is_from_seed = true;
                let groups = &self.results.groups;
                if let Some(failed) = self.failures.record(&result.planned, is_from_seed, groups) {
                    self.results.add_out_of_order(&result, failed);
                }
            }
        }
        failure
    }

    /// Starts a round if one is due, and returns the runs that are planned so far.
    fn next_runs(
        &mut self,
        builtins: &Builtins,
    ) -> Result<Box<dyn Iterator<Item = RunId>>, CommandError> {
        if let Some(round) = self.results.next_round(builtins.weight_of) {
            self.write(|journal| journal.start_round(&round))?;
            self.results.start_round(round).map_err(results_error)?;
        }
        Ok(self.results.remaining())
    }

    /// Executes `runs` and records their results.
    fn execute(
        &mut self,
        sweep: &Sweep,
        runs: impl Iterator<Item = RunId>,
        progress: &mut Progress,
        overtaking: &Overtaking,
        output: &mut Output,
    ) -> Result<(), CommandError> {
        let hunts = runs.fuse().map(|run| Hunt {
            scenario: run.scenario,
            first: run.seed,
            seeds_max: 1,
        });
        let bar = progress.bar();
        let mut failure = None;
        let swept = sweep.hunt(
            hunts,
            |result| {
                progress.record(result);
                overtaking.completed(result);
            },
            |result| {
                overtaking.delivered(&result);
                let recorded = bar.suspend(|| self.record(&result, output));
                recorded.unwrap_or_else(|error| {
                    failure = Some(error);
                    ControlFlow::Break(())
                })
            },
        );
        let failure = failure.or_else(|| swept.err().map(|error| sweep_error(&error)));
        failure.map_or_else(|| self.flush(), Err)
    }

    /// Prints the findings of a test file's runs. If all have passed, also repeats one and counts the leaks.
    fn examine(
        &mut self,
        file: &dyn Scenario,
        resumed: u64,
        interruption: &Interruption,
    ) -> Result<(), CommandError> {
        let has_passed = self.results.groups.len() == 0 && !interruption.is_requested();
        let first = self.results.planned().after(None).next();
        let watchdog = self.arguments.watchdog.build();
        let digest = self.results.first_digest().filter(|_| resumed == 0);
        let resumed = (self.results.planned().after(None)).take(resumed.min(test::SEEDS) as usize);
        let resumed = Vec::from_iter(resumed.map(|run| run.seed));
        let counts_leaks = !self.arguments.no_census;
        let passed = first.filter(|_| has_passed).map(|run| PassedRuns {
            first: run.seed,
            digest,
            resumed: &resumed,
            counts_leaks,
        });
        let since = Stopwatch::start();
        let is_interrupted = || interruption.is_requested();
        let mut examined = examine(file, passed, watchdog, &is_interrupted);
        if examined.is_err() && is_interrupted() {
            examined = examine(file, None, watchdog, &is_interrupted);
        }
        let mut examined = examined.map_err(|error| {
            CommandError::internal("cannot count the leaks", &io::Error::other(error))
        })?;
        // A report shows only the first finding of its run. The others are for the next fixes.
        if examined.failure.is_some() || self.results.groups.len() > 0 {
            (examined.notes).extend(examined.doubts.drain(..).map(String::from));
        }
        if let Some(planned) = examined.failure {
            let is_from_seed = false;
            let failed = (self.failures).record(&planned, is_from_seed, &self.results.groups);
            let result = SeedResult {
                scenario: 0,
                seed: planned.plan.seed,
                planned,
            };
            self.builder.add_census(&result, failed);
        }
        let mut batch = self.builder.take_batch(since.elapsed());
        let mut findings = Findings {
            is_undecided: false,
            doubts: examined.doubts,
            notes: examined.notes,
        };
        let has_counted_leaks = passed.is_some() && counts_leaks && !is_interrupted();
        if self.results.groups.len() == 0 && !has_counted_leaks {
            self.was_census_interrupted = is_interrupted() && counts_leaks;
            findings.is_undecided = self.results.findings.is_undecided;
            findings.notes = self.pending.take().unwrap_or_default().notes;
        }
        batch.findings = Some(findings);
        let added = self.add_batch(batch);
        self.results.findings.print(self.arguments.verbose);
        added
    }

    /// Returns `true` if no more runs should be started.
    fn should_stop(&self) -> bool {
        let has_failed = self.results.groups.len() > 0;
        self.results.done == self.results.planned().count()
            || (self.arguments.fail_fast && has_failed)
    }

    /// Processes the next result.
    fn record(
        &mut self,
        result: &SeedResult,
        output: &mut Output,
    ) -> Result<ControlFlow<()>, CommandError> {
        let planned = &result.planned;
        let counts = self
            .operations
            .as_mut()
            .and_then(|operations| operations.take(result.seed));
        self.builder.add_counts(counts.unwrap_or_default());
        let is_from_seed = true;
        let failed = self
            .failures
            .record(planned, is_from_seed, &self.results.groups);
        let Some(failed) = failed else {
            self.builder.add(result, None);
            let is_due = self.since.elapsed() >= BATCH_INTERVAL;
            if is_due || self.builder.count() >= BATCH_RUNS_MAX {
                self.flush()?;
            }
            return Ok(ControlFlow::Continue(()));
        };
        let known = self.results.groups.len();
        self.builder.add(result, Some(failed));
        self.flush()?;
        if self.arguments.fail_fast {
            return Ok(ControlFlow::Break(()));
        }
        let is_new = self.results.groups.len() > known;
        if is_new && known < REPORTS_MAX {
            self.failures.announce(planned, output);
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Adds the collected batch to the journal and the results.
    fn flush(&mut self) -> Result<(), CommandError> {
        if self.builder.count() == 0 {
            return Ok(());
        }
        let mut batch = self.builder.take_batch(self.since.elapsed());
        let known = &self.results.assertions;
        let results = steadfast_sim::__private::results(&self.reachability);
        // A batch has the assertions that are new, or have held for the first time.
        let new = results.filter(|(name, has_held)| known.get(name) < Some(has_held));
        batch.assertions = new.collect();
        batch.findings.clone_from(&self.pending);
        self.since = Stopwatch::start();
        self.add_batch(batch)
    }

    fn add_batch(&mut self, batch: Batch) -> Result<(), CommandError> {
        let written = self.write(|journal| journal.add(&batch));
        written.and(self.results.add_batch(batch).map_err(results_error))
    }

    /// Appends a line to the journal, if there is one.
    fn write(
        &mut self,
        append: impl FnOnce(&mut Journal) -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        let written = self.journal.as_mut().map_or(Ok(()), append);
        if written.is_err() {
            // Nothing may be appended after a partially written line.
            self.journal = None;
        }
        written
    }

    /// Flushes the last batch and records where the sweep stopped.
    fn finish(&mut self, cutoff: &Cutoff) -> Result<(), CommandError> {
        self.flush()?;
        let Some(End { seed, limit }) = cutoff.end else {
            return Ok(());
        };
        // The sweep may have been interrupted before its last runs completed.
        if self.results.done == cutoff.runs {
            self.results.end_before(seed).map_err(results_error)?;
            let runs = cutoff.planned.has_rounds().then_some(cutoff.runs);
            self.write(|journal| journal.end_before(seed, runs))?;
        }
        if limit == Limit::Runs {
            return Err(CommandError::usage(
                format!("a sweep is limited to {RUNS_MAX} runs; the remaining seeds were skipped"),
                "run the remaining seeds separately, or split the sweep with --shard",
            ));
        }
        Ok(())
    }
}

fn results_error(error: String) -> CommandError {
    CommandError::internal(
        "cannot record the sweep's results",
        &io::Error::other(error),
    )
}

/// Stops a sweep early only between seeds, so that the result equals that of a sweep over
/// fewer seeds. A sweep with rounds stops anywhere after the first round.
struct Cutoff {
    planned: RunSet,
    /// The highest seed that has been started.
    started: Option<u64>,
    /// The number of runs that have been started.
    runs: u64,
    /// See [`Results::started`].
    runs_min: u64,
    end: Option<End>,
}

/// The point at which a sweep has stopped early.
#[derive(Clone, Copy)]
struct End {
    /// The first seed that was not started.
    seed: u64,
    limit: Limit,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Limit {
    /// The time of `--for`.
    Time,
    /// [`RUNS_MAX`].
    Runs,
}

impl Cutoff {
    fn after(results: &Results) -> Self {
        Self {
            planned: results.planned(),
            started: results.last().map(|last| last.seed),
            runs: results.done,
            runs_min: results.started,
            end: None,
        }
    }

    /// Counts and returns the next run, unless the sweep ends before it.
    fn admit(&mut self, run: RunId, is_time_over: impl Fn() -> bool) -> Option<RunId> {
        // The first seed always runs, because a range of seeds cannot be empty.
        let (may_end, seed) = match self.started {
            None => (false, run.seed),
            Some(highest) if self.planned.has_rounds() => {
                (self.runs >= self.planned.scenarios as u64, highest + 1)
            }
            Some(highest) => (highest != run.seed, run.seed),
        };
        let limit = if may_end && self.runs >= RUNS_MAX {
            Limit::Runs
        } else if may_end && self.runs >= self.runs_min && is_time_over() {
            Limit::Time
        } else {
            self.started = self.started.max(Some(run.seed));
            self.runs += 1;
            return Some(run);
        };
        self.end = Some(End { seed, limit });
        None
    }
}
