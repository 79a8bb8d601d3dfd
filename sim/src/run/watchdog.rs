//! Runs a scenario once in its own process.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use nix::unistd::{dup2_stderr, dup2_stdout};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::driver::{Watcher, run_plan_reseeded};
use super::isolation::{
    Ending, IsolationError, Separation, is_external_signal, isolate, on_fresh_thread,
    take_external_kill,
};
use super::os::{Budget, SharedList, held_assertions, publish_counts};
use super::runtime::{Reseed, Verbosity, collect_annotations};
use super::scenario::Scenario;
use crate::explain::explain;
use crate::plan::Plan;
use crate::record::{Outcome, PlannedRun, Run, RunReport, StallBound};
use crate::report::explanation_lines_max;
use crate::trace::Capture;
use crate::trace::annotation::Annotation;
use crate::trace::render::{Options, Renderer};

/// The limit of the default watchdog.
const DEFAULT_LIMIT: Duration = Duration::from_secs(60);

/// The source of a run's plan.
#[derive(Debug, Clone, Copy)]
pub enum Source<'a> {
    /// The scenario generates the plan from this seed.
    Seed(u64),
    /// The plan is given.
    Plan(&'a Plan),
}

impl Source<'_> {
    const fn seed(self) -> u64 {
        match self {
            Self::Seed(seed) => seed,
            Self::Plan(plan) => plan.seed,
        }
    }

    pub(crate) fn plan(self, scenario: &dyn Scenario) -> Plan {
        match self {
            Self::Seed(seed) => scenario.plan(seed),
            Self::Plan(plan) => plan.clone(),
        }
    }
}

/// The data to keep from a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    /// Only the report.
    Report,
    /// The report, with up to this many lines in its tail: the end of the event log if the
    /// run passed, and otherwise the events that [led to the failure](crate::explain()).
    Tail(usize),
    /// The report and the whole trace.
    Trace,
}

/// The isolation mode and timeout of runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Watchdog {
    /// The time for which a run and its programs may compute or block. On Linux, their wait for a
    /// core does not count.
    pub limit: Duration,
    /// Whether the limit counts from the run's last progress in simulated time.
    pub(crate) is_extensible: bool,
    pub(crate) separation: Separation,
    /// Whether the output of a run in its own process is discarded.
    pub(crate) is_silent: bool,
}

impl Default for Watchdog {
    /// Creates a watchdog with a limit of 60 seconds, which starts again whenever simulated time has
    /// advanced by a second. A run may use ten times the limit in total.
    fn default() -> Self {
        Self {
            is_extensible: true,
            ..Self::new(DEFAULT_LIMIT)
        }
    }
}

impl Watchdog {
    /// Creates a watchdog that gives each run its own process and kills it after `limit`.
    #[must_use]
    pub const fn new(limit: Duration) -> Self {
        Self {
            limit,
            is_extensible: false,
            separation: Separation::Process,
            is_silent: false,
        }
    }

    pub(crate) const fn with_separation(self, separation: Separation) -> Self {
        Self { separation, ..self }
    }

    /// Lowers the limit to `limit`, without extensions, if that is less.
    pub(crate) fn lowered_to(self, limit: Duration) -> Self {
        Self {
            limit: self.limit.min(limit),
            is_extensible: self.is_extensible && limit >= self.limit,
            ..self
        }
    }

    /// Discards the output of runs, for repeating a run that has already printed it.
    pub(crate) const fn silent(self) -> Self {
        Self {
            is_silent: true,
            ..self
        }
    }
}

/// Runs a scenario once in isolation. Hangs, crashes and panics are reported as an
/// [`Outcome`].
///
/// # Errors
///
/// Returns an [`IsolationError`] if the run cannot be started, is killed from outside, or its
/// result cannot be received.
pub fn run_isolated(
    scenario: &dyn Scenario,
    source: Source<'_>,
    keep: Keep,
    watchdog: Watchdog,
) -> Result<PlannedRun, IsolationError> {
    let work = || run_on_this_thread(scenario, source, None, keep);
    run_in_isolation(scenario, source, watchdog, work)
}

