//! This node's view of the registrations in the store, including its own.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::Waker;

use super::config::{ConsistentConfig, OnLoss};
use super::encoding::{DecodedKey, KeyLayout, Row, decoded};
use super::handles::PendingHandles;
use super::job::Job;
use crate::event::RegistryEvent;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId};
use crate::registry::backend::{BackendSnapshot, PartitionStats, TransferEntry};
use crate::registry::data::{
    Cause, EntryParts, Handle, Key, Keys, RegistryChange, RegistryEntry, RegistryError, Value,
};
use crate::registry::tables::{Admits, Rules, Table};
use crate::runtime::{Incarnation, NodeId, Timestamp};
use crate::store::{self, LeaseHandle, LeaseId, Revision};

/// One registration in the store, as last delivered by the watch.
#[derive(Debug, Clone)]
pub(super) struct StoredRow {
    pub(super) key: Key,
    pub(super) keys: Keys,
    pub(super) row: Row,
    pub(super) create: Revision,
    pub(super) modified: Revision,
    /// Whether this node has sent a write over `modified`, which may still take effect.
    pub(super) is_in_doubt: bool,
    /// The revision visible to readers, or `None` if the registration is hidden.
    pub(super) revision: Option<u64>,
    pub(super) handle: Option<Handle>,
}

impl StoredRow {
    const fn is_visible(&self) -> bool {
        self.revision.is_some()
    }

    /// Returns the entry if it is visible to readers.
    pub(super) fn entry(&self) -> Option<RegistryEntry> {
        Some(self.entry_at(self.revision?))
    }

    /// Returns the entry with the given revision.
    pub(super) fn entry_at(&self, revision: u64) -> RegistryEntry {
        RegistryEntry::from(EntryParts {
            key: self.key.clone(),
            process: self.row.process,
            metadata: self.row.metadata.clone(),
            revision,
            priority: self.row.priority,
            handle: self.handle.clone(),
        })
    }
}

/// The lifecycle state of the backend within its registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// Preparing to take over: claiming the names of the active backend.
    Candidate {
        /// Whether the active backend also uses a store, possibly the same one.
        replaces_store: bool,
    },
    /// In use by the registry.
    Active,
    /// Replaced, or its takeover was aborted.
    Retired,
}

/// The side effects of a change to the view.
#[derive(Default)]
pub(super) struct Effects {
    pub(super) changes: Vec<RegistryChange>,
    /// Exit signals to send.
    pub(super) exits: Vec<(ProcessId, ExitReason)>,
    /// Events to emit before and after the changes.
    pub(super) before: Option<RegistryEvent>,
    pub(super) after: Option<RegistryEvent>,
    /// Handles to drop once the view is unlocked, because a destructor may call the registry.
    pub(super) discarded: Vec<Handle>,
}

/// The local view and the queue of requested changes.
pub(super) struct View {
    pub(super) node: NodeId,
    pub(super) incarnation: Incarnation,
    /// Distinguishes the views that one incarnation creates.
    pub(super) life: u64,
    pub(super) config: Arc<ConsistentConfig>,
    pub(super) rules: Rules,
    pub(super) layout: KeyLayout,
    pub(super) table: Table,
    pub(super) rows: BTreeMap<store::Key, StoredRow>,
    /// The registrations of each local process.
    pub(super) held: BTreeMap<ProcessId, BTreeSet<store::Key>>,
    /// Keys to delete from the store unless they have been recreated.
    pub(super) deletions: BTreeMap<store::Key, Revision>,
    /// Keys whose removal a caller has requested.
    pub(super) removing: BTreeSet<store::Key>,
    /// Handles of registrations that the watch has not yet delivered.
    pub(super) handles: PendingHandles,
    pub(super) fields: BTreeMap<Label, Value>,
    /// Registry-wide values of the previous backend that are not yet in the store.
    pub(super) inherited: BTreeMap<Label, Value>,
    pub(super) revision: u64,
    /// The store revision up to which all changes have been applied.
    pub(super) applied: Revision,
    /// Number of group joins requested.
    pub(super) join_count: u64,
    pub(super) session: Option<LeaseId>,
    /// The lease renewal state, which lets a restarted driver resume the session.
    pub(super) lease_handle: Option<LeaseHandle>,
    pub(super) queue: VecDeque<Job>,
    pub(super) driven: bool,
    /// Whether this node was drained: it has no names and rejects registrations.
    pub(super) drained: bool,
    pub(super) role: Role,
    /// Notifications deferred until the backend is active.
    pub(super) deferred: Effects,
    /// The reason the store is unavailable, if it is.
    pub(super) outage: Option<Label>,
    pub(super) waker: Option<Waker>,
    /// The counters since the backend was created. The sizes are filled in on request.
    pub(super) counts: PartitionStats,
}

