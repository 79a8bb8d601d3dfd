//! The parameters that distinguish one registry scenario from another.

use std::sync::Arc;

use steadfast_sim::check::builtin::{Agreement, Exclusive, Reports};
use steadfast_sim::{Plan, Scenario, TestError, World};

use super::convergence::{converged, settled};
use super::operation::{Action, Step};
use super::process_tree::{ProcessTree, perform};
use super::setup::{Constructor, NAMES};
use crate::common::{Accepts as _, PlanAction as _, Rng, cues, generate_latency, panics};

/// A registry scenario, with either an independent registry per node or one that all nodes
/// share.
#[derive(Clone, Copy)]
pub(crate) struct RegistryScenario {
    /// The scenario's name.
    pub(crate) name: &'static str,
    /// A one-line description.
    pub(crate) description: &'static str,
    /// The minimum and maximum number of nodes.
    pub(crate) nodes: (u64, u64),
    /// The processes on each node.
    pub(crate) tree: ProcessTree,
    /// Adds generated operations and faults to an empty plan.
    pub(crate) plan: fn(&mut Plan),
    /// The constructor of each node's registry.
    pub(crate) open: Constructor,
    /// Whether all nodes must eventually converge.
    pub(crate) shared: bool,
}

impl RegistryScenario {
    pub(crate) fn build(self) -> Arc<dyn Scenario> {
        let scenario = panics::builder(self.name, self.description)
            .plan(move |plan| {
                let (min, max) = self.nodes;
                plan.topology.nodes = Rng::new(plan.seed, "nodes").between(min, max) as u32;
                generate_latency(plan);
                (self.plan)(plan);
            })
            .boot(move |node, plan| async move {
                self.tree.start(&node, &plan, self.open).await?;
                Ok(())
            })
            .accepts(cues::or(Action::is_known))
            .drive(move |world| drive(world, self.tree))
            .settle(move |world| settle(world, self.tree, self.shared))
            .single_threaded()
            .checker(Reports::new);
        if self.shared {
            // `Exclusive` reports nothing for nodes that never share a store.
            scenario
                .checker(|| Agreement::of(NAMES))
                .checker(Exclusive::new)
                .build()
        } else {
            scenario.build()
        }
    }
}

async fn drive(world: World, tree: ProcessTree) -> Result<(), TestError> {
    let clients = tree.shape(world.plan().seed).clients;
    for planned in cues::planned(world.plan()) {
        let operation = planned.due(&world).await;
        let step = Step::decode(operation, clients);
        perform(&world, operation.node, step, clients).await;
    }
    Ok(())
}

async fn settle(world: World, tree: ProcessTree, shared: bool) -> Result<(), TestError> {
    let clients = tree.shape(world.plan().seed).clients;
    if shared {
        converged(&world, clients).await
    } else {
        settled(&world, clients).await
    }
}
