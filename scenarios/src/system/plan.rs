//! The calls and faults of a run, drawn from its seed.

use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast_sim::Plan;
use steadfast_sim::fault::{Episode, Fault, FaultKind, Start, Swarm, Target};

use super::calm::{CALM_PHASE, Kind};
use super::operations::{CALM, Needs};
use super::settings::{Deployment, Engine, FAILOVER_TTL, Settings};
use super::variations::Variation;
use super::{calm, driver, inspection, node, operations};
use crate::common::{Rng, cues, fault_profiles, generate_latency, on_note};
use crate::store::workload::{CRASH, CUT};

/// The time until which faults and most calls begin.
pub(super) const BUSY_UNTIL: Duration = Duration::from_secs(8);

/// A time that outlasts a stop which waits for the store.
pub(super) const STOP_MAX: Duration = Duration::from_secs(50);

/// The time for which calls continue after the last fault.
const AFTERMATH: Duration = Duration::from_secs(5);

/// The share of hostile plans among those that are not calm, which makes 20% of all plans.
const HOSTILE_SHARE: f64 = 1.0 / 3.0;

/// The share of calm plans among those that can be calm, which makes 40% of all plans.
const CALM_SHARE: f64 = 0.58;

pub(super) fn generate(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "system");
    plan.topology.nodes = rng.one_of(&[1, 2, 3, 3, 3, 3, 4, 5]);
    // The simulator allows twice this time. Without a quorum, each step of a stop can reach its limit.
    plan.limits.stop = node::LAST_STOP_LIMIT * 3;
    generate_latency(plan);
    let count = rng.one_of(&[30, 100, 200]).min(capacity(plan));
    let settings = Settings::generate(plan);
    let can_be_calm = settings.engine != Engine::Etcd && !settings.has_small_quota();
    let mut kinds = Rng::new(plan.seed, "calm");
    let kind = if kinds.chance(CALM_SHARE) && can_be_calm {
        Kind::Calm
    } else if kinds.chance(HOSTILE_SHARE) {
        Kind::Hostile
    } else {
        Kind::Chaotic
    };
    plan.limits.liveness = kind.settle_max();
    let has_spare_node = settings.engine == Engine::Raft && plan.topology.nodes > 2;
    if kind == Kind::Chaotic && has_spare_node && kinds.chance(0.25) {
        add_one_accident(plan, count, &mut rng);
    } else if kind == Kind::Chaotic {
        add_accidents(plan, count, &mut rng);
    }
    add_calm_phase(plan, count, &mut rng);
    cues::add_cues(plan);
    add_reminders_and_names(plan);
    let settings = Settings::generate(plan);
    for variation in Variation::ALL {
        if settings.allows(variation, plan.topology.nodes) {
            variation.draw(plan);
        }
    }
    if kind == Kind::Chaotic && Settings::generate(plan).has_failover {
        add_long_pause(plan);
    }
    plan.limits.safety = driver::length_max(plan);
    if rng.chance(0.5) {
        let fault = Fault::FaultPoints;
        let time = Duration::ZERO..plan.limits.safety;
        let points = Episode::during(fault, Target::All, time);
        plan.episodes.push(points);
    }
    if settings.engine != Engine::Memory {
        plan.episodes.push(inspection::last_stop());
    }
}

/// Returns whether an action is a call or a variation.
pub(super) fn is_known(action: &str) -> bool {
    operations::find(action).is_some() || Variation::is_known(action)
}

/// Adds calls at the times of others, which gather around the faults.
fn add_reminders_and_names(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "reminders and names");
    let times = Vec::from_iter(plan.operations.iter().map(|operation| operation.at));
    for _ in 0..rng.one_of(&[0, 8]).min(times.len() / 4) {
        let at = rng.one_of(&times);
        let node = rng.node(plan.topology.nodes);
        let action = rng.one_of(&operations::ADDITIONS);
        let operation = rng.operation(at, node, action);
        let index = plan.operations.partition_point(|other| other.at < at);
        plan.operations.insert(index, operation);
    }
}

