//! The phases of a run: random calls among accidents, a calm phase, a round of all operations, a
//! power failure, and the last stop.

use std::time::Duration;

use futures_util::future::{join, join_all};
use steadfast::System;
use steadfast::runtime::NodeId;
use steadfast_sim::__private::RARE_STEP;
use steadfast_sim::fault::{Fault, Start};
use steadfast_sim::{Plan, Simulated as _, TestError, World};

use super::caller::{self, CALL_MAX, CHANGE_IN_EFFECT, Call};
use super::calm::{CALM_PHASE, Kind};
use super::disturbances::Cause;
use super::ledger::{Ledger, member};
use super::node::NODE_STARTS;
use super::notes::{Note, Scope, Topic};
use super::plan::{BUSY_UNTIL, backlog_lead};
use super::removal::remove;
use super::settings::{Deployment, Engine, Settings};
use super::settle::{QUIET_MAX, await_calls, check_roles, compare_views, settle};
use super::variations::{Variation, is_variation};
use super::{calm, inspection, operations};
use crate::common::cues::{self, Planned};
use crate::common::{Handles, Mutex, Rng, invariants, listed};

invariants! {
    pub(super) NODE_RECOVERS = "every_node_recovers":
        "every node recovers after the faults have healed";
}

/// The time within which all nodes must learn of a change.
pub(super) const PROPAGATION: Duration = Duration::from_secs(1);

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The number of concurrent calls in the last round of a run with fault points.
const UNBATCHED_CALLS_MAX: u64 = 10;

/// The note at which some plans crash all nodes.
pub(super) const POWER_FAILS: &str = "the power may fail";

/// The timeout of each access to the store around the power failure.
const RECOVERY: Duration = Duration::from_secs(10);

/// The time within which the operator must be able to remove a node after the last fault.
const REMOVAL_MAX: Duration = Duration::from_secs(30);

/// The time within which a step of a calm plan must begin, and within which it must end.
const STEP_MAX: Duration = Duration::from_secs(60);

/// The time of a step after which the database accepts all rows. It outlasts a failed checkpoint and
/// the final save. Each further checkpoint of a rejected row would add its timeout to a stop.
const REJECTIONS_MAX: Duration = Duration::from_secs(45);

/// Returns the time by which the faults have ended, except those that a late event triggers.
pub(super) fn faults_end(plan: &Plan) -> Duration {
    let points = Fault::FaultPoints;
    let steps = || {
        calm::steps(plan)
            .map(|step| step.0)
            .chain(inspection::episode(plan))
    };
    let is_step = |index| steps().any(|step| step == index);
    let episodes = (0..).zip(&plan.episodes);
    let episodes = episodes.filter(|(index, episode)| episode.fault != points && !is_step(*index));
    let ends = episodes.map(|(_, episode)| match episode.start {
        Start::At(at) => at + episode.duration.unwrap_or_default(),
        Start::On { .. } => BUSY_UNTIL + episode.duration.unwrap_or_default(),
    });
    ends.fold(BUSY_UNTIL, Duration::max)
}

/// Returns the time by which [`drive`] returns.
pub(super) fn length_max(plan: &Plan) -> Duration {
    let steps = STEP_MAX * 2 * (calm::steps(plan).count() as u32 + 1);
    let settling = QUIET_MAX + Kind::of(plan).settle_max();
    let end = (RECOVERY + CALL_MAX) * 6 + inspection::LENGTH_MAX;
    faults_end(plan) + steps + REMOVAL_MAX + settling * 4 + end
}

