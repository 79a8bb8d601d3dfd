//! Collects the history that a run records under one name.

use crate::check::framework::{Findings, invariants};
use crate::history::{Entry, History, HistoryOf, Moment, Vocabulary, add_event};
use crate::trace::Record;

invariants! {
    VALID_EVENTS = "readable": "every history event is valid for the model";
    NOT_EMPTY = "recorded": "the history has at least one operation";
}

/// Maximum number of operations in a run.
const OPERATIONS_MAX: usize = 100_000;

/// The history of a run so far.
pub(crate) struct Recorded<V: Vocabulary> {
    pub(crate) name: &'static str,
    history: HistoryOf<V>,
    /// Whether an event was invalid, after which no more are added.
    is_unreadable: bool,
}

impl<V: Vocabulary> Recorded<V> {
    pub(crate) const fn new(name: &'static str) -> Self {
        Self {
            name,
            history: History::new(OPERATIONS_MAX),
            is_unreadable: false,
        }
    }

    /// Adds the event in a record, if it has one, or reports that it is invalid.
    pub(crate) fn observe(&mut self, vocabulary: &V, record: &Record, findings: &mut Findings) {
        let Some(text) = record.note().filter(|_| !self.is_unreadable) else {
            return;
        };
        let Some(entry) = findings.history_entry(record, self.name) else {
            return;
        };
        let added = entry.and_then(|entry| self.add(vocabulary, record, &entry));
        if let Err(reason) = added {
            self.is_unreadable = true;
            let event = text.strip_prefix("history ").unwrap_or(text);
            findings.violated(VALID_EVENTS, format!("{event}: {reason}"));
        }
    }

    /// Returns the history, unless it is invalid or empty, which is a violation.
    pub(crate) fn finish(&self, findings: &mut Findings) -> Option<&HistoryOf<V>> {
        if self.is_unreadable {
            return None;
        }
        if self.history.operations().is_empty() {
            let name = self.name;
            findings.violated(NOT_EMPTY, format!("history {name} has no operations"));
            return None;
        }
        Some(&self.history)
    }

    fn add(&mut self, vocabulary: &V, record: &Record, entry: &Entry) -> Result<(), String> {
        let moment = Moment {
            position: record.index,
            time: Some(record.time),
        };
        // A process that invokes again will never complete its pending operation.
        if entry.is_invocation() {
            self.history.abandon(&entry.process);
        }
        add_event(entry, moment, vocabulary, &mut self.history).map_err(|error| error.to_string())
    }
}
