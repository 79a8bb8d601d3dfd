//! Problems that need not fail a run, grouped by their site, and a test's policy for them.

use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::__private::collections::SortedMap;

use super::growth::Growth;
use super::site::Site;
use crate::record::{Origin, Outcome, Violation};
use crate::run::invariants;
use crate::run::os::SharedList;
use crate::run::runtime::State;
use crate::run::runtime::annotate::annotate_as;
use crate::trace::annotation::{ProgramEvent, Source, TaskChange};
use crate::trace::render::OneLine;

/// The number of panics or failures in one run from which a process counts as failing repeatedly.
pub(super) const REPEATS_MIN: u64 = 3;

/// The number of counts that a finding lists before the last one.
const LISTED_MAX: usize = 5;

/// The maximum length of a finding's description, in characters.
const DETAIL_MAX: usize = 500;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Problem {
    Undecodable,
    Panic,
    LeakedTasks,
    LeakedActors,
    LeakedLibraryTasks,
    OrphanedTask,
    OrphanedActor,
    SwallowedError,
    SwallowedPanic,
    DroppedReply,
    /// An operation of a client, or a request to an actor, has failed with no fault to explain it.
    FailedOperation,
    /// A worker or an actor has failed with no fault to explain it.
    FailedProcess,
    /// `SystemBuilder::run` would have returned an error, with no fault to explain it.
    SystemError,
    /// A program has returned an error after the final signal. The stop of its peers may explain it.
    ExitError,
    /// A count has grown, and a failure has kept the census run from examining it.
    UnexaminedGrowth,
}

impl Problem {
    pub(crate) const fn is_leak(self) -> bool {
        matches!(
            self,
            Self::LeakedTasks | Self::LeakedActors | Self::LeakedLibraryTasks
        )
    }

    pub(crate) const fn is_orphan(self) -> bool {
        matches!(self, Self::OrphanedTask | Self::OrphanedActor)
    }

    /// Returns the invariant that it violates under `check_tasks`.
    pub(crate) const fn checked_invariant(self) -> Option<&'static str> {
        match self {
            Self::Panic => Some(invariants::program::NO_REPEATED_PANICS),
            Self::LeakedTasks
            | Self::LeakedActors
            | Self::LeakedLibraryTasks
            | Self::OrphanedTask
            | Self::OrphanedActor => Some(invariants::program::NO_ORPHANED_TASK),
            Self::SwallowedError | Self::SwallowedPanic | Self::DroppedReply => {
                Some(invariants::program::NO_SWALLOWED_ERROR)
            }
            Self::Undecodable
            | Self::FailedOperation
            | Self::FailedProcess
            | Self::SystemError
            | Self::ExitError
            | Self::UnexaminedGrowth => None,
        }
    }
}

/// Returns `true` if a run has failed because of a leak or an orphan.
pub(crate) fn is_orphan(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Violated(it) if it.invariant == invariants::program::NO_ORPHANED_TASK)
}

/// All occurrences of one problem at one site, in one run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub(crate) problem: Problem,
    pub(crate) site: Site,
    count: u64,
    /// The successive counts of a site that has grown.
    growth: Option<Growth>,
    /// The source and the description of the first occurrence.
    source: Source,
    detail: String,
}

impl Finding {
    /// Creates a finding whose occurrences have yet to be counted.
    pub(super) fn new(problem: Problem, site: Site, source: Source, detail: &str) -> Self {
        Self {
            problem,
            site,
            count: 0,
            growth: None,
            source,
            detail: detail.chars().take(DETAIL_MAX).collect(),
        }
    }

