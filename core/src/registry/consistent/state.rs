//! The state of the backend, which applies the writer's outputs to the view. It performs no I/O.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::de::DeserializeOwned;

use super::config::{ConsistentConfig, OnLoss};
use super::encoding::{DecodedKey, KeyLayout, Release, Row, SessionRecord, decoded, fingerprint};
use super::requests::Requests;
use super::view::View;
use super::writer::{Input, Output, Writer};
use crate::label::Label;
use crate::process::ExitReason;
use crate::registry::backend::SharedHost;
use crate::registry::data::{Cause, Keys, RegistryEntry, RegistryError, Value};
use crate::registry::tables::Table;
use crate::store::{self, Change, Changes, KeyRange, LeaseId, Revision, Transaction};

/// The place of the backend in its registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Serving,
    /// About to replace a backend of another kind.
    Standby,
    /// About to replace another `consistent` backend, which may own this node's rows in the store.
    Replacing,
    /// It has no names, and rejects changes.
    Drained,
    /// Replaced, or its takeover was aborted. The view stays intact for reads in flight.
    Retired,
}

/// The cluster that has written a row or a registry-wide value.
#[derive(PartialEq, Eq)]
pub(super) enum Author {
    Own,
    /// The writer has recorded no cluster, like a release before 0.1.7.
    Unknown,
    Other(Label),
}

impl fmt::Display for Author {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Own => f.write_str("this cluster"),
            Self::Unknown => f.write_str("an unknown cluster"),
            Self::Other(cluster) => write!(f, "the cluster `{cluster}`"),
        }
    }
}

/// The driver's connection to the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Link {
    Stopped,
    Up,
    /// The watch has missed changes.
    Lagging,
    Down(Label),
}

/// The outputs of the writer that concern the driver.
#[derive(Default)]
pub(super) struct Stepped {
    pub(super) transaction: Option<Transaction>,
    pub(super) has_progressed: bool,
    /// The number of lost names, if the session has ended.
    pub(super) ended: Option<usize>,
}

pub(super) struct State {
    /// Used only for the node's identity and the liveness of its processes.
    pub(super) host: SharedHost,
    pub(super) config: Arc<ConsistentConfig>,
    pub(super) layout: KeyLayout,
    /// The name of this node's cluster, if other clusters can use the same store.
    pub(super) cluster: Option<Label>,
    pub(super) writer: Writer,
    pub(super) view: View,
    pub(super) requests: Requests,
    /// The sessions with a [`SessionRecord::staged_after`].
    staging: BTreeMap<LeaseId, Revision>,
    /// Registry-wide values of the previous backend that are not yet in the store.
    pub(super) inherited: BTreeMap<Label, Value>,
    pub(super) role: Role,
    pub(super) link: Link,
}

impl State {
    pub(super) fn new(host: SharedHost, config: Arc<ConsistentConfig>, table: Table) -> Self {
        Self {
            layout: KeyLayout::new(host.registry()),
            cluster: None,
            host,
            config,
            writer: Writer::default(),
            view: View::new(table),
            requests: Requests::default(),
            staging: BTreeMap::new(),
            inherited: BTreeMap::new(),
            role: Role::Serving,
            link: Link::Stopped,
        }
    }

    /// Checks that this node accepts changes.
    pub(super) fn check_available(&self) -> Result<(), RegistryError> {
        Err(match (self.role, &self.link) {
            (Role::Retired, _) => RegistryError::unavailable("another backend has taken over"),
            (Role::Drained, _) => RegistryError::unavailable("this node has been drained"),
            (_, Link::Down(why)) => no_effect(why),
            (_, Link::Stopped) => no_effect("the backend's driver is not running"),
            (_, Link::Up | Link::Lagging) => return Ok(()),
        })
    }