/// Runs a plan like [`run_isolated`], optionally switching to another seed partway through.
pub(crate) fn run_reseeded(
    scenario: &dyn Scenario,
    plan: &Plan,
    reseed: Option<Reseed>,
    keep: Keep,
    watchdog: Watchdog,
) -> Result<PlannedRun, IsolationError> {
    let source = Source::Plan(plan);
    let work = || run_on_this_thread(scenario, source, reseed, keep);
    run_in_isolation(scenario, source, watchdog, work)
}

/// Runs a plan like [`run_isolated`], and returns its trace and its annotations. A run that is killed
/// has no trace, but keeps its annotations.
pub(crate) fn run_annotated(
    scenario: &dyn Scenario,
    plan: &Plan,
    verbosity: Verbosity,
    watchdog: Watchdog,
) -> Result<(PlannedRun, Vec<Annotation>), IsolationError> {
    let source = Source::Plan(plan);
    let list = Arc::new(SharedList::new().map_err(IsolationError::Pipe)?);
    let run = || run_on_this_thread(scenario, source, None, Keep::Trace);
    let work = || collect_annotations(list.clone(), verbosity, run);
    let planned = run_in_isolation(scenario, source, watchdog, work)?;
    let mut annotations = list.read().map_err(IsolationError::Pipe)?;
    // If the annotations only restate records, the records give a more precise explanation.
    let mut events = annotations.iter().map(|annotation| &annotation.event);
    if events.all(|event| event.replaces_record() || !event.has_line()) {
        annotations.retain(|annotation| !annotation.event.has_line());
    }
    Ok((planned, annotations))
}

/// Runs a plan like [`run_isolated`], and also returns the reachability assertions that held in it.
pub(crate) fn run_reaching(
    scenario: &dyn Scenario,
    plan: &Plan,
    watchdog: Watchdog,
) -> Result<(PlannedRun, Vec<String>), IsolationError> {
    let source = Source::Plan(plan);
    let work = || {
        let planned = run_on_this_thread(scenario, source, None, Keep::Report);
        (planned, held_assertions())
    };
    Ok(run_watched(scenario, source, watchdog, work)?.unwrap_or_else(|lost| (*lost, Vec::new())))
}

fn run_in_isolation(
    scenario: &dyn Scenario,
    source: Source<'_>,
    watchdog: Watchdog,
    work: impl FnOnce() -> PlannedRun + Send,
) -> Result<PlannedRun, IsolationError> {
    Ok(run_watched(scenario, source, watchdog, work)?.unwrap_or_else(|lost| *lost))
}

