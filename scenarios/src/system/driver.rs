//! The phases of a run: random calls under faults, recovery, a round of all operations, and a
//! power failure.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use steadfast::System;
use steadfast::actor::ClusterActor as _;
use steadfast::cluster::ChildLocation;
use steadfast::collections::{SortedMap, SortedSet};
use steadfast::registry::RegistryKey;
use steadfast::runtime::NodeId;
use steadfast_sim::fault::{ExtendedFault, Start};
use steadfast_sim::{Plan, TestError, World};

use super::actors::Wallet;
use super::caller::{self, CALL_MAX, CHANGE_IN_EFFECT, Call};
use super::disturbances::RECOVERY;
use super::ledger::{Ledger, member};
use super::node::{Main, NODE_STARTS};
use super::notes::{Excuse, Note, Topic};
use super::plan::{BUSY_UNTIL, backlog_lead};
use super::programs::{ACCOUNTS, NAMES, echo_name};
use super::scripts::Script;
use super::settings::{Deployment, Engine, Settings};
use super::suspects::DELAY_MAX;
use super::{calm, operations};
use crate::common::{Handles, Mutex, Rng, invariants};

invariants! {
    pub(super) NODE_RECOVERS = "every_node_recovers":
        "every node recovers after the faults have healed";
}

/// The time within which all nodes must learn of a change.
const PROPAGATION: Duration = Duration::from_secs(1);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The note at which some plans crash all nodes.
pub(super) const POWER_FAILS: &str = "the power may fail";

/// The number of recovery times within which all restarts must end.
const RECOVERIES_MAX: u32 = 10;

/// The time within which the operator must be able to remove a node after the last fault.
const REMOVAL_MAX: Duration = Duration::from_secs(30);

/// The time within which a step of a calm plan must begin, and within which it must end.
const STEP_MAX: Duration = Duration::from_secs(60);

/// Returns the time by which the faults have ended, except those that a late event triggers.
pub(super) fn faults_end(plan: &Plan) -> Duration {
    let points = ExtendedFault::FaultPoints.into();
    let episodes = plan
        .episodes
        .iter()
        .filter(|episode| episode.fault != points);
    let ends = episodes.map(|episode| match episode.start {
        Start::At(at) => at + episode.duration.unwrap_or_default(),
        Start::On { .. } => BUSY_UNTIL + episode.duration.unwrap_or_default(),
    });
    ends.fold(BUSY_UNTIL, Duration::max)
}

/// Returns the time by which [`drive`] returns.
pub(super) fn length_max(plan: &Plan) -> Duration {
    let steps = STEP_MAX * 2 * (calm::steps(plan).count() as u32 + 1);
    faults_end(plan) + steps + REMOVAL_MAX + RECOVERY * RECOVERIES_MAX + (RECOVERY + CALL_MAX) * 6
}

pub(super) async fn drive(world: World) -> Result<(), TestError> {
    let plan = world.plan();
    let mut rng = Rng::new(plan.seed, "driver");
    let settings = Settings::generate(plan);
    let has_raft = settings.engine == Engine::Raft;
    if has_raft {
        world.note(Note::OwnStore);
    }
    let removes = has_raft && plan.topology.nodes > 2 && rng.chance(0.25);
    let node = NodeId(rng.between(1, plan.topology.nodes.into()) as u32);
    let removal_at = rng.time(BUSY_UNTIL / 4, BUSY_UNTIL);
    // A learner would join again, and a node may be the only one that has the database.
    let is_removable =
        settings.learner.is_none() && settings.deployment != Deployment::AddsDatabase;
    let mut steps_rng = Rng::new(plan.seed, "steps");
    let operate = async {
        if settings.is_calm {
            let voters = plan.topology.ids();
            let voters = Vec::from_iter(voters.filter(|node| Some(*node) != settings.learner));
            world.note(Note::Calm { voters });
            let removes = has_raft && is_removable && plan.topology.nodes > 1;
            let removed = (removes && steps_rng.chance(0.4)).then_some(node);
            return take_steps(&world, removed, &mut steps_rng).await;
        }
        if removes && is_removable {
            world.sleep_until(removal_at).await;
            remove(&world, node).await;
        }
        world.sleep_until(faults_end(plan)).await;
        await_recovery(&world).await;
    };
    futures_util::future::join(make_planned_calls(&world), operate).await;
    last_round(&world, &mut rng).await;
    survive_a_power_failure(&world).await;
    if rng.chance(0.3) || settings.is_calm {
        leave_a_backlog(&world, &mut rng).await;
    }
    world.shared_state::<Mutex<Ledger>>().lock().has_ended = true;
    Ok(())
}