    /// Passes an input to the writer, and applies the outputs.
    pub(super) fn step(&mut self, input: Input) -> Stepped {
        let mut stepped = Stepped::default();
        if self.role == Role::Retired {
            return stepped;
        }
        let mut releases = BTreeMap::new();
        if let Input::Watched(changes) = &input {
            releases = self.releases(changes);
        }
        let (mut changed, mut done, mut ended) = (Vec::new(), Vec::new(), Vec::new());
        for output in self.writer.step(input) {
            match output {
                Output::Send(transaction) => stepped.transaction = Some(transaction),
                Output::Progress => stepped.has_progressed = true,
                Output::Ended(names) => stepped.ended = Some(names),
                Output::Lost(key) => self.lose(&key),
                Output::Done(id, outcome) => done.push((id, outcome)),
                Output::Changed(key, before) => match self.layout.decode(&key) {
                    Some(DecodedKey::Registration(..)) => changed.push((key, before)),
                    Some(DecodedKey::Field(field)) => drop(self.inherited.remove(&field)),
                    Some(DecodedKey::Session(lease)) => {
                        let record = self.stored::<SessionRecord>(&key);
                        ended.extend(record.is_none().then_some(lease));
                        let unstaged =
                            self.stage(lease, record.and_then(|record| record.staged_after));
                        changed.extend(unstaged.into_iter().map(|key| (key, Some(lease))));
                    }
                    None => {}
                },
            }
        }
        // The view changes after all outputs are known: a row's cause depends on the end of its
        // session.
        for (key, lease) in changed {
            let cause = match releases.remove(&key) {
                Some(release) => release.into(),
                None if lease.is_some_and(|lease| ended.contains(&lease)) => Cause::NodeGone,
                None => Cause::Unregistered,
            };
            self.refresh(&key, cause);
        }
        for (id, outcome) in done {
            self.complete(id, outcome);
        }
        stepped
    }

    /// Returns the decoded value of a key in the mirror.
    pub(super) fn stored<T: DeserializeOwned>(&self, key: &store::Key) -> Option<T> {
        decoded(&self.writer.mirror.entries.get(key)?.value)
    }

    /// Returns the cluster that has written the `T` under a key.
    pub(super) fn author<T: DeserializeOwned>(&self, key: &store::Key) -> Author {
        let Some(own) = &self.cluster else {
            return Author::Own;
        };
        match self.stored::<(T, Label)>(key) {
            Some((_, cluster)) if cluster == *own => Author::Own,
            Some((_, cluster)) => Author::Other(cluster),
            None => Author::Unknown,
        }
    }

    /// Returns the reasons that the writer of a revision has recorded for its deletions.
    fn releases(&self, changes: &Changes) -> BTreeMap<store::Key, Release> {
        let (mut deleted, mut releases) = (Vec::new(), Vec::new());
        for change in &changes.changes {
            match change {
                Change::Deleted { key, .. } => deleted.push(key.clone()),
                Change::Put { entry, .. } => {
                    if let Some(DecodedKey::Session(_)) = self.layout.decode(&entry.key) {
                        releases = decoded(&entry.value)
                            .map_or_else(Vec::new, |record: SessionRecord| record.releases);
                    }
                }
            }
        }
        deleted.sort_unstable();
        deleted.into_iter().zip(releases).collect()
    }

    /// Records which rows of a session are staged. Returns the keys that may no longer be.
    fn stage(&mut self, lease: LeaseId, after: Option<Revision>) -> Vec<store::Key> {
        let before = match after {
            Some(after) => self.staging.insert(lease, after),
            None => self.staging.remove(&lease),
        };
        let Some(before) = before.filter(|_| before != after) else {
            return Vec::new();
        };
        let entries = self.writer.mirror.entries.iter();
        let staged =
            entries.filter(|(_, entry)| entry.lease == Some(lease) && entry.modified > before);
        staged.map(|(key, _)| key.clone()).collect()
    }

    /// Makes the view agree with the mirror about a key, unless a local process holds it.
    fn refresh(&mut self, store_key: &store::Key, cause: Cause) {
        let visible = self.view.entries.get(store_key);
        if visible.is_some_and(|row| self.host.is_local(row.process)) {
            return;
        }
        let lease = self.writer.mirror.lease(store_key);
        // A row of this node's own session that is not visible is unconfirmed or released, and must
        // not appear through the watch.
        let row = if self.writer.is_leased(store_key) {
            None
        } else {
            self.stored::<Row>(store_key)
        };
        let (Some(row), Some(DecodedKey::Registration(key, keys))) =
            (row, self.layout.decode(store_key))
        else {
            return self.view.hide(store_key, cause);
        };
        match visible.filter(|seen| (seen.process, seen.priority) == (row.process, row.priority)) {
            Some(same) if same.metadata == row.metadata => return,
            Some(_) if keys == Keys::Unique => {}
            Some(_) | None => self.view.hide(store_key, cause),
        }
        let staged_after = lease.and_then(|lease| self.staging.get(&lease));
        if self.is_leftover(&row) {
            let may_delete = match self.author::<Row>(store_key) {
                Author::Own => self.role != Role::Replacing || !self.host.is_local(row.process),
                // An upgraded node deletes the rows of its predecessor, but a switch deletes none
                // that may belong to another cluster.
                Author::Unknown => !matches!(self.role, Role::Standby | Role::Replacing),
                Author::Other(_) => false,
            };
            if may_delete {
                self.release(store_key, Release::NodeGone);
            }
        } else if self.is_open(&key.scope, keys)
            && staged_after.is_none_or(|after| self.writer.mirror.modified(store_key) <= *after)
        {
            let entry = self.view.entry(store_key, key, row, None);
            self.view.show(store_key, entry);
        }
    }

