//! Replays a run to collect its programs' own events.

use std::io::{self, Write};
use std::time::Duration;

use super::shrink::is_same_failure;
use crate::diagnose::timeline::{Timeline, relevant_lines};
use crate::record::PlannedRun;
use crate::report::FailureReport;
use crate::run::isolation::IsolationError;
use crate::run::runtime::Verbosity;
use crate::run::{Scenario, Watchdog, run_annotated};
use crate::trace::annotation::Annotation;
use crate::view::Diagram;

/// The timeout of the replay of a run that was killed or has crashed.
const LOST_RUN_LIMIT: Duration = Duration::from_secs(10);

/// The replay of a run, with its trace and annotations. For `steadfast-cli`; not public API.
#[derive(Debug)]
pub struct AnnotatedRun {
    pub(crate) planned: PlannedRun,
    pub(crate) annotations: Vec<Annotation>,
    /// The reason why some logs are missing, if any are.
    pub(crate) omission: Option<&'static str>,
}

impl AnnotatedRun {
    /// Replays a run. The arguments of a `tracing` call may have side effects, such as drawing a random
    /// ID. If the replay therefore differs, it is repeated with fewer logs.
    ///
    /// # Errors
    ///
    /// Returns an [`IsolationError`] if the plan cannot be run.
    pub fn replay(
        scenario: &dyn Scenario,
        original: &PlannedRun,
        watchdog: Watchdog,
    ) -> Result<Self, IsolationError> {
        let mut watchdog = watchdog.silent();
        if original.run.report.known_digest().is_none() {
            watchdog = watchdog.lowered_to(LOST_RUN_LIMIT);
            let (_, annotations) =
                run_annotated(scenario, &original.plan, Verbosity::All, watchdog)?;
            return Ok(Self {
                planned: original.clone(),
                annotations,
                omission: None,
            });
        }
        let attempts = [
            (Verbosity::All, None),
            (
                Verbosity::Info,
                Some(
                    "spans and debug logs are omitted, because evaluating them changes the outcome",
                ),
            ),
            (
                Verbosity::Off,
                Some("logs are omitted, because recording them changes the outcome"),
            ),
        ];
        let mut similar = None;
        for (verbosity, omission) in attempts {
            // Logs are worth more than an exact replay without any.
            if verbosity == Verbosity::Off && similar.is_some() {
                break;
            }
            let (planned, annotations) =
                run_annotated(scenario, &original.plan, verbosity, watchdog)?;
            let replay = Self {
                planned,
                annotations,
                omission,
            };
            if replay.planned.run.report.outcome == original.run.report.outcome {
                return Ok(replay);
            }
            similar = similar.or(is_same_failure(&replay.planned, original).then_some(replay));
        }
        if let Some(replay) = similar {
            return Ok(replay);
        }
        let omission = Some("logs are omitted, because a replay has another outcome");
        Ok(Self {
            planned: original.clone(),
            annotations: Vec::new(),
            omission,
        })
    }

    pub(crate) fn timeline(&self) -> Timeline<'_> {
        Timeline::new(&self.planned.run.trace, &self.annotations)
    }

    /// Returns [`FailureReport::text_with`] for this replay, in the terms of its programs.
    #[must_use]
    pub fn report(&self, report: FailureReport<'_>, more: &[String]) -> String {
        let original = &report.planned.run.report;
        let replay = &self.planned.run.report;
        let has_changed = replay.digest != original.digest || replay.outcome != original.outcome;
        let change = has_changed.then_some(
            "this is a replay with logs, which differs from the run: a log has side effects",
        );
        let remarks = self.omission.into_iter().chain(change).map(str::to_owned);
        let more: Vec<String> = remarks.chain(more.iter().cloned()).collect();
        let timeline = self.timeline();
        let Some(steps) = timeline.program_steps(&replay.outcome) else {
            return report.text_with(&more);
        };
        let events = |max| relevant_lines(&timeline, &steps, &replay.outcome, max);
        let report = FailureReport {
            planned: &self.planned,
            ..report
        };
        report.text_with_events(&more, &timeline.names, &events)
    }

    /// Writes the HTML page.
    ///
    /// # Errors
    ///
    /// Returns an error if writing to `out` fails.
    pub fn html(&self, out: &mut dyn Write) -> io::Result<()> {
        let PlannedRun { plan, run } = &self.planned;
        let diagram = Diagram::new(plan, &run.trace, &run.report.outcome);
        diagram.annotated(&self.annotations).html(out)
    }
}