impl View {
    pub(super) fn new(
        node: NodeId,
        incarnation: Incarnation,
        now: Timestamp,
        registry: &Label,
        config: Arc<ConsistentConfig>,
        table: Table,
    ) -> Self {
        Self {
            node,
            incarnation,
            // Unique within an incarnation, because the clock is monotonic.
            life: now.0,
            rules: Rules::for_incarnation(node, incarnation, config.owner_only),
            config,
            layout: KeyLayout::new(registry),
            table,
            rows: BTreeMap::new(),
            held: BTreeMap::new(),
            deletions: BTreeMap::new(),
            removing: BTreeSet::new(),
            handles: PendingHandles::default(),
            fields: BTreeMap::new(),
            inherited: BTreeMap::new(),
            revision: 0,
            applied: Revision::NONE,
            join_count: 0,
            session: None,
            lease_handle: None,
            queue: VecDeque::new(),
            driven: false,
            drained: false,
            role: Role::Active,
            deferred: Effects::default(),
            outage: None,
            waker: None,
            counts: PartitionStats::default(),
        }
    }

    pub(super) fn is_own(&self, process: ProcessId) -> bool {
        (process.node, process.incarnation) == (self.node, self.incarnation)
    }

    /// Returns the number of registrations of local processes.
    pub(super) fn own_count(&self) -> usize {
        self.held.values().map(BTreeSet::len).sum()
    }

    /// Returns the number of visible registrations.
    pub(super) fn visible_count(&self) -> usize {
        self.table.counts().0
    }

    fn is_visible(&self, store_key: &store::Key) -> bool {
        self.rows.get(store_key).is_some_and(StoredRow::is_visible)
    }

    /// Makes a registration visible if its scope is open on this node.
    pub(super) fn show(&mut self, store_key: &store::Key, out: &mut Effects) {
        let is_candidate = matches!(self.role, Role::Candidate { .. });
        let me = (self.node, self.incarnation);
        let Some(stored) = self.rows.get_mut(store_key) else {
            return;
        };
        let process = stored.row.process;
        if is_candidate && (process.node, process.incarnation) != me {
            // It is reported and becomes visible on activation.
            return;
        }
        let scope = self.table.scope(&stored.key.scope);
        if scope.is_none_or(|scope| scope.keys != stored.keys) || stored.is_visible() {
            return;
        }
        self.revision += 1;
        stored.revision = Some(self.revision);
        let entry = stored.entry_at(self.revision);
        self.table.add(&entry);
        self.counts.registered += 1;
        out.changes.push(RegistryChange::Registered(entry));
    }

    /// Hides a registration from readers.
    pub(super) fn hide(&mut self, store_key: &store::Key, cause: Cause, out: &mut Effects) {
        let Some(stored) = self.rows.get_mut(store_key) else {
            return;
        };
        let Some(revision) = stored.revision.take() else {
            return;
        };
        let key = &stored.key;
        let process = stored.row.process;
        if let Some(entry) = self.table.remove(key, process, revision) {
            self.counts.removed += 1;
            out.changes
                .push(RegistryChange::Unregistered { entry, cause });
        }
    }