/// Runs `work`, which executes the plan of `source`, in isolation. Returns its result, or else the
/// run with the reason why it has none.
pub(crate) fn run_watched<T: Serialize + DeserializeOwned + Send>(
    scenario: &dyn Scenario,
    source: Source<'_>,
    watchdog: Watchdog,
    work: impl FnOnce() -> T + Send,
) -> Result<Result<T, Box<PlannedRun>>, IsolationError> {
    let budget = Budget::new(watchdog.limit, watchdog.is_extensible);
    let mut watcher = Watcher::new(scenario.name(), source.seed(), budget);
    let killed = |process| IsolationError::Killed {
        scenario: scenario.name().to_owned(),
        seed: source.seed(),
        process,
    };
    let work = || (work(), take_external_kill());
    let ending = match watchdog.separation {
        Separation::Process => watcher.run(|| {
            if watchdog.is_silent {
                // If this fails, the output is only repeated.
                discard_output().unwrap_or_default();
            }
            work()
        })?,
        Separation::Thread => on_fresh_thread(work)?,
    };
    let outcome = match ending {
        Ending::Returned((result, None)) => return Ok(Ok(result)),
        Ending::Returned((_, Some(program))) => return Err(killed(program)),
        Ending::Signalled { signal, .. } if is_external_signal(&signal) => {
            return Err(killed(format!("its process, which received {signal},")));
        }
        Ending::Panicked(text) => Outcome::Panicked { text, place: None },
        Ending::TimedOut => {
            // A sweep delays the result until its earlier seeds have ended.
            if !watchdog.is_silent {
                watcher.note("killed by the watchdog");
            }
            Outcome::stalled(StallBound::WallClock, watcher.into_diagnosis())
        }
        Ending::Signalled {
            signal,
            last_panics,
        } => Outcome::Panicked {
            text: match last_panics.as_str() {
                "" => format!("the run's process was terminated by {signal}"),
                panics => format!("the run's process was terminated by {signal} after {panics}"),
            },
            place: None,
        },
        Ending::Exited(code) => Outcome::Panicked {
            text: format!("the run's process terminated with exit code {code}"),
            place: None,
        },
    };
    Ok(Err(Box::new(PlannedRun {
        plan: recover_plan(scenario, source, watchdog)?,
        run: Run {
            report: RunReport::lost(outcome),
            trace: Vec::new(),
            prefix_digests: Vec::new(),
        },
    })))
}

/// Redirects the standard output and standard error of this process to `/dev/null`.
fn discard_output() -> io::Result<()> {
    let null = File::options().write(true).open("/dev/null")?;
    dup2_stdout(&null)?;
    dup2_stderr(&null)?;
    Ok(())
}

fn run_on_this_thread(
    scenario: &dyn Scenario,
    source: Source<'_>,
    reseed: Option<Reseed>,
    keep: Keep,
) -> PlannedRun {
    let mut plan = source.plan(scenario);
    let capture = match keep {
        Keep::Report => Capture::Nothing,
        // The last lines of the event log may be far apart in the trace.
        Keep::Tail(_) | Keep::Trace => Capture::All,
    };
    let (mut run, moments) = run_plan_reseeded(scenario, &plan, capture, reseed);
    moments.name_in(&mut plan);
    publish_counts(plan.seed, moments.counts());
    if let Keep::Tail(lines) = keep {
        run.report.tail = if run.report.outcome == Outcome::Passed {
            event_log_tail(&run, lines)
        } else {
            let lines = lines.min(explanation_lines_max(&plan, &run.report));
            explain(&run.trace, &run.report.outcome).lines(lines)
        };
        run.trace = Vec::new();
    }
    PlannedRun { plan, run }
}

/// Returns the last lines of the run's event log.
fn event_log_tail(run: &Run, lines: usize) -> Vec<String> {
    let mut renderer = Renderer::new(Options::STORY);
    let mut all: Vec<_> = run
        .trace
        .iter()
        .filter_map(|record| renderer.line(record))
        .collect();
    all.split_off(all.len().saturating_sub(lines))
}

/// Recovers the plan of a run whose process died. If generating the plan is what killed it,
/// returns an empty plan with the seed.
fn recover_plan(
    scenario: &dyn Scenario,
    source: Source<'_>,
    watchdog: Watchdog,
) -> Result<Plan, IsolationError> {
    let seed = match source {
        Source::Seed(seed) => seed,
        Source::Plan(plan) => return Ok(plan.clone()),
    };
    let generated = match watchdog.separation {
        Separation::Process => isolate(watchdog.limit, || scenario.plan(seed))?,
        Separation::Thread => on_fresh_thread(|| scenario.plan(seed))?,
    };
    Ok(match generated {
        Ending::Returned(plan) => plan,
        Ending::Panicked(_) | Ending::TimedOut | Ending::Signalled { .. } | Ending::Exited(_) => {
            Plan::new(scenario.name(), seed, 1)
        }
    })
}
