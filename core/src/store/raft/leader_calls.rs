//! Administrative calls that go to the leader: membership changes and leadership transfer.
//!
//! The futures are boxed so that they are compiled once, in this crate.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::{ChangeMembers, EmptyNode};

use super::engine::{Failed, RaftEngine};
use super::members::{ChangeMembersError, change, outcome};
use super::rpc::{Request, Response};
use super::transfer::{TransferError, transfer};
use crate::runtime::{BoxFuture, Clock, NodeId, timeout};

pub(super) fn add_learner(
    engine: &RaftEngine,
    node: NodeId,
    limit: Duration,
) -> BoxFuture<'_, Result<(), ChangeMembersError>> {
    Box::pin(async move {
        let running = engine.ready(engine.runtime.now() + limit).await?;
        let change = running.raft.add_learner(node.0, EmptyNode::new(), false);
        let changed = timeout(&engine.runtime, limit, running.enter(change)).await;
        outcome(&running, changed, limit)
    })
}

pub(super) fn remove_learner(
    engine: &RaftEngine,
    node: NodeId,
    limit: Duration,
) -> BoxFuture<'_, Result<(), ChangeMembersError>> {
    Box::pin(async move {
        let running = engine.ready(engine.runtime.now() + limit).await?;
        let removed = ChangeMembers::RemoveNodes(BTreeSet::from([node.0]));
        let change = running.raft.change_membership(removed, false);
        let changed = timeout(&engine.runtime, limit, running.enter(change)).await;
        outcome(&running, changed, limit)
    })
}

pub(super) fn change_voters(
    engine: &RaftEngine,
    voters: BTreeSet<u32>,
    limit: Duration,
) -> BoxFuture<'_, Result<(), ChangeMembersError>> {
    Box::pin(async move {
        let running = engine.ready(engine.runtime.now() + limit).await?;
        running.enter(change(&running, voters, limit)).await
    })
}

/// Removes a node by forwarding the request to the leader.
pub(super) fn remove_node(
    engine: &RaftEngine,
    node: NodeId,
    limit: Duration,
) -> BoxFuture<'_, Result<(), ChangeMembersError>> {
    Box::pin(async move {
        let deadline = engine.runtime.now() + limit;
        let (request, read) = (|| Request::Remove(node.0), Response::into_removed);
        match engine.at_leader(request, read, deadline, limit).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(reason)) => Err(ChangeMembersError::Refused { reason }),
            Err(Failed::Unavailable(unavailable)) => Err(unavailable.into()),
            Err(Failed::Unknown(unknown)) => Err(unknown.into()),
        }
    })
}

pub(super) fn transfer_lead(
    engine: &RaftEngine,
    to: NodeId,
    limit: Duration,
) -> BoxFuture<'_, Result<(), TransferError>> {
    Box::pin(async move {
        let deadline = engine.runtime.now() + limit;
        let running = engine.ready(deadline).await?;
        running.enter(transfer(&running, to, deadline, limit)).await
    })
}
