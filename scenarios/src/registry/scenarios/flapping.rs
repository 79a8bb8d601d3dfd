//! A replicated registry over flapping network links.

use std::time::Duration;

use steadfast_sim::Plan;
use steadfast_sim::fault::{FaultKind, Swarm};

use super::split::{load, tree};
use crate::common::{Draw, fault_profiles};
use crate::registry::workload::{Open, RegistryScenario, replicated};

/// The scenario definition.
pub(crate) const SCENARIO: RegistryScenario = RegistryScenario {
    name: "registry_flapping",
    story: "links flap and drop messages while names change and conflict; replicas eventually \
            converge",
    tree,
    draw,
    nodes: |seed| Draw::new(seed, "nodes").between(2, 4) as u32,
    open: Open::Bare(replicated),
    shared: true,
};

fn draw(plan: &mut Plan) {
    load(plan);
    let swarm = Swarm::of(FaultKind::MESSAGES)
        .weight(FaultKind::Cut, 6)
        .intensity(14.0)
        .lengths(Duration::from_millis(20), Duration::from_millis(1_500));
    plan.episodes = fault_profiles::draw(&swarm, plan);
}
