//! Renders the log events of a replicated store.

use steadfast_base::event::{LogEntry, LogPosition, StoreEvent};

use super::style::Style;
use super::template::{join, optional, templates};

/// Renders an event as `log NAME ...`.
pub(super) fn event(style: Style<'_>, event: &StoreEvent) -> String {
    use StoreEvent as E;
    templates! { event;
        E::Opened { store, term, snapshot, entries } =>
            "log {} opened: term {term}{}, {}", style.name(store),
            optional(", a snapshot up to ", snapshot.map(position)), list(entries);
        E::Voted { store, term, candidate } =>
            "log {} votes for {candidate} in term {term}", style.name(store);
        E::Led { store, term } => "log {} led in term {term}", style.name(store);
        E::Stored { store, entries } => "log {} stored {}", style.name(store), list(entries);
        E::Truncated { store, since } => "log {} cut off from {since} on", style.name(store);
        E::Installed { store, last } =>
            "log {} installed a snapshot up to {}", style.name(store), position(*last);
        E::Applied { store, since, last } if *since == last.index =>
            "log {} applied {}", style.name(store), position(*last);
        E::Applied { store, since, last } =>
            "log {} applied {since} to {}", style.name(store), position(*last);
    }
}

/// Formats a log position, such as `7 of term 2 of n1`.
fn position(at: LogPosition) -> String {
    format!("{} of term {} of {}", at.index, at.term, at.leader)
}

/// Formats a range of entries, such as `5 to 7 of term 2 of n1`, with any voter sets in
/// them.
fn list(entries: &[LogEntry]) -> String {
    let (Some(first), Some(last)) = (entries.first(), entries.last()) else {
        return "no entries".to_owned();
    };
    let mut text = match first.at.index {
        index if index == last.at.index => position(last.at),
        index => format!("{index} to {}", position(last.at)),
    };
    for voters in entries.iter().filter_map(|entry| entry.voters.as_ref()) {
        text.push_str(", voters ");
        text.push_str(&join(voters.iter().map(|set| join(set, " ")), " and "));
    }
    text
}
