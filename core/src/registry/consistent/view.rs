//! The registrations that readers on this node see, by their keys in the store.

use std::collections::{BTreeMap, BTreeSet};

use super::encoding::Row;
use crate::event::RegistryEvent;
use crate::process::{ExitReason, ProcessId};
use crate::registry::backend::{Notification, PartitionStats, Revisions};
use crate::registry::data::{Cause, EntryParts, Handle, Key, RegistryChange, RegistryEntry};
use crate::registry::tables::Table;
use crate::store;

/// The side effects of a step, in the order in which they are applied.
#[derive(Default)]
pub(super) struct Effects {
    pub(super) notifications: Vec<Notification>,
    pub(super) exits: Vec<(ProcessId, ExitReason)>,
    /// Replies, and the destructors of handles, which may call the registry.
    pub(super) unlocked: Vec<Box<dyn FnOnce() + Send>>,
}

impl Effects {
    pub(super) fn announce(&mut self, event: RegistryEvent) {
        self.notifications.push(Notification::Event(event));
    }

    /// Drops a value after the lock is released.
    pub(super) fn discard(&mut self, value: impl Send + 'static) {
        self.unlocked.push(Box::new(|| drop(value)));
    }

    fn change(&mut self, change: RegistryChange) {
        if let Some(Notification::Changes(batch)) = self.notifications.last_mut() {
            batch.push(change);
        } else {
            self.notifications.push(Notification::Changes(vec![change]));
        }
    }
}

pub(super) struct View {
    pub(super) table: Table,
    pub(super) entries: BTreeMap<store::Key, RegistryEntry>,
    by_process: BTreeMap<ProcessId, BTreeSet<store::Key>>,
    /// The highest revision assigned so far.
    pub(super) revision: u64,
    /// The counters since the backend was created. The sizes are filled in on request.
    pub(super) counts: PartitionStats,
    pub(super) out: Effects,
}

impl View {
    pub(super) fn new(table: Table) -> Self {
        Self {
            table,
            entries: BTreeMap::new(),
            by_process: BTreeMap::new(),
            revision: 0,
            counts: PartitionStats::default(),
            out: Effects::default(),
        }
    }

    pub(super) fn held_by(
        &self,
        process: ProcessId,
    ) -> impl Iterator<Item = (&store::Key, &RegistryEntry)> {
        let keys = self.by_process.get(&process).into_iter().flatten();
        keys.filter_map(|key| self.entries.get_key_value(key))
    }

    /// Returns the store key of a visible entry.
    pub(super) fn key_of(&self, entry: &RegistryEntry) -> Option<store::Key> {
        let found = self
            .held_by(entry.process)
            .find(|(_, row)| row.revision == entry.revision);
        found.map(|(key, _)| key.clone())
    }

    /// Returns the entry for a row. It keeps the revision of a visible one that readers cannot
    /// distinguish from it.
    pub(super) fn entry(
        &mut self,
        store_key: &store::Key,
        key: Key,
        row: Row,
        handle: Option<Handle>,
    ) -> RegistryEntry {
        let Row {
            process,
            metadata,
            priority,
        } = row;
        let revision = match self.entries.get(store_key) {
            Some(same) if same.process == process && same.metadata == metadata => same.revision,
            Some(_) | None => {
                self.revision += 1;
                self.revision
            }
        };
        EntryParts {
            key,
            process,
            metadata,
            revision,
            priority,
            handle,
        }
        .into()
    }

    /// Adds an entry to an open scope, or replaces one of the same process.
    pub(super) fn show(&mut self, store_key: &store::Key, entry: RegistryEntry) {
        let Some(old) = self.entries.insert(store_key.clone(), entry.clone()) else {
            self.by_process
                .entry(entry.process)
                .or_default()
                .insert(store_key.clone());
            self.table.add(&entry);
            self.counts.registered += 1;
            return self.out.change(RegistryChange::Registered(entry));
        };
        self.table.replace(&old, &entry);
        if old.metadata != entry.metadata {
            let before = old.metadata.clone();
            self.out.change(RegistryChange::Updated { entry, before });
        }
        self.out.discard(old);
    }

    pub(super) fn hide(&mut self, store_key: &store::Key, cause: Cause) {
        let Some(entry) = self.entries.remove(store_key) else {
            return;
        };
        let keys = self.by_process.entry(entry.process).or_default();
        keys.remove(store_key);
        if keys.is_empty() {
            self.by_process.remove(&entry.process);
        }
        self.table.remove_existing(&entry);
        self.counts.removed += 1;
        self.out
            .change(RegistryChange::Unregistered { entry, cause });
    }

    pub(super) fn renumber(&mut self, revisions: &Revisions) {
        self.table.renumber(revisions);
        for entry in self.entries.values_mut() {
            *entry = revisions.entries[&entry.revision].clone();
        }
        self.revision = revisions.last;
    }

    /// Drops all entries, after the table has been cleared.
    pub(super) fn clear(&mut self) {
        self.by_process.clear();
        self.out.discard(std::mem::take(&mut self.entries));
    }
}
