//! Store responses for tests of pure logic.

use crate::store::{Change, Entry, Key, Reading, Revision, Value};

/// Returns an entry without a lease that is unchanged since its creation.
pub(crate) fn stored(key: impl Into<Key>, value: impl Into<Value>, created: u64) -> Entry {
    Entry {
        key: key.into(),
        value: value.into(),
        create_revision: Revision(created),
        mod_revision: Revision(created),
        version: 1,
        lease: None,
    }
}

pub(crate) fn reading(revision: u64, entries: Vec<Entry>) -> Reading {
    Reading {
        revision: Revision(revision),
        count: entries.len(),
        entries,
        more: false,
    }
}

pub(crate) fn put(entry: Entry) -> Change {
    let previous = None;
    Change::Put { entry, previous }
}

pub(crate) fn deleted(key: impl Into<Key>) -> Change {
    let key = key.into();
    let previous = None;
    Change::Deleted { key, previous }
}
