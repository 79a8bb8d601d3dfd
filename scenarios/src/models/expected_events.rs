//! A checker by which a client says which failures must have been announced.

use steadfast::event::{Event, FailureEvent};
use steadfast_sim::World;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Record, RunEvent, TraceEvent};

const PREFIX: &str = "expected: ";

/// Since this was last said of it, `event` was announced so often: `reported ERROR`,
/// `dropped ERROR` or `settled HOW`. The beginning of an error will do.
pub(super) fn expect_announced(world: &World, count: usize, event: &str) {
    world.note(format!("{PREFIX}{count} {event}"));
}

#[derive(Default)]
pub(super) struct ExpectedEvents(Vec<String>);

impl Checker for ExpectedEvents {
    fn name(&self) -> &'static str {
        "expected_events"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let TraceEvent::Core(Event::Failure(event)) = &record.event {
            self.0.extend(match event {
                FailureEvent::Delivered { .. } => None,
                FailureEvent::Settled { how, .. } => Some(format!("settled {how:?}")),
                FailureEvent::Dropped { what, .. } => Some(format!("dropped {what}")),
                FailureEvent::Incident { what, .. } => Some(format!("reported {what}")),
            });
        } else if let TraceEvent::Run(RunEvent::Note { text }) = &record.event
            && let Some(note) = text.strip_prefix(PREFIX)
            && let Some((expected, event)) = note.split_once(' ')
        {
            let count = self
                .0
                .extract_if(.., |seen| seen.starts_with(event))
                .count();
            if expected.parse() != Ok(count) {
                let detail = format!("{count} times, expected {expected}: {event}");
                findings.violated("failures_are_announced", detail);
            }
        }
    }
}
