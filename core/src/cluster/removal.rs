//! The removal of a node from a cluster with a Raft store.
//!
//! A removed node cannot write to the store, so it must hand over its children before its removal.

use std::sync::Arc;
use std::time::Duration;

use super::error::ChildError;
use super::handle::{Cluster, Shared};
use crate::runtime::NodeId;
use crate::store::{
    ChangeMembersError, MemberChange, RaftStore, ReadError, Revision, TransactError, Unavailable,
    Vacate,
};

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
    let mut drained = Vec::new();
    for node in nodes {
        let mut own_mark = None;
        let error = match cluster.vacate(node, limit, &mut own_mark).await {
            Ok(()) => {
                drained.extend(own_mark.map(|mark| (node, mark)));
                continue;
            }
            // It stays drained, so that the next attempt has nothing to hand over.
            Err(error @ ChildError::HandoverFailed(_)) => {
                let reason = format!("{node} stays a member until you remove it again: {error}");
                ChangeMembersError::HandoverFailed { reason }
            }
            Err(error) => {
                drained.extend(own_mark.map(|mark| (node, mark)));
                handover_error(node, error, limit)
            }
        };
        return Err(undo_drains(&cluster, drained, error, limit).await);
    }
    match removal.await {
        Ok(()) => Ok(()),
        Err(error) => Err(undo_drains(&cluster, drained, error, limit).await),
    }
}

/// Undrains the nodes if `cause` means that they stay members. Returns the error for the caller.
async fn undo_drains(
    cluster: &Cluster,
    drained: Vec<(NodeId, Revision)>,
    cause: ChangeMembersError,
    limit: Duration,
) -> ChangeMembersError {
    match cause {
        ChangeMembersError::Refused { .. }
        | ChangeMembersError::HandoverFailed { .. }
        | ChangeMembersError::Unavailable(_) => {}
        ChangeMembersError::Unknown(_) | ChangeMembersError::Unfinished { .. } => return cause,
    }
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
