//! A checker for the counts of messages that mailboxes discard.

use steadfast::collections::SortedMap;
use steadfast::event::{Event, ProcessEvent};
use steadfast::process::ProcessId;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Record, RunEvent, TraceEvent};

use crate::common::invariants;

invariants! {
    COUNT_INCREASES = "discards_are_counted": "a mailbox's count of discarded messages increases";
    DISCARDS_REPORTED = "discards_are_announced": "events account for every discarded message";
}

/// Prefix of a note that gives a mailbox's discard count.
const PREFIX: &str = "discarded: ";

/// Returns a note stating that the only mailbox of a process has discarded `discarded`
/// messages.
pub(crate) fn note(process: ProcessId, discarded: u64) -> String {
    format!("{PREFIX}{process} {discarded}")
}

/// Checks that a process emits an event for each message that its mailbox discards.
#[derive(Default)]
pub(crate) struct Discards {
    /// The last count that each process emitted, keyed by its name in notes.
    emitted: SortedMap<String, u64>,
}

impl Checker for Discards {
    fn name(&self) -> &'static str {
        "discards"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let TraceEvent::Core(Event::Process(event)) = &record.event
            && let ProcessEvent::MessageDiscarded { process, discarded } = event
        {
            let before = self.emitted.insert(process.to_string(), *discarded);
            if before.is_some_and(|before| before >= *discarded) {
                let detail = format!("{process}: {discarded} after {before:?}");
                findings.violated(COUNT_INCREASES, detail);
            }
        } else if let TraceEvent::Run(RunEvent::Note { text }) = &record.event
            && let Some(note) = text.strip_prefix(PREFIX)
            && let Some((process, discarded)) = note.split_once(' ')
        {
            let emitted = self.emitted.get(process).copied().unwrap_or_default();
            if emitted.to_string() != discarded {
                let detail = format!("{process}: {emitted}, not {discarded}");
                findings.violated(DISCARDS_REPORTED, detail);
            }
        }
    }
}
