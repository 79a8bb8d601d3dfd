//! The readers' map from names to holders.

use std::sync::Arc;

use super::key_map::{KeyHash, KeyMap, Probe};
use super::members::Members;
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::data::{Key, RegistryEntry, WeakEntry};

/// The value stored for a key. It references entries weakly, and the table owns them:
/// papaya defers freeing removed values, but a mailbox closes with its last address, which
/// must be dropped when the registration is removed.
pub(crate) enum Slot {
    /// The registration of a unique name.
    One(WeakEntry),
    /// The members of a group. Never empty.
    Group(Members),
}

/// The result of looking up a unique name.
pub(crate) enum Lookup<T> {
    /// The name is registered.
    One(T),
    /// The name is a group.
    Group,
    /// The name is not registered.
    Nothing,
}

/// The lock-free map of a backend's keys and the holders of its unique names. All tables of
/// the backend share it, so that readers need not know a key's table. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Names(Arc<KeyMap<Option<ProcessId>, Slot>>);

impl Names {
    pub(crate) fn new(hash: KeyHash) -> Self {
        Self(Arc::new(KeyMap::new(hash)))
    }

    /// Returns the underlying map.
    pub(crate) fn map(&self) -> &KeyMap<Option<ProcessId>, Slot> {
        &self.0
    }

    /// Inserts the registration of a unique name. Returns `true` if it replaced one.
    pub(crate) fn put_one(&self, hash: u64, entry: &RegistryEntry) -> bool {
        let slot = Slot::One(entry.downgrade());
        self.0.put(hash, &entry.key, Some(entry.process), slot)
    }

    /// Sets the members of a group. Returns `true` if the group already existed.
    pub(crate) fn put_group(&self, hash: u64, key: &Key, members: Members) -> bool {
        self.0.put(hash, key, None, Slot::Group(members))
    }

    /// Returns a snapshot of a group's members.
    pub(crate) fn members(&self, probe: Probe<'_>) -> Members {
        let found = self.0.read(probe, |slot| match slot {
            Slot::One(_) => Members::default(),
            Slot::Group(members) => members.clone(),
        });
        found.unwrap_or_default()
    }

    /// Checks cheaply that the map has `held` names. The caller must hold all table locks.
    pub(crate) fn check_len(&self, held: usize) -> Result<(), Label> {
        match self.0.len() {
            same if same == held => Ok(()),
            found => Err(format!("{held} names are held, and readers see {found}").into()),
        }
    }

    /// Returns the holder of a unique name.
    #[inline(always)]
    pub(crate) fn holder(&self, probe: Probe<'_>) -> Lookup<ProcessId> {
        match self.0.first(probe) {
            Some(Some(process)) => Lookup::One(process),
            Some(None) => Lookup::Group,
            None => Lookup::Nothing,
        }
    }

    /// Returns the registration of a unique name.
    #[inline(always)]
    pub(crate) fn entry(&self, probe: Probe<'_>) -> Lookup<RegistryEntry> {
        loop {
            let found = self.0.read(probe, |slot| match slot {
                Slot::One(entry) => entry.upgrade().map(Lookup::One),
                Slot::Group(_) => Some(Lookup::Group),
            });
            match found {
                None => return Lookup::Nothing,
                Some(Some(found)) => return found,
                // The entry was removed or replaced concurrently. The map is updated before
                // the entry is dropped, so the retry sees the new state.
                Some(None) => {}
            }
        }
    }

    /// Returns all registrations of a key, sorted by process and revision.
    pub(crate) fn entries(&self, probe: Probe<'_>) -> Vec<RegistryEntry> {
        loop {
            let found = self.0.read(probe, |slot| match slot {
                Slot::One(entry) => entry.upgrade().map(|entry| vec![entry]),
                Slot::Group(members) => members.iter().map(WeakEntry::upgrade).collect(),
            });
            match found {
                None => return Vec::new(),
                Some(Some(entries)) => return entries,
                // Concurrent removal: retry, as in `entry`.
                Some(None) => {}
            }
        }
    }
}