    /// Adds the growth that has left the site with `count` tasks or actors.
    pub(super) fn with_growth(self, count: u64, growth: Growth) -> Self {
        Self {
            count,
            growth: Some(growth),
            ..self
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let place = &self.site.place;
        let growth = self
            .growth
            .as_ref()
            .map(describe_growth)
            .unwrap_or_default();
        let counted = |noun: &str| match self.count {
            1 => format!("1 {noun}"),
            count => format!("{count} {noun}s"),
        };
        let tasks = || {
            format!(
                "{} spawned at {place} (`{}`)",
                counted("task"),
                self.site.function
            )
        };
        let heading = match self.problem {
            Problem::Undecodable => {
                format!("no other node can decode a message or reply of the actor `{place}`")
            }
            Problem::Panic => format!("the actor `{place}` panicked {}", counted("time")),
            Problem::LeakedTasks => format!("orphan: {} leak: {growth}", tasks()),
            Problem::LeakedActors => {
                format!(
                    "orphan: {} of the type `{place}` leak: {growth}",
                    counted("actor")
                )
            }
            Problem::LeakedLibraryTasks => {
                format!(
                    "orphan: {} that libraries spawned leak: {growth}",
                    counted("task")
                )
            }
            Problem::UnexaminedGrowth => {
                format!("cannot determine whether {place} leaks; its count was {growth}")
            }
            Problem::ExitError => format!("`{place}` returned an error after the final signal"),
            Problem::SwallowedPanic => format!("swallowed error: {} panicked", tasks()),
            Problem::OrphanedTask => format!("orphan: {} never finished", tasks()),
            Problem::OrphanedActor => format!(
                "orphan: {} of the type `{place}` never stopped",
                counted("actor")
            ),
            Problem::SwallowedError => format!(
                "swallowed error: {} returned an error that was never read",
                tasks()
            ),
            Problem::DroppedReply => format!(
                "swallowed error: the actor `{place}` replied with an error to {} without a caller",
                counted("message")
            ),
            Problem::FailedOperation => format!(
                "the operation `{place}` failed {} with no fault to explain it",
                counted("time")
            ),
            Problem::FailedProcess => {
                format!("`{place}` keeps failing with no fault to explain it")
            }
            Problem::SystemError => {
                "the system would have exited with an error, with no fault to explain it".to_owned()
            }
        };
        write!(
            f,
            "{heading}\n  on {}: {}",
            OneLine(&self.source.name),
            OneLine(&self.detail)
        )
    }
}

/// A message from a run to its test.
#[derive(Serialize, Deserialize)]
pub(crate) enum Observation {
    Finding(Finding),
    /// The workload ended with this number of live tasks and spawned actors.
    LiveTasks(u64),
    /// The run ended with tasks that may be orphans. Runs with an equal `site`, `reason` and `count`
    /// probably have the same findings.
    Suspects {
        site: Site,
        reason: String,
        count: u64,
    },
}

/// A test's settings for findings, shared by the processes of its runs.
#[derive(Default)]
pub(crate) struct Policy {
    /// Whether orphans and swallowed errors fail the run.
    pub(crate) checks_tasks: bool,
    /// Whether the first panic of an actor fails the run.
    pub(crate) denies_panics: bool,
    pub(crate) allowed: Vec<&'static str>,
    /// Each returns the message of the error in one type of `Result`.
    pub(crate) describers: Vec<fn(&dyn Any) -> Option<String>>,
    /// Set for the replays that examine suspects.
    pub(crate) is_confirming: AtomicBool,
    /// The observations with their seeds, unless no file could be created.
    pub(crate) observations: Option<SharedList<(u64, Observation)>>,
}

impl Policy {
    /// Returns `true` if a run waits for its suspects to finish.
    pub(crate) fn lingers(&self) -> bool {
        self.checks_tasks || self.is_confirming.load(Ordering::Relaxed)
    }

    pub(crate) fn allows(&self, site: &Site) -> bool {
        self.allowed.iter().any(|pattern| site.matches(pattern))
    }

