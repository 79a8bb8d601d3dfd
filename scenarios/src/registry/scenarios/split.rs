//! A replicated registry under temporary network partitions.

use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast_sim::Plan;
use steadfast_sim::fault::{Episode, Fault, Start, Target};

use crate::common::Draw;
use crate::registry::workload::{Open, ProcessTree, RegistryScenario, VALUES, replicated};

/// The scenario definition.
pub(crate) const SCENARIO: RegistryScenario = RegistryScenario {
    name: "registry_split",
    story: "symmetric and one-way partitions cause duplicate names; conflicts are resolved after \
            healing",
    tree,
    draw,
    nodes: |seed| Draw::new(seed, "nodes").between(2, 5) as u32,
    open: Open::Bare(replicated),
    shared: true,
};

pub(super) fn tree(seed: u64) -> ProcessTree {
    let mut draw = Draw::new(seed, "tree");
    ProcessTree {
        players: draw.between(1, 3),
        watchers: draw.between(0, 1),
        naps: Duration::from_millis(500),
        late: None,
    }
}

/// Generates the client workload for scenarios with a replicated registry.
pub(super) fn load(plan: &mut Plan) {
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

fn draw(plan: &mut Plan) {
    load(plan);
    let mut draw = Draw::new(plan.seed, "split");
    let mut at = Duration::from_millis(draw.between(300, 2_000));
    for _ in 0..draw.between(1, 2) {
        let length = Duration::from_millis(draw.between(100, 3_500));
        let split = split(plan, &mut draw, at, length);
        plan.episodes.extend(split);
        at += length + Duration::from_millis(draw.between(100, 1_500));
    }
}

/// Returns episodes that partition the nodes into two or three groups.
pub(super) fn split(plan: &Plan, draw: &mut Draw, at: Duration, length: Duration) -> Vec<Episode> {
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
