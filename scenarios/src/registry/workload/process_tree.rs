//! The supervision tree of a node in a registry scenario, and the driver of its operations.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use steadfast::Label;
use steadfast::process::Node;
use steadfast::registry::{Keys, RegistryError, SwitchError, SwitchOptions};
use steadfast::runtime::{Clock as _, Identity as _, Incarnation, NodeId};
use steadfast::supervision::{ChildSpec, Restart, SupervisorSpec};
use steadfast_sim::{Plan, Simulated as _, World};

use super::backends::{Backends, Mode};
use super::client::run_client;
use super::exerciser::{Domain, Exerciser, SCOPES};
use super::fixture::Fixture;
use super::operation::{Action, Step};
use super::scenario::RegistryScenario;
use super::setup::SERVICES;
use crate::common::model::Checked;
use crate::common::tree::{self, one_for_one, start_top, top_supervisor};
use crate::common::{
    CONFIRMED_HOLDS, Handles, Mutex, PlanAction as _, Rng, ensure, failure_note, invariants,
};

invariants! {
    CLEAR_REMOVES_SCOPE = "clearing a scope removes it";
    SWITCH_SUCCEEDS = "a valid backend switch succeeds";
}

/// Polling interval, in simulated time.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The values that a seed selects within the bounds of a [`RegistryScenario`].
pub(super) struct Shape {
    pub(super) clients: u64,
    /// The start delay of the late node.
    delay: Duration,
}

fn client_id(index: u64) -> Label {
    format!("player{index}").into()
}

impl RegistryScenario {
    pub(super) fn shape(self, seed: u64) -> Shape {
        let mut rng = Rng::new(seed, "tree");
        Shape {
            clients: rng.between(self.clients.0, self.clients.1),
            delay: rng.time(Duration::from_secs(1), Duration::from_secs(5)),
        }
    }

    /// Opens the registry of a node, then starts the group `players` under the top supervisor.
    /// The clients are its children `player0`, `player1`, …; these names appear in traces and
    /// must not change.
    pub(super) async fn boot(self, node: Node, plan: Arc<Plan>) -> Checked {
        let runtime = node.simulator();
        let shape = self.shape(plan.seed);
        if self.late_node == Some(runtime.node()) && runtime.incarnation() == Incarnation(1) {
            runtime.sleep(shape.delay).await;
        }
        let mut children = Vec::new();
        let backends = Backends::new(&node, &plan, self.mode, &mut children)?;
        let registry = match self.bug {
            Some(bug) => bug.open(&backends, &mut children),
            None => backends.open(&mut children).await?,
        };
        for (scope, keys) in SCOPES {
            registry.open_scope(scope, keys).await?;
        }
        registry.open_scope(SERVICES, Keys::Unique).await?;
        let mut domain = Domain::generate(plan.seed);
        domain.is_synchronous = self.mode != Mode::Moving;
        let mut actions = plan.operations.iter().map(|operation| &operation.action);
        domain.varies_joins = matches!(self.mode, Mode::Local | Mode::Replicated)
            && actions.all(|action| *action != Action::SwitchBackend.name());
        // Specimens have resolvers of their own.
        domain.knows_remote_claims = false;
        let mut exerciser = Exerciser::new(registry.clone(), runtime.clone(), domain);
        // A custom backend has options that the registry's configuration lacks.
        exerciser.config.owner_only = backends.setup.owner_only;
        let fixture = Arc::new(Fixture {
            registry,
            exerciser,
            backends,
            clients: Mutex::default(),
        });
        let spec = || one_for_one(10_000);
        let mut clients = spec();
        for index in 0..shape.clients {
            let fixture = fixture.clone();
            let body = move |context| run_client(context, fixture.clone(), index);
            let spec = ChildSpec::worker(client_id(index), body);
            clients = clients.child(spec.restart(Restart::Permanent));
        }
        let first = children.into_iter().fold(spec(), SupervisorSpec::child);
        let top = first.child(ChildSpec::supervisor("players", clients));
        Handles::publish(runtime, fixture);
        start_top(&node, top).await
    }
}

