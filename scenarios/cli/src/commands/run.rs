//! `steadfast run`: runs scenarios over a range of seeds.

use std::cell::Cell;
use std::io;
use std::num::NonZero;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use indicatif::ProgressBar;
use steadfast_sim::Scenario;
use steadfast_sim::isolation::Stopwatch;
use steadfast_sim::sweep::{Hunt, PoolError, SeedResult, Seeds, Sweep, Watchdog};

use super::failures::{Failures, REPORTS_MAX, current_build};
use super::journal::{Header, Journal};
use super::junit::JunitFile;
use super::next_steps;
use super::progress::{self, Progress};
use super::results::{Collector, Results, Total};
use super::runs::{OneRun, Runs};
use super::summary::{Ending, Summary, write_all};
use crate::cli::{CommandError, Format, Interruption, Output, RunArguments, Subject, Subjects};
use crate::exit_code::ExitCode;

/// Default number of seeds per scenario.
const SEEDS_DEFAULT: u64 = 100;

/// Maximum number of runs per sweep, because every run's digest is kept in memory.
const RUNS_MAX: u64 = 100_000_000;

/// Number of runs, and time, after which a batch is written to the journal.
const PORTION_RUNS_MAX: usize = 10_000;
const PORTION_TIME: Duration = Duration::from_secs(5);

pub(super) fn run(
    arguments: &RunArguments,
    subjects: &Subjects,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let scenarios = chosen(arguments, subjects, |subject| subject.caught_by.is_none())?;
    let names: Vec<_> = scenarios.iter().map(|scenario| scenario.name()).collect();
    let runs = Runs {
        scenarios: scenarios.len(),
        seeds: arguments.range(SEEDS_DEFAULT)?,
        shard: arguments.shard,
    };
    let failures = Failures::open(arguments, &subjects.builtins)?;
    let junit = arguments.junit.as_deref().map(JunitFile::open);
    let mut junit = junit.transpose()?;
    let mut sweep = Sweeping::open(arguments, names, runs, failures)?;
    junit.as_mut().map_or(Ok(()), JunitFile::begin)?;
    let interruption = Interruption::awaited()?;
    let error = sweep.run(&scenarios, &interruption, output);
    let Sweeping {
        results,
        failures,
        journal,
        ..
    } = &mut sweep;
    let shrunk = failures.shrink(&mut results.kinds, &scenarios, &interruption, |small| {
        journal.as_mut().map_or(Ok(()), |it| it.add_small(small))
    });
    failures.tell_unwritten();
    let error = error.or(shrunk.err());
    if let Some(error) = &error {
        // Still report the results collected before the error.
        error.tell();
    }
    let is_complete = sweep.results.are_complete();
    if !is_complete && arguments.time.is_some() {
        sweep.results.forget_rest();
    }
    let ending = Ending {
        planned: (!is_complete).then(|| sweep.results.planned().count()),
        was_interrupted: interruption.is_wanted(),
        error: error.map(|error| error.code),
        reports: REPORTS_MAX,
        verbose: arguments.verbose,
    };
    let summary = Summary::new(Total::of(vec![sweep.results]), ending);
    write_all(
        &summary,
        arguments.format,
        junit,
        &subjects.builtins,
        output,
    )?;
    if arguments.format == Format::Text && summary.worst() == ExitCode::Passed {
        next_steps::after_sweep(subjects, arguments.verbose, output)?;
    }
    Ok(summary.worst())
}

/// A sweep in progress.
struct Sweeping<'a> {
    arguments: &'a RunArguments,
    collector: Collector,
    results: Results,
    journal: Option<Journal>,
    failures: Failures<'a>,
    /// Time since the last batch.
    since: Stopwatch,
}