    /// Schedules a local registration for deletion from the store.
    pub(super) fn delete_later(&mut self, store_key: &store::Key) {
        let Some(stored) = self.rows.get_mut(store_key) else {
            return;
        };
        stored.handle = None;
        let process = stored.row.process;
        let create = stored.create;
        self.deletions.insert(store_key.clone(), create);
        self.release(process, store_key);
    }

    pub(super) fn release(&mut self, process: ProcessId, store_key: &store::Key) {
        if let Some(held) = self.held.get_mut(&process) {
            held.remove(store_key);
            if held.is_empty() {
                self.held.remove(&process);
            }
        }
    }

    /// Removes all registrations of a local process.
    pub(super) fn process_exited(&mut self, process: ProcessId) -> Effects {
        let mut out = Effects {
            discarded: self.handles.remove_process(process),
            ..Effects::default()
        };
        for store_key in self.held.get(&process).cloned().unwrap_or_default() {
            self.hide(&store_key, Cause::Exited, &mut out);
            self.delete_later(&store_key);
        }
        out
    }

    /// Removes the registrations of this node's processes, and rejects new ones.
    pub(super) fn drain(&mut self) -> (usize, Effects) {
        self.drained = true;
        let mut out = Effects::default();
        let all: Vec<_> = self.held.values().flatten().cloned().collect();
        for store_key in &all {
            self.hide(store_key, Cause::NodeGone, &mut out);
            self.delete_later(store_key);
        }
        (all.len(), out)
    }

    /// Drops everything, once another backend is active.
    pub(super) fn clear(&mut self) -> impl Sized + use<> {
        self.held.clear();
        self.fields.clear();
        let rows = std::mem::take(&mut self.rows);
        (rows, std::mem::take(&mut self.handles))
    }

    /// Invalidates the registrations of the session that has ended.
    pub(super) fn session_lost(&mut self) -> Effects {
        self.session = None;
        self.lease_handle = None;
        // A request of an ended session cannot create a visible registration.
        let mut out = Effects {
            discarded: self.handles.remove_all(),
            ..Effects::default()
        };
        if self.role == Role::Retired {
            // Another backend has taken over. Keep the state intact for in-flight reads.
            return out;
        }
        let all: Vec<_> = self.held.values().flatten().cloned().collect();
        for store_key in all {
            self.lose(&store_key, &mut out);
            self.delete_later(&store_key);
        }
        out
    }

    /// Handles the unrequested loss of a local registration.
    pub(super) fn lose(&mut self, store_key: &store::Key, out: &mut Effects) {
        let Some(stored) = self.rows.get(store_key) else {
            return;
        };
        let key = stored.key.clone();
        let process = stored.row.process;
        self.hide(store_key, Cause::NodeGone, out);
        if self.config.on_loss == OnLoss::Exit {
            let detail = format!("{key} was lost with the session of this node");
            let reason = ExitReason::Shutdown(Some(detail.into()));
            out.exits.push((process, reason));
        }
    }

    pub(super) fn close_scope(&mut self, scope: &Label) -> Option<(usize, Effects)> {
        self.table.scope(scope)?;
        let mut out = Effects::default();
        let inside = self.rows.iter();
        let inside = inside.filter(|(_, stored)| stored.key.scope == *scope);
        let inside: Vec<_> = inside
            .filter(|(_, stored)| stored.is_visible())
            .map(|(store_key, stored)| (store_key.clone(), stored.row.process))
            .collect();
        for (store_key, process) in &inside {
            self.hide(store_key, Cause::ScopeClosed, &mut out);
            if self.is_own(*process) {
                self.delete_later(store_key);
            }
        }
        self.table.close_scope(scope);
        Some((inside.len(), out))
    }

