//! Clients on one node race to register the same names, and update and lose them.

use std::time::Duration;

use steadfast_sim::Plan;

use crate::common::{Draw, fault_profiles};
use crate::registry::workload::{Open, ProcessTree, RegistryScenario, VALUES, local};

/// The scenario definition.
pub(crate) const SCENARIO: RegistryScenario = RegistryScenario {
    name: "registry_race",
    story: "processes race to register a few names; each name has one holder, which is reported \
            to losers",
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
        watchers: draw.between(0, 3),
        naps: Duration::from_millis(1_500),
        late: None,
    }
}

fn draw(plan: &mut Plan) {
    let mut draw = Draw::new(plan.seed, "race");
    let count = draw.between(10, 70);
    let actions = [
        "race", "race", "claim", "release", "release", "update", "swap", "count", "bulk", "sweep",
        "steal", "look", "panic", "quit", "kill", "clear", "nonsense", "value", "await", "annex",
        "vacate",
    ];
    let until = Duration::from_secs(9);
    plan.operations = draw.operations(count, until, plan.topology.nodes, &actions, VALUES);
    plan.episodes = fault_profiles::of_nodes(plan);
}
