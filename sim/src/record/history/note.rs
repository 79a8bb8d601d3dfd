//! History events as notes in a trace.
//!
//! The events of a trace are a stored format that cannot gain a variant, so a stored history event is
//! the text of a note. Only this module prints and parses that text.

use std::fmt;

use steadfast_base::label::Label;

use super::entry::Entry;
use super::format::Line;
use super::json;

/// The prefix of an event's note. The history's name and the JSON line follow.
const PREFIX: &str = "history ";

/// The fact that a [`HistoryRecorder`](crate::history::HistoryRecorder) records.
#[derive(Debug, Clone)]
pub(crate) struct HistoryEvent {
    pub(crate) history: Label,
    pub(crate) entry: Entry,
    pub(crate) error: Option<Label>,
}

impl fmt::Display for HistoryEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = json::write(&self.entry, self.error.as_deref());
        write!(f, "{PREFIX}{} {line}", self.history)
    }
}

/// Returns the name of the history that a note belongs to.
pub(crate) fn history_of(note: &str) -> Option<&str> {
    let (name, _) = note.strip_prefix(PREFIX)?.split_once(' ')?;
    Some(name)
}

/// Parses the event in a note, if the note belongs to the named history.
pub(crate) fn event_of_note(note: &str, name: &str) -> Option<Result<Entry, String>> {
    let line = note
        .strip_prefix(PREFIX)?
        .strip_prefix(name)?
        .strip_prefix(' ')?;
    match json::parse(line, false) {
        Ok(Line::Event(entry)) => Some(Ok(entry)),
        Ok(Line::Skipped) => None,
        Err(error) => Some(Err(error.reason)),
    }
}