pub(super) async fn drive(world: World) -> Result<(), TestError> {
    let plan = world.plan();
    let mut rng = Rng::new(plan.seed, "driver");
    let settings = Settings::generate(plan);
    let has_raft = settings.engine == Engine::Raft;
    world.fact(Note::Store {
        engine: settings.engine,
        voters: settings.roles.eligible(),
    });
    let removes = has_raft && plan.topology.nodes > 2 && rng.chance(0.25);
    let node = rng.node(plan.topology.nodes);
    let removal_at = rng.time(BUSY_UNTIL / 4, BUSY_UNTIL);
    // A learner would join again, and a node may be the only one that has the database or may vote.
    let is_removable = settings.roles.learner.is_none()
        && settings.deployment != Deployment::AddsDatabase
        && settings.roles.eligible() != [node];
    let mut steps_rng = Rng::new(plan.seed, "steps");
    let is_chaotic = settings.kind == Kind::Chaotic;
    if is_chaotic {
        let accidents = async {
            if removes && is_removable {
                world.sleep_until(removal_at).await;
                aim_step(&world, PROPAGATION, &mut steps_rng).await;
                remove(&world, node, Cause::Restart).await;
            }
            world.sleep_until(faults_end(plan)).await;
        };
        join(make_planned_calls(&world, false), accidents).await;
        settle(&world).await;
    }
    let removes = has_raft && is_removable && plan.topology.nodes > 1 && !is_chaotic;
    let removed = (removes && steps_rng.chance(0.4)).then_some(node);
    let steps = take_steps(&world, removed, &mut steps_rng);
    join(make_planned_calls(&world, true), steps).await;
    settle(&world).await;
    last_round(&world, &mut rng).await;
    survive_a_power_failure(&world).await;
    leave_a_backlog(&world, &mut rng).await;
    world.shared_state::<Mutex<Ledger>>().lock().has_ended = true;
    inspection::inspect(&world).await;
    Ok(())
}

/// Returns whether all members serve their names.
pub(super) fn are_ready(world: &World) -> bool {
    let ledger = world.shared_state::<Mutex<Ledger>>();
    members(world).into_iter().all(|id| {
        let node = world.node(id).filter(|_| system(world, id).is_some());
        node.is_some_and(|node| {
            let ledger = ledger.lock();
            ledger.ready.contains(&member(node.simulator()))
                && !ledger.is_stopping(node.simulator())
        })
    })
}

/// Takes the operator's steps, each once all nodes are ready.
async fn take_steps(world: &World, mut removed: Option<NodeId>, rng: &mut Rng) {
    let mut stops = calm::steps(world.plan()).peekable();
    let has_promotions = Settings::generate(world.plan()).roles.has_promotions();
    let mut drains = Variation::DrainNames.of(world.plan());
    let mut awaited_stop = None;
    let may_begin = || are_ready(world) && (!has_promotions || check_roles(world).is_ok());
    loop {
        if !world.until(REJECTIONS_MAX, may_begin).await {
            let ledger = world.shared_state::<Mutex<Ledger>>();
            for script in ledger.lock().scripts.values_mut() {
                script.rejections = 0;
            }
        }
        let time_left = STEP_MAX.saturating_sub(REJECTIONS_MAX);
        if !world.until(time_left, may_begin).await {
            let detail = "a node is not ready, or not promoted, after the operator's step";
            return world.fact(Scope::NoAccident.complaint(
                NODE_RECOVERS,
                &Topic::LastRound,
                detail,
            ));
        }
        let pause = Duration::from_millis(rng.one_of(&[100, 500, 1_000, 3_000]));
        world.sleep(pause).await;
        // A removal may come first, and the calls then keep waiting for their stop.
        if let Some((rng, (episode, _))) = drains.as_mut().zip(stops.peek())
            && awaited_stop.replace(*episode) != Some(*episode)
        {
            drain_names(world, *episode, rng);
        }
        leave_a_backlog(world, rng).await;
        aim_step(world, POLL_INTERVAL, rng).await;
        if let Some(node) = removed.take_if(|_| rng.chance(0.5) || stops.peek().is_none()) {
            remove(world, node, Cause::PlannedStop).await;
        } else if let Some((episode, note)) = stops.next() {
            world.fact(Note::Step(episode));
            world.note(note.to_owned());
            world.sleep(POLL_INTERVAL / 20).await;
        } else {
            return;
        }
    }
}

pub(super) fn system(world: &World, node: NodeId) -> Option<System> {
    let mut running = Handles::<System>::running(world).into_iter();
    running
        .find(|(id, _)| *id == node)
        .map(|(_, system)| system)
}

pub(super) fn members(world: &World) -> Vec<NodeId> {
    let removed = world.shared_state::<Mutex<Ledger>>().lock().removed;
    let nodes = world.plan().topology.ids();
    nodes.filter(|node| Some(*node) != removed).collect()
}

