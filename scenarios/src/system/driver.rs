//! The phases of a run: random calls under faults, recovery, and a round of all operations.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast::System;
use steadfast::cluster::ChildLocation;
use steadfast::runtime::NodeId;
use steadfast_sim::fault::{ExtendedFault, Start};
use steadfast_sim::{Plan, TestError, World};

use super::caller::{self, CALL_MAX, Call};
use super::excuses::{self, Excuse, OPERATOR_ACTS, RECOVERY};
use super::ledger::Ledger;
use super::operations;
use super::programs::{ACCOUNTS, NAMES, echo_name};
use super::setup::{self, BUSY_UNTIL};
use crate::common::Mutex;
use crate::common::{Handles, Rng};

/// The time within which all nodes must learn of a change.
const PROPAGATION: Duration = Duration::from_secs(2);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The time within which the operator must be able to remove a node after the last fault.
const REMOVAL_MAX: Duration = Duration::from_secs(30);

/// Returns the time by which the faults have ended, except those that a late event triggers.
fn faults_end(plan: &Plan) -> Duration {
    let points = ExtendedFault::FaultPoints.into();
    let episodes = plan.episodes.iter().filter(|it| it.fault != points);
    let ends = episodes.map(|episode| match episode.start {
        Start::At(at) => at + episode.duration.unwrap_or_default(),
        Start::On { .. } => BUSY_UNTIL + episode.duration.unwrap_or_default(),
    });
    ends.fold(BUSY_UNTIL, Duration::max)
}

/// Returns the time by which [`drive`] returns.
pub(super) fn length_max(plan: &Plan) -> Duration {
    faults_end(plan) + REMOVAL_MAX + (RECOVERY + CALL_MAX) * 3
}

pub(super) async fn drive(world: World) -> Result<(), TestError> {
    let plan = world.plan();
    let mut rng = Rng::new(plan.seed, "driver");
    let removes = setup::has_raft(plan) && plan.topology.nodes > 2 && rng.chance(0.25);
    let node = NodeId(rng.between(1, plan.topology.nodes.into()) as u32);
    let removal_at = rng.time(BUSY_UNTIL / 4, BUSY_UNTIL);
    let operate = async {
        if removes {
            world.sleep_until(removal_at).await;
            remove(&world, node).await;
        }
    };
    futures_util::future::join(make_planned_calls(&world), operate).await;
    world.sleep_until(faults_end(plan)).await;
    world.sleep(RECOVERY).await;
    last_round(&world, &mut rng).await;
    Ok(())
}

fn system(world: &World, node: NodeId) -> Option<System> {
    let mut running = Handles::<System>::running(world).into_iter();
    running
        .find(|(id, _)| *id == node)
        .map(|(_, system)| system)
}

fn members(world: &World) -> Vec<NodeId> {
    let removed = world.shared_state::<Mutex<Ledger>>().lock().removed;
    let nodes = world.plan().topology.ids();
    nodes.filter(|node| Some(*node) != removed).collect()
}

async fn make_planned_calls(world: &World) {
    for operation in &world.plan().operations {
        world.sleep_until(operation.at).await;
        let call = Call {
            action: operation.action.clone(),
            seed: operation.value,
            nodes: members(world),
            may_give_up: true,
        };
        if let Some(system) = system(world, operation.node) {
            caller::start(world, &system, call);
        }
    }
}

/// Removes a node as the manual describes: from the store first, and then it is stopped.
async fn remove(world: &World, node: NodeId) {
    loop {
        for (_, system) in Handles::<System>::running(world) {
            world.note(OPERATOR_ACTS);
            let removal = System::remove_node(&system, node.0);
            if let Some(Ok(())) = world.within(PROPAGATION, removal).await {
                world.shared_state::<Mutex<Ledger>>().lock().removed = Some(node);
                if let Some(system) = self::system(world, node) {
                    world.within(RECOVERY, System::stop(&system)).await;
                } else if let Some(node) = world.node(node) {
                    world.within(RECOVERY, node.stop(PROPAGATION)).await;
                }
                return world.note(OPERATOR_ACTS);
            }
        }
        world.sleep(POLL_INTERVAL).await;
    }
}

/// Runs every operation to its end, and compares the views of the nodes.
async fn last_round(world: &World, rng: &mut Rng) {
    const SUBJECT: &str = "the last round";
    let complain = |invariant, detail: String| {
        world.note(Excuse::Disturbance.complaint(invariant, SUBJECT, detail));
    };
    world.note(excuses::beginning(SUBJECT));
    let nodes = members(world);
    let anywhere = operations::names().into_iter();
    let mut calls = Vec::from_iter(anywhere.map(|action| (rng.one_of(&nodes), action)));
    calls.extend(nodes.iter().map(|node| (*node, operations::EVERY_OBJECT)));
    for (node, action) in calls {
        let Some(system) = system(world, node) else {
            return complain("every_node_starts", format!("{node} has not started"));
        };
        let call = Call {
            action: action.into(),
            seed: rng.between(0, u32::MAX.into()),
            nodes: nodes.clone(),
            may_give_up: false,
        };
        caller::start(world, &system, call);
        world.sleep(POLL_INTERVAL / 10).await;
    }
    let ledger = world.shared_state::<Mutex<Ledger>>();
    let deadline = world.time() + CALL_MAX;
    while ledger.lock().calls.1 > 0 && world.time() < deadline {
        world.sleep(POLL_INTERVAL).await;
    }
    world.sleep(PROPAGATION).await;
    if let Err(difference) = compare_views(world, &nodes) {
        complain("views_agree", difference.to_string());
    }
}

/// Checks that all nodes see the same healthy children, and no other names than the services'.
fn compare_views(world: &World, nodes: &[NodeId]) -> Result<(), TestError> {
    let services = BTreeSet::from_iter(nodes.iter().copied().map(echo_name));
    let mut first = None;
    for node in nodes {
        let system = system(world, *node).ok_or("a node is down")?;
        let names = system.registry()?.names(NAMES)?;
        let names = BTreeSet::from_iter(names.iter().map(ToString::to_string));
        if names != services {
            return Err(format!("{node} sees the names {names:?}").into());
        }
        let mut children = system.cluster()?.children();
        children.retain(|child| child.child_type == ACCOUNTS);
        let children = children
            .into_iter()
            .map(|child| (child.name, child.location));
        let children = Vec::from_iter(children);
        let is_stranded = children.iter().any(|(_, location)| {
            let is_on_removed = matches!(location, ChildLocation::Node(it) if !nodes.contains(it));
            is_on_removed || *location == ChildLocation::Pending
        });
        let first = first.get_or_insert_with(|| children.clone());
        if is_stranded || *first != children {
            return Err(format!("{node} sees {children:?}, and the first node {first:?}").into());
        }
    }
    Ok(())
}
