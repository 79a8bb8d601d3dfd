//! The newest known record of each child. Performs no I/O.
//!
//! The watch delivers every change in order, but it may lag, or end for good, as on a node that was
//! removed from the store. Transactions, which the leader serves, then show single records. Readers
//! get the newer of the two, so their knowledge never goes back.

use std::collections::BTreeMap;

use super::record::StoredRecord;
use crate::store::Revision;
use crate::types::Key;

#[derive(Debug, Clone, Default)]
pub(super) struct Records {
    /// All records as of `revision`.
    pub(super) watched: BTreeMap<Key, StoredRecord>,
    /// The total size of their mail.
    pub(super) mail_len: usize,
    /// The last revision that the watch has delivered, unless it is not loaded.
    pub(super) revision: Option<Revision>,
    /// The records that are known as of a later revision. An entry is void once the watch reaches it.
    pub(super) ahead: BTreeMap<Key, (Revision, Option<StoredRecord>)>,
    /// The latest revision in `ahead`.
    ahead_until: Revision,
    /// A revision that the watch must reach, because one of its keys has changed then or later.
    pub(super) expected: Revision,
}

impl Records {
    pub(super) fn watched_at(&self) -> Revision {
        self.revision.unwrap_or(Revision::NONE)
    }

    /// Returns a child's record, and the revision as of which it is known.
    fn newest(&self, key: &Key) -> (Revision, Option<&StoredRecord>) {
        match self.ahead.get(key) {
            Some((at, stored)) if *at > self.watched_at() => (*at, stored.as_ref()),
            _ => (self.watched_at(), self.watched.get(key)),
        }
    }

    pub(super) fn get(&self, key: &Key) -> Option<&StoredRecord> {
        self.newest(key).1
    }

    pub(super) fn expect(&mut self, revision: Revision) {
        self.expected = self.expected.max(revision);
    }

    /// Adds a record that a transaction has shown at `revision`. Returns `true` if it is news.
    pub(super) fn merge(
        &mut self,
        key: &Key,
        revision: Revision,
        stored: Option<StoredRecord>,
    ) -> bool {
        // The watch reaches the revision of a change, but not that of every transaction.
        let at = stored.as_ref().map_or(revision, |stored| stored.modified);
        let (known_at, known) = self.newest(key);
        // An older record could make a host act again on a start that has already been replaced.
        if at <= known_at || known.is_none() && stored.is_none() {
            return false;
        }
        // The revision of a deletion is unknown, but the watch has not delivered it.
        let changed_at = stored.as_ref().map_or(self.watched_at().next(), |_| at);
        self.expect(changed_at);
        self.ahead_until = self.ahead_until.max(at);
        self.ahead.insert(key.clone(), (at, stored));
        true
    }

    /// Begins the changes of the watch's next revision.
    pub(super) fn advance(&mut self, revision: Revision) {
        self.revision = Some(revision);
        if revision >= self.ahead_until {
            self.ahead.clear();
        }
    }

    /// Applies one of those changes.
    pub(super) fn apply(&mut self, key: &Key, stored: Option<StoredRecord>) {
        if let Some((at, _)) = self.ahead.get(key)
            && *at <= self.watched_at()
        {
            self.ahead.remove(key);
        }
        self.mail_len += stored.as_ref().map_or(0, |stored| stored.record.mail_len());
        let replaced = match stored {
            Some(stored) => self.watched.insert(key.clone(), stored),
            None => self.watched.remove(key),
        };
        self.mail_len -= replaced.map_or(0, |replaced| replaced.record.mail_len());
    }
}
