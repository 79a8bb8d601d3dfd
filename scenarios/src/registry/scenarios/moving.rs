//! Nodes migrate their registries into and out of a shared store while names are being
//! registered.

use std::time::Duration;

use steadfast_sim::Plan;

use super::split::tree;
use crate::common::{Draw, fault_profiles};
use crate::registry::workload::{Open, RegistryScenario, VALUES, sometimes_over_a_store};

/// The scenario definition.
pub(crate) const SCENARIO: RegistryScenario = RegistryScenario {
    name: "registry_moving",
    story: "nodes migrate their names into and out of a replicated store; no live process loses \
            a name",
    tree,
    draw,
    nodes: |_| 3,
    open: Open::Configured(sometimes_over_a_store),
    shared: true,
};

fn draw(plan: &mut Plan) {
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
