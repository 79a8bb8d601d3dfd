//! This node's view of the registrations in the store, including its own.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::Waker;

use super::config::{ConsistentConfig, OnLoss};
use super::encoding::{Naming, Place, Row, decoded};
use super::job::Job;
use crate::event::RegistryEvent;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId};
use crate::registry::backend::{BackendSnapshot, PartitionStats, TransferEntry};
use crate::registry::data::{
    Cause, Change, Entry, EntryParts, Handle, Key, Keys, RegistryError, Value,
};
use crate::registry::tables::{Admits, Rules, Table};
use crate::runtime::{Incarnation, NodeId, Timestamp};
use crate::store::{self, LeaseHandle, LeaseId, Revision};

/// One registration in the store, as last delivered by the watch.
#[derive(Debug, Clone)]
pub(super) struct Known {
    pub(super) key: Key,
    pub(super) keys: Keys,
    pub(super) row: Row,
    pub(super) create: Revision,
    /// The revision visible to readers, or `None` if the registration is hidden.
    pub(super) shown: Option<u64>,
    pub(super) handle: Option<Handle>,
}

impl Known {
    const fn is_visible(&self) -> bool {
        self.shown.is_some()
    }

    /// Returns the entry if it is visible to readers.
    pub(super) fn entry(&self) -> Option<Entry> {
        Some(self.entry_at(self.shown?))
    }

    /// Returns the entry with the given revision.
    pub(super) fn entry_at(&self, revision: u64) -> Entry {
        Entry::from(EntryParts {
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
        beside_another_store: bool,
    },
    /// In use by the registry.
    Active,
    /// Replaced, or its takeover was aborted.
    Retired,
}

/// The side effects of a change to the view.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) changes: Vec<Change>,
    /// Exit signals to send.
    pub(super) exits: Vec<(ProcessId, ExitReason)>,
    /// Events to emit before and after the changes.
    pub(super) before: Option<RegistryEvent>,
    pub(super) after: Option<RegistryEvent>,
}

/// The local view and the queue of requested changes.
pub(super) struct View {
    pub(super) me: (NodeId, Incarnation, u64),
    pub(super) config: Arc<ConsistentConfig>,
    pub(super) rules: Rules,
    pub(super) naming: Naming,
    pub(super) table: Table,
    pub(super) rows: BTreeMap<store::Key, Known>,
    /// The registrations of each local process.
    pub(super) held: BTreeMap<ProcessId, BTreeSet<store::Key>>,
    /// Keys to delete from the store unless they have been recreated.
    pub(super) deletions: BTreeMap<store::Key, Revision>,
    /// Keys whose removal a caller has requested.
    pub(super) leaving: BTreeSet<store::Key>,
    /// Handles of registrations that the watch has not yet delivered.
    pub(super) handles: BTreeMap<store::Key, (ProcessId, Option<Handle>)>,
    pub(super) fields: BTreeMap<Label, Value>,
    /// Registry-wide values of the previous backend that are not yet in the store.
    pub(super) inherited: BTreeMap<Label, Value>,
    pub(super) revision: u64,
    /// The store revision up to which all changes have been applied.
    pub(super) applied: Revision,
    /// Number of group joins requested.
    pub(super) joins: u64,
    pub(super) session: Option<LeaseId>,
    /// The lease renewal state, which lets a restarted driver resume the session.
    pub(super) renewed: Option<LeaseHandle>,
    pub(super) queue: VecDeque<Job>,
    pub(super) driven: bool,
    /// Whether this node was drained: it has no names and rejects registrations.
    pub(super) drained: bool,
    pub(super) role: Role,
    /// Notifications deferred until the backend is active.
    pub(super) untold: Outcome,
    /// The reason the store is unavailable, if it is.
    pub(super) silent: Option<Label>,
    pub(super) waker: Option<Waker>,
    /// The counters since the backend was created. The sizes are filled in on request.
    pub(super) counts: PartitionStats,
}

impl View {
    pub(super) fn new(
        me: (NodeId, Incarnation),
        now: Timestamp,
        registry: &Label,
        config: Arc<ConsistentConfig>,
        table: Table,
    ) -> Self {
        Self {
            // Unique within an incarnation, because the clock is monotonic.
            me: (me.0, me.1, now.0),
            rules: Rules::of(me, config.owner_only),
            config,
            naming: Naming::new(registry),
            table,
            rows: BTreeMap::new(),
            held: BTreeMap::new(),
            deletions: BTreeMap::new(),
            leaving: BTreeSet::new(),
            handles: BTreeMap::new(),
            fields: BTreeMap::new(),
            inherited: BTreeMap::new(),
            revision: 0,
            applied: Revision::NONE,
            joins: 0,
            session: None,
            renewed: None,
            queue: VecDeque::new(),
            driven: false,
            drained: false,
            role: Role::Active,
            untold: Outcome::default(),
            silent: None,
            waker: None,
            counts: PartitionStats::default(),
        }
    }

