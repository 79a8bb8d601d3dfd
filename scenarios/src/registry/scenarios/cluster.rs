//! A replicated registry under all node and network faults.

use steadfast_sim::Plan;

use super::split::{load, tree};
use crate::common::{Draw, fault_profiles};
use crate::registry::workload::{Open, RegistryScenario, replicated};

/// The scenario definition.
pub(crate) const SCENARIO: RegistryScenario = RegistryScenario {
    name: "registry_cluster",
    story: "a replicated registry under crashes, pauses and message loss; replicas converge \
            after healing",
    tree,
    draw,
    nodes: |seed| Draw::new(seed, "nodes").between(2, 5) as u32,
    open: Open::Bare(replicated),
    shared: true,
};

fn draw(plan: &mut Plan) {
    load(plan);
    plan.episodes = fault_profiles::of_everything(plan);
}
