//! The supervision tree of a node in a registry scenario, and the driver of its operations.

use std::fmt::Debug;
use std::time::Duration;

use steadfast::Label;
use steadfast::process::Node;
use steadfast::registry::{BackendSpec, Keys, RegistryError, SwitchError, SwitchOptions};
use steadfast::runtime::{Clock as _, Identity as _, Incarnation, NodeId};
use steadfast::supervision::{ChildSpec, Restart, SupervisorSpec};
use steadfast_sim::__private::notes::Asked;
use steadfast_sim::{Plan, SimRuntime, World};

use super::backend_switch::CONSISTENT;
use super::client::run_client;
use super::command::Request;
use super::fixture::Fixture;
use super::operation::Step;
use super::query;
use super::reader::Reader;
use super::setup::{
    CLEARED_SCOPE, Constructor, GROUPS, LocalBackend, OpenedRegistry, SERVICES, Setup, open_scopes,
};
use super::watcher::watch;
use crate::common::tree::{self, one_for_one, start_top, top_supervisor};
use crate::common::{CONFIRMED_HOLDS, Checks as _, Rng, invariants, require};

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
    /// The minimum and maximum number of watchers.
    pub(crate) watchers: (u64, u64),
    /// Maximum time that a watcher sleeps after each notice.
    pub(crate) sleep_max: Duration,
    /// A node whose first start is delayed by 1 to 5 seconds.
    pub(crate) late_node: Option<NodeId>,
}

/// The values that a seed selects within the bounds of a [`ProcessTree`].
pub(super) struct Shape {
    pub(super) clients: u64,
    watchers: u64,
    /// The start delay of the late node.
    delay: Duration,
}

fn child(role: &str, index: u64) -> Label {
    format!("{role}{index}").into()
}

impl ProcessTree {
    pub(super) fn shape(self, seed: u64) -> Shape {
        let mut rng = Rng::new(seed, "tree");
        // A fixed count consumes no random number.
        let mut count = |(min, max)| {
            if min == max {
                min
            } else {
                rng.between(min, max)
            }
        };
        Shape {
            clients: count(self.clients),
            watchers: count(self.watchers),
            delay: rng.time(Duration::from_secs(1), Duration::from_secs(5)),
        }
    }

    /// Opens the registry of a node, then starts the groups `players` and `watchers` under
    /// the top supervisor. The clients are the children `player0`, `player1`, … of `players`;
    /// these names appear in traces and must not change.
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
        let spec = || one_for_one(10_000);
        let mut clients = spec();
        for index in 0..shape.clients {
            let registry = registry.clone();
            let owner_only = setup.owner_only;
            let body = move |context| run_client(context, registry.clone(), index, owner_only);
            let spec = ChildSpec::worker(child("player", index), body);
            clients = clients.child(spec.restart(Restart::Permanent));
        }
        let mut watchers = spec();
        for index in 0..shape.watchers {
            let registry = registry.clone();
            let (scope, filter, sleep_max) = self.generate_watcher(seed, index);
            let body = move |context| {
                watch(
                    context,
                    registry.clone(),
                    scope.into(),
                    filter.clone(),
                    sleep_max,
                )
            };
            let spec = ChildSpec::worker(child("watcher", index), body);
            watchers = watchers.child(spec.restart(Restart::Permanent));
        }
        let first = children.into_iter().fold(spec(), SupervisorSpec::child);
        let top = first
            .child(ChildSpec::supervisor("watchers", watchers))
            .child(ChildSpec::supervisor("players", clients));
        runtime.shared_state::<Fixture>().set_registry(id, registry);
        start_top(node, top).await.map_err(|e| e.to_string())
    }

    /// Generates a watcher's scope, filter and sleep time.
    fn generate_watcher(self, seed: u64, watcher: u64) -> (&'static str, Asked, Duration) {
        let mut rng = Rng::new(seed, &format!("watcher{watcher}"));
        let scope = rng.one_of(&[SERVICES, SERVICES, GROUPS, CLEARED_SCOPE]);
        let mut filter = query::generate(rng.between(0, 1_000), &[]);
        filter.limit = None;
        let sleep_max = if rng.chance(0.5) {
            rng.time(Duration::ZERO, self.sleep_max)
        } else {
            Duration::ZERO
        };
        (scope, filter, sleep_max)
    }
}

