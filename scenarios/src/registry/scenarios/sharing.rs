//! Nodes switch between local and replicated registries while names are being registered.

use std::time::Duration;

use steadfast_sim::Plan;
use steadfast_sim::fault::{FaultKind, Swarm};

use super::split::tree;
use crate::common::{Draw, fault_profiles};
use crate::registry::workload::{Open, RegistryScenario, VALUES, sometimes_shared};

/// The scenario definition.
pub(crate) const SCENARIO: RegistryScenario = RegistryScenario {
    name: "registry_sharing",
    story: "nodes switch between local and replicated registries; all converge on the replicated \
            one",
    tree,
    draw,
    nodes: |seed| Draw::new(seed, "nodes").between(2, 4) as u32,
    open: Open::Configured(sometimes_shared),
    shared: true,
};

fn draw(plan: &mut Plan) {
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
    let kinds = [
        FaultKind::Drop,
        FaultKind::Delay,
        FaultKind::Cut,
        FaultKind::Crash,
        FaultKind::Pause,
    ];
    let swarm = Swarm::of(&kinds).intensity(3.0).calm(0.3);
    plan.episodes = fault_profiles::draw(&swarm, plan);
}
