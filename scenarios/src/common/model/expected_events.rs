//! A checker for the events that a client expects an operation to emit.

use steadfast::collections::SortedMap;
use steadfast::event::{Event, FailureEvent};
use steadfast_sim::World;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{EventKind, Record, RunEvent, TraceEvent};

use crate::common::invariants;

invariants! {
    EVENTS_EMITTED = "events_are_announced": "an operation emits the events that the model expects";
}

const PREFIX: &str = "expected: ";
const SOME: &str = "some";

/// Prefix of the note that marks the start of an operation. The note resets the event
/// counts.
pub(crate) const OPERATION: &str = "operation ";

/// Expects that `event` was emitted `count` times since the previous expectation for it.
/// `event` is the name of an event kind, `reported ERROR`, `dropped ERROR` or
/// `settled HOW`. `ERROR` is matched as a prefix.
pub(crate) fn expect_emitted(world: &World, count: usize, event: &str) {
    world.note(format!("{PREFIX}{count} {event}"));
}

/// Like [`expect_emitted`], but expects at least one event.
pub(crate) fn expect_some(world: &World, event: &str) {
    world.note(format!("{PREFIX}{SOME} {event}"));
}

/// Like [`expect_emitted`], but for several event kinds of one domain.
pub(crate) fn expect_counts(world: &World, domain: &str, counts: &[(&str, usize)]) {
    for (kind, count) in counts {
        expect_emitted(world, *count, &format!("{domain}.{kind}"));
    }
}

#[derive(Default)]
pub(crate) struct ExpectedEvents {
    kinds: SortedMap<EventKind, usize>,
    failures: Vec<String>,
}

impl ExpectedEvents {
    fn take(&mut self, event: &str) -> usize {
        match EventKind::named(event) {
            Some(kind) => self.kinds.remove(&kind).unwrap_or(0),
            None => self
                .failures
                .extract_if(.., |seen| seen.starts_with(event))
                .count(),
        }
    }
}

impl Checker for ExpectedEvents {
    fn name(&self) -> &'static str {
        "expected_events"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        *self.kinds.entry(EventKind::of(&record.event)).or_default() += 1;
        if let TraceEvent::Core(Event::Failure(event)) = &record.event {
            self.failures.extend(match event {
                FailureEvent::Delivered { .. } => None,
                FailureEvent::Settled { how, .. } => Some(format!("settled {how:?}")),
                FailureEvent::Dropped { what, .. } => Some(format!("dropped {what}")),
                FailureEvent::Incident { what, .. } => Some(format!("reported {what}")),
            });
        }
        let TraceEvent::Run(RunEvent::Note { text }) = &record.event else {
            return;
        };
        if text.starts_with(OPERATION) {
            *self = Self::default();
        } else if let Some(note) = text.strip_prefix(PREFIX)
            && let Some((expected, event)) = note.split_once(' ')
        {
            let count = self.take(event);
            if expected.parse() != Ok(count) && (expected != SOME || count == 0) {
                let detail =
                    format!("the count of `{event}` events was {count}, expected {expected}");
                findings.violated(EVENTS_EMITTED, detail);
            }
        }
    }
}
