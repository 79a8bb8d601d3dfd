//! Scenarios in which all nodes share a registry, and their replicas must converge.

use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast_sim::Plan;
use steadfast_sim::fault::{Episode, Fault, FaultKind, Start, Swarm, Target};

use crate::common::{Draw, fault_profiles};
use crate::registry::workload::{
    Open, ProcessTree, RegistryScenario, VALUES, replicated, sometimes_over_a_store,
    sometimes_shared,
};

/// A replicated registry under temporary network partitions.
pub(crate) const SPLIT: RegistryScenario = RegistryScenario {
    name: "registry_split",
    story: "symmetric and one-way partitions cause duplicate names; conflicts are resolved after \
            healing",
    nodes: (2, 5),
    tree: ProcessTree {
        players: (1, 3),
        watchers: (0, 1),
        naps: Duration::from_millis(500),
        late_node: None,
    },
    plan: plan_split,
    open: Open::Bare(replicated),
    shared: true,
};

fn plan_split(plan: &mut Plan) {
    load(plan);
    let mut draw = Draw::new(plan.seed, "split");
    let mut at = Duration::from_millis(draw.between(300, 2_000));
    for _ in 0..draw.between(1, 2) {
        let length = Duration::from_millis(draw.between(100, 3_500));
        plan.episodes.extend(split(plan, &mut draw, at, length));
        at += length + Duration::from_millis(draw.between(100, 1_500));
    }
}

/// Nodes switch between local and replicated registries while names are being registered.
pub(crate) const SHARING: RegistryScenario = RegistryScenario {
    name: "registry_sharing",
    story: "nodes switch between local and replicated registries; all converge on the replicated \
            one",
    nodes: (2, 4),
    plan: plan_sharing,
    open: Open::Configured(sometimes_shared),
    ..SPLIT
};

fn plan_sharing(plan: &mut Plan) {
    let mut draw = Draw::new(plan.seed, "sharing");
    let count = draw.between(10, 45);
    let actions = [
        "switch", "switch", "switch", "rush", "race", "claim", "release", "update", "join",
        "leave", "bulk", "sweep", "send", "tell", "look", "panic", "kill", "nonsense", "value",
        "value", "await", "vacate",
    ];
    plan.limits.safety = Duration::from_secs(8);
    let until = Duration::from_secs(7);
    plan.operations = draw.operations(count, until, plan.topology.nodes, &actions, VALUES);
    plan.episodes = fault_profiles::draw(&fault_profiles::mild_swarm(), plan);
}

/// Nodes migrate their registries into and out of a shared store while names are being
/// registered.
pub(crate) const MOVING: RegistryScenario = RegistryScenario {
    name: "registry_moving",
    story: "nodes migrate their names into and out of a replicated store; no live process loses \
            a name",
    nodes: (3, 3),
    plan: plan_moving,
    open: Open::Configured(sometimes_over_a_store),
    ..SPLIT
};

fn plan_moving(plan: &mut Plan) {
    let mut draw = Draw::new(plan.seed, "moving");
    let count = draw.between(10, 45);
    let actions = [
        "switch", "switch", "switch", "switch", "rush", "race", "claim", "release", "update",
        "join", "leave", "bulk", "hoard", "sweep", "send", "tell", "look", "panic", "kill",
        "nonsense", "value", "value", "await", "clear",
    ];
    plan.limits.safety = Duration::from_secs(8);
    let until = Duration::from_secs(7);
    plan.operations = draw.operations(count, until, plan.topology.nodes, &actions, VALUES);
    plan.episodes = fault_profiles::of_passing_replicas(plan);
}

/// A replicated registry over flapping network links.
pub(crate) const FLAPPING: RegistryScenario = RegistryScenario {
    name: "registry_flapping",
    story: "links flap and drop messages while names change and conflict; replicas eventually \
            converge",
    nodes: (2, 4),
    plan: plan_flapping,
    ..SPLIT
};

fn plan_flapping(plan: &mut Plan) {
    load(plan);
    let swarm = Swarm::of(FaultKind::MESSAGES)
        .weight(FaultKind::Cut, 6)
        .intensity(14.0)
        .lengths(Duration::from_millis(20), Duration::from_millis(1_500));
    plan.episodes = fault_profiles::draw(&swarm, plan);
}

/// A replicated registry under all node and network faults.
pub(crate) const CLUSTER: RegistryScenario = RegistryScenario {
    name: "registry_cluster",
    story: "a replicated registry under crashes, pauses and message loss; replicas converge \
            after healing",
    nodes: (2, 5),
    plan: plan_cluster,
    ..SPLIT
};