/// Takes the operator's steps of a calm plan, each once all nodes are ready.
async fn take_steps(world: &World, mut removed: Option<NodeId>, rng: &mut Rng) {
    let ledger = world.shared_state::<Mutex<Ledger>>();
    let is_ready = |id| {
        let node = world.node(id).filter(|_| system(world, id).is_some());
        node.is_some_and(|node| {
            let ledger = ledger.lock();
            ledger.ready.contains(&member(node.runtime())) && !ledger.is_stopping(node.runtime())
        })
    };
    let are_ready = || members(world).into_iter().all(is_ready);
    let mut stops = calm::steps(world.plan()).peekable();
    loop {
        world.until(STEP_MAX, are_ready).await;
        if !are_ready() {
            let detail = "a node is not ready after the operator's step";
            return world.note(Excuse::Nothing.complaint(NODE_RECOVERS, &Topic::LastRound, detail));
        }
        let pause = Duration::from_millis(rng.one_of(&[100, 500, 1_000, 3_000]));
        world.sleep(pause).await;
        leave_a_backlog(world, rng).await;
        if let Some(node) = removed.take_if(|_| rng.chance(0.5) || stops.peek().is_none()) {
            remove(world, node).await;
        } else if let Some(note) = stops.next() {
            world.note(note.to_owned());
            world.sleep(POLL_INTERVAL / 20).await;
        } else {
            return;
        }
    }
}

/// Returns whether a member is down or stopping.
fn is_restarting(world: &World) -> bool {
    let ledger = world.shared_state::<Mutex<Ledger>>();
    members(world).into_iter().any(|node| {
        let node = world.node(node);
        node.is_none_or(|node| ledger.lock().is_stopping(node.runtime()))
    })
}

/// Waits until no node has started for the recovery time, because a stop can outlast its episode.
async fn await_recovery(world: &World) {
    let incarnations =
        || Vec::from_iter(members(world).iter().map(|node| world.incarnation(*node)));
    for _ in 0..RECOVERIES_MAX {
        let before = incarnations();
        world.sleep(RECOVERY).await;
        if incarnations() == before && !is_restarting(world) {
            return;
        }
    }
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
            is_in_last_round: false,
            may_hurry: world.plan().seed.is_multiple_of(3),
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
            world.note(Note::OperatorActs);
            let removal = System::remove_node(&system, node.0);
            let removed = world.within(PROPAGATION * 2, removal).await;
            world.note(Note::OperatorActs);
            if let Some(Ok(())) = removed {
                world.shared_state::<Mutex<Ledger>>().lock().removed = Some(node);
                world.note(Note::Removed(node));
                world.within(CALL_MAX, stop_removed(world, node)).await;
                world.note(Note::Recovered(node));
                return world.note(Note::OperatorActs);
            }
        }
        world.sleep(POLL_INTERVAL).await;
    }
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
            world.note(Note::OperatorActs);
            world.sleep(PROPAGATION / 2).await;
        }
    };
    futures_util::future::select(pin!(stop), pin!(watch)).await;
}

