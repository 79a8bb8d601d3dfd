//! Nodes with a replicated store and a coordinator, and scenarios in which clients use them.

use std::time::Duration;

use steadfast::coordination::{Coordinator, CoordinatorOptions};
use steadfast::process::{Context, Node};
use steadfast::runtime::NodeId;
use steadfast::store::{Limits, RaftOptions, RaftStore};
use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use steadfast_sim::fault::Episode;
use steadfast_sim::{Plan, ScenarioBuilder, SimRuntime, TestError, World};

use super::fenced_resources::FencedResources;
use crate::draw::network;
use crate::handles::Handles;
use crate::panics;
use crate::settle::safety_ends;

/// How many nodes decide, unless a plan has more.
pub(crate) const NODES: u32 = 3;

/// How long the last calls of a run may take.
pub(crate) const LAST: Duration = Duration::from_secs(8);

/// How long one operation of the store may take.
const LIMIT: Duration = Duration::from_secs(1);

/// What a node of these scenarios has.
pub(crate) struct Fixture {
    node: Node<SimRuntime>,
    store: ChildSpec<SimRuntime>,
    raft: RaftStore<SimRuntime>,
    pub(crate) coordinator: Coordinator<SimRuntime>,
}

impl Fixture {
    /// The part of a node, before anything runs.
    pub(crate) fn new(node: Node<SimRuntime>, plan: &Plan) -> Self {
        // A plan that was made smaller may have fewer than those who decide.
        let voters = plan.topology.nodes.max(NODES);
        // A short history and a short log: snapshots are made and sent.
        let options = RaftOptions::new((1..=voters).map(NodeId))
            .limits(Limits::default().history_len_max(400))
            .snapshot_after(150, 50);
        let (store, raft) = RaftStore::child_spec(node.runtime(), "store", options);
        let handle = raft.store().within(LIMIT);
        let options = CoordinatorOptions::default();
        let coordinator = Coordinator::new(&node, "coordination", handle, options);
        Self {
            node,
            store,
            raft,
            coordinator,
        }
    }

    /// Runs it with these clients.
    pub(crate) async fn run(self, clients: Vec<ChildSpec<SimRuntime>>) -> Result<(), TestError> {
        let mut spec = SupervisorSpec::new(Strategy::OneForOne)
            .intensity(100, Duration::from_secs(1))
            .child(self.store)
            .child(self.coordinator.child_spec());
        for client in clients {
            spec = spec.child(client);
        }
        Supervisor::start(&self.node, "top", spec).await?;
        Handles::offer(self.node.runtime(), self.raft);
        Handles::offer(self.node.runtime(), self.coordinator);
        Ok(())
    }

    /// Runs it with two clients, `a` and `b`, that do the same.
    pub(crate) async fn run_two<F>(
        self,
        body: impl Fn(Context<SimRuntime>, &'static str, Coordinator<SimRuntime>) -> F
        + Copy
        + Send
        + Sync
        + 'static,
    ) -> Result<(), TestError>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let clients = ["a", "b"].map(|name| {
            let coordinator = self.coordinator.clone();
            ChildSpec::worker(name, move |context| {
                body(context, name, coordinator.clone())
            })
        });
        self.run(clients.into()).await
    }

    /// Asks the clients to end, and tries something until it works at one node of the
    /// core.
    pub(crate) async fn settles<F>(
        world: &World,
        works: impl Fn(Coordinator<SimRuntime>) -> F + Send + Sync,
    ) -> Result<(), TestError>
    where
        F: Future<Output = bool> + Send,
    {
        world.board::<FencedResources>().close();
        Handles::works_somewhere(world, |_, coordinator| works(coordinator)).await;
        Ok(())
    }
}

/// A scenario in which two clients on each of three nodes do the same, under faults, until
/// `works` holds at one node of the core.
pub(crate) fn scenario<B, W>(
    name: &'static str,
    story: &'static str,
    faults: fn(&Plan) -> Vec<Episode>,
    body: impl Fn(Context<SimRuntime>, &'static str, Coordinator<SimRuntime>) -> B
    + Copy
    + Send
    + Sync
    + 'static,
    works: impl Fn(Coordinator<SimRuntime>) -> W + Copy + Send + Sync + 'static,
) -> ScenarioBuilder
where
    B: Future<Output = ()> + Send + 'static,
    W: Future<Output = bool> + Send + 'static,
{
    panics::builder(name, story)
        .plan(move |plan| {
            network(plan);
            plan.episodes = faults(plan);
        })
        .takes_any_nodes()
        .boot(move |node, plan| Fixture::new(node, &plan).run_two(body))
        .drive(safety_ends)
        .settle(move |world| async move { Fixture::settles(&world, works).await })
}