    /// Returns the invariant that a problem violates, if it fails the run.
    fn invariant(&self, problem: Problem, nodes: usize) -> Option<&'static str> {
        if problem == Problem::Undecodable {
            return (nodes > 1).then_some(invariants::program::DECODABLE);
        }
        let is_denied = self.checks_tasks || problem == Problem::Panic && self.denies_panics;
        problem.checked_invariant().filter(|_| is_denied)
    }
}

/// The findings of one run.
#[derive(Default)]
pub(crate) struct Findings {
    /// Only tests have one.
    pub(crate) policy: Option<Arc<Policy>>,
    found: SortedMap<(Problem, Site), Finding>,
}

/// Counts an occurrence of a problem.
pub(crate) fn report(
    state: &mut State,
    problem: Problem,
    site: &Site,
    source: Source,
    detail: &str,
) {
    let findings = &mut state.findings;
    let policy = findings.policy.as_ref();
    // The test's own runs report everything but leaks.
    if policy.is_none_or(|policy| policy.allows(site)) || state.census_run.is_some() {
        return;
    }
    let entry = findings.found.entry((problem, site.clone()));
    let finding = entry.or_insert_with(|| Finding::new(problem, site.clone(), source, detail));
    finding.count += 1;
}

/// Reports the growth of a site. Of several hosts, the first is kept.
pub(super) fn report_growth(state: &mut State, finding: Finding) {
    let key = (finding.problem, finding.site.clone());
    state.findings.found.entry(key).or_insert(finding);
}

/// Passes an observation to the test. A warning that cannot be passed on fails the run.
pub(super) fn observe(state: &mut State, observation: Observation) {
    if let Some(policy) = &state.findings.policy
        && let Some(observations) = &policy.observations
        && let Err(error) = observations.push(&(state.seed, observation))
    {
        let text = format!("cannot write a warning to the temporary directory: {error}");
        // `Outcome` is exhaustive, and this variant covers the failures of the simulator itself.
        state.end(Outcome::Panicked { text, place: None });
    }
}

/// Fails the run if the policy denies one of its findings, and passes the others to the test.
pub(crate) fn conclude_findings(state: &mut State, now: u64) {
    let Some(policy) = state.findings.policy.clone() else {
        return;
    };
    for finding in std::mem::take(&mut state.findings.found).into_values() {
        if finding.problem == Problem::Panic && finding.count < REPEATS_MIN && !policy.denies_panics
        {
            continue;
        }
        match policy.invariant(finding.problem, state.ids().count()) {
            Some(invariant) if !state.journal.is_closed() => {
                let detail = Violation::format_finding(&finding.to_string(), &finding.site.place);
                if finding.source.task.is_some() {
                    annotate_as(
                        state,
                        now,
                        finding.source,
                        ProgramEvent::Task(TaskChange::Reported),
                    );
                }
                state
                    .journal
                    .violate(now, Origin::Program.key(), invariant, detail);
            }
            Some(_) | None => observe(state, Observation::Finding(finding)),
        }
    }
}

fn describe_growth(growth: &Growth) -> String {
    match growth {
        Growth::Time { counts, interval } => {
            let interval = duration_text(Duration::from_nanos(*interval));
            format!("{} at intervals of {interval}", list(counts))
        }
        Growth::Repetitions(counts) => format!("{} after each run of the clients", list(counts)),
        Growth::Rounds(counts) => format!("{} after each round of work", list(counts)),
        Growth::Unexamined(counts) => list(counts),
    }
}

fn list(counts: &[usize]) -> String {
    let mut texts = Vec::from_iter(counts.iter().map(ToString::to_string));
    if texts.len() > LISTED_MAX + 1 {
        texts.splice(LISTED_MAX..texts.len() - 1, ["…".to_owned()]);
    }
    texts.join(", ")
}

/// Returns the length of a wait, in a unit that suits it.
pub(super) fn duration_text(duration: Duration) -> String {
    match duration.as_secs() {
        0..10 => format!("{duration:.1?}"),
        seconds @ 10..600 => format!("{seconds} s"),
        seconds @ 600..36_000 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3_600),
    }
}
