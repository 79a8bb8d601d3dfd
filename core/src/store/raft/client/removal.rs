//! The step that precedes each call that removes members.
//!
//! A removed node cannot write to the store, so it must hand over its work while it is a member.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::engine::RaftEngine;
use super::leader_calls;
use crate::runtime::{BoxFuture, Clock, NodeId};
use crate::store::raft::membership::{ChangeMembersError, Edit};
use crate::store::raft::quorum::changing_to;
use crate::store::raft::replica::Replica;

/// A membership change, which begins when it is first polled.
pub(crate) type MemberChange<'a> = BoxFuture<'a, Result<(), ChangeMembersError>>;

/// A layer above the store that runs work on its members.
pub(crate) trait Vacate: Send + Sync {
    /// Moves the work off `nodes`, and then runs `removal`. Each step has `limit` as its timeout.
    fn vacate_for(
        self: Arc<Self>,
        nodes: Vec<NodeId>,
        limit: Duration,
        removal: MemberChange<'_>,
    ) -> MemberChange<'_>;
}

pub(crate) fn remove_node(engine: &RaftEngine, node: NodeId, limit: Duration) -> MemberChange<'_> {
    let leaving = move |replica: &Replica| {
        // The store refuses to remove its last member, and has the better explanation.
        let is_alone = replica.membership().membership().nodes().count() == 1;
        Vec::from_iter((!is_alone).then_some(node))
    };
    let removal = leader_calls::remove_node(engine, node, limit);
    after_handover(engine, leaving, limit, removal)
}

pub(crate) fn remove_learner(
    engine: &RaftEngine,
    node: NodeId,
    limit: Duration,
) -> MemberChange<'_> {
    let leaving = move |replica: &Replica| {
        let latest = replica.membership();
        let is_learner = latest.membership().learner_ids().any(|id| id == node.0);
        Vec::from_iter((is_learner && replica.is_leader()).then_some(node))
    };
    let removal = leader_calls::edit_members(engine, Edit::RemoveLearner(node.0), limit);
    after_handover(engine, leaving, limit, removal)
}

pub(crate) fn change_voters(
    engine: &RaftEngine,
    voters: BTreeSet<u32>,
    limit: Duration,
) -> MemberChange<'_> {
    let removal = leader_calls::change_voters(engine, voters.clone(), limit);
    let leaving = move |replica: &Replica| dropped_voters(replica, &voters);
    after_handover(engine, leaving, limit, removal)
}

/// Returns the nodes that must hand over before a change to `voters`.
fn dropped_voters(replica: &Replica, voters: &BTreeSet<u32>) -> Vec<NodeId> {
    let latest = replica.membership();
    let members = latest.membership();
    let is_refused = !replica.is_leader()
        || voters.is_empty()
        || voters.iter().any(|node| members.get_node(node).is_none());
    // The call that began this change has done the handover. Without a quorum none is possible, and
    // only a revert restores the quorum.
    let is_exempt =
        changing_to(members).is_some_and(|target| target == *voters || !replica.has_quorum());
    if is_refused || is_exempt {
        return Vec::new();
    }
    let dropped = members.voter_ids().filter(|node| !voters.contains(node));
    dropped.map(NodeId).collect()
}

fn after_handover<'a>(
    engine: &'a RaftEngine,
    leaving: impl FnOnce(&Replica) -> Vec<NodeId> + Send + 'a,
    limit: Duration,
    removal: MemberChange<'a>,
) -> MemberChange<'a> {
    let Some(layer) = engine.vacate.lock().as_ref().and_then(Weak::upgrade) else {
        return removal;
    };
    Box::pin(async move {
        let nodes = leaving(&*engine.ready(engine.runtime.now() + limit).await?);
        layer.vacate_for(nodes, limit, removal).await
    })
}
