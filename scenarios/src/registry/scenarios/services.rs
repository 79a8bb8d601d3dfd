//! Clients send messages by name, and the registry backend is replaced when it becomes
//! unhealthy.

use std::time::Duration;

use steadfast_sim::Plan;

use crate::common::{Draw, fault_profiles};
use crate::registry::workload::{Open, ProcessTree, RegistryScenario, VALUES, monitored};

/// The scenario definition.
pub(crate) const SCENARIO: RegistryScenario = RegistryScenario {
    name: "registry_services",
    story: "processes send by name, broadcast to groups and lock names; an unhealthy backend is \
            replaced",
    tree,
    draw,
    nodes: |_| 1,
    open: Open::Configured(monitored),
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
    let mut draw = Draw::new(plan.seed, "services");
    let count = draw.between(15, 90);
    let actions = [
        "send", "send", "send", "tell", "tell", "guard", "guard", "guard", "join", "leave",
        "claim", "race", "release", "bulk", "clear", "panic", "kill", "ail", "heal", "switch",
    ];
    plan.operations = draw.operations(count, Duration::from_secs(9), 1, &actions, VALUES);
    plan.episodes = fault_profiles::of_nodes(plan);
}