    /// Makes the existing registrations of a newly opened scope visible.
    pub(super) fn scope_opened(&mut self, scope: &Label) -> Effects {
        let mut out = Effects::default();
        let inside = self.rows.iter();
        let inside = inside.filter(|(store_key, stored)| {
            stored.key.scope == *scope && !self.deletions.contains_key(*store_key)
        });
        let inside: Vec<_> = inside.map(|(store_key, _)| store_key.clone()).collect();
        for store_key in inside {
            self.show(&store_key, &mut out);
        }
        out
    }

    /// Returns the inconsistencies in the view.
    pub(super) fn audit(&self, lives: &dyn Fn(ProcessId) -> bool) -> Vec<Label> {
        let lives = |process| !self.is_own(process) || lives(process);
        let mut problems = self.table.audit(&lives);
        let visible = self.rows.values().filter(|stored| stored.is_visible());
        let visible = visible.count();
        let seen = self.visible_count();
        if visible != seen {
            problems.push(format!("{visible} registrations, and readers see {seen}").into());
        }
        for (process, store_keys) in &self.held {
            for store_key in store_keys {
                let stored = self.rows.get(store_key);
                if stored.is_none_or(|stored| stored.row.process != *process) {
                    problems.push(
                        format!("{process} has a registration that is not in the store").into(),
                    );
                }
            }
        }
        problems
    }
}

/// Applying the store's watch.
impl View {
    /// Applies the changes of one revision.
    pub(super) fn apply(&mut self, changes: &store::Changes, admits: Admits<'_>) -> Effects {
        let mut out = Effects::default();
        for change in &changes.changes {
            match change {
                store::Change::Put { entry, .. } => self.put(entry, admits, &mut out),
                store::Change::Deleted { key, .. } => self.deleted(key, &mut out),
            }
        }
        self.applied = self.applied.max(changes.revision);
        out
    }

    /// Reconciles the view with a full read of the store.
    pub(super) fn resync(
        &mut self,
        entries: &BTreeMap<store::Key, store::Entry>,
        revision: Revision,
        admits: Admits<'_>,
    ) -> Effects {
        let mut out = Effects::default();
        let removed: Vec<_> = self
            .rows
            .keys()
            .filter(|store_key| !entries.contains_key(*store_key))
            .cloned()
            .collect();
        for store_key in &removed {
            self.deleted(store_key, &mut out);
        }
        let fields: BTreeSet<_> = entries
            .keys()
            .filter_map(|store_key| match self.layout.decode(store_key) {
                Some(DecodedKey::Field(field)) => Some(field),
                Some(DecodedKey::Registration(..)) | None => None,
            })
            .collect();
        let inherited = &self.inherited;
        self.fields
            .retain(|field, _| fields.contains(field) || inherited.contains_key(field));
        for entry in entries.values() {
            self.put(entry, admits, &mut out);
        }
        self.applied = self.applied.max(revision);
        out
    }

    /// Returns whether the view has a key of the store, visible or not.
    pub(super) fn contains(&self, store_key: &store::Key) -> bool {
        match self.layout.decode(store_key) {
            Some(DecodedKey::Field(field)) => self.fields.contains_key(&field),
            Some(DecodedKey::Registration(..)) | None => self.rows.contains_key(store_key),
        }
    }

    fn put(&mut self, entry: &store::Entry, admits: Admits<'_>, out: &mut Effects) {
        match self.layout.decode(&entry.key) {
            Some(DecodedKey::Field(field)) => {
                if let Some(value) = decoded(&entry.value) {
                    self.inherited.remove(&field);
                    self.fields.insert(field, value);
                }
            }
            Some(DecodedKey::Registration(key, keys)) => {
                if let Some(row) = decoded::<Row>(&entry.value) {
                    self.put_row(entry, key, keys, row, admits, out);
                }
            }
            None => {}
        }
    }

