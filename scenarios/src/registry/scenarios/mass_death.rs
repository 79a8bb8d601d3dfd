//! All clients of a node exit at once while they hold names.

use std::time::Duration;

use steadfast_sim::Plan;

use crate::common::{Draw, fault_profiles};
use crate::registry::workload::{Open, ProcessTree, RegistryScenario, VALUES, local};

/// The scenario definition.
pub(crate) const SCENARIO: RegistryScenario = RegistryScenario {
    name: "registry_mass_death",
    story: "processes that hold many names all exit at once; all their entries are removed",
    tree,
    draw,
    nodes: |_| 1,
    open: Open::Bare(local),
    shared: false,
};

fn tree(seed: u64) -> ProcessTree {
    let mut draw = Draw::new(seed, "tree");
    ProcessTree {
        players: 8,
        watchers: draw.between(0, 2),
        naps: Duration::from_millis(1_500),
        late: None,
    }
}

/// Generates several rounds in which the clients register names and are then all
/// terminated.
fn draw(plan: &mut Plan) {
    let mut draw = Draw::new(plan.seed, "mass death");
    let rounds = draw.between(1, 4);
    let actions = ["hoard", "bulk", "join", "claim"];
    let share = Duration::from_secs(9) / rounds as u32;
    for round in 0..rounds {
        let begin = share * round as u32;
        let count = draw.between(4, 16);
        let mut operations = draw.operations(count, share * 3 / 4, 1, &actions, VALUES);
        for operation in &mut operations {
            operation.at += begin;
        }
        let mut fall = operations[0].clone();
        fall.at = begin + share - Duration::from_millis(draw.between(1, 200));
        fall.action = "fell".into();
        operations.push(fall);
        plan.operations.extend(operations);
    }
    plan.episodes = fault_profiles::of_clocks(plan);
}
