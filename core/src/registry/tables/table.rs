//! The registrations of one partition, without locking or access rules.
//!
//! All redundant data (the readers' map, ordered rows, rows by holder, indexes and
//! counters) is updated together, and only here. The table does not check liveness or
//! permissions, and treats local and remote processes alike.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use super::candidates::Candidates;
use super::indexes::{HolderIndex, Index};
use super::key_map::Probe;
use super::members::Members;
use super::names::{Lookup, Names, Slot};
use super::rows::Rows;
use super::rules::keys;
use super::size::Size;
use super::visibility::Hidden;
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::backend::{Revisions, Visible};
use crate::registry::data::{Key, Keys, Query, RegistryEntry, RegistryError, WeakEntry};

/// The registrations of one partition.
pub(crate) struct Table {
    pub(super) names: Names,
    pub(crate) scopes: BTreeMap<Label, Scope>,
    pub(crate) by_holder: HolderIndex,
    pub(super) size: Size,
    /// Registrations not yet visible to queries. Single-name readers must hide them too.
    pub(crate) hidden: Option<Hidden>,
    indexed: Arc<[Label]>,
}

impl Table {
    /// Creates an empty table with indexes on the given fields. It publishes to readers
    /// through `names`.
    pub(crate) fn new(names: Names, indexed: Arc<[Label]>) -> Self {
        Self {
            names,
            scopes: BTreeMap::new(),
            by_holder: HolderIndex::default(),
            size: Size::default(),
            hidden: None,
            indexed,
        }
    }

