//! An observer's view of the candidates. Pure logic.

use std::collections::BTreeMap;

use super::leader::{Leader, LeaderChange};
use crate::coordination::queue::QueueEntry;
use crate::store::{Change, Changes, Key, Reading, Revision};
use crate::types::FencingToken;

/// The candidates at one revision, and the last leader reported.
#[derive(Debug, Clone, Default)]
pub(super) struct View {
    revision: Revision,
    terms: BTreeMap<Key, FencingToken>,
    candidates: BTreeMap<(FencingToken, Key), QueueEntry>,
    reported: Reported,
}

/// The last report about the leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Reported {
    #[default]
    Nothing,
    NoLeader,
    Leader {
        term: FencingToken,
        value_revision: Revision,
    },
}

impl View {
    /// Returns the revision of this view.
    pub(super) const fn revision(&self) -> Revision {
        self.revision
    }

    /// Replaces the view with a read of all candidates. Returns the leader change to
    /// report, if any.
    pub(super) fn read(&mut self, reading: &Reading) -> Option<LeaderChange> {
        // An older read would report a former leader after its successor.
        if reading.revision < self.revision {
            return None;
        }
        self.terms.clear();
        self.candidates.clear();
        for entry in &reading.entries {
            self.insert(QueueEntry::from_stored(entry));
        }
        self.revision = reading.revision;
        self.leader_change()
    }

    /// Applies changes. Returns the leader change to report, if any.
    pub(super) fn change(&mut self, changes: &Changes) -> Option<LeaderChange> {
        // Changes that the view already includes could bring back a candidate that has left.
        if changes.revision <= self.revision {
            return None;
        }
        for change in &changes.changes {
            self.remove(change.key());
            match change {
                Change::Put { entry, .. } => self.insert(QueueEntry::from_stored(entry)),
                Change::Deleted { .. } => {}
            }
        }
        self.revision = changes.revision;
        self.leader_change()
    }

    fn insert(&mut self, entry: QueueEntry) {
        self.terms.insert(entry.key.clone(), entry.token);
        self.candidates
            .insert((entry.token, entry.key.clone()), entry);
    }

    fn remove(&mut self, key: &Key) {
        if let Some(term) = self.terms.remove(key) {
            self.candidates.remove(&(term, key.clone()));
        }
    }

    /// Returns the current leader if it differs from the last one reported.
    fn leader_change(&mut self) -> Option<LeaderChange> {
        let first = self.candidates.values().next();
        let current = match first {
            Some(entry) => Reported::Leader {
                term: entry.token,
                value_revision: entry.changed,
            },
            None => Reported::NoLeader,
        };
        if self.reported == current {
            return None;
        }
        self.reported = current;
        Some(LeaderChange {
            leader: first.cloned().map(Leader::from_entry),
            revision: self.revision,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordination::PermitRequest;
    use crate::coordination::queue::encode;
    use crate::coordination::tests::samples::{deleted, put, reading, stored};
    use crate::store::Entry;

    fn entry(key: &str, created: u64, changed: u64) -> Entry {
        let value = encode(PermitRequest::ALL_OF_ONE, key.as_bytes());
        Entry {
            mod_revision: Revision(changed),
            ..stored(key, value, created)
        }
    }

    /// Applies one change, and returns the term that the view reports.
    fn apply(view: &mut View, revision: u64, change: Change) -> Option<Option<u64>> {
        let revision = Revision(revision);
        let changes = vec![change];
        term(view.change(&Changes { revision, changes }))
    }

    fn term(change: Option<LeaderChange>) -> Option<Option<u64>> {
        change.map(|change| change.leader.map(|leader| leader.term.0.0))
    }

    #[test]
    fn view_reports_the_current_leader_and_then_every_change() {
        let mut view = View::default();
        let first = reading(9, vec![entry("b", 8, 8), entry("a", 5, 5)]);
        assert_eq!(term(view.read(&first)), Some(Some(5)));
        // A new candidate is not a leader change; a new leader value is.
        assert_eq!(apply(&mut view, 10, put(entry("c", 10, 10))), None);
        assert_eq!(apply(&mut view, 11, put(entry("a", 5, 11))), Some(Some(5)));
        assert_eq!(apply(&mut view, 12, deleted("a")), Some(Some(8)));
        assert_eq!(apply(&mut view, 13, deleted("c")), None);
        assert_eq!(apply(&mut view, 14, deleted("b")), Some(None));
        let returned = put(entry("a", 15, 15));
        assert_eq!(apply(&mut view, 15, returned), Some(Some(15)));
    }

    #[test]
    fn stale_reads_and_changes_are_ignored() {
        let mut view = View::default();
        let current = reading(9, vec![entry("a", 5, 5)]);
        assert_eq!(term(view.read(&current)), Some(Some(5)));
        assert_eq!(apply(&mut view, 9, deleted("a")), None);
        assert_eq!(term(view.read(&reading(8, Vec::new()))), None);
        assert_eq!(term(view.read(&current)), None);
        assert_eq!(view.revision(), Revision(9));
    }

    #[test]
    fn absence_of_a_leader_is_reported_once() {
        let mut view = View::default();
        assert_eq!(term(view.read(&reading(3, Vec::new()))), Some(None));
        assert_eq!(term(view.read(&reading(4, Vec::new()))), None);
    }
}
