//! Starting, stopping and moving a child, through any node.

use std::any::type_name;
use std::time::Duration;

use serde::Serialize;

use super::child::ChildType;
use super::directory::Directory;
use super::handover::is_more_urgent;
use super::listing::{ChildLocation, ClusterChild};
use super::record::{self, EncodedState, HostRecord, Phase, Record, StoredRecord};
use super::states::encode_state;
use super::view::View;
use crate::cluster::deadline::Deadline;
use crate::cluster::error::ChildError;
use crate::registry::Validate as _;
use crate::runtime::{Clock as _, NodeId, timeout};
use crate::store::{
    Compare, KeyRange, LeaseId, Operation, Read, Reserve, Revision, Store, Transaction,
};
use crate::types::Key;

/// Validates a new child and encodes its state.
pub(crate) fn initial_state<S: Serialize + 'static>(
    child_type: Option<&ChildType>,
    key: &Key,
    state: &S,
) -> Result<EncodedState, ChildError> {
    let invalid = |problem: String| Err(ChildError::Invalid(problem.into()));
    let name = &key.scope;
    if let Err(error) = key.check() {
        return invalid(error.to_string());
    }
    match child_type.map(|known| known.state_type) {
        Some(None) => invalid(format!(
            "{name:?} is an actor type: a message starts an actor"
        )),
        Some(Some((encode, expected))) => match encode(state) {
            Some(encoded) => encoded.map_err(ChildError::Invalid),
            None => {
                let actual = type_name::<S>();
                invalid(format!(
                    "the state of {name:?} has the type {expected}, not {actual}"
                ))
            }
        },
        None => encode_state(state).map_err(ChildError::Invalid),
    }
}

/// The operations of one caller. It must enforce the timeout.
pub(crate) struct Requests<'a> {
    pub(super) directory: &'a Directory,
    pub(super) store: Store,
}

impl<'a> Requests<'a> {
    pub(crate) fn new(directory: &'a Directory, limit: Duration) -> Self {
        let store = directory
            .coordinator
            .client()
            .coordination_store
            .within(limit);
        Self { directory, store }
    }

    pub(crate) async fn load_view(&self) {
        self.directory.catch_up(Revision::NONE).await;
    }

    pub(super) async fn read(&self, key: &Key) -> Result<Option<StoredRecord>, ChildError> {
        // Records are stored under `TYPE/NAME`, so such a type could address another child's
        // record.
        if key.scope.contains('/') {
            return Err(ChildError::UnknownType(key.scope.clone()));
        }
        let entry = self.store.get(record::child_key(key)).await?;
        let stored = entry.as_ref().map(StoredRecord::read);
        if let Some(stored) = &stored
            && stored.record.phase == Phase::Unreadable
        {
            let problem = "its record has an unknown format; upgrade this node";
            return Err(ChildError::Invalid(problem.into()));
        }
        Ok(stored)
    }

    /// Replaces or deletes a record unless it has changed, and returns the new revision.
    pub(super) async fn replace(
        &self,
        key: &Key,
        stored: &StoredRecord,
        record: Option<&Record>,
    ) -> Result<Option<Revision>, ChildError> {
        let operation = match record {
            Some(record) => Operation::put(record::child_key(key), record.encode()),
            None => Operation::delete(record::child_key(key)),
        };
        self.if_unchanged(key, stored, vec![operation]).await
    }

    /// Performs operations unless a record has changed, and returns the new revision.
    async fn if_unchanged(
        &self,
        key: &Key,
        stored: &StoredRecord,
        operations: Vec<Operation>,
    ) -> Result<Option<Revision>, ChildError> {
        let unchanged = Compare::mod_revision(record::child_key(key), stored.modified);
        let transaction = Transaction::when([unchanged]).then(operations);
        let done = self
            .store
            .transact_with_reserve(Reserve::Records, transaction)
            .await?;
        Ok(done.succeeded.then_some(done.revision))
    }

    pub(crate) async fn start_child(
        self,
        key: &Key,
        state: EncodedState,
    ) -> Result<(), ChildError> {
        let directory = self.directory;
        if !directory.type_names.contains(&key.scope) {
            let hosts = self.store.read(Read::new(KeyRange::prefix(record::HOSTS)));
            let hosts = hosts.await?.entries.into_iter();
            let mut hosts = hosts.filter_map(|entry| HostRecord::read(&entry.value));
            if !hosts.any(|host| host.child_types.contains(&key.scope)) {
                return Err(ChildError::UnknownType(key.scope.clone()));
            }
        }
        let stored_key = record::child_key(key);
        let create = Transaction::when([Compare::mod_revision(&stored_key, Revision::NONE)])
            .then([Operation::put(&stored_key, Record::new(state).encode())])
            .otherwise([Operation::read(&stored_key)]);
        let revision = loop {
            let done = self.store.transact(create.clone()).await?;
            let Some(entry) = done.readings().find_map(|reading| reading.entries.first()) else {
                break done.revision;
            };
            let stored = StoredRecord::read(entry);
            if !matches!(stored.record.phase, Phase::GivenUp(_)) {
                // The child may just have been revived.
                let is_current = |view: &View| {
                    let watched = view.records.watched.get(key);
                    let phase = watched.map(|stored| &stored.record.phase);
                    view.records.revision >= Some(stored.modified)
                        || !matches!(phase, Some(Phase::GivenUp(_)))
                };
                directory.until(is_current).await;
                return Err(ChildError::AlreadyStarted(key.clone()));
            }
            if let Some(revision) = self.replace(key, &stored, Some(&revived(&stored))).await? {
                break revision;
            }
        };
        directory.attest(key, revision, true);
        self.directory.catch_up(revision).await;
        Ok(())
    }

