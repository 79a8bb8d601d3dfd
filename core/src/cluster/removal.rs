//! The removal of a node from a cluster with a Raft store.
//!
//! A removed node cannot write to the store, so it must hand over its children before its removal.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use super::error::ChildError;
use super::handle::{Cluster, Shared};
use crate::runtime::{NodeId, timeout};
use crate::store::{
    ChangeMembersError, KeepAlive, MemberChange, RaftStore, ReadError, Revision, TransactError,
    Unavailable, Vacate,
};
use crate::sync::first;

impl Cluster {
    /// Makes each call of `raft` that removes a member hand over the member's children first.
    pub(crate) fn vacate_removed_members(&self, raft: &RaftStore) {
        raft.set_vacate(Arc::<Shared>::downgrade(&self.0));
    }
}

impl Vacate for Shared {
    fn vacate_for(
        self: Arc<Self>,
        nodes: Vec<NodeId>,
        limit: Duration,
        removal: MemberChange<'_>,
    ) -> MemberChange<'_> {
        Box::pin(remove(Cluster(self), nodes, limit, removal))
    }
}

async fn remove(
    cluster: Cluster,
    nodes: Vec<NodeId>,
    limit: Duration,
    removal: MemberChange<'_>,
) -> Result<(), ChangeMembersError> {
    let Some(first_node) = nodes.first().copied() else {
        return removal.await;
    };
    let announced = cluster.announce_removal(&nodes, limit).await;
    let announcement = announced.map_err(|error| handover_error(first_node, error, limit))?;
    let lease = announcement.as_ref().map(KeepAlive::handle);
    let renewal = async {
        if let Some(announcement) = announcement {
            // Discarded: the lease ends only if this node loses the store, which the removal reports.
            announcement.run().await;
        }
        pending().await
    };
    let mut drained = Vec::new();
    let steps = async {
        vacate_all(&cluster, nodes, limit, &mut drained).await?;
        removal.await
    };
    let result = first(steps, renewal).await;
    // The removal may still take effect, so the nodes stay drained, and the lease runs out.
    if let Err(ChangeMembersError::Unknown(_) | ChangeMembersError::Unfinished { .. }) = result {
        return result;
    }
    if let Some(lease) = lease {
        // Discarded: the lease expires by itself, and an undrain that it prevents until then says so.
        drop(timeout(cluster.0.hub.runtime(), limit, lease.close()).await);
    }
    match result {
        Ok(()) => Ok(()),
        Err(error) => Err(undo_drains(&cluster, drained, error, limit).await),
    }
}

/// Moves the children off `nodes`. Adds the marks that a failed removal must delete to `drained`.
async fn vacate_all(
    cluster: &Cluster,
    nodes: Vec<NodeId>,
    limit: Duration,
    drained: &mut Vec<(NodeId, Revision)>,
) -> Result<(), ChangeMembersError> {
    for node in nodes {
        let mut own_mark = None;
        let vacated = cluster.vacate(node, limit, &mut own_mark).await;
        // It stays drained, so that the next attempt has nothing to hand over.
        if let Err(error @ ChildError::HandoverFailed(_)) = vacated {
            let reason = format!("{node} stays a member until you remove it again: {error}");
            return Err(ChangeMembersError::HandoverFailed { reason });
        }
        drained.extend(own_mark.map(|mark| (node, mark)));
        vacated.map_err(|error| handover_error(node, error, limit))?;
    }
    Ok(())
}

/// Undrains nodes that stay members because of `cause`. Returns the error for the caller.
async fn undo_drains(
    cluster: &Cluster,
    drained: Vec<(NodeId, Revision)>,
    cause: ChangeMembersError,
    limit: Duration,
) -> ChangeMembersError {
    let mut result = cause;
    for (node, own_mark) in drained {
        if let Err(error) = cluster.undo_vacate(node, limit, own_mark).await {
            let reason =
                format!("{node} stays a member ({result}), and may stay drained ({error})");
            result = ChangeMembersError::HandoverFailed { reason };
        }
    }
    result
}

/// Converts the error of a handover, after which the node is still a member.
fn handover_error(node: NodeId, error: ChildError, limit: Duration) -> ChangeMembersError {
    if let ChildError::NoOtherNode(child) = &error {
        let reason = format!(
            "no other node can run {child}: start one that can, or stop that child or {node} first"
        );
        return ChangeMembersError::Refused { reason };
    }
    if let ChildError::Write(TransactError::Unknown(_)) = error {
        return Unavailable::TimedOut { limit }.into();
    }
    if let ChildError::Read(ReadError::Unavailable(unavailable))
    | ChildError::Write(TransactError::Unavailable(unavailable)) = error
    {
        return unavailable.into();
    }
    let reason = format!("{node} has not handed over its children: {error}");
    ChangeMembersError::HandoverFailed { reason }
}
