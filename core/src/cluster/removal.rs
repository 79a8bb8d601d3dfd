//! The removal of a node from a cluster with a Raft store.
//!
//! A removed node cannot write to the store, so it must hand over its children before its removal.

use std::time::Duration;

use super::error::ChildError;
use super::handle::Cluster;
use crate::runtime::NodeId;
use crate::store::{ChangeMembersError, RaftStore, ReadError, TransactError, Unavailable};

/// Hands over the children of a node, and then removes it. Each step has `limit` as its timeout.
pub(crate) async fn remove_node(
    raft: &RaftStore,
    cluster: Option<&Cluster>,
    node: NodeId,
    limit: Duration,
) -> Result<(), ChangeMembersError> {
    // The store refuses to remove its last member, and has the better explanation.
    let is_alone = raft
        .status()
        .is_some_and(|status| status.voters.len() + status.learners.len() == 1);
    let Some(cluster) = cluster.filter(|_| !is_alone) else {
        return raft.remove_node(node, limit).await;
    };
    let mut has_drained = false;
    let removed = match cluster.vacate(node, limit, &mut has_drained).await {
        Ok(()) => raft.remove_node(node, limit).await,
        // It stays drained, so that the next attempt has nothing to hand over.
        Err(error @ ChildError::HandoverFailed(_)) => {
            let reason = format!("{node} stays a member until you remove it again: {error}");
            return Err(ChangeMembersError::Refused { reason });
        }
        Err(error) => Err(handover_error(node, error, limit)),
    };
    if has_drained
        && let Err(
            cause @ (ChangeMembersError::Refused { .. } | ChangeMembersError::Unavailable(_)),
        ) = &removed
        && let Err(error) = cluster.undrain(node, limit).await
    {
        let reason = format!("{node} stays a member ({cause}), and may stay drained ({error})");
        return Err(ChangeMembersError::Refused { reason });
    }
    removed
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
    ChangeMembersError::Refused { reason }
}
