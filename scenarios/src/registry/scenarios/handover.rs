//! Names pass from a process to its restarted successor.

use std::time::Duration;

use steadfast_sim::Plan;

use crate::common::{Draw, fault_profiles};
use crate::registry::workload::{Open, ProcessTree, RegistryScenario, VALUES, local};

/// The scenario definition.
pub(crate) const SCENARIO: RegistryScenario = RegistryScenario {
    name: "registry_handover",
    story: "children fail and restart; each finds its name free and no lookup returns its \
            predecessor",
    tree,
    draw,
    nodes: |seed| Draw::new(seed, "nodes").between(1, 3) as u32,
    open: Open::Bare(local),
    shared: false,
};

fn tree(seed: u64) -> ProcessTree {
    let mut draw = Draw::new(seed, "tree");
    ProcessTree {
        players: draw.between(1, 4),
        watchers: draw.between(0, 2),
        naps: Duration::from_millis(500),
        late: None,
    }
}

fn draw(plan: &mut Plan) {
    let mut draw = Draw::new(plan.seed, "handover");
    let count = draw.between(8, 50);
    let actions = [
        "panic", "quit", "kill", "kill", "claim", "join", "fell", "look",
    ];
    let until = Duration::from_secs(9);
    plan.operations = draw.operations(count, until, plan.topology.nodes, &actions, VALUES);
    plan.episodes = fault_profiles::of_nodes(plan);
}