fn plan_cluster(plan: &mut Plan) {
    load(plan);
    plan.episodes = fault_profiles::of_everything(plan);
}

/// A node joins late, holding names that other nodes registered earlier.
pub(crate) const LATE_JOIN: RegistryScenario = RegistryScenario {
    name: "registry_late_join",
    story: "a node joins late, receives the full registry and loses its conflicting registrations",
    nodes: (2, 4),
    tree: ProcessTree {
        watchers: (0, 2),
        late_node: Some(NodeId(2)),
        ..SPLIT.tree
    },
    plan: plan_late_join,
    ..SPLIT
};

fn plan_late_join(plan: &mut Plan) {
    load(plan);
    let kinds = [FaultKind::Drop, FaultKind::Delay, FaultKind::Cut];
    let swarm = Swarm::of(&kinds).intensity(3.0).calm(0.4);
    plan.episodes = fault_profiles::draw(&swarm, plan);
}

/// A partition heals, and a node crashes while name conflicts are being resolved.
pub(crate) const WINNER_CRASH: RegistryScenario = RegistryScenario {
    name: "registry_winner_crash",
    story: "a node crashes while a partition heals, possibly the winner of a name conflict",
    nodes: (2, 4),
    plan: plan_winner_crash,
    ..SPLIT
};

fn plan_winner_crash(plan: &mut Plan) {
    load(plan);
    let mut draw = Draw::new(plan.seed, "winner crash");
    let at = Duration::from_millis(draw.between(500, 2_500));
    let length = Duration::from_millis(draw.between(300, 3_000));
    plan.episodes = split(plan, &mut draw, at, length);
    // Clients on both sides of the partition register the same names.
    if let Some(operation) = plan.operations.first().cloned() {
        for _ in 0..draw.between(1, 4) {
            let mut rush = operation.clone();
            rush.at = at + length.mul_f64(draw.between(10, 90) as f64 / 100.0);
            rush.action = "rush".into();
            rush.value = draw.between(0, VALUES - 1);
            plan.operations.push(rush);
        }
        plan.operations.sort_by_key(|operation| operation.at);
    }
    let nodes = u64::from(plan.topology.nodes);
    plan.episodes.push(Episode {
        fault: Fault::Crash { wipe_disk: false },
        target: Target::Node(NodeId(draw.between(1, nodes) as u32)),
        start: Start::At(at + length + Duration::from_millis(draw.between(0, 800))),
        duration: draw
            .chance(0.8)
            .then(|| Duration::from_millis(draw.between(50, 2_000))),
    });
}

/// Generates the client workload for scenarios with a replicated registry.
fn load(plan: &mut Plan) {
    let mut draw = Draw::new(plan.seed, "load");
    let count = draw.between(8, 40);
    let actions = [
        "rush", "rush", "race", "claim", "release", "update", "join", "leave", "bulk", "sweep",
        "look", "panic", "kill", "nonsense", "value", "await", "clear",
    ];
    plan.limits.safety = Duration::from_secs(8);
    let until = Duration::from_secs(7);
    plan.operations = draw.operations(count, until, plan.topology.nodes, &actions, VALUES);
}

/// Returns episodes that partition the nodes into two or three groups.
fn split(plan: &Plan, draw: &mut Draw, at: Duration, length: Duration) -> Vec<Episode> {
    let mut groups = vec![Vec::new(); draw.between(2, 3) as usize];
    let last = groups.len() as u64 - 1;
    for node in plan.topology.ids() {
        groups[draw.between(0, last) as usize].push(node);
    }
    groups.retain(|group| !group.is_empty());
    if groups.len() == 1 {
        let first: Vec<NodeId> = groups[0].drain(..1).collect();
        groups.push(first);
    }
    let one_way = draw.chance(0.25);
    let in_flight = draw.chance(0.5);
    let mut episodes = Vec::new();
    for (index, left) in groups.iter().enumerate() {
        for right in &groups[index + 1..] {
            let (left, right) = (left.clone(), right.clone());
            episodes.push(Episode {
                fault: Fault::Cut { in_flight },
                target: if one_way {
                    let (from, to) = (left, right);
                    Target::OneWay { from, to }
                } else {
                    Target::Between { left, right }
                },
                start: Start::At(at),
                duration: Some(length),
            });
        }
    }
    episodes
}