    /// `child_type` is `None` if this node lacks the type.
    pub(crate) async fn stop_child(
        self,
        child_type: Option<&ChildType>,
        key: &Key,
    ) -> Result<(), ChildError> {
        let directory = self.directory;
        let removal = directory.await_removal(key);
        // A view that is loaded after the deletion would not show it.
        self.load_view().await;
        let Some(running) = self.remove(child_type, key).await? else {
            return Ok(());
        };
        let is_removed = |view: &View| {
            let watched = view.records.watched.get(key);
            view.watched_at() >= running.modified
                && watched.is_none_or(|stored| stored.created != running.created)
        };
        directory.until(is_removed).await;
        let view = directory.view.lock();
        if view.removals.has_lost(&removal.ticket, &running) {
            return Err(ChildError::WorkLost(key.clone()));
        }
        Ok(())
    }

    /// Returns once the store no longer has a child. If a live host had that, returns the first record
    /// that showed it.
    async fn remove(
        &self,
        child_type: Option<&ChildType>,
        key: &Key,
    ) -> Result<Option<StoredRecord>, ChildError> {
        let limit = self.store.limit();
        let mut running = None;
        let mut deadline = Deadline::new(self.directory.runtime(), limit);
        // A child that is started under the same name after the deletion must not be stopped too.
        let mut created = None;
        let mut has_asked = false;
        let began_at = self.directory.runtime().now();
        while let Some(stored) = self.read(key).await?
            && *created.get_or_insert(stored.created) == stored.created
        {
            let is_owned = match stored.record.owner {
                Some(lease) => self.store.get(record::host_key(lease)).await?.is_some(),
                None => false,
            };
            if is_owned && running.is_none() {
                running = Some(stored.clone());
            }
            // The timeout of an earlier caller holds while it waits, unless it is too long for this one.
            let waited = self.directory.runtime().now().since(began_at);
            let is_due = |recorded| is_more_urgent(limit, recorded) || waited >= recorded;
            let must_ask = !has_asked && stored.record.timeout().is_none_or(is_due);
            if !is_owned {
                // The evidence comes first, because the deletion may take effect without a
                // response.
                self.directory.attest(key, stored.modified, false);
                let found = &stored.record;
                let is_actor =
                    child_type.map_or(found.state.is_empty(), |ty| ty.kind().is_on_demand);
                let mut operations = vec![Operation::delete(record::child_key(key))];
                if found.extension.mail.is_some() {
                    operations.push(Operation::delete(record::mail_key(key)));
                }
                // An owner has lost its lease.
                if is_actor && found.may_be_interrupted() {
                    operations.push(Operation::put(record::interrupted_key(key), ""));
                }
                let deleted = self.if_unchanged(key, &stored, operations).await;
                // After an error, the deletion may have taken effect.
                if deleted != Ok(None) {
                    self.directory.report_mail(key, found);
                }
                if deleted?.is_some() && found.extension.mail.is_some() {
                    return Err(ChildError::WorkLost(key.clone()));
                }
            } else if must_ask || stored.record.phase != Phase::Stopping {
                let mut record = stored.record.clone();
                record.phase = Phase::Stopping;
                record.set_timeout(limit);
                has_asked = self.replace(key, &stored, Some(&record)).await?.is_some();
            } else if !deadline.back_off().await {
                return Err(ChildError::TimedOut(limit));
            }
        }
        Ok(running)
    }

    pub(crate) async fn find_child(self, key: &Key) -> Result<Option<ClusterChild>, ChildError> {
        let Some(stored) = self.read(key).await? else {
            return Ok(None);
        };
        self.directory.catch_up(stored.modified).await;
        Ok(Some(
            self.directory.view.lock().describe(key, &stored.record),
        ))
    }

    /// Waits for a node that may just have started, because its host registers only afterwards.
    async fn await_host(&self, node: NodeId) {
        let directory = self.directory;
        let is_known = |View { hosts, .. }: &View| {
            let host = hosts.lease_of(node).and_then(|lease| hosts.record(lease));
            hosts.drained_at(node).is_some()
                || host.is_some_and(|host| !host.child_types.is_empty())
        };
        let limit = directory.limits.failover.min(self.store.limit() / 2);
        timeout(directory.runtime(), limit, directory.until(is_known))
            .await
            .unwrap_or(());
    }