    pub(super) fn is_own(&self, process: ProcessId) -> bool {
        (process.node, process.incarnation) == (self.me.0, self.me.1)
    }

    /// Returns the number of registrations of local processes.
    pub(super) fn own(&self) -> usize {
        self.held.values().map(BTreeSet::len).sum()
    }

    /// Returns the number of visible registrations.
    pub(super) fn shown(&self) -> usize {
        self.table.counts().0
    }

    fn is_visible(&self, place: &store::Key) -> bool {
        self.rows.get(place).is_some_and(Known::is_visible)
    }

    /// Makes a registration visible if its scope is open on this node.
    pub(super) fn show(&mut self, place: &store::Key, out: &mut Outcome) {
        let is_candidate = matches!(self.role, Role::Candidate { .. });
        let me = (self.me.0, self.me.1);
        let Some(known) = self.rows.get_mut(place) else {
            return;
        };
        let process = known.row.process;
        if is_candidate && (process.node, process.incarnation) != me {
            // It is reported and becomes visible on activation.
            return;
        }
        let scope = self.table.scope(&known.key.scope);
        if scope.is_none_or(|scope| scope.keys != known.keys) || known.is_visible() {
            return;
        }
        self.revision += 1;
        known.shown = Some(self.revision);
        let entry = known.entry_at(self.revision);
        self.table.add(&entry);
        self.counts.registered += 1;
        out.changes.push(Change::Registered(entry));
    }

    /// Hides a registration from readers.
    pub(super) fn hide(&mut self, place: &store::Key, cause: Cause, out: &mut Outcome) {
        let Some(known) = self.rows.get_mut(place) else {
            return;
        };
        let Some(revision) = known.shown.take() else {
            return;
        };
        let (key, process) = (&known.key, known.row.process);
        if let Some(entry) = self.table.remove(key, process, revision) {
            self.counts.removed += 1;
            out.changes.push(Change::Unregistered { entry, cause });
        }
    }

    /// Schedules a local registration for deletion from the store.
    pub(super) fn delete_later(&mut self, place: &store::Key) {
        let Some(known) = self.rows.get_mut(place) else {
            return;
        };
        known.handle = None;
        let (process, create) = (known.row.process, known.create);
        self.deletions.insert(place.clone(), create);
        self.release(process, place);
    }

    pub(super) fn release(&mut self, process: ProcessId, place: &store::Key) {
        if let Some(held) = self.held.get_mut(&process) {
            held.remove(place);
            if held.is_empty() {
                self.held.remove(&process);
            }
        }
    }

    /// Removes all registrations of a local process.
    pub(super) fn process_exited(&mut self, process: ProcessId) -> Outcome {
        let mut out = Outcome::default();
        for place in self.held.get(&process).cloned().unwrap_or_default() {
            self.hide(&place, Cause::Exited, &mut out);
            self.delete_later(&place);
        }
        out
    }

