//! A checker for the counts of messages that mailboxes discard.

use std::fmt;

use steadfast::event::{Event, ProcessEvent};
use steadfast::process::ProcessId;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Record, TraceEvent};

use crate::common::{Order, checker_metadata, invariants};

invariants! {
    COUNT_INCREASES = "discards_are_counted": "a mailbox's count of discarded messages increases";
    DISCARDS_REPORTED = "discards_are_announced": "events account for every discarded message";
}

/// The number of messages that the only mailbox of a process has discarded.
#[derive(Clone)]
pub(crate) struct Discarded(pub(crate) ProcessId, pub(crate) u64);

impl fmt::Display for Discarded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "discarded: {} {}", self.0, self.1)
    }
}

/// Checks that a process emits an event for each message that its mailbox discards.
#[derive(Default)]
pub(crate) struct Discards {
    /// The last count that each process emitted.
    emitted: Order<ProcessId>,
}

impl Checker for Discards {
    checker_metadata!(name: "discards", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let TraceEvent::Core(Event::Process(event)) = &record.event
            && let ProcessEvent::MessageDiscarded { process, discarded } = event
        {
            if let Err(violation) = self.emitted.increases(COUNT_INCREASES, process, *discarded) {
                findings.violated(violation.invariant, violation.detail);
            }
        } else if let Some(Discarded(process, discarded)) = findings.fact(record) {
            let emitted = self.emitted.last(&process).unwrap_or_default();
            if emitted != discarded {
                let detail =
                    format!("{process} discarded {discarded} messages, but emitted {emitted}");
                findings.violated(DISCARDS_REPORTED, detail);
            }
        }
    }
}
