//! The supervision tree of a node in a registry scenario, and the driver of its operations.

use std::fmt::Debug;
use std::time::Duration;

use steadfast::Label;
use steadfast::process::Node;
use steadfast::registry::{BackendSpec, Keys, RegistryError, SwitchError, SwitchOptions};
use steadfast::runtime::{Clock as _, Identity as _, Incarnation, NodeId};
use steadfast::supervision::{ChildSpec, Restart, SupervisorSpec};
use steadfast_sim::check::Asked;
use steadfast_sim::{Operation, Plan, SimRuntime, World};

use super::backend_switch::OVER_A_STORE;
use super::client::play;
use super::command::{Action, Command};
use super::fixture::Fixture;
use super::query;
use super::reader::Reader;
use super::setup::{GROUPS, Open, Opened, SERVICES, Setup, TEST, open_scopes};
use super::watcher::watch;
use crate::common::Draw;
use crate::common::tree::{self, one_for_one, start_top, top_supervisor};

/// Polling interval, in simulated time.
const PACE: Duration = Duration::from_millis(100);

/// The bounds from which the processes of each node are generated.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ProcessTree {
    /// The minimum and maximum number of clients.
    pub(crate) players: (u64, u64),
    /// The minimum and maximum number of watchers.
    pub(crate) watchers: (u64, u64),
    /// Maximum time that a watcher sleeps after each notice.
    pub(crate) naps: Duration,
    /// A node whose first start is delayed by 1 to 5 seconds.
    pub(crate) late_node: Option<NodeId>,
}

/// The values that a seed selects within the bounds of a [`ProcessTree`].
pub(super) struct Shape {
    pub(super) players: u64,
    watchers: u64,
    /// The start delay of the late node.
    delay: Duration,
}

fn child(role: &str, index: u64) -> Label {
    format!("{role}{index}").into()
}

impl ProcessTree {
    pub(super) fn shape(self, seed: u64) -> Shape {
        let mut draw = Draw::new(seed, "tree");
        // A fixed count consumes no random number.
        let mut count = |(min, max)| {
            if min == max {
                min
            } else {
                draw.between(min, max)
            }
        };
        Shape {
            players: count(self.players),
            watchers: count(self.watchers),
            delay: draw.time(Duration::from_secs(1), Duration::from_secs(5)),
        }
    }

    /// Opens the registry of a node, then starts the groups `players` and `watchers` under
    /// the top supervisor.
    pub(crate) async fn grow(
        self,
        node: &Node<SimRuntime>,
        plan: &Plan,
        open: Open,
    ) -> Result<(), String> {
        let (seed, runtime) = (plan.seed, node.runtime());
        let (id, shape) = (runtime.node(), self.shape(seed));
        if self.late_node == Some(id) && runtime.incarnation() == Incarnation(1) {
            runtime.sleep(shape.delay).await;
        }
        let setup = Setup::of(seed, plan.topology.nodes);
        let Opened { registry, children } = open.registry(node, &setup).await?;
        open_scopes(&registry).await.map_err(|e| e.to_string())?;
        let spec = || one_for_one(10_000);
        let mut players = spec();
        for index in 0..shape.players {
            let (registry, owner_only) = (registry.clone(), setup.owner_only);
            let body = move |context| play(context, registry.clone(), index, owner_only);
            let spec = ChildSpec::worker(child("player", index), body);
            players = players.child(spec.restart(Restart::Permanent));
        }
        let mut watchers = spec();
        for index in 0..shape.watchers {
            let registry = registry.clone();
            let (scope, asked, naps) = self.drawn(seed, index);
            let body =
                move |context| watch(context, registry.clone(), scope.into(), asked.clone(), naps);
            let spec = ChildSpec::worker(child("watcher", index), body);
            watchers = watchers.child(spec.restart(Restart::Permanent));
        }
        let first = children.into_iter().fold(spec(), SupervisorSpec::child);
        let top = first
            .child(ChildSpec::supervisor("watchers", watchers))
            .child(ChildSpec::supervisor("players", players));
        runtime.shared_state::<Fixture>().open(id, registry);
        start_top(node, top).await.map_err(|e| e.to_string())
    }

    /// Generates a watcher's scope, filter and sleep time.
    fn drawn(self, seed: u64, watcher: u64) -> (&'static str, Asked, Duration) {
        let mut draw = Draw::new(seed, &format!("watcher{watcher}"));
        let scope = draw.one_of(&[SERVICES, SERVICES, GROUPS, TEST]);
        let mut asked = query::drawn(draw.between(0, 1_000), &[]);
        asked.limit = None;
        let naps = if draw.chance(0.5) {
            draw.time(Duration::ZERO, self.naps)
        } else {
            Duration::ZERO
        };
        (scope, asked, naps)
    }
}

