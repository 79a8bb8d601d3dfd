//! Draining a node, through any node.
//!
//! The request only writes a key. The node's host hands over its children, lists the node in each
//! record until the child has started elsewhere, and marks any loss in the write that releases it.

use super::listing::ChildLocation;
use super::record::{self, Record, StoredRecord};
use super::requests::Requests;
use crate::cluster::error::ChildError;
use crate::runtime::{Clock as _, Identity as _, NodeId};
use crate::store::{Compare, KeyRange, LeaseId, Operation, Read, Reserve, Revision, Transaction};
use crate::types::Key;

impl Requests<'_> {
    pub(crate) async fn drain(self, node: NodeId) -> Result<(), ChildError> {
        let drained = record::drained_key(node);
        let lost = record::lost_key(node);
        let put = Operation::put(&drained, "");
        let mark = Transaction::when([Compare::missing(&drained)])
            .then([put.clone(), Operation::delete(&lost)])
            .otherwise([put, Operation::Read(Read::new(KeyRange::key(&drained)))]);
        // The request for the reserve is a comparison that holds, so it changes no branch.
        let marked = self
            .store
            .transact_with_reserve(Reserve::Records, mark)
            .await?;
        let earlier = marked.readings().find_map(|read| read.entries.first());
        let drained_since = earlier.map_or(marked.revision, |mark| mark.create_revision);
        self.directory.catch_up(marked.revision).await;
        let mut remaining = Vec::new();
        // Each check visits all children, which is too slow for every change of the view.
        loop {
            let is_vacated = self.is_vacated(node, drained_since, marked.revision)?;
            if let Some(child) = self.find_unmarked_loss(node, &mut remaining) {
                let mark = Transaction::of([record::loss_mark(node, &child)]);
                self.store
                    .transact_with_reserve(Reserve::Records, mark)
                    .await?;
            }
            if is_vacated {
                break;
            }
            let delay = self.directory.retry_delay();
            self.directory.runtime().sleep(delay).await;
        }
        // A loss since the first drain fails every later one too.
        self.check_no_loss(node, Revision(0)).await
    }

    /// Makes each undrain of `nodes` fail for as long as the returned lease lasts, because the children
    /// would return to a node that is about to be removed. Returns `None` if none of them is a host.
    #[cfg(feature = "raft")]
    pub(crate) async fn announce_removal(
        self,
        nodes: &[NodeId],
    ) -> Result<Option<crate::store::KeepAlive>, ChildError> {
        use std::time::Duration;

        use crate::store::{KeepAlive, LeaseError, TransactError};

        /// The time for which a removal whose caller has vanished still prevents an undrain.
        const TTL: Duration = Duration::from_secs(10);

        self.load_view().await;
        let is_host = |node: &NodeId| self.host_lease(*node).is_some();
        if !nodes.iter().any(is_host) {
            return Ok(None);
        }
        let ttl = TTL.min(self.store.limits().lease_ttl_max);
        let granted = KeepAlive::grant(&self.store, self.directory.runtime().clone(), ttl).await;
        let keep_alive = granted.map_err(|error| match error {
            LeaseError::Unavailable(unavailable) => TransactError::from(unavailable).into(),
            LeaseError::Unknown(unknown) => TransactError::from(unknown).into(),
            LeaseError::Invalid(_)
            | LeaseError::NotFound { .. }
            | LeaseError::Exists { .. }
            | LeaseError::TooMany { .. } => ChildError::Invalid(error.to_string().into()),
        })?;
        let lease = keep_alive.handle().lease();
        let put =
            |node: &NodeId| Operation::put_leased(record::removal_key(*node, lease), "", lease);
        let announcement = Transaction::of(nodes.iter().map(put));
        self.store
            .transact_with_reserve(Reserve::Records, announcement)
            .await?;
        Ok(Some(keep_alive))
    }

    /// Returns the lease of a node's host, also if that is stopping and offers nothing.
    #[cfg(feature = "raft")]
    fn host_lease(&self, node: NodeId) -> Option<LeaseId> {
        let view = self.directory.view.lock();
        let hosts = &view.hosts;
        let is_own = |lease: &LeaseId| hosts.record(*lease).is_some_and(|host| host.node == node);
        hosts.lease_of(node).or_else(|| hosts.leases().find(is_own))
    }

    /// Moves the children off a node that is about to be removed, or waits until its lease has
    /// ended. Unless the node is drained already, this drains it for the duration of that lease, so
    /// that a later node with its ID is not drained, and sets `own_mark` to the revision of that
    /// write. Fails if the handover loses work during this call.
    #[cfg(feature = "raft")]
    pub(crate) async fn vacate(
        self,
        node: NodeId,
        own_mark: &mut Option<Revision>,
    ) -> Result<(), ChildError> {
        use crate::store::TransactError;

        self.load_view().await;
        let drained = record::drained_key(node);
        let pause = || self.directory.runtime().sleep(self.directory.retry_delay());
        while let Some(lease) = self.host_lease(node) {
            let mark = Transaction::when([Compare::missing(&drained)])
                .then([Operation::put_leased(&drained, "", lease)])
                .otherwise([Operation::read(&drained)]);
            let marked = self.store.transact_with_reserve(Reserve::Records, mark);
            let marked = match marked.await {
                // The view is about to show the end of the lease.
                Err(TransactError::LeaseNotFound { .. }) => {
                    pause().await;
                    continue;
                }
                marked => marked?,
            };
            if marked.succeeded {
                *own_mark = Some(marked.revision);
            }
            let earlier = marked.readings().find_map(|read| read.entries.first());
            let drained_since = earlier.map_or(marked.revision, |mark| mark.create_revision);
            self.directory.catch_up(drained_since).await;
            loop {
                match self.is_vacated(node, drained_since, marked.revision) {
                    _ if self.host_lease(node) != Some(lease) => break,
                    Ok(true) => return self.check_no_loss(node, marked.revision).await,
                    Ok(false) => pause().await,
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// Fails if a handover of the node has lost work after the revision `since`.
    async fn check_no_loss(&self, node: NodeId, since: Revision) -> Result<(), ChildError> {
        let mark = self.store.get(record::lost_key(node)).await?;
        let mark = mark.filter(|mark| mark.mod_revision > since);
        match mark.and_then(|mark| record::parse_child_key(&mark.value)) {
            Some(child) => Err(ChildError::HandoverFailed(child)),
            None => Ok(()),
        }
    }

    /// Returns one of `children` that was interrupted on a host that cannot record this, because it
    /// has crashed. Replaces them with those that the node still has.
    fn find_unmarked_loss(&self, node: NodeId, children: &mut Vec<(Key, LeaseId)>) -> Option<Key> {
        let view = self.directory.view.lock();
        let here = view.records.watched.iter().filter_map(|(key, stored)| {
            let owner = stored.record.owner?;
            (view.hosts.record(owner)?.node == node).then(|| (key.clone(), owner))
        });
        let before = std::mem::replace(children, here.collect());
        before.into_iter().find_map(|(key, owner)| {
            let record = &view.records.watched.get(&key)?.record;
            let has_crashed = view.hosts.record(owner).is_none();
            let is_interrupted = record.owner == Some(owner) || record.extension.was_interrupted;
            (has_crashed && is_interrupted).then_some(key)
        })
    }

    /// Returns `true` once the children of a node have started on other nodes. The revisions are those
    /// of its first drain since an undrain, and of this one.
    fn is_vacated(
        &self,
        node: NodeId,
        drained_since: Revision,
        drained_at: Revision,
    ) -> Result<bool, ChildError> {
        let view = self.directory.view.lock();
        let hosts = &view.hosts;
        hosts.drained_at(node).ok_or(ChildError::Undrained(node))?;
        let is_here = |record: &Record| view.watched_location(record) == ChildLocation::Node(node);
        let is_awaited = |record: &Record| record.extension.left.contains(&node);
        // A child whose type was removed must not block every later drain. Missing offers alone do
        // not show that, because a host that restarts, lags or is suspended has none.
        let has_no_types =
            self.directory.type_names.is_empty() && self.directory.runtime().node() == node;
        let is_serving = (has_no_types || hosts.lease_of(node).is_some())
            && hosts.records().all(|host| !host.child_types.is_empty());
        let earlier = if is_serving {
            drained_at
        } else {
            drained_since
        };
        let is_retired = |key: &Key, stored: &StoredRecord| {
            stored.modified < earlier
                && !view.is_suspended
                && hosts.able(&key.scope, &[]).next().is_none()
        };
        let mut children = view.records.watched.iter();
        let found = children.find(|(key, stored)| {
            is_here(&stored.record) || is_awaited(&stored.record) && !is_retired(key, stored)
        });
        let Some((key, stored)) = found else {
            return Ok(true);
        };
        let record = &stored.record;
        let extension = &record.extension;
        let mut able = hosts.able(&key.scope, &extension.refused);
        let is_stuck = if is_here(record) {
            let has_returned =
                stored.modified > drained_at && !is_awaited(record) && extension.problem.is_none();
            let candidates = hosts.candidates(&key.scope, &extension.refused);
            candidates.contains(&node)
                || has_returned
                    && !extension.avoided.is_empty()
                    && able.all(|(other, lease)| {
                        hosts.drained_at(other).is_some() || extension.avoided.contains(&lease)
                    })
        } else {
            // It has failed everywhere else, and the node can no longer take it back.
            extension.problem.is_some() && able.all(|(_, lease)| extension.avoided.contains(&lease))
        };
        if is_stuck {
            return Err(ChildError::NoOtherNode(key.clone()));
        }
        Ok(false)
    }

    pub(crate) async fn undrain(self, node: NodeId) -> Result<bool, ChildError> {
        let is_drained = Compare::exists(record::drained_key(node));
        self.unmark(node, is_drained).await
    }

    /// Undoes [`vacate`](Self::vacate), unless a drain has repeated its mark and now relies on it.
    #[cfg(feature = "raft")]
    pub(crate) async fn undo_vacate(
        self,
        node: NodeId,
        own_mark: Revision,
    ) -> Result<(), ChildError> {
        let is_unchanged = Compare::mod_revision(record::drained_key(node), own_mark);
        self.unmark(node, is_unchanged).await.map(drop)
    }

    /// Deletes a node's mark as drained if `condition` holds, and returns whether it did. Fails if a
    /// removal relies on the mark.
    async fn unmark(self, node: NodeId, condition: Compare) -> Result<bool, ChildError> {
        let removals = KeyRange::prefix(record::removals_prefix(node));
        let unmark = Transaction::when([condition, Compare::empty(removals.clone())])
            .then([Operation::delete(record::drained_key(node))])
            .otherwise([Operation::Read(Read::new(removals))]);
        let unmarked = self.store.transact(unmark).await?;
        if unmarked.readings().any(|read| !read.entries.is_empty()) {
            return Err(ChildError::BeingRemoved(node));
        }
        if unmarked.succeeded {
            self.directory.catch_up(unmarked.revision).await;
        }
        Ok(unmarked.succeeded)
    }
}