    fn put_row(
        &mut self,
        entry: &store::Entry,
        key: Key,
        keys: Keys,
        row: Row,
        admits: Admits<'_>,
        out: &mut Effects,
    ) {
        let store_key = &entry.key;
        let create = entry.create_revision;
        let process = row.process;
        let stored = self.rows.get(store_key);
        if stored.is_some_and(|stored| stored.create == create && stored.row.process == process) {
            return self.put_existing(entry, row, out);
        }
        // The key is new, was recreated while the watch was down, or has another holder.
        self.deleted(store_key, out);
        let handle = self.take_handle(entry, &row, true).flatten();
        // The row may be deleted below.
        out.discarded.extend(handle.clone());
        let stored = StoredRow {
            key,
            keys,
            row,
            create,
            modified: entry.mod_revision,
            is_in_doubt: false,
            revision: None,
            handle,
        };
        self.rows.insert(store_key.clone(), stored);
        if process.node == self.node && !self.is_own(process) {
            // Left by an earlier incarnation of this node, whose processes are dead.
            if process.incarnation < self.incarnation {
                self.deletions.insert(store_key.clone(), create);
                return;
            }
        }
        if self.is_own(process) {
            let under_session = self.session.is_some() && self.session == entry.lease;
            if !under_session && self.is_replacing_store() {
                return;
            }
            if !under_session || self.drained || !admits(process) {
                return self.delete_later(store_key);
            }
            self.held
                .entry(process)
                .or_default()
                .insert(store_key.clone());
        }
        self.show(store_key, out);
        // Registered while its scope was closed, so it would never become visible.
        if !self.is_visible(store_key) && self.is_own(process) {
            self.delete_later(store_key);
        }
    }

    /// See [`PendingHandles::take`]. A row of an earlier session has no pending request.
    fn take_handle(
        &mut self,
        entry: &store::Entry,
        row: &Row,
        is_new: bool,
    ) -> Option<Option<Handle>> {
        if entry.lease != self.session {
            return None;
        }
        self.handles.take(&entry.key, row, is_new)
    }

    /// Applies a put to an existing key, which changes its metadata, lease or handle.
    fn put_existing(&mut self, entry: &store::Entry, row: Row, out: &mut Effects) {
        let handle = self.take_handle(entry, &row, false);
        let Some(stored) = self.rows.get_mut(&entry.key) else {
            return;
        };
        let metadata_changed = stored.row.metadata != row.metadata;
        let old = stored.entry();
        stored.row = row;
        if std::mem::replace(&mut stored.modified, entry.mod_revision) != entry.mod_revision {
            // The comparisons of all earlier requests now fail.
            stored.is_in_doubt = false;
            self.removing.remove(&entry.key);
            self.handles.supersede(&entry.key);
        }
        let has_new_handle = handle.is_some();
        if let Some(handle) = handle {
            let replaced = std::mem::replace(&mut stored.handle, handle);
            out.discarded.extend(replaced);
        }
        let Some(old) = old else {
            return;
        };
        if !metadata_changed && !has_new_handle {
            return;
        }
        if metadata_changed {
            self.revision += 1;
            stored.revision = Some(self.revision);
        }
        let revision = stored.revision.unwrap_or(self.revision);
        let entry = stored.entry_at(revision);
        self.table.replace(&old, &entry);
        if metadata_changed {
            let before = old.metadata.clone();
            out.changes.push(RegistryChange::Updated { entry, before });
        }
    }

    fn deleted(&mut self, store_key: &store::Key, out: &mut Effects) {
        if let Some(DecodedKey::Field(field)) = self.layout.decode(store_key) {
            self.fields.remove(&field);
            return;
        }
        let requested = self.removing.remove(store_key);
        let Some(process) = self.rows.get(store_key).map(|stored| stored.row.process) else {
            return;
        };
        if requested || !self.is_own(process) {
            self.hide(store_key, Cause::Unregistered, out);
        } else if self.is_visible(store_key) {
            self.lose(store_key, out);
        }
        self.release(process, store_key);
        self.deletions.remove(store_key);
        self.rows.remove(store_key);
    }
}

/// Taking over from another backend.
impl View {
    /// Returns `true` if this node's rows in the store may belong to the active backend and
    /// must not be deleted.
    pub(super) fn is_replacing_store(&self) -> bool {
        matches!(
            self.role,
            Role::Candidate {
                replaces_store: true
            }
        )
    }