/// Performs a step on a node that has `clients` clients.
pub(super) async fn perform(world: &World, node: NodeId, step: Step, clients: u64) {
    let send_to_node = |node, request| {
        if let Some(fixture) = Fixture::of(world, node) {
            for client in 0..clients {
                fixture.send(client, request);
            }
        }
    };

    match (step, Fixture::of(world, node)) {
        (Step::SendEverywhere(request), _) => {
            for node in world.plan().topology.ids() {
                send_to_node(node, request);
            }
        }
        (_, None) => {}
        (Step::SendToNode(request), _) => send_to_node(node, request),
        (Step::SendToClient(client, request), Some(fixture)) => {
            fixture.send(client, request);
        }
        (Step::KillClient(client), _) => {
            tree::kill(world, node, "players", &client_id(client)).await;
        }
        (Step::KillAllClients, _) => kill_clients(world, node).await,
        (Step::ClearScope, Some(fixture)) => clear_scope(world, node, &fixture.exerciser).await,
        (Step::SwitchBackend(value), Some(fixture)) => {
            switch(world, &fixture, value, Duration::from_secs(1)).await;
        }
        (Step::SetUnhealthy(is_unhealthy), Some(fixture)) => {
            let flag = &fixture.backends.is_unhealthy;
            flag.store(is_unhealthy, Ordering::Relaxed);
        }
    }
}

/// Stops all processes registered in a scope, and reopens the scope.
async fn clear_scope(world: &World, node: NodeId, exerciser: &Exerciser) {
    let (registry, (scope, keys)) = (&exerciser.registry, SCOPES[2]);
    let cleared = exerciser.as_write(registry.clear_scope(scope, POLL_INTERVAL * 2));
    let Some(cleared) = world.within(POLL_INTERVAL * 20, cleared).await else {
        return;
    };
    let is_open = || registry.scopes().iter().any(|(open, _)| *open == scope);
    ensure!(world, cleared.is_err() || !is_open(), CLEAR_REMOVES_SCOPE:
        "`clear_scope` succeeded on {node}, but scope {scope} still exists");
    let opened = exerciser.as_write(registry.open_scope(scope, keys));
    // The call can fail, because the node may be down.
    if let Some(Ok(())) = world.within(POLL_INTERVAL * 20, opened).await {
        ensure!(world, is_open(), CONFIRMED_HOLDS:
            "scope {scope} was opened on {node}, but does not exist");
    }
}

/// Kills the clients' supervisor, which terminates all of them.
async fn kill_clients(world: &World, node: NodeId) {
    if let Some(top) = top_supervisor(world, node) {
        tree::kill_child(world, &top, "players").await;
    }
}

/// Switches a node to the backend that `value` selects.
pub(super) async fn switch(world: &World, fixture: &Fixture, value: u64, limit: Duration) {
    let (exerciser, backend) = (&fixture.exerciser, fixture.backends.select(value));
    let options = SwitchOptions::within(limit)
        .giving_up_remote_entries()
        .giving_up_taken_names();
    let switch = fixture.registry.switch_to(backend, options);
    let switched = exerciser.as_write(switch).await;
    match switched {
        Ok(_) => exerciser.audit(),
        // Expected if the node is paused or down.
        Err(SwitchError::Driver { .. } | SwitchError::NoSupervisor | SwitchError::Busy { .. }) => {}
        // Expected if the store is unreachable.
        Err(
            SwitchError::NotReady { .. }
            | SwitchError::Underway { .. }
            | SwitchError::Import(
                RegistryError::Unavailable { .. } | RegistryError::DeadlineExceeded { .. },
            ),
        ) if !exerciser.domain.is_synchronous => {}
        Err(error) => world.note(failure_note(SWITCH_SUCCEEDS, error)),
    }
}
