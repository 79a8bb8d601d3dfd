//! The part of a capsule that keeps a shrunk failure useful after the program changes.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::anchor::{Anchor, pattern};
use crate::explain::explain;
use crate::fault::{Aim, Choice};
use crate::plan::Plan;
use crate::record::{InstalledFiles, Outcome, PlannedRun};
use crate::run::Scenario;
use crate::trace::render::{Domain, domain};
use crate::trace::{EventKind, FaultEvent, NetEvent, Record, TraceEvent, without_locations};

/// The maximum number of preconditions in a capsule. A missing one only causes a warning, so any
/// subset is valid, and the alphabetically first are kept.
const PRECONDITIONS_MAX: usize = 32;

/// The number of random neighbours to try if the failure rate is unknown, and if it is 100%.
const SAMPLES_UNMEASURED: u32 = 20;
const SAMPLES_ALWAYS_FAILING: u32 = 10;

/// The number to try for each measured run at any other rate, and the limit of their total.
const SAMPLES_PER_RUN: u32 = 4;
const SAMPLES_MAX: u32 = 300;

/// The probability below which a series of passes is not attributed to chance.
const SIGNIFICANCE: f64 = 0.02;

/// The plan of a failure before it was shrunk, and the events that the failure depended on.
///
/// A shrunk plan only just fails, so a small change to the program can make it pass while
/// the bug remains. [`replay`](crate::replay()) and [`Test::replay`](crate::Test::replay)
/// therefore also run the original plan and nearby ones, and warn if the events no longer occur. It is
/// stored in the `origin` section of a capsule file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CapsuleOrigin {
    pub(crate) plan: Plan,
    /// The [`preconditions`] among the events that led to the shrunk failure.
    pub(crate) depends_on: BTreeSet<String>,
    /// The files of the real machine that the run has read. Empty without process hosts.
    #[serde(default, skip_serializing_if = "InstalledFiles::is_empty")]
    pub(crate) installed_files: InstalledFiles,
    /// The names of a test's hosts, in the order of their node IDs. Empty if it names none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) hosts: Vec<String>,
    /// The number of faults that a test has in every seed. `None` for any other scenario.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) scheduled: Option<usize>,
    /// The events that preceded the last timed faults. Empty without such faults or a trace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) anchors: Vec<Anchor>,
    /// `None` unless the scenario is a test. A user deletes it to end the warning that the bug may
    /// remain, which a rate without runs still causes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) nearby: Option<FailureRate>,
    /// Whether shrinking has run on a test's failure, even if it found no smaller plan.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) shrunk: bool,
    /// The [`signature`] of the failure. Capsules before release 0.1.6 have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) failure: Option<String>,
}

/// The results of the random neighbours of a failure, while the program had its bug. It has no runs
/// if it was not measured.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FailureRate {
    pub(crate) failed: u32,
    pub(crate) runs: u32,
}

impl FailureRate {
    /// Returns the number of neighbours to try. The rate is only an estimate, and a change to the
    /// program can lower it.
    pub(crate) fn samples(self) -> u32 {
        if self.runs == 0 {
            SAMPLES_UNMEASURED
        } else if self.failed == self.runs {
            SAMPLES_ALWAYS_FAILING
        } else {
            self.runs.saturating_mul(SAMPLES_PER_RUN).min(SAMPLES_MAX)
        }
    }

    /// Returns `true` if `passed` neighbours without a failure are unlikely while the bug remains.
    ///
    /// With the bug, old and new runs are equally likely to fail. The probability that all failures
    /// are among the old ones is then at most `(runs / (runs + passed)) ^ failed`.
    pub(crate) fn is_refuted_by(self, passed: u32) -> bool {
        let share = f64::from(self.runs) / (f64::from(self.runs) + f64::from(passed));
        self.failed > 0 && share.powf(self.failed.into()) < SIGNIFICANCE
    }
}

