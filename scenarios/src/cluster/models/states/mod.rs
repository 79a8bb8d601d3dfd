//! Checks the stored states of cluster actors against a `model`, while two nodes change between
//! `releases` and adopt a `database`.

mod model;
mod releases;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, try_join_all};
use steadfast::__private::system::delete_state;
use steadfast::System;
use steadfast::actor::ActorError;
use steadfast::cluster::{ChildError, ChildLocation, ReceiverError, Rejection};
use steadfast::process::Context;
use steadfast::registry::RegistryKey as Key;
use steadfast::runtime::NodeId;
use steadfast::store::{KeyRange, Read};
use steadfast_sim::{Scenario, World};

use self::model::{Adoption, Model, Place};
use self::releases::{Busy, Command, NAME, Release};
use super::sample::{Rounded, Sample};
use super::systems::{state_key, stop_orderly};
use crate::common::model::database::{Connection, Database, SaveFault};
use crate::common::model::{
    Checked, Host, Link, Workload, builder, expect_emitted, expect_eq, expect_matches, ms, promptly,
};
use crate::common::{Rng, actions};

actions! {
    enum Action {
        Call = "call" * 4,
        CallMany = "call_many",
        Unstorable = "unstorable",
        BadRow = "bad_row",
        Leftover = "leftover",
        Passivate = "passivate",
        Move = "move",
        Delete = "delete",
        Check = "check" * 2,
        Convert = "convert",
        Deploy = "deploy" * 2,
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.nodes(2).operations(25);

/// Keys that are prefixes of each other, and the last one in byte order.
const KEYS: [&str; 4] = ["a", "a/b", "ab", "\u{10ffff}"];
const IDS: [NodeId; 2] = [NodeId(1), NodeId(2)];
const LIMIT: Duration = ms(8_000);
/// The time for which a checkpoint is retried.
const SAVE_LIMIT: Duration = ms(10_000);
/// The time within which restarts end and all views are current.
const SETTLED: Duration = ms(150);
const STATE_LEN_MAX: usize = 128 << 10;
/// The first byte of a value that is moving to the database, and of one in a future format.
const MOVING: u8 = 0;
const FUTURE_FORMAT: u8 = 99;

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "actors' states are stored, checked, converted and deleted across releases \
        and in a database; their values and layouts match a model";
    builder("actor_state_model", description, WORKLOAD, run).build()
}

struct Client {
    world: World,
    link: Link,
    database: Arc<Database>,
    busy: Busy,
    /// The nodes, in the order of [`IDS`].
    systems: Vec<System>,
    model: Model,
}

impl Client {
    fn has_database(&self, index: usize) -> bool {
        self.model.adoption >= [Adoption::FirstNode, Adoption::All][index]
    }

    async fn start_node(&self, index: usize) -> Checked<System> {
        let store = self.link.client();
        let builder = System::builder().store_from(move |_| store.clone());
        let database = self.has_database(index).then_some(Connection);
        let builder = self.model.release.add_to(builder, database, &self.busy);
        let host = Host::new(&self.world, IDS[index])?.with_fault_points(&self.world);
        let builder = builder.id(IDS[index].0).nodes(1..=2);
        let system = builder.start_on(&host.node).await?;
        self.world.sleep(SETTLED).await;
        Ok(system)
    }

    /// Starts the node that may lack the database first, so that no state moves early.
    async fn start_nodes(&mut self) -> Checked {
        let second = self.start_node(1).await?;
        self.systems = vec![self.start_node(0).await?, second];
        Ok(())
    }

    async fn passivate(&mut self, key: &str) -> Checked {
        self.model.passivate(key);
        let cluster = self.systems[0].cluster()?;
        Ok(cluster.stop_child(NAME, key, LIMIT).await?)
    }

    /// Restarts both nodes with a random release, or gives the database to the last one.
    async fn deploy(&mut self, rng: &mut Rng) -> Checked {
        if self.model.adoption == Adoption::FirstNode && rng.chance(0.6) {
            // The actors of the first node keep their states in the store.
            for child in self.systems[0].cluster()?.children() {
                if child.location == ChildLocation::Node(IDS[1]) {
                    self.passivate(&child.name).await?;
                }
            }
            stop_orderly(&self.systems[1]).await?;
            self.model.adoption = Adoption::All;
            self.systems[1] = self.start_node(1).await?;
            return Ok(());
        }
        let release = rng.one_of(&Release::ALL);
        for key in Vec::from_iter(self.model.active.keys().cloned()) {
            self.model.hand_over(&key);
            let is_readable = self.model.is_readable(&key, release);
            // With a database on both nodes, the state would move only if its actor does.
            if !is_readable || self.model.adoption == Adoption::All || rng.chance(0.5) {
                self.passivate(&key).await?;
            }
        }
        for system in &self.systems {
            stop_orderly(system).await?;
        }
        let adoption = rng.one_of(&[Adoption::None, Adoption::FirstNode, Adoption::All]);
        self.model.adoption = self.model.adoption.max(adoption);
        self.model.release = release;
        self.world.note(format!(
            "deploy {release:?}, database on {:?}",
            self.model.adoption
        ));
        for key in Vec::from_iter(self.model.active.keys().cloned()) {
            self.model.start(&key);
        }
        self.start_nodes().await
    }

    /// Sends commands concurrently, each from a random node, and compares their replies.
    async fn call_all(&mut self, commands: Vec<(String, Command)>, rng: &mut Rng) -> Checked {
        let mut calls = Vec::new();
        for (key, command) in commands {
            self.world.note(format!("call {key}: {command:?}"));
            let expected = self.model.handle(&key, &command);
            let system = &self.systems[rng.one_of(&[0, 1])];
            let release = self.model.release;
            calls.push(async move {
                let reply = release.call(system, &key, LIMIT, command).await?;
                match expected {
                    Some(sample) => expect_eq!("a reply", reply, Ok(sample)),
                    None => expect_failed(&reply),
                }
            });
        }
        try_join_all(calls).await.map(drop)
    }

    async fn call(&mut self, key: &str, command: Command, rng: &mut Rng) -> Checked {
        self.call_all(vec![(key.into(), command)], rng).await
    }

    fn random_command(&self, key: &str, rng: &mut Rng) -> Command {
        let sample = match self.model.stored.get(key) {
            Some(stored) if rng.chance(0.2) => stored.sample.clone(),
            Some(stored) if rng.chance(0.5) => stored.sample.similar(rng),
            _ => Sample::generate(rng),
        };
        match rng.between(0, 9) {
            0 => Command::Read,
            1 => Command::Delete,
            2 => Command::Fail,
            3..=5 => Command::Set(sample),
            _ => Command::Checkpoint(sample),
        }
    }

    /// Sends random commands, while the store and the database fail in ways that retries hide.
    async fn call_with_faults(&mut self, mut keys: Vec<String>, rng: &mut Rng) -> Checked {
        use SaveFault::{Late, Panic, Partial, Rejected, Repeated, Slow};
        keys.retain(|key| self.model.is_readable(key, self.model.release));
        let faults = (0..rng.between(0, 3))
            .map(|_| rng.one_of(&[Rejected, Panic, Partial, Late, Repeated, Slow]));
        self.database.table().faults = faults.collect();
        self.link.conditions.lock().faults = rng.one_of(&[0, 3]);
        let commands = keys
            .iter()
            .map(|key| (key.clone(), self.random_command(key, rng)));
        self.call_all(commands.collect(), rng).await?;
        self.database.table().faults.clear();
        self.link.conditions.lock().faults = 0;
        while self.link.deliver_late().await {}
        // A view may have lost its watch.
        self.world.sleep(ms(500)).await;
        Ok(())
    }

    async fn expect_refusal(&self, key: &str, rng: &mut Rng) -> Checked {
        let system = &self.systems[rng.one_of(&[0, 1])];
        expect_matches!(
            "a call of an actor whose state is unreadable",
            self.model
                .release
                .call(system, key, ms(500), Command::Read)
                .await?,
            Err(ActorError::NotDelivered(Rejection::CannotStart(..)))
        )?;
        let warning = format!("reported the cluster child {NAME}:");
        expect_emitted(&self.world, IDS.len(), &warning);
        Ok(())
    }

    /// Calls an actor whose state no node can read, and then removes the actor or its state.
    async fn call_unreadable(&mut self, key: &str, rng: &mut Rng) -> Checked {
        self.model.load(key);
        self.expect_refusal(key, rng).await?;
        if rng.chance(0.5) {
            return self.passivate(key).await;
        }
        // A pending actor starts again after a repair, as an active one does.
        self.model.start(key);
        self.delete(key, rng).await
    }

    /// Deletes a state as an operator does, possibly while its actor is in a handler.
    async fn delete(&mut self, key: &str, rng: &mut Rng) -> Checked {
        let is_active = self.model.active.contains_key(key);
        let is_busy =
            is_active && self.model.is_readable(key, self.model.release) && rng.chance(0.5);
        let system = &self.systems[rng.one_of(&[0, 1])];
        let hang = async {
            if !is_busy {
                return Ok(());
            }
            let reply = self.model.release.call(system, key, LIMIT, Command::Hang);
            expect_matches!(
                "a call of a killed actor",
                reply.await?,
                Err(ActorError::Failed(_))
            )
        };
        let delete = async {
            self.world.sleep(ms(20)).await;
            delete_state(system.cluster()?, &Key::new(NAME, key), LIMIT).await?;
            expect_eq!("the instance has exited", Arc::strong_count(&self.busy), 1)
        };
        let (hung, deleted) =
            promptly(&self.world, "a deletion", ms(500), join(hang, delete)).await?;
        hung.and(deleted)?;
        self.model.stored.remove(key);
        if is_active {
            self.model.start(key);
        }
        if rng.chance(0.5) {
            self.call(key, Command::Read, rng).await?;
        }
        Ok(())
    }

    /// Stores a state that is almost too large, or tries to store one that could not be loaded.
    async fn unstorable(&mut self, key: &str, rng: &mut Rng) -> Checked {
        self.call(key, Command::Checkpoint(Sample::Unit), rng)
            .await?;
        let sample = match rng.between(0, 2) {
            0 => {
                for len in [
                    STATE_LEN_MAX * 79 / 100,
                    STATE_LEN_MAX * 81 / 100,
                    STATE_LEN_MAX - 9,
                ] {
                    self.call(key, Command::Checkpoint(Sample::text(len)), rng)
                        .await?;
                    let is_first = len == STATE_LEN_MAX * 81 / 100;
                    let report = "reported the state of the actor";
                    expect_emitted(&self.world, is_first.into(), report);
                }
                return self.call(key, Command::Checkpoint(Sample::Unit), rng).await;
            }
            1 => Sample::text(STATE_LEN_MAX),
            _ => Sample::Rounded(Rounded(1)),
        };
        // A message from another node would be rounded on its way.
        let child = self.systems[0]
            .cluster()?
            .find_child(NAME, key, LIMIT)
            .await?;
        let index = child.is_some_and(|child| child.location == ChildLocation::Node(IDS[1]));
        let system = &self.systems[usize::from(index)];
        self.model.handle(key, &Command::Fail);
        let call = self
            .model
            .release
            .call(system, key, LIMIT, Command::Checkpoint(sample));
        expect_failed(&call.await?)?;
        self.call(key, Command::Read, rng).await
    }

    /// Saves a row that the database always rejects, which must fail only its own actor.
    async fn bad_row(&mut self, key: &str, rng: &mut Rng) -> Checked {
        // This moves each state to the database.
        let keys = [key, "0", "1", "2"].map(String::from);
        for key in &keys {
            self.delete(key, rng).await?;
        }
        self.call_all(keys.clone().map(|key| (key, Command::Read)).into(), rng)
            .await?;
        self.database.table().bad_row = Some((key.into(), 0));
        self.model.handle(key, &Command::Fail);
        let (world, system, release) = (
            self.world.clone(),
            self.systems[0].clone(),
            self.model.release,
        );
        let command = Command::Checkpoint(Sample::Unit);
        let bad = release.call(&system, key, SAVE_LIMIT + ms(500), command.clone());
        let others = keys[1..].iter().map(|key| (key.clone(), command.clone()));
        let calls = self.call_all(others.collect(), rng);
        let others = promptly(&world, "another row", ms(100), calls);
        let began_at = world.time();
        let (bad, others) = join(bad, others).await;
        others??;
        expect_failed(&bad?)?;
        expect_matches!("the retries of a save", world.time() - began_at, waited if *waited >= SAVE_LIMIT)?;
        let attempts = self.database.table().bad_row.take();
        expect_matches!("the retries of a save", attempts, Some((_, 20..200)))
    }

    async fn value(&self, key: &str) -> Checked<Option<Vec<u8>>> {
        let entry = self.link.store.get(key).await?;
        Ok(entry.map(|entry| entry.value.to_vec()))
    }

    /// Stores a sample with a new instance, which then stops. Returns the stored bytes.
    async fn store(&mut self, key: &str, sample: Sample, rng: &mut Rng) -> Checked<Vec<u8>> {
        self.passivate(key).await?;
        self.call(key, Command::Checkpoint(sample), rng).await?;
        self.passivate(key).await?;
        let value = self.value(&state_key(NAME, key)).await?;
        let row = self.database.table().rows.get(key).cloned();
        let state = row.and_then(|row| row.state).or(value);
        Ok(state.ok_or("a checkpoint is not stored")?)
    }

    /// Activates an actor whose move to the database was interrupted after any of its steps, or for
    /// which release 0.1.3 has left an older state in the store. The first load may fail.
    async fn resume_move(&mut self, key: &str, rng: &mut Rng) -> Checked {
        let old = self.store(key, Sample::Unit, rng).await?;
        let new = self.store(key, Sample::Char('n'), rng).await?;
        let (left, row) = match rng.between(0, 3) {
            0 => (prefixed(MOVING, &new), None),
            1 => (prefixed(MOVING, &old), Some(new)),
            2 => (vec![MOVING], Some(new)),
            _ => (old, Some(new)),
        };
        self.link
            .store
            .put(state_key(NAME, key), left.clone())
            .await?;
        {
            let table = &mut *self.database.table();
            table.rows.get_mut(key).ok_or("a row is missing")?.state = row;
            table.failing_reads = rng.one_of(&[0, 1]);
        }
        self.call(key, Command::Read, rng).await?;
        let superseded = (left[0] != MOVING).then_some(left);
        let report = "reported an actor has a state both";
        expect_emitted(&self.world, superseded.is_some().into(), report);
        let copy = format!("steadfast-superseded/{NAME}/{key}");
        expect_eq!(
            "a superseded state is kept",
            self.value(&copy).await?,
            superseded
        )?;
        self.link.store.delete(KeyRange::key(copy)).await?;
        Ok(())
    }

    /// Calls an actor whose value is of a later release, or moving to a database that no node has.
    async fn call_foreign(&mut self, key: &str, rng: &mut Rng) -> Checked {
        let own = self.store(key, Sample::Unit, rng).await?;
        let is_moving = self.model.adoption == Adoption::None && rng.chance(0.7);
        let foreign = prefixed(if is_moving { MOVING } else { FUTURE_FORMAT }, &own);
        self.link
            .store
            .put(state_key(NAME, key), foreign.clone())
            .await?;
        self.expect_refusal(key, rng).await?;
        self.passivate(key).await?;
        self.systems[1]
            .cluster()?
            .convert_states(NAME, LIMIT)
            .await?;
        self.model.convert();
        expect_eq!(
            "a refused state is kept",
            self.value(&state_key(NAME, key)).await?,
            Some(foreign)
        )?;
        self.link.store.put(state_key(NAME, key), own).await?;
        self.call(key, Command::Read, rng).await
    }

    async fn survey(&mut self, converts: bool, rng: &mut Rng) -> Checked {
        let index = rng.one_of(&[0, 1]);
        let cluster = self.systems[index].cluster()?;
        let unknown = cluster.check_states("unknown", LIMIT).await;
        expect_matches!(
            "a check of an unknown type",
            unknown,
            Err(ChildError::States(_))
        )?;
        if self.has_database(index) {
            self.database.table().failing_reads = 1;
            let partial = cluster.check_states(NAME, LIMIT).await;
            expect_matches!("a failed list", partial, Err(ChildError::States(_)))?;
        }
        let report = if converts {
            for key in self.model.active.keys() {
                self.database.table().forget_repetitions(key);
            }
            let report = cluster.convert_states(NAME, LIMIT).await;
            if self.model.adoption == Adoption::FirstNode && index == 0 {
                let what = "a conversion while a node lacks the database";
                return expect_matches!(what, report, Err(ChildError::States(_)));
            }
            self.model.convert();
            report
        } else {
            cluster.check_states(NAME, LIMIT).await
        };
        let mut report = report?;
        for (_, cause) in &mut report.problems {
            *cause = "".into();
        }
        let expected = self.model.report(self.has_database(index));
        expect_eq!("the report of the states", report, expected)
    }

    /// Compares the active actors, and the keys that have a state in each place.
    async fn compare(&self) -> Checked {
        let children = self.systems[0].cluster()?.children();
        let active = Vec::from_iter(children.iter().map(|child| child.name.to_string()));
        expect_eq!(
            "the active actors",
            active,
            self.model.active.keys().cloned().collect()
        )?;
        let keys_in = |place| {
            let all = self.model.stored.iter();
            let in_place = all.filter(|(_, stored)| stored.place == place);
            Vec::from_iter(in_place.map(|(key, _)| key.clone()))
        };
        let prefix = state_key(NAME, "");
        let read = Read::new(KeyRange::prefix(prefix.as_str()));
        let entries = self.link.store.read(read).await?.entries;
        let entries = entries.iter().filter(|entry| !entry.value.is_empty());
        let keys =
            entries.map(|entry| String::from_utf8_lossy(&entry.key[prefix.len()..]).into_owned());
        expect_eq!(
            "the states in the store",
            Vec::from_iter(keys),
            keys_in(Place::Store)
        )?;
        let table = self.database.table();
        let rows = table.rows.iter().filter(|(_, row)| row.state.is_some());
        let keys = Vec::from_iter(rows.map(|(key, _)| key.clone()));
        expect_eq!("the states in the database", keys, keys_in(Place::Database))
    }

    async fn perform(&mut self, action: Action, rng: &mut Rng) -> Checked {
        let key = rng.one_of(&KEYS);
        match action {
            Action::Deploy => self.deploy(rng).await,
            Action::Check => self.survey(false, rng).await,
            Action::Convert => self.survey(true, rng).await,
            Action::Delete => self.delete(key, rng).await,
            Action::Passivate => self.passivate(key).await,
            Action::CallMany => {
                // The last number exceeds a page of the store, and makes the run slow.
                let count = if rng.chance(0.02) { 70 } else { 5 };
                let keys = (0..count).map(|number: u8| number.to_string());
                self.call_with_faults(keys.collect(), rng).await
            }
            // The retries take as long as all other operations together.
            Action::BadRow
                if self.model.adoption == Adoption::All && self.world.time() < SAVE_LIMIT =>
            {
                self.bad_row(key, rng).await
            }
            _ if !self.model.is_readable(key, self.model.release) => {
                self.call_unreadable(key, rng).await
            }
            Action::Call | Action::BadRow => self.call_with_faults(vec![key.into()], rng).await,
            Action::Leftover if self.model.adoption == Adoption::All => {
                self.resume_move(key, rng).await
            }
            Action::Leftover => self.call_foreign(key, rng).await,
            Action::Unstorable => self.unstorable(key, rng).await,
            Action::Move => {
                self.call(key, Command::Read, rng).await?;
                self.model.hand_over(key);
                self.model.start(key);
                let cluster = self.systems[0].cluster()?;
                Ok(cluster
                    .move_child(NAME, key, rng.one_of(&IDS), LIMIT)
                    .await?)
            }
        }
    }
}

fn prefixed(first: u8, value: &[u8]) -> Vec<u8> {
    [&[first], value].concat()
}

#[track_caller]
fn expect_failed(reply: &Result<Sample, ActorError>) -> Checked {
    let what = "the reply of a failed handler";
    expect_matches!(
        what,
        reply,
        Err(ActorError::Failed(ReceiverError::Exited(_)))
    )
}

async fn run(world: World, context: Context) -> Checked {
    let mut rng = Rng::new(world.plan().seed, "states");
    let mut client = Client {
        link: Link::to_new_store(&context)?,
        database: world.shared_state(),
        busy: Busy::default(),
        systems: Vec::new(),
        model: Model {
            release: rng.one_of(&Release::ALL),
            adoption: rng.one_of(&[
                Adoption::None,
                Adoption::None,
                Adoption::FirstNode,
                Adoption::All,
            ]),
            stored: BTreeMap::new(),
            active: BTreeMap::new(),
        },
        world: world.clone(),
    };
    client.link.set_rates(rng, 0.3, 0.2);
    client.start_nodes().await?;
    for (action, mut rng) in WORKLOAD.steps(&world) {
        client.perform(action, &mut rng).await?;
        world.sleep(SETTLED).await;
        client.compare().await?;
    }
    for system in &client.systems {
        stop_orderly(system).await?;
    }
    Ok(())
}