/// Runs every operation to its end, and then calls every object from every node. Compares the
/// views of the nodes before and afterwards.
async fn last_round(world: &World, rng: &mut Rng) {
    let complain = |invariant, detail: String| {
        world.note(Excuse::Disturbance.complaint(invariant, &Topic::LastRound, detail));
    };
    world.note(Note::Begins(Topic::LastRound));
    let nodes = members(world);
    let mut names = operations::names();
    names.retain(|name| !calm::is_calm(world.plan()) || operations::CALM.contains(name));
    let anywhere = names.into_iter();
    let all_operations = Vec::from_iter(anywhere.map(|action| (rng.one_of(&nodes), action)));
    let all_objects = Vec::from_iter(nodes.iter().map(|node| (*node, operations::EVERY_OBJECT)));
    let ledger = world.shared_state::<Mutex<Ledger>>();
    ledger.lock().scripts.values_mut().for_each(Script::calm);
    let has_small_quota = Settings::generate(world.plan()).has_small_quota();
    let fill = has_small_quota.then(|| vec![(nodes[0], operations::FILL_THE_STORE)]);
    for calls in [Vec::new(), all_operations, all_objects]
        .into_iter()
        .chain(fill)
    {
        let is_first = calls.is_empty();
        for (node, action) in calls {
            let Some(system) = system(world, node) else {
                return complain(NODE_STARTS, format!("{node} has not started"));
            };
            caller::start(world, &system, last_call(action, &nodes, rng));
            // With batches of one, the store commits only a few writes per round trip.
            let round_trips = world.plan().topology.delay_max * 4;
            world.sleep(round_trips.max(POLL_INTERVAL / 10)).await;
        }
        let deadline = world.time() + CALL_MAX;
        while ledger.lock().calls.1 > 0 && world.time() < deadline {
            world.sleep(POLL_INTERVAL).await;
        }
        world.sleep(PROPAGATION).await;
        if is_first {
            await_suspects(world).await;
        }
        // The views differ for a moment while a child is rebalanced or retried.
        let agree = || compare_views(world, &nodes).is_ok();
        world.until(PROPAGATION, agree).await;
        if let Err(difference) = compare_views(world, &nodes) {
            complain("views_agree", difference.to_string());
        }
    }
}

/// Waits for the children that are still pending after the recovery. Each second of the wait needs
/// an excuse, so only a child that lost several nodes can postpone the last calls.
async fn await_suspects(world: &World) {
    let mut waiting = pending_children(world);
    let deadline = world.time() + DELAY_MAX + PROPAGATION;
    while !waiting.is_empty() && world.time() < deadline {
        let have_started = || {
            let pending = pending_children(world);
            waiting.retain(|key| pending.contains(key));
            waiting.is_empty()
        };
        world.until(PROPAGATION, have_started).await;
        for child in &waiting {
            let topic = Topic::Child(child.clone());
            world.note(Note::Begins(topic.clone()));
            let detail = "the child is pending on all nodes";
            world.note(Excuse::Disturbance.complaint("views_agree", &topic, detail));
        }
    }
}

/// Returns the children that are pending in the views of all running members, except for actors
/// that misbehave.
fn pending_children(world: &World) -> SortedSet<RegistryKey> {
    let ledger = world.shared_state::<Mutex<Ledger>>();
    let is_expected =
        |key: &RegistryKey| key.scope != Wallet::NAME || !ledger.lock().misbehaving.contains(key);
    let views = members(world).into_iter().filter_map(|node| {
        let mut children = system(world, node)?.cluster().ok()?.children();
        children.retain(|child| child.location == ChildLocation::Pending);
        let keys = children
            .into_iter()
            .map(|child| RegistryKey::new(child.child_type, child.name));
        Some(SortedSet::from_iter(keys.filter(is_expected)))
    });
    views
        .reduce(|all, view| all.intersection(&view).cloned().collect())
        .unwrap_or_default()
}

