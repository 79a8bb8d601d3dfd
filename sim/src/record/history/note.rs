//! History events as notes in a trace.

use super::entry::Entry;
use super::format::Line;
use super::json;

/// The prefix of an event's note. The history's name and the JSON line follow.
const PREFIX: &str = "history ";

/// Returns the note for an event of the named history.
pub(crate) fn note_of(name: &str, entry: &Entry, error: Option<&str>) -> String {
    format!("{PREFIX}{name} {}", json::write(entry, error))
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
        Err(fault) => Some(Err(fault.reason)),
    }
}
