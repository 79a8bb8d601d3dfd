//! Administrative calls that go to the leader: membership changes and leadership transfer.
//!
//! The futures are boxed so that they are compiled once, in this crate.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::engine::{RaftEngine, RequestFailure};
use crate::runtime::{BoxFuture, Clock, Identity as _, NodeId};
use crate::store::raft::election::{TransferError, transfer};
use crate::store::raft::membership::{ChangeMembersError, Edit, change, commit};
use crate::store::raft::replica::Replica;
use crate::store::raft::state::ReplicaState;
use crate::store::raft::transport::{Request, Response};
use crate::store::{Unavailable, Unknown};

pub(crate) fn edit_members(
    engine: &RaftEngine,
    edit: Edit,
    limit: Duration,
) -> BoxFuture<'_, Result<(), ChangeMembersError>> {
    Box::pin(async move {
        let deadline = engine.runtime.now() + limit;
        let replica = engine.ready(deadline).await?;
        let work =
            async move |replica: Arc<Replica>| commit(&replica, &edit, deadline, limit).await;
        replica.delegate(work).await.ok_or(Unknown::Stopped)?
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
        let work =
            async move |replica: Arc<Replica>| change(&replica, voters, deadline, limit).await;
        replica.delegate(work).await.ok_or(Unknown::Stopped)?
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
            // The leader has refused this very request. An earlier refusal would prove nothing, because
            // the node may have been added again since.
            Err(RequestFailure::Unavailable(unavailable))
                if node == engine.runtime.node()
                    && unavailable == ReplicaState::removal_error() =>
            {
                Ok(())
            }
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
        let work = async move |replica: Arc<Replica>| transfer(&replica, to, deadline, limit).await;
        let outcome = replica.delegate(work).await;
        outcome.ok_or(Unavailable::NotRunning)?
    })
}
