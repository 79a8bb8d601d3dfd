//! Administrative calls that go to the leader: membership changes and leadership transfer.
//!
//! The futures are boxed so that they are compiled once, in this crate.

use std::collections::BTreeSet;
use std::time::Duration;

use super::engine::{RaftEngine, RequestFailure};
use crate::runtime::{BoxFuture, Clock, NodeId};
use crate::store::raft::election::{TransferError, transfer};
use crate::store::raft::membership::{ChangeMembersError, Edit, change, commit};
use crate::store::raft::transport::{Request, Response};

pub(crate) fn add_learner(
    engine: &RaftEngine,
    node: NodeId,
    limit: Duration,
) -> BoxFuture<'_, Result<(), ChangeMembersError>> {
    Box::pin(async move {
        let deadline = engine.runtime.now() + limit;
        let replica = engine.ready(deadline).await?;
        let edit = Edit::AddLearner(node.0);
        replica
            .enter(commit(&replica, &edit, deadline, limit))
            .await
    })
}

pub(crate) fn remove_learner(
    engine: &RaftEngine,
    node: NodeId,
    limit: Duration,
) -> BoxFuture<'_, Result<(), ChangeMembersError>> {
    Box::pin(async move {
        let deadline = engine.runtime.now() + limit;
        let replica = engine.ready(deadline).await?;
        let edit = Edit::RemoveLearner(node.0);
        replica
            .enter(commit(&replica, &edit, deadline, limit))
            .await
    })
}

pub(crate) fn change_voters(
    engine: &RaftEngine,
    voters: BTreeSet<u32>,
    limit: Duration,
) -> BoxFuture<'_, Result<(), ChangeMembersError>> {
    Box::pin(async move {
        let deadline = engine.runtime.now() + limit;
        let replica = engine.ready(deadline).await?;
        replica
            .enter(change(&replica, voters, deadline, limit))
            .await
    })
}

/// Removes a node by forwarding the request to the leader.
pub(crate) fn remove_node(
    engine: &RaftEngine,
    node: NodeId,
    limit: Duration,
) -> BoxFuture<'_, Result<(), ChangeMembersError>> {
    Box::pin(async move {
        let deadline = engine.runtime.now() + limit;
        let request = || Request::Remove(node.0);
        let extract = Response::into_removed;
        match engine.at_leader(request, extract, deadline, limit).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(reason)) => Err(ChangeMembersError::Refused { reason }),
            Err(RequestFailure::Unavailable(unavailable)) => Err(unavailable.into()),
            Err(RequestFailure::Unknown(unknown)) => Err(unknown.into()),
        }
    })
}

pub(crate) fn transfer_lead(
    engine: &RaftEngine,
    to: NodeId,
    limit: Duration,
) -> BoxFuture<'_, Result<(), TransferError>> {
    Box::pin(async move {
        let deadline = engine.runtime.now() + limit;
        let replica = engine.ready(deadline).await?;
        replica.enter(transfer(&replica, to, deadline, limit)).await
    })
}
