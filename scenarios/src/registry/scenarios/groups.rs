//! Processes join and leave registry groups.

use std::time::Duration;

use steadfast_sim::Plan;

use crate::common::{Draw, fault_profiles};
use crate::registry::workload::{Open, ProcessTree, RegistryScenario, VALUES, local};

/// The scenario definition.
pub(crate) const SCENARIO: RegistryScenario = RegistryScenario {
    name: "registry_groups",
    story: "processes join groups repeatedly, leave and exit; each join is counted exactly once",
    tree,
    draw,
    nodes: |_| 1,
    open: Open::Bare(local),
    shared: false,
};

fn tree(seed: u64) -> ProcessTree {
    let mut draw = Draw::new(seed, "tree");
    ProcessTree {
        players: draw.between(2, 8),
        watchers: draw.between(1, 3),
        naps: Duration::from_millis(1_500),
        late: None,
    }
}

fn draw(plan: &mut Plan) {
    let mut draw = Draw::new(plan.seed, "groups");
    let count = draw.between(10, 70);
    let actions = [
        "join", "join", "join", "join", "leave", "leave", "leave", "look", "claim", "panic",
        "quit", "kill",
    ];
    plan.operations = draw.operations(count, Duration::from_secs(9), 1, &actions, VALUES);
    plan.episodes = fault_profiles::of_nodes(plan);
}
