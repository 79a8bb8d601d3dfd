//! Scenarios in which all nodes share a registry, and their replicas must converge.

use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast_sim::Plan;
use steadfast_sim::fault::{Episode, Fault, FaultKind, Start, Swarm, Target};

use crate::common::{PlanAction, Rng, cues, fault_profiles};
use crate::registry::workload::{Action, Mode, RegistryScenario, VALUES};

/// A replicated registry under temporary network partitions.
pub(crate) const SPLIT: RegistryScenario = RegistryScenario {
    name: "registry_split",
    description: "symmetric and one-way partitions cause duplicate names; conflicts are resolved \
        after healing",
    nodes: (2, 5),
    clients: (1, 3),
    late_node: None,
    plan: plan_split,
    mode: Mode::Replicated,
    bug: None,
};

fn plan_split(plan: &mut Plan) {
    plan_operations(plan);
    plan.episodes = fault_profiles::with_points(Vec::new(), plan);
    let mut rng = Rng::new(plan.seed, "split");
    let mut at = Duration::from_millis(rng.between(300, 2_000));
    for _ in 0..rng.between(1, 2) {
        let length = Duration::from_millis(rng.between(100, 3_500));
        plan.episodes.extend(partition(plan, &mut rng, at, length));
        at += length + Duration::from_millis(rng.between(100, 1_500));
    }
}

/// Nodes switch between local and replicated registries while names are being registered.
pub(crate) const SHARING: RegistryScenario = RegistryScenario {
    name: "registry_sharing",
    description: "nodes switch between local and replicated registries; all converge on the \
        replicated one",
    nodes: (2, 4),
    plan: plan_sharing,
    mode: Mode::Sharing,
    ..SPLIT
};

fn plan_sharing(plan: &mut Plan) {
    plan_switches(plan, "sharing", 3, &[], Action::ClearScope);
    plan.episodes = fault_profiles::generate(&fault_profiles::mild_swarm(), plan);
}

/// Plans switches of the backend, with this weight, among the common actions, `bulk` and `ending`.
fn plan_switches(plan: &mut Plan, name: &str, weight: usize, bulk: &[Action], ending: Action) {
    let mut rng = Rng::new(plan.seed, name);
    let count = rng.between(10, 45);
    // The order determines the plan of each seed.
    let mut actions = vec![Action::SwitchBackend; weight];
    actions.extend([
        Action::RegisterEverywhere,
        Action::RegisterOnNode,
        Action::Register,
        Action::Unregister,
        Action::Update,
        Action::Join,
        Action::Leave,
        Action::RegisterAll,
    ]);
    actions.extend(bulk);
    actions.extend([
        Action::UnregisterMatching,
        Action::Send,
        Action::Dispatch,
        Action::Query,
        Action::Panic,
        Action::KillClient,
        Action::InvalidRequests,
        Action::SetMeta,
        Action::SetMeta,
        Action::AwaitName,
        ending,
    ]);
    plan.limits.safety = Duration::from_secs(8);
    let until = Duration::from_secs(7);
    plan.operations = rng.operations(count, until, plan.topology.nodes, &actions, VALUES);
    cues::add_cues(plan);
}

/// Nodes migrate their registries into and out of a shared store while names are being
/// registered.
pub(crate) const MOVING: RegistryScenario = RegistryScenario {
    name: "registry_moving",
    description: "nodes migrate their names into and out of a replicated store; no live process \
        loses a name",
    nodes: (3, 3),
    plan: plan_moving,
    mode: Mode::Moving,
    ..SPLIT
};

fn plan_moving(plan: &mut Plan) {
    plan_switches(
        plan,
        "moving",
        4,
        &[Action::RegisterMany],
        Action::CloseScope,
    );
    plan.episodes = fault_profiles::replicas_until_healed(plan);
}

/// A replicated registry over flapping network links.
pub(crate) const FLAPPING: RegistryScenario = RegistryScenario {
    name: "registry_flapping",
    description: "links flap and drop messages while names change and conflict; replicas \
        eventually converge",
    nodes: (2, 4),
    plan: plan_flapping,
    ..SPLIT
};

fn plan_flapping(plan: &mut Plan) {
    plan_operations(plan);
    let swarm = Swarm::of(FaultKind::MESSAGES)
        .weight(FaultKind::Cut, 6)
        .intensity(14.0)
        .lengths(Duration::from_millis(20), Duration::from_millis(1_500));
    plan.episodes = fault_profiles::generate(&swarm, plan);
}

/// A replicated registry under all node and network faults.
pub(crate) const CLUSTER: RegistryScenario = RegistryScenario {
    name: "registry_cluster",
    description: "a replicated registry under crashes, pauses and message loss; replicas converge \
        after healing",
    nodes: (2, 5),
    plan: plan_cluster,
    ..SPLIT
};