impl CapsuleOrigin {
    pub(super) fn of_plan(scenario: &dyn Scenario, plan: Plan) -> Self {
        let premises = scenario.premises(plan.seed);
        let nearby = premises.is_some().then(FailureRate::default);
        let scheduled = premises.as_ref().map(|premises| premises.episodes.len());
        let hosts = premises.unwrap_or_default().hosts;
        Self {
            plan,
            depends_on: BTreeSet::new(),
            installed_files: InstalledFiles::default(),
            hosts: hosts.into_iter().map(str::to_owned).collect(),
            anchors: Vec::new(),
            nearby,
            shrunk: false,
            scheduled,
            failure: None,
        }
    }

    /// Creates the origin from a failed run with its trace, which is the only run since the last
    /// [`Scenario::take_read_files`].
    pub(crate) fn of_run(scenario: &dyn Scenario, original: Plan, failed: &PlannedRun) -> Self {
        let run = &failed.run;
        let explanation = explain(&run.trace, &run.report.outcome);
        let is_relevant = |record: &Record| {
            matches!(record.event, TraceEvent::Net(NetEvent::Delivered { .. }))
                || explanation.records().binary_search(&record.index).is_ok()
        };
        let depends_on = preconditions(failed, is_relevant).into_iter();
        Self {
            depends_on: depends_on.take(PRECONDITIONS_MAX).collect(),
            failure: Some(signature(&run.report.outcome)),
            anchors: Anchor::of_run(failed),
            installed_files: InstalledFiles::read(scenario.take_read_files()),
            ..Self::of_plan(scenario, original)
        }
    }
}

/// Describes a failure without its numbers and locations, to recognize it in a changed program.
pub(crate) fn signature(outcome: &Outcome) -> String {
    let (kind, message) = match outcome {
        Outcome::Panicked { text, .. } => (outcome.word().to_owned(), text),
        Outcome::Violated(violation) if violation.origin().is_some() => {
            (outcome.key(), &violation.detail)
        }
        Outcome::Stalled { bound, .. } => (outcome.key(), &bound.to_string()),
        Outcome::Passed | Outcome::Violated(_) | Outcome::Diverged { .. } => return outcome.key(),
    };
    format!("{kind}: {}", wording(&without_locations(message)))
}

/// Returns the words in the first line of a message. Numbers and repetitions are omitted, because the
/// values in a message and the lengths of its lists change with the plan.
pub(crate) fn wording(message: &str) -> String {
    let line = message.lines().next().unwrap_or_default();
    let words = line.split(|char: char| !char.is_alphabetic());
    let mut words = Vec::from_iter(words.filter(|word| !word.is_empty()));
    words.dedup();
    words.join(" ")
}

/// Returns the effective faults of a run, and the kinds of relevant events that preceded
/// each, such as `disk.append before crash`. Later events are omitted, because a fix of the
/// bug changes them.
pub(crate) fn preconditions(
    PlannedRun { plan, run }: &PlannedRun,
    is_relevant: impl Fn(&Record) -> bool,
) -> BTreeSet<String> {
    let mut kinds = BTreeSet::new();
    let mut notes = BTreeSet::new();
    let mut preconditions = BTreeSet::new();
    for record in &run.trace {
        if let TraceEvent::Fault(FaultEvent::Fired { episode, .. }) = record.event {
            let index = episode as usize;
            let report = run.report.episodes.get(index);
            let Some(report) = report.filter(|report| report.effective) else {
                continue;
            };
            let fault = &report.fault;
            let events = kinds
                .iter()
                .copied()
                .chain(notes.iter().map(String::as_str));
            preconditions.extend(events.map(|event| format!("{event} before {fault}")));
            preconditions.insert(format!("an effective {fault}"));
            if let Some(planned) = plan.episodes.get(index)
                && let Some(aim) = Aim::of(&planned.start)
                && let Choice::Named(moment, _) = aim.moment
            {
                preconditions.insert(format!("an effective {fault} after {moment}"));
            }
        } else if is_relevant(record) {
            if let Some(text) = record.note() {
                notes.extend(note_pattern(text));
            } else if ![Domain::Run, Domain::Task, Domain::Fault].contains(&domain(&record.event)) {
                kinds.insert(EventKind::of(&record.event).name());
            }
        }
    }
    preconditions
}

/// Returns the start of a note with `#` in place of each number, or `None` if the note
/// holds machine-readable data.
fn note_pattern(text: &str) -> Option<String> {
    (!text.contains('{')).then(|| format!("note `{}`", pattern(text)))
}
