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
use steadfast_sim::{Plan, Scenario, Simulated as _, TestError, World};

use crate::common::tree::one_for_one;
use crate::common::{
    Accepts as _, Handles, PlanAction, Rng, await_safety_end, cues, fault_profiles, panics,
};
use crate::store::workload::{
    Change, ClientBehavior, ClusterAdmin, HISTORY, LeaderCalls, QuorumProgress, Recoverable,
    register_client, with_short_history,
};

/// Total number of nodes, and number of initial voters.
const NODES: u32 = 5;
const INITIAL_VOTERS: u32 = 3;

/// Client request timeout.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Time without faults at the end of the safety phase. Any node may be a voter by then, so all
/// nodes must be up for the store to be available.
const HEALED_TIME: Duration = Duration::from_millis(500);

/// Time to watch for disruption by a removed node: several election timeouts.
const QUIET_PERIOD: Duration = Duration::from_secs(3);

/// The configuration of a joining node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JoinMode {
    /// Joins the existing cluster, and becomes a voter if one is missing.
    Joins,
    /// Is configured as the only voter, and bootstraps a separate cluster.
    Bootstraps,
}

/// Truncates an episode so that it ends by `end`.
fn truncate(mut episode: Episode, end: Duration) -> Option<Episode> {
    let Start::At(at) = episode.start else {
        return None;
    };
    let left = end.checked_sub(at)?;
    episode.duration = Some(episode.duration.map_or(left, |duration| duration.min(left)));
    Some(episode)
}

/// Returns the Raft options for a node.
fn options(node: NodeId, mode: JoinMode) -> RaftOptions {
    match mode {
        _ if node.0 <= INITIAL_VOTERS => RaftOptions::new((1..=INITIAL_VOTERS).map(NodeId)),
        JoinMode::Joins => RaftOptions::join((1..=NODES).map(NodeId)),
        JoinMode::Bootstraps => RaftOptions::new([node]),
    }
}

/// Removes a node, waits until the remaining cluster is available, and checks that its term
/// then stays the same.
async fn check_removal_causes_no_election(world: &World) -> Result<(), TestError> {
    let admin = ClusterAdmin::new(world);
    let leader = loop {
        match admin.leader() {
            Some((leader, ..)) => break leader,
            None => world.sleep(Duration::from_millis(50)).await,
        }
    };
    let nodes = (1..=NODES).map(NodeId);
    let random = NodeId(1 + (world.plan().seed % u64::from(NODES)) as u32);
    let removed = if world.plan().seed.is_multiple_of(2) {
        leader
    } else {
        random
    };
    let rest: BTreeSet<NodeId> = nodes.filter(|node| *node != removed).collect();
    remove(world, removed).await;
    let before = await_write(world, &rest).await;
    world.sleep(QUIET_PERIOD).await;
    let after = await_write(world, &rest).await;
    if before == after {
        Ok(())
    } else {
        Err(format!("the term changed from {before} to {after} after {removed} was removed").into())
    }
}

/// Removes a node, retrying on each node in turn until the removal is confirmed.
async fn remove(world: &World, removed: NodeId) {
    for turn in 0_usize.. {
        let replicas = Handles::<RaftStore>::running(world);
        if let Some(turn) = turn.checked_rem(replicas.len()) {
            let (node, replica) = &replicas[turn];
            let removal = replica.remove_node(removed, TIMEOUT);
            let calls = LeaderCalls::new(world, *node, replica);
            // A follower's status can lag behind the removal.
            if calls.check("remove_node", TIMEOUT, removal, |_| true).await {
                return;
            }
        }
        world.sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until one of `voters` is the leader and a write succeeds. Returns the term.
async fn await_write(world: &World, voters: &BTreeSet<NodeId>) -> u64 {
    loop {
        if let Some((leader, replica, status)) = ClusterAdmin::new(world).leader()
            && voters.contains(&leader)
        {
            let store = replica.store().within(TIMEOUT);
            let put = world.within(TIMEOUT * 2, store.put("settled", "1")).await;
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
        JoinMode::Joins,
    )
}

/// Builds the scenario or one of its specimens.
pub(crate) fn build(
    name: &'static str,
    description: &'static str,
    mode: JoinMode,
) -> Arc<dyn Scenario> {
    panics::builder(name, description)
        .nodes_min(3)
        .plan(plan)
        .checker(Recoverable::default)
        .checker(QuorumProgress::confirmations_only)
        .boot(move |node, _plan| boot(node, mode))
        .accepts(cues::or(Change::is_known))
        .drive(drive)
        .settle(settle)
        .checker(|| Linearizable::new(HISTORY, Register))
        .build()
}

fn plan(plan: &mut Plan) {
    plan.topology.nodes = NODES;
    fault_profiles::set_length_and_faults(plan, fault_profiles::replicas);
    let end = plan.limits.safety - HEALED_TIME;
    let episodes = std::mem::take(&mut plan.episodes).into_iter();
    plan.episodes = episodes
        .filter_map(|episode| truncate(episode, end))
        .collect();
    let mut rng = Rng::new(plan.seed, "members");
    let changes = rng.between(4, 16);
    plan.operations = rng.operations(changes, end, NODES, &Change::weighted(), 1);
    cues::add_cues(plan);
}

async fn boot(node: Node, mode: JoinMode) -> Result<(), TestError> {
    let options = with_short_history(options(node.runtime().node(), mode));
    let (child, raft) = RaftStore::child_spec(node.runtime(), "store", options);
    let store = raft.store().within(TIMEOUT);
    let client = register_client("client", &store, ClientBehavior::Correct);
    let spec = one_for_one(100).child(child).child(client);
    Supervisor::start(&node, "top", spec).await?;
    Handles::publish(node.simulator(), raft);
    Ok(())
}

async fn drive(world: World) -> Result<(), TestError> {
    let admin = ClusterAdmin::new(&world);
    for planned in cues::planned(world.plan()) {
        let operation = planned.due(&world).await;
        admin.perform(Change::of(operation), operation.node).await;
    }
    await_safety_end(world).await
}

async fn settle(world: World) -> Result<(), TestError> {
    let all = (1..=NODES).map(NodeId).collect();
    ClusterAdmin::new(&world).force_voters(&all).await;
    check_removal_causes_no_election(&world).await
}