    /// Removes the registrations of this node's processes, and rejects new ones.
    pub(super) fn drain(&mut self) -> (usize, Outcome) {
        self.drained = true;
        let mut out = Outcome::default();
        let all: Vec<_> = self.held.values().flatten().cloned().collect();
        for place in &all {
            self.hide(place, Cause::NodeGone, &mut out);
            self.delete_later(place);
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
    pub(super) fn session_lost(&mut self) -> Outcome {
        self.session = None;
        self.renewed = None;
        let mut out = Outcome::default();
        if self.role == Role::Retired {
            // Another backend has taken over. Keep the state intact for in-flight reads.
            return out;
        }
        let all: Vec<_> = self.held.values().flatten().cloned().collect();
        for place in all {
            self.lose(&place, &mut out);
            self.delete_later(&place);
        }
        out
    }

    /// Handles the unrequested loss of a local registration.
    pub(super) fn lose(&mut self, place: &store::Key, out: &mut Outcome) {
        let Some(known) = self.rows.get(place) else {
            return;
        };
        let (key, process) = (known.key.clone(), known.row.process);
        self.hide(place, Cause::NodeGone, out);
        if self.config.on_loss == OnLoss::Exit {
            let detail = format!("{key} was lost with the session of this node");
            let reason = ExitReason::Shutdown(Some(detail.into()));
            out.exits.push((process, reason));
        }
    }

    pub(super) fn close_scope(&mut self, scope: &Label) -> Option<(usize, Outcome)> {
        self.table.scope(scope)?;
        let mut out = Outcome::default();
        let inside = self.rows.iter();
        let inside = inside.filter(|(_, known)| known.key.scope == *scope);
        let inside: Vec<_> = inside
            .filter(|(_, known)| known.is_visible())
            .map(|(place, known)| (place.clone(), known.row.process))
            .collect();
        for (place, process) in &inside {
            self.hide(place, Cause::ScopeClosed, &mut out);
            if self.is_own(*process) {
                self.delete_later(place);
            }
        }
        self.table.close_scope(scope);
        Some((inside.len(), out))
    }

    /// Makes the existing registrations of a newly opened scope visible.
    pub(super) fn scope_opened(&mut self, scope: &Label) -> Outcome {
        let mut out = Outcome::default();
        let inside = self.rows.iter();
        let inside = inside.filter(|(place, known)| {
            known.key.scope == *scope && !self.deletions.contains_key(*place)
        });
        let inside: Vec<_> = inside.map(|(place, _)| place.clone()).collect();
        for place in inside {
            self.show(&place, &mut out);
        }
        out
    }

    /// Returns the inconsistencies in the view.
    pub(super) fn audit(&self, lives: &dyn Fn(ProcessId) -> bool) -> Vec<Label> {
        let lives = |process| !self.is_own(process) || lives(process);
        let mut problems = self.table.audit(&lives);
        let shown = self.rows.values().filter(|known| known.is_visible());
        let (shown, seen) = (shown.count(), self.shown());
        if shown != seen {
            problems.push(format!("{shown} registrations, and readers see {seen}").into());
        }
        for (process, places) in &self.held {
            for place in places {
                let known = self.rows.get(place);
                if known.is_none_or(|known| known.row.process != *process) {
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
    pub(super) fn apply(&mut self, changes: &store::Changes, admits: Admits<'_>) -> Outcome {
        let mut out = Outcome::default();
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
    ) -> Outcome {
        let mut out = Outcome::default();
        let gone: Vec<_> = self
            .rows
            .keys()
            .filter(|place| !entries.contains_key(*place))
            .cloned()
            .collect();
        for place in &gone {
            self.deleted(place, &mut out);
        }
        let fields: BTreeSet<_> = entries
            .keys()
            .filter_map(|place| match self.naming.read(place) {
                Some(Place::Field(field)) => Some(field),
                Some(Place::Registration(..)) | None => None,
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

    fn put(&mut self, entry: &store::Entry, admits: Admits<'_>, out: &mut Outcome) {
        match self.naming.read(&entry.key) {
            Some(Place::Field(field)) => {
                if let Some(value) = decoded(&entry.value) {
                    self.inherited.remove(&field);
                    self.fields.insert(field, value);
                }
            }
            Some(Place::Registration(key, keys)) => {
                if let Some(row) = decoded::<Row>(&entry.value) {
                    self.put_row(entry, (key, keys), row, admits, out);
                }
            }
            None => {}
        }
    }

    fn put_row(
        &mut self,
        entry: &store::Entry,
        (key, keys): (Key, Keys),
        row: Row,
        admits: Admits<'_>,
        out: &mut Outcome,
    ) {
        let (place, create) = (&entry.key, entry.create_revision);
        let process = row.process;
        let known = self.rows.get(place);
        if known.is_some_and(|known| known.create == create && known.row.process == process) {
            return self.put_again(entry, row, out);
        }
        // The key is new, was recreated while the watch was down, or has another holder.
        self.deleted(place, out);
        let handle = match self.handles.remove(place) {
            Some((wanted, handle)) if wanted == process => handle,
            Some(_) | None => None,
        };
        let known = Known {
            key,
            keys,
            row,
            create,
            shown: None,
            handle,
        };
        self.rows.insert(place.clone(), known);
        if process.node == self.me.0 && !self.is_own(process) {
            // Left by an earlier incarnation of this node, whose processes are dead.
            if process.incarnation < self.me.1 {
                self.deletions.insert(place.clone(), create);
                return;
            }
        }
        if self.is_own(process) {
            let under_session = self.session.is_some() && self.session == entry.lease;
            if !under_session && self.is_beside_another_store() {
                return;
            }
            if !under_session || self.drained || !admits(process) {
                return self.delete_later(place);
            }
            self.held.entry(process).or_default().insert(place.clone());
        }
        self.show(place, out);
        // Registered while its scope was closed, so it would never become visible.
        if !self.is_visible(place) && self.is_own(process) {
            self.delete_later(place);
        }
    }

    /// Applies a put to an existing key, which changes its metadata, lease or handle.
    fn put_again(&mut self, entry: &store::Entry, row: Row, out: &mut Outcome) {
        let Some(known) = self.rows.get_mut(&entry.key) else {
            return;
        };
        let other = known.row.metadata != row.metadata;
        let old = known.entry();
        known.row = row;
        let handle = self.handles.remove(&entry.key);
        let again = handle.is_some();
        if let Some((_, handle)) = handle {
            known.handle = handle;
        }
        let Some(old) = old.filter(|_| other || again) else {
            return;
        };
        if other {
            self.revision += 1;
            known.shown = Some(self.revision);
        }
        let revision = known.shown.unwrap_or(self.revision);
        let entry = known.entry_at(revision);
        self.table.replace(&old, &entry);
        if other {
            let before = old.metadata.clone();
            out.changes.push(Change::Updated { entry, before });
        }
    }

    fn deleted(&mut self, place: &store::Key, out: &mut Outcome) {
        if let Some(Place::Field(field)) = self.naming.read(place) {
            self.fields.remove(&field);
            return;
        }
        let asked = self.leaving.remove(place);
        let Some(process) = self.rows.get(place).map(|known| known.row.process) else {
            return;
        };
        if asked || !self.is_own(process) {
            self.hide(place, Cause::Unregistered, out);
        } else if self.is_visible(place) {
            self.lose(place, out);
        }
        self.release(process, place);
        self.deletions.remove(place);
        self.rows.remove(place);
    }
}

/// Taking over from another backend.
impl View {
    /// Returns `true` if this node's rows in the store may belong to the active backend and
    /// must not be deleted.
    pub(super) fn is_beside_another_store(&self) -> bool {
        matches!(
            self.role,
            Role::Candidate {
                beside_another_store: true
            }
        )
    }

    /// Reconciles the claimed names with the previous backend's export and continues its
    /// revision numbering. Has no effect on failure.
    pub(super) fn take_over(&mut self, transfer: BackendSnapshot) -> Result<(), RegistryError> {
        let mut claimed: BTreeMap<(Key, ProcessId), Vec<store::Key>> = BTreeMap::new();
        for (process, places) in &self.held {
            for place in places {
                if let Some(known) = self.rows.get(place).filter(|known| known.is_visible()) {
                    let registration = (known.key.clone(), *process);
                    claimed.entry(registration).or_default().push(place.clone());
                }
            }
        }
        let mut places = Vec::new();
        for TransferEntry { entry, .. } in transfer.entries {
            let claims = claimed.get_mut(&(entry.key.clone(), entry.process));
            let place = claims.and_then(|claims| {
                let same = |place| self.rows[place].row.metadata == entry.metadata;
                let index = claims.iter().position(same)?;
                Some(claims.remove(index))
            });
            let lost = || RegistryError::Unavailable {
                why: format!("the claim on {} was lost", entry.key).into(),
            };
            places.push(place.ok_or_else(lost)?);
        }
        let mut nobody_is_told = Outcome::default();
        let ended: Vec<_> = claimed.into_values().flatten().collect();
        for place in ended.iter().chain(&places) {
            self.hide(place, Cause::Unregistered, &mut nobody_is_told);
        }
        self.revision = self.revision.max(transfer.revision);
        for place in &places {
            self.show(place, &mut nobody_is_told);
        }
        // This includes rows left by an earlier session.
        let own = self
            .rows
            .iter()
            .filter(|(_, known)| self.is_own(known.row.process));
        let unseen = own.filter(|(_, known)| !known.is_visible());
        let unseen: Vec<_> = unseen.map(|(place, _)| place.clone()).collect();
        for place in unseen {
            self.delete_later(&place);
        }
        for (field, value) in transfer.meta {
            if !self.fields.contains_key(&field) {
                self.fields.insert(field.clone(), value.clone());
                self.inherited.insert(field, value);
            }
        }
        self.counts = PartitionStats::default();
        Ok(())
    }

    /// Activates the backend and makes remote registrations visible.
    pub(super) fn activate(&mut self) -> Outcome {
        self.role = Role::Active;
        let mut out = std::mem::take(&mut self.untold);
        let scopes: Vec<_> = self.table.scopes().collect();
        for (scope, _) in scopes {
            let mut opened = self.scope_opened(&scope);
            out.changes.append(&mut opened.changes);
        }
        out
    }
}