/// Executes a plan operation. Most actions are sent to one client. `race` makes all clients
/// of a node register the same name at once, and `rush` does so on all nodes. `kill` kills
/// one client and `fell` all of them. `switch` changes the backend, and `ail` and `heal`
/// set its health.
pub(crate) async fn perform(world: &World, operation: &Operation, players: u64) {
    let fixture = world.shared_state::<Fixture>();
    let (node, value) = (operation.node, operation.value);
    let command = |action| Command { action, value };
    let everywhere = world.plan().topology.ids();
    let race = |node| {
        for player in 0..players {
            fixture.send(node, player, command(Action::Claim));
        }
    };
    if &*operation.action == "race" {
        race(node);
    } else if &*operation.action == "rush" {
        everywhere.for_each(race);
    } else if let Some(action) = Action::parse(&operation.action) {
        fixture.send(node, command(action).player(players), command(action));
    } else if &*operation.action == "kill" {
        let player = command(Action::Quit).player(players);
        tree::kill(world, node, "players", &child("player", player)).await;
    } else if &*operation.action == "fell" {
        fell(world, node).await;
    } else if &*operation.action == "switch" {
        switch(world, node, value, Duration::from_secs(1)).await;
    } else if &*operation.action == "vacate" {
        vacate(world, node).await;
    } else if &*operation.action == "ail" {
        fixture.set_unhealthy(node, true);
    } else if &*operation.action == "heal" {
        fixture.set_unhealthy(node, false);
    }
}

/// Stops all processes registered in a scope, and reopens the scope.
async fn vacate(world: &World, node: NodeId) {
    let Some(registry) = world.shared_state::<Fixture>().registry(node) else {
        return;
    };
    let cleared = registry.clear_scope(TEST, PACE * 2);
    let Some(cleared) = world.within(PACE * 20, cleared).await else {
        return;
    };
    let left = registry.scopes().iter().any(|(scope, _)| &**scope == TEST);
    if cleared.is_ok() && left {
        let detail = format!("clearing returned {cleared:?}, but scope {TEST} still exists");
        Reader::new(registry.clone()).failed("a cleared scope is gone", detail);
    }
    let opened = registry.open_scope(TEST, Keys::Unique);
    // Ignore the result, because the node may be down.
    world.within(PACE * 20, opened).await;
}

/// Kills the clients' supervisor, which terminates all of them.
async fn fell(world: &World, node: NodeId) {
    let Some(leader) = top_supervisor(world, node) else {
        return;
    };
    if let Ok(group) = leader.which_child("players").await
        && let (Some(process), Some(node)) = (group.process, world.node(node))
    {
        node.kill(process);
    }
}

/// Switches a node to one of its recorded backends, or to a local one if it has none.
pub(super) async fn switch(world: &World, node: NodeId, value: u64, limit: Duration) {
    let Some(registry) = world.shared_state::<Fixture>().registry(node) else {
        return;
    };
    let mut setup = Setup::of(world.plan().seed, world.plan().topology.nodes);
    setup.partitions = 1 + value as usize % 5;
    let offered = world.shared_state::<Fixture>().offered(node, value);
    let backend =
        offered.unwrap_or_else(|| BackendSpec::new(move |node, host| setup.backend(node, host)));
    let options = SwitchOptions::within(limit)
        .giving_up_remote_entries()
        .giving_up_taken_names();
    let switched = registry.switch_to(backend, options).await;
    let reader = Reader::new(registry);
    let over_a_store = world.shared_state::<Fixture>().shared_kind(node) == Some(OVER_A_STORE);
    match switched {
        Ok(_) => reader.look_at_all(&[]),
        // Expected if the node is paused or down.
        Err(SwitchError::Driver { .. } | SwitchError::NoSupervisor | SwitchError::Busy { .. }) => {}
        // Expected if the store is unreachable.
        Err(
            SwitchError::NotReady { .. }
            | SwitchError::Underway { .. }
            | SwitchError::Import(
                RegistryError::Unavailable { .. } | RegistryError::DeadlineExceeded { .. },
            ),
        ) if over_a_store => {}
        Err(error) => reader.failed("a switch that may happen does", error),
    }
}
