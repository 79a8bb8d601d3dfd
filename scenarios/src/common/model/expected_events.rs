//! A checker for the events that a client expects an operation to emit.

use std::collections::BTreeMap;
use std::fmt;

use steadfast::Label;
use steadfast::event::{Event, FailureEvent};
use steadfast_sim::World;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{EventKind, Record, TraceEvent};

use crate::common::{checker_metadata, invariants};

invariants! {
    EVENTS_EMITTED = "events_are_announced": "an operation emits the events that the model expects";
}

/// A step of the client.
#[derive(Clone)]
pub(super) enum Step {
    /// An operation with this action and value starts, which resets the event counts.
    Operation(Label, u64),
    /// An event was emitted this many times, or at least once.
    Expects(Option<usize>, Label),
    /// The model's predictions hold only until the first fault of the plan.
    ExactUntilFault,
    /// They end now, because the hosts stop during an operation.
    Interrupted,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Operation(action, value) => write!(f, "operation {action} {value}"),
            Self::Expects(Some(count), event) => write!(f, "expected: {count} {event}"),
            Self::Expects(None, event) => write!(f, "expected: some {event}"),
            Self::ExactUntilFault => f.write_str("the model is exact until the first fault"),
            Self::Interrupted => f.write_str("the operation is interrupted"),
        }
    }
}

/// Expects that `event` was emitted `count` times since the previous expectation for it.
/// `event` is the name of an event kind, `reported ERROR`, `dropped ERROR` or
/// `settled HOW`. `ERROR` is matched as a prefix.
pub(crate) fn expect_emitted(world: &World, count: usize, event: &str) {
    world.fact(Step::Expects(Some(count), event.into()));
}

/// Like [`expect_emitted`], but expects at least one event.
pub(crate) fn expect_some(world: &World, event: &str) {
    world.fact(Step::Expects(None, event.into()));
}

/// Like [`expect_emitted`], but for several event kinds of one domain.
pub(crate) fn expect_counts(world: &World, domain: &str, counts: &[(&str, usize)]) {
    for (kind, count) in counts {
        expect_emitted(world, *count, &format!("{domain}.{kind}"));
    }
}

#[derive(Default)]
pub(crate) struct ExpectedEvents {
    kinds: BTreeMap<EventKind, usize>,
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
    checker_metadata!(name: "expected_events", reads_traffic: false);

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
        match findings.fact(record) {
            Some(Step::Operation(..)) => *self = Self::default(),
            Some(Step::Expects(expected, event)) => {
                let count = self.take(&event);
                if expected.map_or(count == 0, |expected| expected != count) {
                    let expected = expected.map_or("some".to_owned(), |count| count.to_string());
                    let detail =
                        format!("the count of `{event}` events was {count}, expected {expected}");
                    findings.violated(EVENTS_EMITTED, detail);
                }
            }
            Some(Step::ExactUntilFault | Step::Interrupted) | None => {}
        }
    }
}
