//! A node joins late, holding names that other nodes registered earlier.

use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast_sim::Plan;
use steadfast_sim::fault::{FaultKind, Swarm};

use super::split::load;
use crate::common::{Draw, fault_profiles};
use crate::registry::workload::{Open, ProcessTree, RegistryScenario, replicated};

/// The scenario definition.
pub(crate) const SCENARIO: RegistryScenario = RegistryScenario {
    name: "registry_late_join",
    story: "a node joins late, receives the full registry and loses its conflicting registrations",
    tree,
    draw,
    nodes: |seed| Draw::new(seed, "nodes").between(2, 4) as u32,
    open: Open::Bare(replicated),
    shared: true,
};

fn tree(seed: u64) -> ProcessTree {
    let mut draw = Draw::new(seed, "tree");
    ProcessTree {
        players: draw.between(1, 3),
        watchers: draw.between(0, 2),
        naps: Duration::from_millis(500),
        late: Some((
            NodeId(2),
            draw.time(Duration::from_secs(1), Duration::from_secs(5)),
        )),
    }
}

fn draw(plan: &mut Plan) {
    load(plan);
    let kinds = [FaultKind::Drop, FaultKind::Delay, FaultKind::Cut];
    let swarm = Swarm::of(&kinds).intensity(3.0).calm(0.4);
    plan.episodes = fault_profiles::draw(&swarm, plan);
}
