//! Renders the log events of a replicated store.

use steadfast::event::{LogEntry, LogPosition, StoreEvent};

use super::names::Name;

/// Renders an event as `log NAME ...`.
pub(super) fn event(event: &StoreEvent) -> String {
    let (store, said) = match event {
        StoreEvent::Opened {
            store,
            term,
            snapshot,
            entries,
        } => {
            let snapshot = snapshot.map_or_else(String::new, |last| {
                format!(", a snapshot up to {}", place(last))
            });
            let said = format!("opened: term {term}{snapshot}, {}", list(entries));
            (store, said)
        }
        StoreEvent::Voted {
            store,
            term,
            candidate,
        } => (store, format!("votes for {candidate} in term {term}")),
        StoreEvent::Led { store, term } => (store, format!("led in term {term}")),
        StoreEvent::Stored { store, entries } => (store, format!("stored {}", list(entries))),
        StoreEvent::Truncated { store, since } => (store, format!("cut off from {since} on")),
        StoreEvent::Installed { store, last } => {
            let said = format!("installed a snapshot up to {}", place(*last));
            (store, said)
        }
        StoreEvent::Applied { store, since, last } if *since == last.index => {
            (store, format!("applied {}", place(*last)))
        }
        StoreEvent::Applied { store, since, last } => {
            (store, format!("applied {since} to {}", place(*last)))
        }
    };
    format!("log {} {said}", Name(store))
}

/// Formats a log position, such as `7 of term 2 of n1`.
fn place(position: LogPosition) -> String {
    let LogPosition {
        term,
        leader,
        index,
    } = position;
    format!("{index} of term {term} of {leader}")
}

/// Formats a range of entries, such as `5 to 7 of term 2 of n1`, with any voter sets in
/// them.
fn list(entries: &[LogEntry]) -> String {
    let (Some(first), Some(last)) = (entries.first(), entries.last()) else {
        return "no entries".to_owned();
    };
    let mut text = match first.at.index {
        index if index == last.at.index => place(last.at),
        index => format!("{index} to {}", place(last.at)),
    };
    for voters in entries.iter().filter_map(|entry| entry.voters.as_ref()) {
        let sets = voters.iter().map(|set| {
            let names: Vec<String> = set.iter().map(ToString::to_string).collect();
            names.join(" ")
        });
        let sets: Vec<String> = sets.collect();
        text.push_str(", voters ");
        text.push_str(&sets.join(" and "));
    }
    text
}
