//! The operator's removal of a node.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::store::RaftStore;
use steadfast::{System, SystemError};
use steadfast_sim::World;

use super::caller::CALL_MAX;
use super::disturbances::Cause;
use super::driver::{POLL_INTERVAL, PROPAGATION, members};
use super::ledger::Ledger;
use super::node::Main;
use super::notes::{Note, Topic};
use super::roles::Roles;
use super::settings::Settings;
use super::variations::Variation;
use crate::common::{CONFIRMED_HOLDS, Handles, Mutex, Rng, ensure};

/// A call of the operator. The last three succeed only on the leader.
enum Change {
    RemoveFromSystem,
    RemoveFromStore,
    /// Adds a node that is a voter already, which it must remain.
    AddLearner(NodeId),
    Voters(Vec<NodeId>),
    RemoveLearner,
}

/// Returns the calls of the store that remove a node.
fn raft_calls(node: NodeId, roles: &Roles, rng: &mut Rng) -> Vec<Change> {
    // Where nodes are promoted, only the leader knows the voters that must remain.
    if roles.has_promotions() {
        return vec![Change::RemoveFromStore];
    }
    let mut voters = roles.eligible();
    voters.retain(|voter| *voter != node);
    let addition = Change::AddLearner(rng.one_of(&voters));
    let removal = if roles.eligible().contains(&node) {
        Change::Voters(voters)
    } else {
        Change::RemoveLearner
    };
    if rng.chance(0.5) {
        vec![addition, removal]
    } else {
        vec![removal]
    }
}

/// Removes a node as the manual describes: from the store first, and then it is stopped. Each call
/// must succeed in the end, and settling checks the members that remain.
pub(super) async fn remove(world: &World, node: NodeId, cause: Cause) {
    world.fact(Note::Disturbs(cause));
    let plan = world.plan();
    let changes = match Variation::RaftCalls.of(plan) {
        Some(mut rng) => raft_calls(node, &Settings::generate(plan).roles, &mut rng),
        None => vec![Change::RemoveFromSystem],
    };
    let mut rng = Rng::new(plan.seed, "removal");
    world.shared_state::<Mutex<Ledger>>().lock().removing = Some(node);
    for change in &changes {
        while !try_each_node(world, node, change, &mut rng).await {
            world.sleep(POLL_INTERVAL).await;
        }
    }
    world.shared_state::<Mutex<Ledger>>().lock().removed = Some(node);
    world.fact(Note::Removed(node));
    // Discarded: the node passes the result of its stop to the oracle.
    world.within(CALL_MAX, stop_removed(world, node)).await;
}

/// Requests a change on one node after another, and returns whether one has confirmed it.
async fn try_each_node(world: &World, node: NodeId, change: &Change, rng: &mut Rng) -> bool {
    for (_, system) in Handles::<System>::running(world) {
        let limit = PROPAGATION / rng.one_of(&[1, 1, 10, 100]);
        let attempt = request(world, &system, node, change, limit);
        if let Some(Ok(())) = world.within(PROPAGATION * 2, attempt).await {
            return true;
        }
        // Discarded: the next attempt repeats what this one has not done.
        world
            .within(PROPAGATION * 2, make_room(world, &system, node))
            .await;
    }
    false
}

/// Undrains the other members if the workload has drained them all. The children of `node` would have
/// nowhere to go, so its removal would be refused for good.
async fn make_room(world: &World, system: &System, node: NodeId) {
    let Ok(cluster) = system.cluster() else {
        return;
    };
    let mut others = members(world);
    others.retain(|other| *other != node);
    if !others.iter().all(|other| cluster.drained().contains(other)) {
        return;
    }
    for other in others {
        world.shared_state::<Mutex<Ledger>>().lock().drains += 1;
        world.fact(Note::Undrains(Topic::Drain(other), other));
        if cluster.undrain(other, PROPAGATION).await.is_ok() {
            world.fact(Note::Undrained(Topic::Drain(other)));
        }
    }
}

async fn request(
    world: &World,
    system: &System,
    node: NodeId,
    change: &Change,
    limit: Duration,
) -> Result<(), SystemError> {
    let raft = system.raft()?;
    match change {
        Change::RemoveFromSystem => System::remove_node(system, node.0).await?,
        Change::RemoveFromStore => RaftStore::remove_node(raft, node, limit).await?,
        Change::AddLearner(voter) => {
            RaftStore::add_learner(raft, *voter, limit).await?;
            let is_voter = raft
                .status()
                .is_none_or(|status| status.voters.contains(voter));
            ensure!(world, is_voter, CONFIRMED_HOLDS: "`add_learner` has demoted {voter}");
        }
        Change::Voters(voters) => RaftStore::change_voters(raft, voters.clone(), limit).await?,
        Change::RemoveLearner => RaftStore::remove_learner(raft, node, limit).await?,
    }
    Ok(())
}

/// Stops a node, and returns when it has stopped or crashed.
async fn stop_removed(world: &World, id: NodeId) {
    let mut running = Handles::<Arc<Main>>::running(world).into_iter();
    let Some((_, main)) = running.find(|(node, _)| *node == id) else {
        return;
    };
    let stop = main.terminate(Settings::generate(world.plan()).stop_limit());
    let incarnation = world.incarnation(id);
    let watch = async {
        while world.is_up(id) && world.incarnation(id) == incarnation {
            world.sleep(PROPAGATION / 2).await;
        }
    };
    futures_util::future::select(pin!(stop), pin!(watch)).await;
}