/// Checks that the files of every node load, and that the last acknowledged write and the removal of
/// a node survive.
async fn survive_a_power_failure(world: &World) {
    const KEY: &str = "last";
    let nodes = members(world);
    let writer = system(world, nodes[0]).and_then(|system| system.store().ok().cloned());
    let mut written = None;
    if let Some(store) = writer {
        written = world
            .within(RECOVERY, store.put(KEY, ""))
            .await
            .and_then(Result::ok);
    }
    if written.is_none() {
        let detail = "the last write has failed";
        world.note(Excuse::Disturbance.complaint(NODE_RECOVERS, &Topic::LastRound, detail));
    }
    world.note(POWER_FAILS);
    world.sleep(POLL_INTERVAL).await;
    for node in nodes {
        let read = async {
            loop {
                if let Some(system) = system(world, node)
                    && let Ok(store) = system.store()
                    && let Some(Ok(entry)) = world.within(RECOVERY, store.get(KEY)).await
                {
                    return entry.map(|entry| entry.mod_revision);
                }
                world.sleep(POLL_INTERVAL).await;
            }
        };
        let found = world.within(CALL_MAX, read).await;
        let topic = Topic::Start(node);
        if found.is_none_or(|found| found < written) {
            let detail = format!("reads {found:?} after a write at {written:?}");
            return world.note(Excuse::Nothing.complaint(NODE_RECOVERS, &topic, detail));
        }
        let status = system(world, node).and_then(|system| system.raft().ok()?.status());
        let voters = status.map(|status| status.voters).unwrap_or_default();
        if voters.iter().any(|voter| !members(world).contains(voter)) {
            let detail = format!("the voters are {voters:?}");
            world.note(Excuse::Nothing.complaint(CHANGE_IN_EFFECT, &topic, detail));
        }
    }
}

/// Keeps actors busy during the stop that follows.
async fn leave_a_backlog(world: &World, rng: &mut Rng) {
    let nodes = members(world);
    for node in &nodes {
        let mut action = operations::BACKLOG;
        if calm::is_calm(world.plan()) {
            action = rng.one_of(&operations::BEFORE_A_STOP);
        }
        let call = last_call(action, &nodes, rng);
        if let Some(system) = system(world, *node) {
            caller::start(world, &system, call);
        }
    }
    world.sleep(backlog_lead(world.plan())).await;
}

/// Returns a call that is made after the faults have healed.
fn last_call(action: &str, nodes: &[NodeId], rng: &mut Rng) -> Call {
    Call {
        action: action.into(),
        seed: rng.between(0, u32::MAX.into()),
        nodes: nodes.to_vec(),
        is_in_last_round: true,
        may_hurry: false,
    }
}

/// Checks that all nodes see the same healthy children, and no other names than the services'.
fn compare_views(world: &World, nodes: &[NodeId]) -> Result<(), TestError> {
    let services = SortedSet::from_iter(nodes.iter().copied().map(echo_name));
    let mut first = None;
    for node in nodes {
        let system = system(world, *node).ok_or("a node is down")?;
        let names = system.registry()?.names(NAMES)?;
        let names = SortedSet::from_iter(names.iter().map(ToString::to_string));
        if names != services {
            return Err(format!("{node} sees the names {names:?}").into());
        }
        let mut children = system.cluster()?.children();
        children.retain(|child| child.child_type == ACCOUNTS);
        let children = children.into_iter();
        let children = SortedMap::from_iter(children.map(|child| (child.name, child.location)));
        let first = first.get_or_insert_with(|| children.clone());
        for name in children.keys().chain(first.keys()) {
            let location = children.get(name);
            let expected = first.get(name);
            let is_stranded = match location {
                Some(ChildLocation::Node(host)) => !nodes.contains(host),
                other => other == Some(&ChildLocation::Pending),
            };
            if is_stranded || location != expected {
                let views = format!("{location:?} on {node}, and {expected:?} on the first node");
                return Err(format!("the location of {ACCOUNTS}/{name} is {views}").into());
            }
        }
    }
    Ok(())
}