/// Adds a pause that ends the session of a registry, which then fails over.
fn add_long_pause(plan: &mut Plan) {
    let at = Rng::new(plan.seed, "long pause").time(BUSY_UNTIL / 8, BUSY_UNTIL / 2);
    let time = at..at + FAILOVER_TTL * 3 / 2;
    let pause = Episode::during(Fault::Pause, Target::Node(NodeId(1)), time);
    plan.episodes.push(pause);
}

/// Returns whether a fault ends the program of a node.
pub(super) fn ends_program(fault: Fault) -> bool {
    matches!(fault, Fault::Crash { .. }) || [Fault::Stop, Fault::Kill].contains(&fault)
}

fn add_calm_phase(plan: &mut Plan, count: u64, rng: &mut Rng) {
    let kind = Kind::of(plan);
    let stops = calm::stops(plan, rng);
    let mut actions = match kind {
        Kind::Hostile => [actions(rng), vec![rng.one_of(&operations::HOSTILE)]].concat(),
        Kind::Calm | Kind::Chaotic => CALM.to_vec(),
    };
    if kind != Kind::Hostile && rng.chance(0.5) {
        actions = Vec::from_iter((0..3).map(|_| rng.one_of(&actions)));
    }
    let (start, count, length) = match kind {
        Kind::Chaotic => (CALM_PHASE, count / 4, BUSY_UNTIL / 4),
        Kind::Calm | Kind::Hostile => (Duration::ZERO, count, BUSY_UNTIL),
    };
    let length = length.max(Duration::from_secs(3) * stops.len() as u32);
    let nodes = plan.topology.nodes;
    for mut operation in rng.operations(count, length, nodes, &actions, u32::MAX.into()) {
        operation.at += start;
        plan.operations.push(operation);
    }
    plan.episodes.extend(stops);
}

/// Adds an accident on one node, which must spare the calls that do not need it.
fn add_one_accident(plan: &mut Plan, count: u64, rng: &mut Rng) {
    let nodes = plan.topology.nodes;
    let mut actions = operations::names();
    actions.retain(|name| operations::needs(name) != Needs::Cluster || CALM.contains(name));
    plan.operations = rng.operations(count, BUSY_UNTIL, nodes, &actions, u32::MAX.into());
    let fault = rng.one_of(&[CRASH, Fault::Pause, CUT, Fault::StoreErrors]);
    let node = Target::Node(rng.node(nodes));
    let at = rng.time(BUSY_UNTIL / 8, BUSY_UNTIL / 2);
    let until = rng.time(at, BUSY_UNTIL);
    plan.episodes = vec![Episode::during(fault, node, at..until)];
}

fn add_accidents(plan: &mut Plan, count: u64, rng: &mut Rng) {
    let nodes = plan.topology.nodes;
    let actions = actions(rng);
    plan.operations = rng.operations(count, BUSY_UNTIL, nodes, &actions, u32::MAX.into());
    plan.episodes = swarm(plan, rng).draw(plan.seed, &plan.topology);
    if Settings::generate(plan).engine != Engine::Memory {
        add_restarts(plan, rng);
    }
    gather_operations(plan, rng);
    fault_profiles::limit_drift(&mut plan.episodes);
    // Only a revocation lets a database see two instances of an actor.
    if rng.chance(0.3) || Settings::generate(plan).has_database {
        add_revocation(plan, rng);
    }
    // Calls continue at a lower rate until the system has recovered.
    let rest = driver::faults_end(plan) + AFTERMATH - BUSY_UNTIL;
    for mut operation in rng.operations(count / 4, rest, nodes, &actions, u32::MAX.into()) {
        operation.at += BUSY_UNTIL;
        plan.operations.push(operation);
    }
    add_backlogs(plan);
    add_deletions(plan);
    plan.operations.sort_by_key(|operation| operation.at);
    if Settings::generate(plan).engine != Engine::Memory && rng.chance(0.3) {
        let duration = Duration::from_millis(100);
        let outage = on_note(driver::POWER_FAILS, CRASH, Target::All, duration);
        plan.episodes.push(outage);
    }
}