/// Performs a step on a node that has `clients` clients.
pub(super) async fn perform(world: &World, node: NodeId, step: Step, clients: u64) {
    let fixture = world.shared_state::<Fixture>();
    let send_to_node = |node, request: &Request| {
        for client in 0..clients {
            fixture.send(node, client, request.clone());
        }
    };

    match step {
        Step::SendToClient(client, request) => {
            fixture.send(node, client, request);
        }
        Step::SendToNode(request) => send_to_node(node, &request),
        Step::SendEverywhere(request) => {
            for node in world.plan().topology.ids() {
                send_to_node(node, &request);
            }
        }
        Step::KillClient(client) => {
            tree::kill(world, node, "players", &child("player", client)).await;
        }
        Step::KillAllClients => kill_clients(world, node).await,
        Step::ClearScope => clear_scope(world, node).await,
        Step::SwitchBackend(backend) => switch(world, node, backend, Duration::from_secs(1)).await,
        Step::SetUnhealthy(is_unhealthy) => fixture.set_unhealthy(node, is_unhealthy),
    }
}

/// Stops all processes registered in a scope, and reopens the scope.
async fn clear_scope(world: &World, node: NodeId) {
    let Some(registry) = world.shared_state::<Fixture>().registry(node) else {
        return;
    };
    let cleared = registry.clear_scope(CLEARED_SCOPE, POLL_INTERVAL * 2);
    let Some(cleared) = world.within(POLL_INTERVAL * 20, cleared).await else {
        return;
    };
    let is_open = || {
        registry
            .scopes()
            .iter()
            .any(|(scope, _)| &**scope == CLEARED_SCOPE)
    };
    if is_open() && cleared.is_ok() {
        let detail =
            format!("clearing returned {cleared:?}, but scope {CLEARED_SCOPE} still exists");
        Reader::new(registry.clone()).fail(CLEAR_REMOVES_SCOPE, detail);
    }
    let opened = registry.open_scope(CLEARED_SCOPE, Keys::Unique);
    // The call can fail, because the node may be down.
    if let Some(Ok(_)) = world.within(POLL_INTERVAL * 20, opened).await {
        let detail = || format!("scope {CLEARED_SCOPE} was opened on {node}, but does not exist");
        world.enforce(require(is_open(), CONFIRMED_HOLDS, detail));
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
    let Some(registry) = world.shared_state::<Fixture>().registry(node) else {
        return;
    };
    let mut setup = Setup::generate(world.plan().seed, world.plan().topology.nodes);
    setup.local_backend = LocalBackend::with_partitions(1 + value as usize % 5);
    let switch_target = world.shared_state::<Fixture>().switch_target(node, value);
    let backend = switch_target
        .unwrap_or_else(|| BackendSpec::new(move |node, host| setup.backend(node, host)));
    let options = SwitchOptions::within(limit)
        .giving_up_remote_entries()
        .giving_up_taken_names();
    let switched = registry.switch_to(backend, options).await;
    let reader = Reader::new(registry);
    let is_consistent = world.shared_state::<Fixture>().shared_kind(node) == Some(CONSISTENT);
    match switched {
        Ok(_) => reader.read_all(&[]),
        // Expected if the node is paused or down.
        Err(SwitchError::Driver { .. } | SwitchError::NoSupervisor | SwitchError::Busy { .. }) => {}
        // Expected if the store is unreachable.
        Err(
            SwitchError::NotReady { .. }
            | SwitchError::Underway { .. }
            | SwitchError::Import(
                RegistryError::Unavailable { .. } | RegistryError::DeadlineExceeded { .. },
            ),
        ) if is_consistent => {}
        Err(error) => reader.fail(SWITCH_SUCCEEDS, error),
    }
}