/// Makes the calls of the calm phase, or those among the accidents.
async fn make_planned_calls(world: &World, in_calm_phase: bool) {
    let plan = world.plan();
    let kind = Kind::of(plan);
    let (planned_start, start) = match (kind, in_calm_phase) {
        (Kind::Chaotic, true) => (CALM_PHASE, world.time()),
        _ => (Duration::ZERO, Duration::ZERO),
    };
    let mut calls = cues::planned(plan);
    calls.retain(|call| !is_variation(call.operation));
    calls
        .retain(|call| (kind != Kind::Chaotic || call.operation.at >= CALM_PHASE) == in_calm_phase);
    let make = async |planned: Planned<'_>| {
        let operation = planned.operation;
        planned
            .wait(world, start + (operation.at - planned_start))
            .await;
        let call = Call {
            action: operation.action.clone(),
            seed: operation.value,
            nodes: members(world),
            is_wild: kind == Kind::Hostile || !in_calm_phase,
            uses_services: !in_calm_phase,
            is_neglected: false,
        };
        // Waiting would separate the call from its cue, so one that would overload the store is omitted.
        let is_local = operations::needs(&call.action) == operations::Needs::Node;
        if !is_local && !has_room(world, UNBATCHED_CALLS_MAX * 3) {
            world.note(format!("{} is omitted: too many calls run", call.action));
        } else if let Some(system) = system(world, operation.node) {
            caller::start(world, &system, call);
        }
    };
    // Each cue is awaited on its own, so that a call can overtake the earlier ones.
    let (cued, timed): (Vec<_>, Vec<_>) = calls.into_iter().partition(Planned::has_cue);
    let in_order = async {
        for planned in timed {
            make(planned).await;
        }
    };
    let mut waits = Vec::new();
    for planned in cued {
        waits.push(make(planned));
    }
    join(in_order, join_all(waits)).await;
}

/// In a plan with cues, waits for an event, so that the operator's next step interrupts a procedure.
async fn aim_step(world: &World, limit: Duration, rng: &mut Rng) {
    if cues::planned(world.plan()).iter().any(Planned::has_cue) {
        cues::await_event(world, RARE_STEP, None, limit, rng).await;
    }
}

/// Starts the calls that drain the registries during a stop, which admits no new process.
fn drain_names(world: &World, stop: u32, rng: &mut Rng) {
    let nodes = members(world);
    let target = &world.plan().episodes[stop as usize].target;
    let stopping = nodes.iter().filter(|node| target.covers_node(**node));
    for system in stopping.filter_map(|node| system(world, *node)) {
        let seed = rng.between(0, u32::MAX.into());
        let call = Call::last(operations::DRAIN_NAMES, seed, &nodes);
        caller::start(world, &system, call);
    }
}

/// Waits before the next call of the last round, so that the calls do not overload the store.
async fn pace(world: &World) {
    let round_trips = world.plan().topology.delay_max * 4;
    world.sleep(round_trips.max(POLL_INTERVAL / 10)).await;
    // Discarded: a call that exceeds this timeout reports that itself.
    world
        .until(CALL_MAX, || has_room(world, UNBATCHED_CALLS_MAX))
        .await;
}

/// Returns whether another call may start. Fault points can limit the store to one write at a time,
/// so a plan that has them runs at most `calls_max`.
fn has_room(world: &World, calls_max: u64) -> bool {
    let mut faults = world.plan().episodes.iter().map(|episode| episode.fault);
    !faults.any(|fault| fault == Fault::FaultPoints)
        || world.shared_state::<Mutex<Ledger>>().lock().running_calls < calls_max
}

/// Starts each operation of the store on each node, and leaves it unpolled. The waiter of a lock, in
/// contrast, may block others.
async fn neglect_calls(world: &World, names: &[&str], rng: &mut Rng) {
    let nodes = members(world);
    for action in names.iter().filter(|name| name.starts_with("store.")) {
        for system in nodes.iter().filter_map(|node| system(world, *node)) {
            let call = Call {
                is_neglected: true,
                ..Call::last(action, rng.between(0, u32::MAX.into()), &nodes)
            };
            if has_room(world, UNBATCHED_CALLS_MAX / 2) {
                caller::start(world, &system, call);
                pace(world).await;
            }
        }
    }
}

