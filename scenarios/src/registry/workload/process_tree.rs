//! The supervision tree of a node in a registry scenario, and the driver of its operations.

use std::sync::Arc;
use std::time::Duration;

use steadfast::Label;
use steadfast::process::Node;
use steadfast::registry::{BackendSpec, RegistryError, SwitchError, SwitchOptions};
use steadfast::runtime::{Clock as _, Identity as _, Incarnation, NodeId};
use steadfast::supervision::{ChildSpec, Restart, SupervisorSpec};
use steadfast_sim::{Plan, SimRuntime, World};

use super::backend_switch::CONSISTENT;
use super::client::run_client;
use super::exerciser::{Domain, Exerciser, SCOPES};
use super::fixture::Fixture;
use super::operation::{Action, Request, Step};
use super::setup::{Constructor, LocalBackend, OpenedRegistry, Setup, open_scopes};
use crate::common::tree::{self, one_for_one, start_top, top_supervisor};
use crate::common::{CONFIRMED_HOLDS, PlanAction as _, Rng, ensure, failure_note, invariants};

invariants! {
    CLEAR_REMOVES_SCOPE = "clearing a scope removes it";
    SWITCH_SUCCEEDS = "a valid backend switch succeeds";
}

/// Polling interval, in simulated time.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The bounds from which the processes of each node are generated.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ProcessTree {
    /// The minimum and maximum number of clients.
    pub(crate) clients: (u64, u64),
    /// A node whose first start is delayed by 1 to 5 seconds.
    pub(crate) late_node: Option<NodeId>,
}

/// The values that a seed selects within the bounds of a [`ProcessTree`].
pub(super) struct Shape {
    pub(super) clients: u64,
    /// The start delay of the late node.
    delay: Duration,
}

fn client_id(index: u64) -> Label {
    format!("player{index}").into()
}

impl ProcessTree {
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
    pub(crate) async fn start(
        self,
        node: &Node<SimRuntime>,
        plan: &Plan,
        open: Constructor,
    ) -> Result<(), String> {
        let seed = plan.seed;
        let runtime = node.runtime();
        let id = runtime.node();
        let shape = self.shape(seed);
        if self.late_node == Some(id) && runtime.incarnation() == Incarnation(1) {
            runtime.sleep(shape.delay).await;
        }
        let setup = Setup::generate(seed, plan.topology.nodes);
        let OpenedRegistry { registry, children } = open.registry(node, &setup).await?;
        open_scopes(&registry).await.map_err(|e| e.to_string())?;
        let fixture = runtime.shared_state::<Fixture>();
        let mut domain = Domain::generate(seed);
        domain.is_synchronous = fixture.shared_kind(id) != Some(CONSISTENT);
        let mut actions = plan.operations.iter().map(|operation| &operation.action);
        let may_switch = matches!(open, Constructor::Configured(_))
            || actions.any(|action| *action == Action::SwitchBackend.name());
        domain.varies_joins = !may_switch;
        // Nodes may be real processes, and specimens have resolvers of their own.
        domain.knows_remote_claims = false;
        let mut exerciser = Exerciser::new(registry.erased(), runtime.clone(), domain);
        // A custom backend has options that the registry's configuration lacks.
        exerciser.config.owner_only = setup.owner_only;
        let exerciser = Arc::new(exerciser);
        let spec = || one_for_one(10_000);
        let mut clients = spec();
        for index in 0..shape.clients {
            let exerciser = exerciser.clone();
            let body = move |context| run_client(context, exerciser.clone(), index);
            let spec = ChildSpec::worker(client_id(index), body);
            clients = clients.child(spec.restart(Restart::Permanent));
        }
        let first = children.into_iter().fold(spec(), SupervisorSpec::child);
        let top = first.child(ChildSpec::supervisor("players", clients));
        fixture.set_registry(id, registry, exerciser);
        start_top(node, top).await.map_err(|e| e.to_string())
    }
}

/// Performs a step on a node that has `clients` clients.
pub(super) async fn perform(world: &World, node: NodeId, step: Step, clients: u64) {
    let fixture = world.shared_state::<Fixture>();
    let send_to_node = |node, request: Request| {
        for client in 0..clients {
            fixture.send(node, client, request);
        }
    };

    match step {
        Step::SendToClient(client, request) => {
            fixture.send(node, client, request);
        }
        Step::SendToNode(request) => send_to_node(node, request),
        Step::SendEverywhere(request) => {
            for node in world.plan().topology.ids() {
                send_to_node(node, request);
            }
        }
        Step::KillClient(client) => {
            tree::kill(world, node, "players", &client_id(client)).await;
        }
        Step::KillAllClients => kill_clients(world, node).await,
        Step::ClearScope => clear_scope(world, node).await,
        Step::SwitchBackend(backend) => switch(world, node, backend, Duration::from_secs(1)).await,
        Step::SetUnhealthy(is_unhealthy) => fixture.set_unhealthy(node, is_unhealthy),
    }
}

/// Stops all processes registered in a scope, and reopens the scope.
async fn clear_scope(world: &World, node: NodeId) {
    let Some(exerciser) = world.shared_state::<Fixture>().exerciser(node) else {
        return;
    };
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

/// Switches a node to one of its recorded backends, or to a local one if it has none.
pub(super) async fn switch(world: &World, node: NodeId, value: u64, limit: Duration) {
    let fixture = world.shared_state::<Fixture>();
    let Some((registry, exerciser)) = fixture.registry(node).zip(fixture.exerciser(node)) else {
        return;
    };
    let mut setup = Setup::generate(world.plan().seed, world.plan().topology.nodes);
    setup.local_backend = LocalBackend::with_partitions(1 + value as usize % 5);
    let switch_target = fixture.switch_target(node, value);
    let backend = switch_target
        .unwrap_or_else(|| BackendSpec::new(move |node, host| setup.backend(node, host)));
    let options = SwitchOptions::within(limit)
        .giving_up_remote_entries()
        .giving_up_taken_names();
    let switch = registry.switch_to(backend, options);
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