/// Adds deployments, stops of the whole cluster, crashes during the first start, and restarts at events.
fn add_restarts(plan: &mut Plan, rng: &mut Rng) {
    let settings = Settings::generate(plan);
    let stop = Fault::Stop;
    let second = Duration::from_secs(1);
    let mut episodes = Vec::new();
    let mut add = |fault, target, at: Duration, rng: &mut Rng| {
        // A stop of all nodes must also succeed if none of them returns in time to help.
        let stays_down = fault == stop && target == Target::All && rng.chance(0.6);
        let (shortest, longest) = if stays_down {
            (STOP_MAX, STOP_MAX)
        } else {
            (second / 100, second)
        };
        let until = at + rng.time(shortest, longest);
        episodes.push(Episode::during(fault, target, at..until));
    };
    if settings.deployment != Deployment::None {
        let interval = (BUSY_UNTIL - second) / plan.topology.nodes;
        for node in plan.topology.ids() {
            add(
                stop,
                Target::Node(node),
                second + interval * (node.0 - 1),
                rng,
            );
        }
    }
    if rng.chance(0.2) {
        add(stop, Target::All, rng.time(second, BUSY_UNTIL), rng);
    }
    if rng.chance(0.1) {
        let node = rng.node(plan.topology.nodes);
        let target = if rng.chance(0.3) {
            Target::All
        } else {
            Target::Node(node)
        };
        let at = rng.time(Duration::ZERO, second * 6 / 10);
        add(CRASH, target, at, rng);
    }
    plan.episodes.extend(episodes);
    if settings.failing_start.is_some() {
        let target = Target::Node(Target::EVENT_NODE);
        let restart = on_note(node::START_FAILED, stop, target, second / 2);
        plan.episodes.push(restart);
    }
}

/// Returns the time within which an actor starts and accepts a backlog.
pub(super) fn backlog_lead(plan: &Plan) -> Duration {
    Duration::from_millis(100) + plan.topology.delay_max * 8
}

/// Gives actors a backlog shortly before some graceful stops.
fn add_backlogs(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "backlogs");
    let lead = backlog_lead(plan);
    for episode in &plan.episodes {
        let Start::At(stop_at) = episode.start else {
            continue;
        };
        let probability = if episode.target == Target::All {
            0.7
        } else {
            0.2
        };
        if episode.fault != Fault::Stop || !rng.chance(probability) {
            continue;
        }
        for node in plan.topology.ids() {
            let backlog = rng.operation(stop_at.saturating_sub(lead), node, operations::BACKLOG);
            plan.operations.push(backlog);
        }
    }
}

/// Creates and deletes objects while writes arrive late, which must not bring them back.
fn add_deletions(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "deletions");
    for episode in &plan.episodes {
        let (Start::At(at), Some(duration)) = (&episode.start, episode.duration) else {
            continue;
        };
        if episode.fault != Fault::StoreErrors || rng.chance(0.5) {
            continue;
        }
        for _ in 0..8 {
            let at = rng.time(*at, *at + duration);
            let node = rng.node(plan.topology.nodes);
            let action = rng.one_of(&operations::DELETIONS);
            plan.operations.push(rng.operation(at, node, action));
        }
    }
}

/// Ends leases while the watches of one node may lag, and lets that node use them.
fn add_revocation(plan: &mut Plan, rng: &mut Rng) {
    let at = rng.time(BUSY_UNTIL / 4, BUSY_UNTIL * 3 / 4);
    let lagging = rng.node(plan.topology.nodes);
    let operator = rng.node(plan.topology.nodes);
    let errors = Fault::StoreErrors;
    let lag = at..at + BUSY_UNTIL / 4;
    plan.episodes
        .push(Episode::during(errors, Target::Node(lagging), lag));
    let [revoke_lease, revoke_session] = operations::REVOCATIONS;
    let before = at - BUSY_UNTIL / 40;
    for (at, node, action) in [
        (before, lagging, "actor.confirm"),
        (at, lagging, "actor.confirm"),
        (at, operator, revoke_lease),
        (at, lagging, revoke_session),
        (at, lagging, "actor.call"),
        (at, operator, "actor.call"),
    ] {
        plan.operations.push(rng.operation(at, node, action));
    }
}