fn plan_cluster(plan: &mut Plan) {
    plan_operations(plan);
    cues::add_cues(plan);
    plan.episodes = fault_profiles::nodes_and_messages(plan);
}

/// A node joins late, holding names that other nodes registered earlier.
pub(crate) const LATE_JOIN: RegistryScenario = RegistryScenario {
    name: "registry_late_join",
    description: "a node joins late, receives the full registry and loses its conflicting \
        registrations",
    nodes: (2, 4),
    late_node: Some(NodeId(2)),
    plan: plan_late_join,
    ..SPLIT
};

fn plan_late_join(plan: &mut Plan) {
    plan_operations(plan);
    let kinds = [FaultKind::Drop, FaultKind::Delay, FaultKind::Cut];
    let swarm = Swarm::of(&kinds).intensity(3.0).calm(0.4);
    plan.episodes = fault_profiles::generate(&swarm, plan);
}

/// A partition heals, and a node crashes while name conflicts are being resolved.
pub(crate) const WINNER_CRASH: RegistryScenario = RegistryScenario {
    name: "registry_winner_crash",
    description: "a node crashes while a partition heals, possibly the winner of a name conflict",
    nodes: (2, 4),
    plan: plan_winner_crash,
    ..SPLIT
};

fn plan_winner_crash(plan: &mut Plan) {
    plan_operations(plan);
    let mut rng = Rng::new(plan.seed, "winner crash");
    let at = Duration::from_millis(rng.between(500, 2_500));
    let length = Duration::from_millis(rng.between(300, 3_000));
    plan.episodes = partition(plan, &mut rng, at, length);
    // Clients on both sides of the partition register the same names.
    if let Some(operation) = plan.operations.first().cloned() {
        for _ in 0..rng.between(1, 4) {
            let mut conflict = operation.clone();
            conflict.at = at + length.mul_f64(rng.between(10, 90) as f64 / 100.0);
            conflict.action = Action::RegisterEverywhere.name().into();
            conflict.value = rng.between(0, VALUES - 1);
            plan.operations.push(conflict);
        }
        plan.operations.sort_by_key(|operation| operation.at);
    }
    let nodes = u64::from(plan.topology.nodes);
    plan.episodes.push(Episode {
        fault: Fault::Crash { wipe_disk: false },
        target: Target::Node(NodeId(rng.between(1, nodes) as u32)),
        start: Start::At(at + length + Duration::from_millis(rng.between(0, 800))),
        duration: rng
            .chance(0.8)
            .then(|| Duration::from_millis(rng.between(50, 2_000))),
    });
}

/// Generates the client workload for scenarios with a replicated registry.
fn plan_operations(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "load");
    let count = rng.between(8, 40);
    let actions = [
        Action::RegisterEverywhere,
        Action::RegisterEverywhere,
        Action::RegisterOnNode,
        Action::Register,
        Action::Unregister,
        Action::Update,
        Action::Join,
        Action::Leave,
        Action::RegisterAll,
        Action::UnregisterMatching,
        Action::Query,
        Action::Panic,
        Action::KillClient,
        Action::InvalidRequests,
        Action::SetMeta,
        Action::AwaitName,
        Action::CloseScope,
    ];
    plan.limits.safety = Duration::from_secs(8);
    let until = Duration::from_secs(7);
    plan.operations = rng.operations(count, until, plan.topology.nodes, &actions, VALUES);
}

/// Returns episodes that partition the nodes into two or three groups.
fn partition(plan: &Plan, rng: &mut Rng, at: Duration, length: Duration) -> Vec<Episode> {
    let mut groups = vec![Vec::new(); rng.between(2, 3) as usize];
    let last = groups.len() as u64 - 1;
    for node in plan.topology.ids() {
        groups[rng.between(0, last) as usize].push(node);
    }
    groups.retain(|group| !group.is_empty());
    if groups.len() == 1 {
        let first: Vec<NodeId> = groups[0].drain(..1).collect();
        groups.push(first);
    }
    let one_way = rng.chance(0.25);
    let in_flight = rng.chance(0.5);
    let cut = Fault::Cut { in_flight };
    let mut episodes = Vec::new();
    for (index, left) in groups.iter().enumerate() {
        for right in &groups[index + 1..] {
            let left = left.clone();
            let right = right.clone();
            let target = if one_way {
                let from = left;
                let to = right;
                Target::OneWay { from, to }
            } else {
                Target::Between { left, right }
            };
            episodes.push(Episode::during(cut, target, at..at + length));
        }
    }
    episodes
}
