//! Scenarios about registries: what differs from one to the next.

use std::sync::Arc;

use steadfast_sim::check::{Agreement, Exclusive, Reports};
use steadfast_sim::{Plan, Scenario, TestError, World};

use super::convergence::{converged, settled};
use super::process_tree::{ProcessTree, perform};
use super::setup::{NAMES, Open};
use crate::draw::network;
use crate::panics;

/// A scenario about registries: of nodes that do not know of each other, or of one that
/// all nodes share.
#[derive(Clone, Copy)]
pub(crate) struct RegistryScenario {
    /// Its name.
    pub(crate) name: &'static str,
    /// One line for people.
    pub(crate) story: &'static str,
    /// The processes of every node, drawn from the seed.
    pub(crate) tree: fn(u64) -> ProcessTree,
    /// Draws operations and faults into a plan without any.
    pub(crate) draw: fn(&mut Plan),
    /// How many nodes there are, drawn from the seed.
    pub(crate) nodes: fn(u64) -> u32,
    /// Where the registries come from.
    pub(crate) open: Open,
    /// Whether all nodes are to see the same in the end.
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
            // Of nodes that never share a store `Exclusive` finds nothing.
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