    /// Fails if the active backend may keep an exported registration in this store. It would
    /// delete the claims as leftovers of an earlier session.
    pub(super) fn check_other_store(
        &self,
        snapshot: &BackendSnapshot,
    ) -> Result<(), RegistryError> {
        if !self.is_replacing_store() {
            return Ok(());
        }
        let unclaimed: BTreeSet<_> = self
            .rows
            .iter()
            .filter(|(key, stored)| !stored.is_visible() && !self.deletions.contains_key(*key))
            .map(|(_, stored)| (&stored.key, stored.row.process))
            .collect();
        for TransferEntry { entry, .. } in &snapshot.entries {
            if unclaimed.contains(&(&entry.key, entry.process)) {
                let key = &entry.key;
                let why = format!(
                    "another session of this node holds {key} in this store: use another store, or \
                     retry after the session's TTL if an earlier switch has failed"
                );
                return Err(RegistryError::unavailable(why));
            }
        }
        Ok(())
    }

    /// Reconciles the claimed names with the previous backend's export and continues its
    /// revision numbering. Has no effect on failure.
    pub(super) fn take_over(&mut self, snapshot: BackendSnapshot) -> Result<(), RegistryError> {
        // Before the claims, the watch may have lagged behind the active backend's writes.
        self.check_other_store(&snapshot)?;
        let mut claimed: BTreeMap<(Key, ProcessId), Vec<store::Key>> = BTreeMap::new();
        for (process, store_keys) in &self.held {
            for store_key in store_keys {
                if let Some(stored) = self
                    .rows
                    .get(store_key)
                    .filter(|stored| stored.is_visible())
                {
                    let registration = (stored.key.clone(), *process);
                    claimed
                        .entry(registration)
                        .or_default()
                        .push(store_key.clone());
                }
            }
        }
        let mut store_keys = Vec::new();
        for TransferEntry { entry, .. } in snapshot.entries {
            let claims = claimed.get_mut(&(entry.key.clone(), entry.process));
            let store_key = claims.and_then(|claims| {
                let same = |store_key| self.rows[store_key].row.metadata == entry.metadata;
                let index = claims.iter().position(same)?;
                Some(claims.remove(index))
            });
            let lost = || RegistryError::Unavailable {
                why: format!("the claim on {} was lost", entry.key).into(),
            };
            store_keys.push(store_key.ok_or_else(lost)?);
        }
        let mut suppressed = Effects::default();
        let ended: Vec<_> = claimed.into_values().flatten().collect();
        for store_key in ended.iter().chain(&store_keys) {
            self.hide(store_key, Cause::Unregistered, &mut suppressed);
        }
        self.revision = self.revision.max(snapshot.revision);
        for store_key in &store_keys {
            self.show(store_key, &mut suppressed);
        }
        // This includes rows left by an earlier session.
        let own = self
            .rows
            .iter()
            .filter(|(_, stored)| self.is_own(stored.row.process));
        let hidden = own.filter(|(_, stored)| !stored.is_visible());
        let hidden: Vec<_> = hidden.map(|(store_key, _)| store_key.clone()).collect();
        for store_key in hidden {
            self.delete_later(&store_key);
        }
        for (field, value) in snapshot.meta {
            if !self.fields.contains_key(&field) {
                self.fields.insert(field.clone(), value.clone());
                self.inherited.insert(field, value);
            }
        }
        self.counts = PartitionStats::default();
        Ok(())
    }

    /// Activates the backend and makes remote registrations visible.
    pub(super) fn activate(&mut self) -> Effects {
        self.role = Role::Active;
        let mut out = std::mem::take(&mut self.deferred);
        let scopes: Vec<_> = self.table.scopes().collect();
        for (scope, _) in scopes {
            let mut opened = self.scope_opened(&scope);
            out.changes.append(&mut opened.changes);
        }
        out
    }
}
