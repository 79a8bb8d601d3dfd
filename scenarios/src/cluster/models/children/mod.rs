//! Checks cluster children against a model: their nodes, states, restarts and messages.

mod herd;
mod model;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use steadfast::System;
use steadfast::cluster::{ChildError, ChildLocation, ChildType, Cluster, Rejection, RemoteError};
use steadfast::process::Context;
use steadfast::registry::RegistryKey as Key;
use steadfast::runtime::NodeId;
use steadfast_sim::{Scenario, World};

use self::model::{CELLS, Model, SINGLETON, child_type, place};
use super::cell::{Command, SCOPE, Starts, cell, mix};
use super::systems::{SharedStore, stop_orderly};
use crate::common::model::{
    Checked, Host, NODES, Workload, builder, checkers_without_membership, expect_emitted,
    expect_eq, expect_matches, expect_within, ms, promptly,
};
use crate::common::{Mutex, Rng, actions};

actions! {
    enum Action {
        Start = "start" * 2,
        Stop = "stop",
        Recreate = "recreate",
        Set = "set",
        Return = "return",
        Restart = "restart",
        Move = "move",
        Stream = "stream",
        Fail = "fail",
        Drain = "drain",
        Undrain = "undrain",
        ToggleNode = "node",
        Isolate = "isolate",
        Herd = "herd",
        InvalidRequest = "invalid",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.nodes(3).operations(20);

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

const LIMIT: Duration = ms(2_000);
/// The delays before consecutive restarts, in milliseconds, after which a child is given up.
const BACKOFFS: [u64; 3] = [100, 300, 500];
const PERIOD: Duration = ms(1_000);
/// The time within which children are rebalanced and restart counts are reset.
const SETTLED: Duration = ms(1_300);
/// The time within which a node becomes isolated, or ends its isolation.
const ISOLATION: Duration = ms(12_000);
const ISOLATED: &str = "reported this node hands over its children";

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "cluster children are started, moved and failed while nodes stop and are \
        drained; their nodes and states match a model";
    builder("cluster_model", description, WORKLOAD, run)
        .checkers(checkers_without_membership)
        .build()
}

struct Client {
    world: World,
    store: SharedStore,
    nodes: BTreeMap<NodeId, (Host, System)>,
    starts: Arc<Mutex<Starts>>,
    /// Whether the nodes have a registry.
    has_names: bool,
    model: Model,
}

impl Client {
    async fn start_node(&mut self, id: NodeId) -> Checked {
        let rate = if self.model.rebalances { 500 } else { 0 };
        let cells = ChildType::new(CELLS, cell).rebalance(rate);
        let builder = self.store.builder(id);
        let mut builder = builder.configure(|config| config.session_ttl = ms(1_000));
        for child_type in [cells, ChildType::singleton(SINGLETON, cell)] {
            let child_type = child_type.placement(place).intensity(3, PERIOD);
            builder = builder.child_type(child_type.backoff(ms(BACKOFFS[0]), ms(BACKOFFS[2])));
        }
        if self.has_names {
            builder = builder.names(SCOPE).replicated_names();
        }
        builder = builder.child_type(herd::child_type(&self.world));
        let host = Host::new(&self.world, id)?;
        let system = builder.start_on(&host.node).await?;
        self.nodes.insert(id, (host, system));
        self.model.running.insert(id);
        Ok(())
    }

    /// Stops a node unless it is the last, or starts it.
    async fn toggle_node(&mut self, id: NodeId) -> Checked {
        if !self.nodes.contains_key(&id) {
            self.start_node(id).await?;
        } else if self.nodes.len() > 1
            && let Some((_, system)) = self.nodes.remove(&id)
        {
            let stop = promptly(&self.world, "a stop", ms(1_000), stop_orderly(&system));
            stop.await??;
            self.model.running.remove(&id);
        }
        self.model.rebalance();
        Ok(())
    }

    async fn start(&mut self, cluster: &Cluster, name: &'static str, state: u64) -> Checked {
        let started = cluster.start_child(child_type(name), name, LIMIT, state);
        let mut expected = Err(ChildError::AlreadyStarted(Key::new(child_type(name), name)));
        if !self.model.cells.contains_key(name) {
            self.model.start(name, state, None);
            expected = Ok(());
        }
        expect_eq!("the start of a child", started.await, expected)
    }

    async fn stop(&mut self, cluster: &Cluster, name: &'static str) -> Checked {
        cluster.stop_child(child_type(name), name, LIMIT).await?;
        self.model.cells.remove(name);
        if name == SINGLETON {
            self.model.start(name, 0, None);
            return Ok(());
        }
        let found = cluster.find_child(CELLS, name, LIMIT).await;
        expect_eq!("a child that is stopped", found, Ok(None))
    }

    /// Moves a child to `node`, or else restarts it.
    async fn restart(
        &mut self,
        cluster: &Cluster,
        name: &'static str,
        node: Option<NodeId>,
    ) -> Checked {
        let scope = child_type(name);
        let restarted = match node {
            Some(node) => cluster.move_child(scope, name, node, LIMIT).await,
            None => cluster.restart_child(scope, name, LIMIT).await,
        };
        let unavailable = node.filter(|node| !self.model.available().contains(node));
        let expected = match (self.model.cells.get(name), unavailable) {
            (None, _) => Err(ChildError::NotFound(Key::new(scope, name))),
            (Some(_), Some(node)) => Err(ChildError::UnavailableNode(node)),
            (Some(cell), None) => {
                self.model.start(name, cell.state, node);
                Ok(())
            }
        };
        expect_eq!("the restart of a child", restarted, expected)
    }

    /// Sends numbers to a child, which may move meanwhile and must get all of them in order.
    async fn stream(&mut self, cluster: &Cluster, name: &'static str, rng: &mut Rng) -> Checked {
        let address = cluster.address(child_type(name), name);
        let (count, len) = rng.one_of(&[(1, 0), (200, 0), (20, 20_000)]);
        let node = rng.chance(0.5).then(|| rng.one_of(&self.model.available()));
        let casts = rng.chance(0.7);
        let send = async {
            for number in 0..count {
                let command = Command::Mix(number, vec![0; len]);
                if casts {
                    address.cast(LIMIT, command).await?;
                } else {
                    address.send(LIMIT, command).await?;
                }
            }
            address.call(LIMIT, Command::Read).await
        };
        let moved = async {
            match node {
                Some(node) => self.restart(cluster, name, Some(node)).await,
                None => Ok(()),
            }
        };
        let (read, moved) = futures_util::future::join(send, moved).await;
        moved?;
        // A move can return before the new instance has run.
        self.world.sleep(ms(1)).await;
        let cell = self.model.cells.get_mut(name).ok_or("no such child")?;
        let states = (0..count).scan(cell.state, |state, number| {
            Some(std::mem::replace(state, mix(*state, number)))
        });
        let mut states = Vec::from_iter(states);
        cell.state = (0..count).fold(cell.state, mix);
        states.push(cell.state);
        expect_eq!("messages arrive in order", read, Ok(cell.state))?;
        // The child may have moved after any of the messages.
        let start = self.starts.lock().get(name).map(|starts| starts[0]);
        if let Some(start) = start.filter(|start| states.contains(&start.state))
            && let Some(expected) = self.model.starts.get_mut(name)
        {
            cell.stored = start.state;
            expected[0].state = start.state;
        }
        Ok(())
    }

    /// Fails a child several times in a row, possibly until it is given up.
    async fn fail(&mut self, cluster: &Cluster, name: &'static str, rng: &mut Rng) -> Checked {
        let address = cluster.address(child_type(name), name);
        let failures = rng.between(1, 4) as usize;
        for number in 0..failures {
            address.call(LIMIT, Command::Fail).await?;
            let failed_at = self.world.time();
            let is_given_up = number == BACKOFFS.len();
            if is_given_up {
                self.model.place_again(name);
            }
            self.model.record_start(name, true);
            let delay = BACKOFFS.get(number).map_or(PERIOD, |millis| ms(*millis));
            if is_given_up {
                self.world.sleep(ms(50)).await;
                expect_matches!(
                    "a call of a child that is given up",
                    address.call(LIMIT, Command::Read).await,
                    Err(RemoteError::NotDelivered(Rejection::GivenUp(_)))
                )?;
            }
            let has_restarted = || *self.starts.lock() == self.model.starts;
            self.world.until(LIMIT, has_restarted).await;
            let waited = self.world.time() - failed_at;
            let shortest = if is_given_up { delay } else { delay * 3 / 4 };
            let expected = shortest - ms(20)..delay + ms(30);
            expect_within("the delay of a restart", waited, expected)?;
        }
        Ok(())
    }

    async fn drain(&mut self, cluster: &Cluster, node: NodeId) -> Checked {
        let has_children = self.model.cells.values().any(|cell| cell.node == node);
        self.model.drained.insert(node);
        let drained = cluster.drain(node, LIMIT).await;
        self.model.rebalance();
        if has_children && self.model.available().contains(&node) {
            expect_matches!("a drain", drained, Err(ChildError::NoOtherNode(_)))
        } else {
            expect_eq!("a drain", drained, Ok(()))
        }
    }

    /// Cuts a node off from the others, though not from the store, and heals the cut.
    async fn isolate(&mut self, node: NodeId) -> Checked {
        let (own, _) = &self.nodes[&node];
        let others = self.nodes.values().filter(|(host, _)| host.id != node);
        others.for_each(|(host, _)| own.cut(host));
        // Drained nodes yield to the only other one.
        let keeps_children = self.model.available() == [node];
        self.model.isolated = (!keeps_children).then_some(node);
        self.model.rebalance();
        self.world.sleep(ISOLATION).await;
        let isolated = if keeps_children { 2 } else { 1 };
        expect_emitted(&self.world, isolated, ISOLATED);
        self.compare_starts()?;
        self.nodes.values().for_each(|(host, _)| host.heal());
        self.model.isolated = None;
        self.model.rebalance();
        self.world.sleep(ISOLATION).await;
        expect_emitted(&self.world, 0, ISOLATED);
        Ok(())
    }

    fn compare_starts(&mut self) -> Checked {
        let starts = std::mem::take(&mut *self.starts.lock());
        let expected = std::mem::take(&mut self.model.starts);
        expect_eq!("children start as they are placed", starts, expected)
    }

    /// Compares the view of every node, and the state of every child as `cluster` reads it.
    async fn compare(&mut self, cluster: &Cluster) -> Checked {
        self.compare_starts()?;
        let cells = &self.model.cells;
        for (_, system) in self.nodes.values() {
            let children = system.cluster()?.children().into_iter();
            let children = children.map(|child| (child.name.to_string(), child.location));
            let expected = cells.iter();
            let expected =
                expected.map(|(name, cell)| ((*name).to_owned(), ChildLocation::Node(cell.node)));
            expect_eq!(
                "a node's view of the children",
                Vec::from_iter(children),
                expected.collect()
            )?;
            let drained = Vec::from_iter(self.model.drained.iter().copied());
            expect_eq!("the drained nodes", system.cluster()?.drained(), drained)?;
            for (name, cell) in cells.iter().filter(|_| self.has_names) {
                let holder = system.registry()?.whereis(SCOPE, name)?;
                let node = holder.map(|process| process.node);
                expect_eq!("the holder of a child's name", node, Some(cell.node))?;
            }
        }
        for (name, cell) in cells {
            let address = cluster.address(child_type(name), *name);
            let read = address.call(ms(100), Command::Read).await;
            expect_eq!("the state of a child", read, Ok(cell.state))?;
        }
        Ok(())
    }

    fn any_cluster(&self, rng: &mut Rng) -> Checked<Cluster> {
        let node = rng.one_of(&Vec::from_iter(self.nodes.keys()));
        Ok(self.nodes[node].1.cluster()?.clone())
    }

    async fn perform(&mut self, action: Action, rng: &mut Rng) -> Checked {
        let cluster = self.any_cluster(rng)?;
        let name = rng.one_of(&[NAMES.as_slice(), &[SINGLETON]].concat());
        let existing = rng.one_of(&Vec::from_iter(self.model.cells.keys().copied()));
        let node = rng.one_of(&NODES);
        // With so few states, a child often returns to its stored or its default one.
        let state = rng.between(0, 2);
        self.world.note(format!("with {name}, {existing}, {node}"));
        match action {
            Action::Start => self.start(&cluster, name, state).await,
            Action::Stop => self.stop(&cluster, name).await,
            Action::Return | Action::Recreate if existing == SINGLETON => Ok(()),
            Action::Recreate => {
                // The old instance may still be stopping, and must not affect the new record.
                self.stop(&cluster, existing).await?;
                self.start(&self.any_cluster(rng)?, existing, state).await
            }
            Action::Set => {
                let cell = self.model.cells.get_mut(existing).ok_or("no such child")?;
                cell.state = state;
                let address = cluster.address(child_type(existing), existing);
                Ok(address.send(LIMIT, Command::Set(state)).await?)
            }
            Action::Return => {
                self.model.cells.remove(existing);
                let address = cluster.address(CELLS, existing);
                Ok(address.call(LIMIT, Command::Return).await.map(drop)?)
            }
            Action::Restart => self.restart(&cluster, name, None).await,
            Action::Move => self.restart(&cluster, name, Some(node)).await,
            Action::Stream => self.stream(&cluster, existing, rng).await,
            Action::Fail => self.fail(&cluster, existing, rng).await,
            Action::Drain => self.drain(&cluster, node).await,
            Action::Undrain => {
                self.model.drained.remove(&node);
                self.model.rebalance();
                Ok(cluster.undrain(node, LIMIT).await?)
            }
            Action::Herd => self.herd(&cluster, rng).await,
            Action::InvalidRequest => invalid_requests(&cluster, existing).await,
            Action::ToggleNode => self.toggle_node(node).await,
            // An isolation takes as long as all other operations together, so a run has at most one.
            Action::Isolate if self.nodes.len() < 3 || self.world.time() > ISOLATION * 2 => Ok(()),
            Action::Isolate => self.isolate(node).await,
        }
    }
}

/// Makes requests that must fail, and change no child.
async fn invalid_requests(cluster: &Cluster, existing: &str) -> Checked {
    let unknown = |name: &str| Err(ChildError::UnknownType(name.into()));
    let started = cluster.start_child("unknown", "a", LIMIT, 0_u64).await;
    expect_eq!("the start of an unknown type", started, unknown("unknown"))?;
    let nested = format!("{}/{existing}", child_type(existing));
    let stopped = cluster.stop_child(&nested, "", LIMIT).await;
    expect_eq!("the stop of an invalid type", stopped, unknown(&nested))?;
    let of_other_type = cluster.start_child(CELLS, "new", LIMIT, 0_u8).await;
    let without_name = cluster.start_child(CELLS, "", LIMIT, 0_u64).await;
    for started in [of_other_type, without_name] {
        expect_matches!("an invalid start", started, Err(ChildError::Invalid(_)))?;
    }
    Ok(())
}

async fn run(world: World, context: Context) -> Checked {
    let mut rng = Rng::new(world.plan().seed, "cluster");
    let mut client = Client {
        store: SharedStore::start(&context)?,
        nodes: BTreeMap::new(),
        starts: world.shared_state(),
        has_names: Rng::new(world.plan().seed, "names").chance(0.3),
        model: Model {
            rebalances: rng.chance(0.7),
            ..Model::default()
        },
        world: world.clone(),
    };
    for id in NODES {
        client.start_node(id).await?;
        if id == NODES[0] {
            client.model.start(SINGLETON, 0, None);
        }
        // The nodes' periodic checks get different phases.
        world.sleep(ms(rng.between(100, 1_100))).await;
    }
    world.sleep(SETTLED).await;
    client.compare_starts()?;
    for (action, mut rng) in WORKLOAD.steps(&world) {
        client.perform(action, &mut rng).await?;
        world.sleep(SETTLED).await;
        client.compare(&client.any_cluster(&mut rng)?).await?;
    }
    Ok(())
}
