//! The latest known contents of the registry's keys in the store.

use std::collections::BTreeMap;

use crate::store::{Entry, Key, KeyRange, LeaseId, Revision, Value};

/// The value of a key.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Stored {
    pub(super) value: Value,
    pub(super) modified: Revision,
    pub(super) lease: Option<LeaseId>,
}

impl From<&Entry> for Stored {
    fn from(entry: &Entry) -> Self {
        Self {
            value: entry.value.clone(),
            modified: entry.mod_revision,
            lease: entry.lease,
        }
    }
}

/// The state that the watch has delivered, overlaid with newer responses. Either may lag, and no
/// key ever returns to an older state.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Mirror {
    pub(super) entries: BTreeMap<Key, Stored>,
    /// The revision up to which all keys are known.
    pub(super) watched: Revision,
    /// The keys that are known at a later revision.
    ahead: BTreeMap<Key, Revision>,
    /// The number of keys of each lease that has any.
    attached: BTreeMap<LeaseId, usize>,
}

impl Mirror {
    /// Returns the revision of a key's last put, or `NONE` if it is missing.
    pub(super) fn modified(&self, key: &Key) -> Revision {
        self.entries
            .get(key)
            .map_or(Revision::NONE, |entry| entry.modified)
    }

    pub(super) fn lease(&self, key: &Key) -> Option<LeaseId> {
        self.entries.get(key)?.lease
    }

    /// Returns the number of keys of a lease.
    pub(super) fn attached(&self, lease: LeaseId) -> usize {
        self.attached.get(&lease).copied().unwrap_or(0)
    }

    pub(super) fn keys_in(&self, range: &KeyRange) -> impl Iterator<Item = &Key> + use<'_> {
        let entries = range
            .bounds()
            .map(|bounds| self.entries.range::<Key, _>(bounds));
        entries.into_iter().flatten().map(|(key, _)| key)
    }

    /// Records the state of a key at a revision. Returns `true` if it differs from the known one.
    pub(super) fn observe(&mut self, key: &Key, state: Option<Stored>, revision: Revision) -> bool {
        let known = self.ahead.get(key).unwrap_or(&self.watched);
        // A response and the watch can each be the older one, which must not undo the other.
        if revision <= *known {
            return false;
        }
        self.ahead.insert(key.clone(), revision);
        let is_changed = self.entries.get(key) != state.as_ref();
        if let Some(lease) = self.lease(key) {
            match self.attached(lease) {
                1 => self.attached.remove(&lease),
                count => self.attached.insert(lease, count - 1),
            };
        }
        if let Some(lease) = state.as_ref().and_then(|stored| stored.lease) {
            *self.attached.entry(lease).or_default() += 1;
        }
        match state {
            Some(state) => self.entries.insert(key.clone(), state),
            None => self.entries.remove(key),
        };
        is_changed
    }

    /// Records that all changes up to a revision have been observed.
    pub(super) fn advance(&mut self, revision: Revision) {
        self.watched = self.watched.max(revision);
        self.ahead.retain(|_, known| *known > revision);
    }
}