    /// Returns the hashed lookup key.
    pub(crate) fn probe<'a>(&self, key: &'a Key) -> Probe<'a> {
        self.names.map().probe(&key.scope, &key.name)
    }

    /// Opens a scope, unless it exists.
    pub(crate) fn open_scope(&mut self, label: &Label, keys: Keys) {
        let indexed = &self.indexed;
        self.scopes
            .entry(label.clone())
            .or_insert_with_key(|label| Scope {
                label: label.clone(),
                keys,
                rows: Rows::default(),
                names: 0,
                index: Index::new(indexed),
            });
    }

    /// Closes a scope and returns its registrations in order.
    pub(crate) fn close_scope(&mut self, label: &str) -> Vec<RegistryEntry> {
        let removed = self.entries_of(label);
        for entry in &removed {
            self.remove_existing(entry);
        }
        self.scopes.remove(label);
        removed
    }

    /// Removes all registrations and scopes, and clears the readers' map, which other
    /// tables may share. Returns the values that own the handles.
    pub(crate) fn clear(&mut self) -> impl Sized + use<> {
        self.names.map().clear();
        self.size = Size::default();
        self.hidden = None;
        let by_holder = mem::take(&mut self.by_holder);
        (mem::take(&mut self.scopes), by_holder)
    }

    /// Returns a scope by name.
    pub(crate) fn scope(&self, label: &str) -> Option<&Scope> {
        self.scopes.get(label)
    }

    /// Returns all scopes, sorted by name.
    pub(crate) fn scopes(&self) -> impl Iterator<Item = (Label, Keys)> {
        let scopes = self.scopes.values();
        scopes.map(|scope| (scope.label.clone(), scope.keys))
    }

    /// Returns the numbers of names and registrations in a scope.
    pub(crate) fn scope_counts(&self, label: &str) -> (usize, usize) {
        let scope = self.scopes.get(label);
        scope.map_or((0, 0), |scope| (scope.names, scope.rows.len()))
    }

    /// Returns the holder of a unique name.
    pub(crate) fn holder(&self, probe: Probe<'_>) -> Option<ProcessId> {
        match self.names.holder(probe) {
            Lookup::One(process) => Some(process),
            Lookup::Group | Lookup::Nothing => None,
        }
    }

    /// Returns the registration of a unique name.
    pub(crate) fn entry(&self, probe: Probe<'_>) -> Option<RegistryEntry> {
        match self.names.entry(probe) {
            Lookup::One(entry) => Some(entry),
            Lookup::Group | Lookup::Nothing => None,
        }
    }

    /// Returns the oldest membership of a process in a group.
    pub(crate) fn membership(&self, probe: Probe<'_>, process: ProcessId) -> Option<RegistryEntry> {
        let members = self.names.members(probe);
        members.first_of(process, 0).and_then(WeakEntry::upgrade)
    }

    /// Adds a registration of a free unique name, or a group membership.
    ///
    /// # Panics
    ///
    /// Panics if the scope does not exist or the unique name is not free.
    pub(crate) fn add(&mut self, entry: &RegistryEntry) {
        let key = &entry.key;
        let scope = self.scopes.get_mut(&key.scope);
        let scope = scope.expect("the caller has checked that the scope exists");
        let probe = self.names.map().probe(&key.scope, &key.name);
        let (first, held_before) = match scope.keys {
            Keys::Unique => (true, self.names.put_one(probe.hash, entry)),
            Keys::Duplicate => {
                let before = self.names.members(probe);
                let first = before.is_empty();
                let all = before.with(entry);
                (first, self.names.put_group(probe.hash, key, all))
            }
        };
        assert_ne!(held_before, first, "{key} was already registered");
        scope.rows.add(entry);
        scope.index.add(entry);
        self.size.add_row(scope.keys, &entry.metadata);
        if first {
            scope.names += 1;
            self.size.add_name(key);
            if self.size.names.is_power_of_two() {
                self.names.map().reserve();
            }
        }
        self.by_holder.add(entry);
    }

    /// Replaces the registration of a unique name with another of the same holder.
    ///
    /// # Panics
    ///
    /// Panics if `before` is not in the table or has another holder.
    pub(crate) fn replace(&mut self, before: &RegistryEntry, entry: &RegistryEntry) {
        let key = &before.key;
        assert_eq!(
            before.process, entry.process,
            "the holder of {key} must not change"
        );
        let scope = self.scopes.get_mut(&key.scope);
        let scope = scope.expect("the scope of a registration exists");
        let hash = self.names.map().probe(&key.scope, &key.name).hash;
        let held_before = self.names.put_one(hash, entry);
        assert!(held_before, "{key} was found under the same lock");
        scope.rows.remove(before);
        scope.rows.add(entry);
        scope.index.remove(before);
        scope.index.add(entry);
        self.size.remove_row(scope.keys, &before.metadata);
        self.size.add_row(scope.keys, &entry.metadata);
        self.by_holder.remove(before);
        self.by_holder.add(entry);
    }

    /// Removes and returns a registration, or returns `None` if it does not exist.
    pub(crate) fn remove(
        &mut self,
        key: &Key,
        process: ProcessId,
        revision: u64,
    ) -> Option<RegistryEntry> {
        let seen = self.names.map().read(self.probe(key), |slot| match slot {
            Slot::One(entry) => entry.upgrade(),
            Slot::Group(members) => members.first_of(process, revision)?.upgrade(),
        });
        let found = seen.flatten()?;
        if (found.process, found.revision) != (process, revision) {
            return None;
        }
        self.remove_existing(&found);
        Some(found)
    }

    /// Removes a registration that was found under the same lock.
    ///
    /// # Panics
    ///
    /// Panics if the registration is not in the table.
    pub(crate) fn remove_existing(&mut self, entry: &RegistryEntry) {
        self.unlink(entry);
        self.by_holder.remove(entry);
    }

    /// Removes all registrations of a process and returns them, sorted by key.
    pub(crate) fn remove_process(&mut self, process: ProcessId) -> Vec<RegistryEntry> {
        let held = self.by_holder.take(process);
        let mut removed: Vec<RegistryEntry> = held.iter().cloned().collect();
        removed.sort_by(|one, other| (&one.key, one.revision).cmp(&(&other.key, other.revision)));
        for entry in &removed {
            self.unlink(entry);
        }
        removed
    }

    /// Removes a registration from all structures except the holder index.
    fn unlink(&mut self, entry: &RegistryEntry) {
        let key = &entry.key;
        let scope = self.scopes.get_mut(&key.scope);
        let scope = scope.expect("the scope of a registration exists");
        let probe = self.names.map().probe(&key.scope, &key.name);
        let rest = match scope.keys {
            Keys::Unique => Members::default(),
            Keys::Duplicate => self.names.members(probe).without(entry),
        };
        if rest.is_empty() {
            let removed = self.names.map().remove(probe.hash, key);
            assert!(removed, "{key} was found under the same lock");
            scope.names -= 1;
            self.size.remove_name(key);
        } else {
            self.names.put_group(probe.hash, key, rest);
        }
        let removed = scope.rows.remove(entry);
        assert!(removed, "{key} must be registered to {}", entry.process);
        scope.index.remove(entry);
        self.size.remove_row(scope.keys, &entry.metadata);
    }

    /// Returns the registrations of a scope, sorted by name, process and revision.
    pub(crate) fn entries_of(&self, scope: &str) -> Vec<RegistryEntry> {
        let rows = self.scopes.get(scope).map(|scope| scope.rows.iter());
        rows.into_iter().flatten().cloned().collect()
    }

    /// Returns all scopes and registrations, with the backend's highest revision.
    pub(crate) fn visible(&self, revision: u64) -> Visible {
        let mut entries =
            Vec::from_iter(self.scopes.keys().flat_map(|scope| self.entries_of(scope)));
        entries.sort_by_key(|entry| entry.revision);
        Visible {
            scopes: self.scopes().collect(),
            entries,
            revision,
        }
    }

    /// Replaces all registrations. The table must have no readers yet.
    pub(crate) fn renumber(&mut self, revisions: &Revisions) {
        for entry in self.visible(0).entries {
            self.remove_existing(&entry);
        }
        for entry in revisions.entries.values() {
            self.add(entry);
        }
    }

    /// Returns the registrations that may match a query, using the most selective index.
    pub(crate) fn candidates(&self, scope: &str, query: &Query) -> Rows {
        let Some(scope) = self.scope(scope) else {
            return Rows::default();
        };
        if query.exact_name().is_some() {
            return scope.rows.clone();
        }
        if let Some(process) = query.holder() {
            return self.by_holder.rows(process);
        }
        // Each indexed equality narrows the candidates, so use the most selective one.
        let no_rows = Rows::default();
        let matches = query.equalities().filter_map(|(field, value)| {
            Some(scope.index.by_value(field)?.get(value).unwrap_or(&no_rows))
        });
        matches
            .min_by_key(|rows| rows.len())
            .unwrap_or(&scope.rows)
            .clone()
    }

    /// Calls `f`, then returns the [`candidates`](Self::candidates). For backends with a
    /// single table.
    pub(crate) fn frozen(
        &self,
        scope: &str,
        query: &Query,
        f: impl FnOnce(),
    ) -> Result<Candidates, RegistryError> {
        keys(self, scope)?;
        f();
        Ok(Candidates::single(
            self.candidates(scope, query),
            self.hidden,
        ))
    }

    /// Returns the number of registered names.
    pub(crate) fn name_count(&self) -> usize {
        self.scopes.values().map(|scope| scope.names).sum()
    }

    /// Returns the numbers of registrations and of distinct holders.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.by_holder.len(), self.by_holder.processes())
    }

    /// Returns a snapshot of a process's registrations.
    pub(crate) fn held_by(&self, process: ProcessId) -> Rows {
        self.by_holder.rows(process)
    }

    /// Returns the approximate memory use, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        let scopes = self.scopes.values();
        let values = scopes.clone().map(|scope| scope.index.values()).sum();
        let postings = scopes.map(|scope| scope.index.postings()).sum();
        self.size.bytes(values, postings)
    }
}

/// One scope of a table: its registrations in order, and its index.
pub(crate) struct Scope {
    /// The scope's name, shared by all its keys.
    pub(crate) label: Label,
    /// The key kind.
    pub(crate) keys: Keys,
    /// All registrations.
    pub(crate) rows: Rows,
    /// Number of registered names.
    pub(crate) names: usize,
    /// Registrations by the values of their fields.
    pub(crate) index: Index,
}
