//! The registry backend is switched under load.

use std::time::Duration;

use steadfast_sim::Plan;

use crate::common::{Draw, fault_profiles};
use crate::registry::workload::{Open, ProcessTree, RegistryScenario, VALUES, local};

/// The scenario definition.
pub(crate) const SCENARIO: RegistryScenario = RegistryScenario {
    name: "registry_migration",
    story: "the backend is switched under load; no registration is lost and watchers are \
            unaffected",
    tree,
    draw,
    nodes: |seed| Draw::new(seed, "nodes").between(1, 2) as u32,
    open: Open::Bare(local),
    shared: false,
};

fn tree(seed: u64) -> ProcessTree {
    let mut draw = Draw::new(seed, "tree");
    ProcessTree {
        players: draw.between(2, 6),
        watchers: draw.between(1, 3),
        naps: Duration::from_millis(1_500),
        late: None,
    }
}

fn draw(plan: &mut Plan) {
    let mut draw = Draw::new(plan.seed, "migration");
    let count = draw.between(10, 60);
    let actions = [
        "switch", "switch", "race", "claim", "release", "update", "join", "leave", "bulk", "sweep",
        "hoard", "clear", "panic", "kill", "value", "await", "vacate",
    ];
    let until = Duration::from_secs(9);
    plan.operations = draw.operations(count, until, plan.topology.nodes, &actions, VALUES);
    plan.episodes = fault_profiles::of_nodes(plan);
}