impl<'a> Sweeping<'a> {
    /// Opens the journal, if any, and loads the runs that are already complete.
    fn open(
        arguments: &'a RunArguments,
        names: Vec<&'static str>,
        runs: Runs,
        failures: Failures<'a>,
    ) -> Result<Self, CommandError> {
        let (journal, results) = match &arguments.journal {
            None => (None, Results::new(runs, names.iter().copied())),
            Some(path) => {
                let scenarios = names.iter().map(|name| (*name).to_owned()).collect();
                let header = Header::new(current_build()?, scenarios, runs);
                let (journal, results) = Journal::open(path, &header)?;
                (Some(journal), results)
            }
        };
        Ok(Self {
            arguments,
            collector: Collector::new(names),
            results,
            journal,
            failures,
            since: Stopwatch::start(),
        })
    }

    /// Executes the remaining runs. Returns the error that stopped the sweep, if any.
    fn run(
        &mut self,
        scenarios: &[Arc<dyn Scenario>],
        interruption: &Interruption,
        output: &mut Output,
    ) -> Option<CommandError> {
        if self.is_over() {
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
        let bar = progress.bar();
        let since = Stopwatch::start();
        let last = self.results.last();
        let boundary = Boundary::after(last, self.results.done);
        let is_time_over = || time.is_some_and(|time| since.elapsed() >= time);
        let hunts = runs
            .after(last)
            .take_while(|run| boundary.passes(*run, is_time_over))
            .map(|run| Hunt {
                scenario: run.scenario,
                first: run.seed,
                seeds_max: 1,
            });
        let sweep = sweep(scenarios.to_vec(), self.arguments).stopped_by(interruption.flag());
        let mut trouble = None;
        self.since = Stopwatch::start();
        let swept = sweep.hunt(
            hunts,
            |result| progress.take(result),
            |result| match bar.suspend(|| self.take(&result, output)) {
                Ok(flow) => flow,
                Err(error) => {
                    trouble = Some(error);
                    ControlFlow::Break(())
                }
            },
        );
        bar.finish_and_clear();
        let trouble = trouble.or_else(|| swept.err().map(|error| failed(&error)));
        trouble.or_else(|| self.finish(&boundary).err())
    }

    /// Returns `true` if no more runs should be started.
    fn is_over(&self) -> bool {
        let has_failed = self.results.kinds.len() > 0;
        self.results.done == self.results.planned().count()
            || (self.arguments.fail_fast && has_failed)
    }

    /// Processes the next result.
    fn take(
        &mut self,
        result: &SeedResult,
        output: &mut Output,
    ) -> Result<ControlFlow<()>, CommandError> {
        let planned = &result.planned;
        let Some(failed) = self.failures.take(planned, true, &self.results.kinds) else {
            self.collector.add(result, None);
            let is_due = self.since.elapsed() >= PORTION_TIME;
            if is_due || self.collector.count() >= PORTION_RUNS_MAX {
                self.flush()?;
            }
            return Ok(ControlFlow::Continue(()));
        };
        let command = failed.command("replay");
        let known = self.results.kinds.len();
        self.collector.add(result, Some(failed));
        self.flush()?;
        if self.arguments.fail_fast {
            return Ok(ControlFlow::Break(()));
        }
        let is_new = self.results.kinds.len() > known;
        if is_new && known < REPORTS_MAX {
            self.failures.announce(planned, &command, output)?;
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Adds the collected batch to the journal and the results.
    fn flush(&mut self) -> Result<(), CommandError> {
        if self.collector.count() == 0 {
            return Ok(());
        }
        let portion = self.collector.portion(self.since.elapsed());
        self.since = Stopwatch::start();
        let written = match &mut self.journal {
            Some(journal) => journal.add(&portion),
            None => Ok(()),
        };
        if written.is_err() {
            // Nothing may be appended after a partially written line.
            self.journal = None;
        }
        let absorbed = self.results.absorb(portion).map_err(|error| {
            CommandError::internal(
                "cannot record the sweep's results",
                &io::Error::other(error),
            )
        });
        written.and(absorbed)
    }

    /// Flushes the last batch and records where the sweep stopped.
    fn finish(&mut self, boundary: &Boundary) -> Result<(), CommandError> {
        self.flush()?;
        if let Some(seed) = boundary.ended_before.get()
            // Fails if the sweep was interrupted before its last runs completed.
            && self.results.end_before(seed).is_ok()
            && let Some(journal) = &mut self.journal
        {
            journal.end_before(seed)?;
        }
        if boundary.has_hit_bound.get() {
            return Err(CommandError::usage(
                format!("a sweep is limited to {RUNS_MAX} runs; the remaining seeds were skipped"),
                "run the remaining seeds separately, or split the sweep with --shard",
            ));
        }
        Ok(())
    }
}

/// Stops a sweep early only between seeds, so that the result equals that of a sweep over
/// fewer seeds.
struct Boundary {
    /// The most recently started seed.
    begun: Cell<Option<u64>>,
    runs: Cell<u64>,
    ended_before: Cell<Option<u64>>,
    has_hit_bound: Cell<bool>,
}

impl Boundary {
    fn after(last: Option<OneRun>, done: u64) -> Self {
        Self {
            begun: Cell::new(last.map(|last| last.seed)),
            runs: Cell::new(done),
            ended_before: Cell::new(None),
            has_hit_bound: Cell::new(false),
        }
    }

    /// Returns `true` if `run` should be started. `is_over` returns `true` once the sweep
    /// should stop.
    fn passes(&self, run: OneRun, is_over: impl Fn() -> bool) -> bool {
        let begins = self.begun.replace(Some(run.seed)) != Some(run.seed);
        let is_first = self.runs.get() == 0;
        self.runs.set(self.runs.get() + 1);
        if !begins || is_first {
            return true;
        }
        self.has_hit_bound.set(self.runs.get() > RUNS_MAX);
        let passes = !self.has_hit_bound.get() && !is_over();
        if !passes {
            self.ended_before.set(Some(run.seed));
        }
        passes
    }
}

/// Returns the named scenarios, or all that match `kind` if none is named.
pub(super) fn chosen(
    arguments: &RunArguments,
    subjects: &Subjects,
    kind: impl Fn(&Subject) -> bool,
) -> Result<Vec<Arc<dyn Scenario>>, CommandError> {
    named_or_all(&arguments.scenarios, subjects, "run", kind)
}

/// Like [`chosen`], but for any command.
pub(super) fn named_or_all(
    names: &[String],
    subjects: &Subjects,
    command: &str,
    kind: impl Fn(&Subject) -> bool,
) -> Result<Vec<Arc<dyn Scenario>>, CommandError> {
    if names.is_empty() {
        let all = subjects.iter().filter(|subject| kind(subject));
        let all: Vec<_> = all.map(|subject| subject.scenario.clone()).collect();
        if all.is_empty() {
            return Err(CommandError::usage("there is nothing to run", "see `list`"));
        }
        return Ok(all);
    }
    let mut chosen: Vec<Arc<dyn Scenario>> = Vec::new();
    for name in names {
        let subject = subjects.find(name, command)?;
        if chosen.iter().all(|scenario| scenario.name() != name) {
            chosen.push(subject.scenario.clone());
        }
    }
    Ok(chosen)
}

pub(super) fn seeds_or(arguments: &RunArguments, count: u64) -> Seeds {
    arguments
        .seeds
        .unwrap_or_else(|| Seeds::new(0..count).expect("the default seed range is not empty"))
}

pub(super) fn sweep(scenarios: Vec<Arc<dyn Scenario>>, arguments: &RunArguments) -> Sweep {
    let watchdog = Watchdog::new(arguments.watchdog.limit());
    sweep_by(scenarios, arguments.jobs, watchdog)
}

/// Creates a sweep with `jobs` workers, by default one per CPU.
pub(super) fn sweep_by(
    scenarios: Vec<Arc<dyn Scenario>>,
    jobs: Option<usize>,
    watchdog: Watchdog,
) -> Sweep {
    let processors = || thread::available_parallelism().map_or(1, NonZero::get);
    Sweep::new(scenarios, jobs.unwrap_or_else(processors), watchdog)
}

/// Creates a progress bar for `total` items.
pub(super) fn progress(total: u64) -> ProgressBar {
    progress::bar(total, "{bar:40} {pos}/{len} {per_sec} {eta} left")
}

pub(super) fn failed(error: &PoolError) -> CommandError {
    CommandError::internal("the sweep failed", error)
}