/// Returns the number of calls that the system can serve while they are made, even if all of them
/// use the same objects. With more, a queue that is making progress could exceed a timeout.
fn capacity(plan: &Plan) -> u64 {
    let delay = plan.topology.delay_max;
    // An actor that is passivated within a round trip is activated again for each batch of messages.
    let is_thrashing = Settings::generate(plan).idle_limit < delay * 2;
    let call = delay * if is_thrashing { 30 } else { 12 };
    BUSY_UNTIL.div_duration_f64(call) as u64
}

/// Returns all operations, those of one component, or a few that then run all the time.
fn actions(rng: &mut Rng) -> Vec<&'static str> {
    let mut names = operations::names();
    let example = rng.one_of(&names);
    let component = |name: &'static str| name.split('.').next();
    let is_of_children = |name| matches!(component(name), Some("cluster" | "actor" | "scripted"));
    match rng.between(0, 4) {
        0 => {}
        1 => names.retain(|name| component(name) == component(example)),
        2 => names.retain(|name| is_of_children(name)),
        3 => names = vec![example, "actor.call", "scripted.in_cluster"],
        _ => names = vec![example, rng.one_of(&names), rng.one_of(&names)],
    }
    names
}

/// Moves some operations close to the start or the end of a fault.
fn gather_operations(plan: &mut Plan, rng: &mut Rng) {
    let mut edges = Vec::new();
    for episode in &plan.episodes {
        if let Start::At(at) = episode.start {
            edges.extend([at, at + episode.duration.unwrap_or_default()]);
        }
    }
    edges.retain(|edge| *edge < BUSY_UNTIL);
    let share = rng.one_of(&[0.0, 0.3, 0.7]);
    for operation in &mut plan.operations {
        if !edges.is_empty() && rng.chance(share) {
            let distance = Duration::from_millis(rng.one_of(&[3, 30, 300]));
            let edge = rng.one_of(&edges);
            operation.at = rng.time(edge.saturating_sub(distance), edge + distance / 3);
        }
    }
}

fn swarm(plan: &Plan, rng: &mut Rng) -> Swarm {
    use FaultKind::{Kill, LowLimits, Stop, StoreErrors};
    let stalls = [FaultKind::Pause, FaultKind::Slow];
    let accidents = Swarm::of(FaultKind::MESSAGES)
        .and(&stalls)
        .and(FaultKind::CLOCKS)
        .and(&[FaultKind::TornTail])
        .weight(FaultKind::Crash, 3)
        .intensity(3.0)
        .slow_disks(0.5)
        .sequences(0.3);
    let swarm = match rng.between(0, 6) {
        // This store does not survive its node.
        _ if Settings::generate(plan).engine == Engine::Memory => Swarm::of(&stalls)
            .intensity(1.0)
            .extended(1.5, &[StoreErrors, LowLimits]),
        0 => Swarm::of(&[]).extended(3.0, &[LowLimits, LowLimits, Stop]),
        1 => Swarm::of(&[]).extended(2.0, &[Stop]),
        2 => Swarm::of(&[]).extended(3.0, &[StoreErrors, StoreErrors, Stop, Kill]),
        3 => Swarm::of(&[FaultKind::Pause, FaultKind::Cut]).intensity(3.0),
        _ => accidents.extended(2.0, &[Stop, Kill, StoreErrors, LowLimits]),
    };
    let longest = Duration::from_secs(rng.one_of(&[1, 1, 3, 3, 6, 6, 20]));
    // Long faults outlast sessions and links, and the longest outlast the retries of a checkpoint.
    let shortest = longest / rng.one_of(&[50, 50, 2]);
    swarm
        .on_steps(1.5)
        .between(Duration::ZERO, BUSY_UNTIL)
        .lengths(shortest, longest)
}