    /// Starts a new instance with the child's state. Given a node, it waits until that instance has
    /// started there.
    pub(crate) async fn restart_child(
        self,
        key: &Key,
        node: Option<NodeId>,
    ) -> Result<(), ChildError> {
        let removal = self.directory.await_removal(key);
        if let Some(node) = node {
            self.await_host(node).await;
        }
        let (before, revision, target, had_owner) = loop {
            let stored = self.read(key).await?;
            // Reviving the record would cancel another caller's stop.
            let stored = stored.filter(|stored| stored.record.phase != Phase::Stopping);
            let stored = stored.ok_or_else(|| ChildError::NotFound(key.clone()))?;
            let (hosts, is_behind) = {
                let view = self.directory.view.lock();
                (view.hosts.clone(), view.watched_at() < stored.modified)
            };
            let owner = stored.record.owner.and_then(|owner| hosts.record(owner));
            let mut record = revived(&stored);
            if let Some(node) = node {
                if !hosts.candidates(&key.scope, &[]).contains(&node) {
                    return Err(ChildError::UnavailableNode(node));
                }
                let source = owner.map_or(node, |owner| owner.node);
                let left = &mut record.extension.left;
                left.extend(Some(source).filter(|source| !left.contains(source)));
                record.extension.avoided.clear();
            }
            record.extension.pinned = node;
            record.extension.is_recalled = record.owner.is_some();
            record.set_timeout(self.store.limit());
            if let Some(revision) = self.replace(key, &stored, Some(&record)).await? {
                let target = node.and_then(|node| Some((node, hosts.lease_of(node)?)));
                // Hosts that are older than the record may lack its owner.
                let had_owner = owner.is_some() || is_behind && stored.record.owner.is_some();
                break (stored, revision, target, had_owner);
            }
        };
        let result = |has_lost: bool| {
            // The work of a host that was lost before the request is no loss of the request.
            if has_lost && had_owner {
                return Err(ChildError::WorkLost(key.clone()));
            }
            Ok(())
        };
        let outcome = || {
            let view = self.directory.view.lock();
            let stored = view.records.watched.get(key);
            let stored = stored.filter(|stored| stored.created == before.created);
            let stored = match stored {
                // A view from before the request may lack the record, or show an earlier restart.
                _ if view.watched_at() < revision => return None,
                // An actor has been passivated, or a caller has stopped the child.
                None => return Some(result(view.removals.has_lost(&removal.ticket, &before))),
                Some(stored) if stored.start() == before.start() => {
                    // See `Record::without_recall`.
                    let record = &stored.record;
                    let is_kept = had_owner && record.owner == before.record.owner;
                    let is_rejected = is_kept && !record.is_requested();
                    return is_rejected.then(|| Err(ChildError::StoreFull(key.clone())));
                }
                Some(stored) => stored,
            };
            if let Some((node, lease)) = target {
                if is_flushing(&view, key, &stored.record, &before.record, node) {
                    return None;
                }
                if let Err(error) = arrival(&view, key, &stored.record, (node, lease))? {
                    return Some(Err(error));
                }
            }
            let has_lost = stored.record.extension.lost_start > before.record.extension.lost_start;
            Some(result(has_lost))
        };
        self.directory.changed.wait_for(outcome).await
    }
}

/// Returns `true` if a child has restarted on its old host, from which it will still move to `node`.
fn is_flushing(view: &View, key: &Key, record: &Record, before: &Record, node: NodeId) -> bool {
    let host = record.owner.filter(|_| record.owner == before.owner);
    let host = host.and_then(|lease| view.hosts.record(lease));
    let extension = &record.extension;
    host.is_some_and(|host| host.node != node)
        && extension.pinned == Some(node)
        && (view.hosts.candidates(&key.scope, &extension.refused)).contains(&node)
}

/// Returns the result of a move to a node that had this lease, once it is decided.
fn arrival(
    view: &View,
    key: &Key,
    record: &Record,
    (node, lease): (NodeId, LeaseId),
) -> Option<Result<(), ChildError>> {
    let extension = &record.extension;
    let has_failed =
        |lease| extension.avoided.contains(&lease) || extension.refused.contains(&lease);
    // The node may have obtained a new lease since the request.
    if has_failed(lease) || view.hosts.lease_of(node).is_some_and(has_failed) {
        let unknown = || "see the node's incidents".into();
        return Some(Err(ChildError::CannotStart {
            child: key.clone(),
            node,
            reason: extension.problem.clone().unwrap_or_else(unknown),
        }));
    }
    if matches!(view.watched_location(record), ChildLocation::Node(at) if at != node) {
        return Some(Err(ChildError::UnavailableNode(node)));
    }
    extension.left.is_empty().then_some(Ok(()))
}

/// Returns the record with its state, but without its history of failures.
pub(super) fn revived(stored: &StoredRecord) -> Record {
    let mut record = stored.record.clone();
    record.phase = Phase::Active;
    record.end_probation();
    record.extension.refused.clear();
    record
}