/// Runs every operation to its end, and then calls every object from every node. Compares the
/// views of the nodes after each.
async fn last_round(world: &World, rng: &mut Rng) {
    let complain = |invariant, detail: String| {
        world.fact(Scope::Calm.complaint(invariant, &Topic::LastRound, detail));
    };
    world.fact(Note::Begins(Topic::LastRound));
    let nodes = members(world);
    let mut names = operations::names();
    let is_calm = Kind::of(world.plan()) == Kind::Calm;
    names.retain(|name| !is_calm || operations::CALM.contains(name));
    let settings = Settings::generate(world.plan());
    names.extend(settings.retries_given_up.map(|_| operations::GIVE_UP));
    if let Some(mut rng) = Variation::Unpolled.of(world.plan()) {
        neglect_calls(world, &names, &mut rng).await;
    }
    let anywhere = names.into_iter();
    let all_operations = Vec::from_iter(anywhere.map(|action| (rng.one_of(&nodes), action)));
    let all_objects = nodes.iter().map(|node| (*node, operations::EVERY_OBJECT));
    let all_objects = Vec::from_iter(all_objects.chain([(nodes[0], operations::AUDIT)]));
    let has_small_quota = settings.has_small_quota();
    let fill = has_small_quota.then(|| vec![(nodes[0], operations::FILL_THE_STORE)]);
    for calls in [all_operations, all_objects].into_iter().chain(fill) {
        for (node, action) in calls {
            let Some(system) = system(world, node) else {
                return complain(NODE_STARTS, format!("{node} has not started"));
            };
            let call = Call::last(action, rng.between(0, u32::MAX.into()), &nodes);
            caller::start(world, &system, call);
            pace(world).await;
        }
        // Discarded: a call that exceeds this timeout reports that itself.
        world.within(CALL_MAX, await_calls(world)).await;
        world.sleep(PROPAGATION).await;
        // The views differ for a moment while a child is rebalanced or retried.
        world
            .until(PROPAGATION, || compare_views(world).is_ok())
            .await;
        if let Err(difference) = compare_views(world) {
            complain("views_agree", difference.to_string());
        }
    }
    if has_small_quota {
        settle(world).await;
        world.fact(Note::Begins(Topic::LastRound));
    }
}

/// Checks that the files of every node load, and that the last acknowledged write and the removal of
/// a node survive.
async fn survive_a_power_failure(world: &World) {
    const KEY: &str = "last";
    let nodes = members(world);
    let writer = system(world, nodes[0]).and_then(|system| system.store().ok().cloned());
    let mut written = None;
    if let Some(store) = writer {
        let response = world.within(RECOVERY, store.put(KEY, "")).await;
        written = response.and_then(Result::ok);
    }
    if written.is_none() {
        let detail = "the last write has failed";
        world.fact(Scope::Calm.complaint(NODE_RECOVERS, &Topic::LastRound, detail));
    }
    let incarnation = world.incarnation(nodes[0]);
    world.fact(Note::PowerMayFail);
    world.note(POWER_FAILS);
    world.sleep(POLL_INTERVAL).await;
    for &node in &nodes {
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
            let [found, written] = [found.flatten(), written].map(listed);
            let detail = format!("`get` of key {KEY} returned {found} after a write at {written}");
            return world.fact(Scope::Always.complaint(NODE_RECOVERS, &topic, detail));
        }
        let status = system(world, node).and_then(|system| system.raft().ok()?.status());
        let voters = status.map(|status| status.voters).unwrap_or_default();
        if voters.iter().any(|voter| !members(world).contains(voter)) {
            let detail = format!("the voters {} include a removed node", listed(voters));
            world.fact(Scope::Always.complaint(CHANGE_IN_EFFECT, &topic, detail));
        }
    }
    if world.incarnation(nodes[0]) != incarnation {
        settle(world).await;
    }
}

/// Keeps actors busy during the stop that follows.
async fn leave_a_backlog(world: &World, rng: &mut Rng) {
    let nodes = members(world);
    for node in &nodes {
        let action = rng.one_of(&operations::BEFORE_A_STOP);
        let call = Call {
            uses_services: false,
            ..Call::last(action, rng.between(0, u32::MAX.into()), &nodes)
        };
        if let Some(system) = system(world, *node) {
            caller::start(world, &system, call);
        }
    }
    world.sleep(backlog_lead(world.plan())).await;
}
