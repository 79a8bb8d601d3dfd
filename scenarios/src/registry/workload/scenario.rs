//! The parameters that distinguish one registry scenario from another.

use std::sync::Arc;

use steadfast_sim::check::{Agreement, Exclusive, Reports};
use steadfast_sim::{Plan, Scenario, TestError, World};

use super::convergence::{converged, settled};
use super::process_tree::{ProcessTree, perform};
use super::setup::{NAMES, Open};
use crate::common::{network, panics};

/// A registry scenario, with either an independent registry per node or one that all nodes
/// share.
#[derive(Clone, Copy)]
pub(crate) struct RegistryScenario {
    /// The scenario's name.
    pub(crate) name: &'static str,
    /// A one-line description.
    pub(crate) story: &'static str,
    /// Generates the processes of each node from the seed.
    pub(crate) tree: fn(u64) -> ProcessTree,
    /// Adds generated operations and faults to an empty plan.
    pub(crate) draw: fn(&mut Plan),
    /// Generates the number of nodes from the seed.
    pub(crate) nodes: fn(u64) -> u32,
    /// The constructor of each node's registry.
    pub(crate) open: Open,
    /// Whether all nodes must eventually converge.
    pub(crate) shared: bool,
}

impl RegistryScenario {
    pub(crate) fn build(self) -> Arc<dyn Scenario> {
        let Self {
            tree,
            draw,
            nodes,
            open,
            shared,
            ..
        } = self;
        let scenario = panics::builder(self.name, self.story)
            .plan(move |plan| {
                plan.topology.nodes = nodes(plan.seed);
                network(plan);
                draw(plan);
            })
            .boot(move |node, plan| async move {
                tree(plan.seed).grow(&node, &plan, open).await?;
                Ok(())
            })
            .drive(move |world| drive(world, tree))
            .settle(move |world| settle(world, tree, shared))
            .single_threaded()
            .checker(Reports::new);
        if shared {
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

async fn drive(world: World, tree: fn(u64) -> ProcessTree) -> Result<(), TestError> {
    let tree = tree(world.plan().seed);
    for operation in &world.plan().operations {
        world.sleep_until(operation.at).await;
        perform(&world, operation, tree.players).await;
    }
    Ok(())
}

async fn settle(world: World, tree: fn(u64) -> ProcessTree, shared: bool) -> Result<(), TestError> {
    let tree = tree(world.plan().seed);
    if shared {
        converged(&world, tree.players).await
    } else {
        settled(&world, tree.players).await
    }
}
