//! Raft membership changes: nodes join, become voters and leave (including the leader)
//! while clients write, nodes crash and the network is partitioned.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::{Identity as _, NodeId};
use steadfast::store::{RaftOptions, RaftStore};
use steadfast::supervision::Supervisor;
use steadfast_sim::check::linearizability::{Linearizable, Register};
use steadfast_sim::fault::{Episode, Start};
use steadfast_sim::{Plan, Scenario, SimRuntime, TestError, World};

use crate::common::tree::one_for_one;
use crate::common::{Draw, Handles, fault_profiles, panics, safety_ends};
use crate::store::workload::{
    CHANGES, ClientBehavior, ClusterAdmin, HISTORY, register_client, with_short_history,
};

/// Total number of nodes, and number of initial voters.
const NODES: u32 = 5;
const FIRST: u32 = 3;

/// Client request timeout.
const LIMIT: Duration = Duration::from_secs(1);

/// Time by which all faults end. Any node may be a voter by then, so all nodes must be up
/// for the store to be available.
const CALM: Duration = Duration::from_millis(9_500);

/// Time to watch for disruption by a removed node: several election timeouts.
const PEACE: Duration = Duration::from_secs(3);

/// The configuration of a joining node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Newcomer {
    /// Joins the existing cluster, and becomes a voter if one is missing.
    Joins,
    /// Is configured as the only voter, and bootstraps a separate cluster.
    Begins,
}

/// Truncates an episode so that it ends by [`CALM`].
fn over_in_time(mut episode: Episode) -> Option<Episode> {
    let Start::At(at) = episode.start else {
        return None;
    };
    let left = CALM.checked_sub(at)?;
    episode.duration = Some(episode.duration.map_or(left, |duration| duration.min(left)));
    Some(episode)
}

/// Returns the Raft options for a node.
fn options(node: NodeId, newcomer: Newcomer) -> RaftOptions {
    match newcomer {
        _ if node.0 <= FIRST => RaftOptions::new((1..=FIRST).map(NodeId)),
        Newcomer::Joins => RaftOptions::join((1..=NODES).map(NodeId)),
        Newcomer::Begins => RaftOptions::new([node]),
    }
}

/// Removes a node, waits until the remaining cluster is available, and checks that its term
/// then stays the same.
async fn a_removed_node_disturbs_nobody(world: &World) -> Result<(), TestError> {
    let admin = ClusterAdmin::new(world);
    let leader = loop {
        match admin.leader() {
            Some((leader, ..)) => break leader,
            None => world.sleep(Duration::from_millis(50)).await,
        }
    };
    let nodes = (1..=NODES).map(NodeId);
    let drawn = NodeId(1 + (world.plan().seed % u64::from(NODES)) as u32);
    let removed = if world.plan().seed.is_multiple_of(2) {
        leader
    } else {
        drawn
    };
    let rest: BTreeSet<NodeId> = nodes.filter(|node| *node != removed).collect();
    remove(world, removed).await;
    let before = works(world, &rest).await;
    world.sleep(PEACE).await;
    let after = works(world, &rest).await;
    if before == after {
        Ok(())
    } else {
        Err(format!("the term changed from {before} to {after} after {removed} was removed").into())
    }
}

/// Removes a node, retrying on each node in turn until the removal is confirmed.
async fn remove(world: &World, removed: NodeId) {
    for turn in 0_usize.. {
        let parts = Handles::<RaftStore<SimRuntime>>::present(world);
        if let Some(turn) = turn.checked_rem(parts.len()) {
            let done = parts[turn].1.remove_node(removed, LIMIT);
            let done = world.within(LIMIT * 2, done).await;
            if done.is_some_and(|done| done.is_ok()) {
                return;
            }
        }
        world.sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until one of `voters` is the leader and a write succeeds. Returns the term.
async fn works(world: &World, voters: &BTreeSet<NodeId>) -> u64 {
    loop {
        if let Some((leader, part, status)) = ClusterAdmin::new(world).leader()
            && voters.contains(&leader)
        {
            let store = part.store().within(LIMIT);
            let put = world.within(LIMIT * 2, store.put("settled", "1")).await;
            if put.is_some_and(|put| put.is_ok()) {
                return status.term;
            }
        }
        world.sleep(Duration::from_millis(50)).await;
    }
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    build(
        "store_members",
        "Raft nodes join, become voters and leave, including the leader; the history stays \
         linearizable",
        Newcomer::Joins,
    )
}

/// Builds the scenario or one of its specimens.
pub(crate) fn build(
    name: &'static str,
    story: &'static str,
    newcomer: Newcomer,
) -> Arc<dyn Scenario> {
    panics::builder(name, story)
        .nodes_min(3)
        .simulated_only("its driver queries all nodes for the leader before it changes the voters")
        .plan(plan)
        .boot(move |node, _plan| boot(node, newcomer))
        .drive(drive)
        .settle(settle)
        .checker(|| Linearizable::new(HISTORY, Register))
        .build()
}

fn plan(plan: &mut Plan) {
    plan.topology.nodes = NODES;
    let episodes = fault_profiles::of_replicas(plan).into_iter();
    plan.episodes = episodes.filter_map(over_in_time).collect();
    let mut draw = Draw::new(plan.seed, "members");
    let changes = draw.between(4, 16);
    plan.operations = draw.operations(changes, CALM, NODES, &CHANGES, 1);
}

async fn boot(node: Node<SimRuntime>, newcomer: Newcomer) -> Result<(), TestError> {
    let options = with_short_history(options(node.runtime().node(), newcomer));
    let (child, raft) = RaftStore::child_spec(node.runtime(), "store", options);
    let store = raft.store().within(LIMIT);
    let client = register_client("client", &store, ClientBehavior::Correct);
    let spec = one_for_one(100).child(child).child(client);
    Supervisor::start(&node, "top", spec).await?;
    Handles::offer(node.runtime(), raft);
    Ok(())
}

async fn drive(world: World) -> Result<(), TestError> {
    let admin = ClusterAdmin::new(&world);
    for operation in &world.plan().operations {
        world.sleep_until(operation.at).await;
        admin.perform(operation).await;
    }
    safety_ends(world).await
}

async fn settle(world: World) -> Result<(), TestError> {
    let all = (1..=NODES).map(NodeId).collect();
    ClusterAdmin::new(&world).settle_on(&all).await;
    a_removed_node_disturbs_nobody(&world).await
}