    /// Returns `true` if a row of another session has the ID of this node, and no later incarnation.
    pub(super) fn is_leftover(&self, Row { process, .. }: &Row) -> bool {
        process.node == self.host.node() && process.incarnation <= self.host.incarnation()
    }

    pub(super) fn is_open(&self, scope: &str, keys: Keys) -> bool {
        self.view
            .table
            .scope(scope)
            .is_some_and(|table| table.keys == keys)
    }

    /// Reconsiders all hidden rows, after a change of the scopes or the role.
    pub(super) fn refresh_hidden(&mut self) {
        let keys = self.writer.mirror.entries.keys();
        for key in Vec::from_iter(
            keys.filter(|key| !self.view.entries.contains_key(*key))
                .cloned(),
        ) {
            self.refresh(&key, Cause::Unregistered);
        }
    }

    /// Hides a registration of this node, and then deletes it, so that no other node can acquire a
    /// name that is still visible here.
    pub(super) fn release(&mut self, store_key: &store::Key, release: Release) {
        if self.role != Role::Retired {
            self.view.hide(store_key, release.into());
            self.step(Input::Release(store_key.clone(), release));
        }
    }

    /// Removes the matching entries from the view, and local ones from the store. Returns their
    /// number.
    pub(super) fn remove_all(
        &mut self,
        matches: impl Fn(&RegistryEntry) -> bool,
        release: Release,
    ) -> usize {
        let found = self.view.entries.iter().filter(|(_, entry)| matches(entry));
        let found = Vec::from_iter(found.map(|(key, entry)| (key.clone(), entry.process)));
        for (key, process) in &found {
            if self.host.is_local(*process) {
                self.release(key, release);
            } else {
                self.view.hide(key, release.into());
            }
        }
        found.len()
    }

    fn lose(&mut self, store_key: &store::Key) {
        if let Some(entry) = self.view.entries.get(store_key)
            && self.host.is_local(entry.process)
        {
            if self.config.on_loss == OnLoss::Exit {
                let detail = format!("{} was lost with the session of this node", entry.key);
                let reason = ExitReason::Shutdown(Some(detail.into()));
                self.view.out.exits.push((entry.process, reason));
            }
            self.view.hide(store_key, Cause::NodeGone);
        }
    }

    /// Returns the keys of the registry-wide values in the store.
    pub(super) fn field_keys(&self) -> impl Iterator<Item = &store::Key> {
        self.writer
            .mirror
            .keys_in(&KeyRange::prefix(self.layout.field("")))
    }

    /// Returns the contents of this cluster's key [`KeyLayout::copies`].
    pub(super) fn copies(&self) -> Vec<u64> {
        let key = self.cluster.as_ref().map(|own| self.layout.copies(own));
        key.and_then(|key| self.stored(&key)).unwrap_or_default()
    }

    /// Checks that a switch may set a registry-wide value. Returns `true` if another cluster may
    /// have written an equal one, which must remain its own.
    pub(super) fn check_copy(
        &self,
        field: &str,
        value: Option<&Value>,
    ) -> Result<bool, RegistryError> {
        let key = self.layout.field(field);
        let Some(stored) = self.stored::<Value>(&key) else {
            if value.is_some_and(|value| self.copies().contains(&fingerprint(field, value))) {
                return Err(RegistryError::unavailable(format!(
                    "another cluster has deleted the registry-wide value `{field}` since this \
                     cluster copied it: delete it with `delete_meta`, or use another `etcd_prefix`"
                )));
            }
            return Ok(false);
        };
        let author = self.author::<Value>(&key);
        if author == Author::Own {
            return Ok(false);
        }
        if Some(&stored) == value {
            return Ok(true);
        }
        Err(RegistryError::unavailable(format!(
            "the store has the registry-wide value `{field}` = {stored}, which {author} has \
             written: set the same value with `put_meta`, or use another `etcd_prefix`"
        )))
    }

    /// Returns all registry-wide values.
    pub(super) fn fields(&self) -> BTreeMap<Label, Value> {
        let mut fields = self.inherited.clone();
        for key in self.field_keys() {
            if let Some(DecodedKey::Field(field)) = self.layout.decode(key) {
                fields.extend(self.stored(key).map(|value| (field, value)));
            }
        }
        fields
    }
}

/// Returns the error for a change that has not reached the store.
pub(super) fn no_effect(why: impl fmt::Display) -> RegistryError {
    RegistryError::unavailable(format!("nothing has changed: {why}"))
}
