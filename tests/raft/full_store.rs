//! The application's data, coordination and the final states of children cannot crowd each other out.

use std::time::Duration;

use futures_util::future::join;
use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor};
use steadfast::coordination::{Barrier, DoubleBarrier, Election, Mutex, ReadWriteLock, Semaphore};
use steadfast::process::ProcessSpec;
use steadfast::registry::{Registration, RegistryConfig};
use steadfast::store::{KeyRange, LeaseError, Store, TransactError};
use steadfast::{System, SystemBuilder};
use steadfast_sim::{Test, TestError, World, test};

use crate::fixture::{NODES, SECOND, WATCHDOG, ensure, in_memory_if_alone};

const QUOTA: usize = 20_000;

/// The size of each reserve, according to `docs/limits.md`.
const RESERVE: usize = 4 << 20;

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Blob(String);

impl Actor for Blob {
    type Message = ();
    type Reply = usize;

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult<usize> {
        Ok(self.0.len())
    }

    async fn stop(&mut self, _: &mut ActorContext<Self>) -> ActorResult {
        // A repetitive state would be compressed.
        let next = |random: &u32| Some(random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223));
        let random = std::iter::successors(Some(1), next).take(100_000);
        self.0 = random
            .map(|random| char::from((random >> 25) as u8))
            .collect();
        Ok(())
    }
}

impl ClusterActor for Blob {
    const NAME: &str = "blob";
}

fn small_store(builder: SystemBuilder) -> SystemBuilder {
    let registry: RegistryConfig =
        toml::from_str("backend.kind = 'consistent'").expect("the TOML is valid");
    let builder = builder.store().registry(registry).names("jobs");
    builder.configure(|config| config.quota_bytes = Some(QUOTA))
}

#[track_caller]
fn one_run(name: &'static str, nodes: u32) -> Test {
    let test = test(name)
        .no_faults()
        .seeds(0..1)
        .nodes(nodes)
        .watchdog(WATCHDOG);
    let test = test.duration(SECOND * 60).end_early();
    test.shrink(Duration::ZERO)
}

/// Returns the system of the first node, once the application has used the whole quota.
async fn filled(world: &World) -> Result<System, TestError> {
    let system = world.system(NODES[0]).await;
    // A Raft leader proposes its quota in the background.
    world.sleep(SECOND).await;
    fill(system.store()?).await?;
    Ok(system)
}

async fn fill(store: &Store) -> Result<(), TestError> {
    let mut len = 0;
    for step in [4_096, 256, 16, 1] {
        loop {
            match store.put("cache", vec![0; len + step]).await {
                Ok(_) => len += step,
                Err(TransactError::Full { .. }) => break,
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(())
}

async fn stored_bytes(system: &System) -> Result<usize, TestError> {
    let bytes = system.status().await.store.and_then(|store| store.bytes);
    Ok(bytes.ok_or("the size is unknown")? as usize)
}

async fn coordinate(world: World) -> Result<(), TestError> {
    let system = filled(&world).await?;
    let session = system.session().await?;
    Mutex::new(&session, "a")
        .lock(SECOND)
        .await?
        .release()
        .await?;
    let _read = ReadWriteLock::new(&session, "b").read(SECOND).await?;
    let _permit = Semaphore::new(&session, "c", 2).acquire(1, SECOND).await?;
    let _leadership = Election::new(&session, "d").campaign("n1", SECOND).await?;
    let _barrier = Barrier::new(&session, "e").hold().await?;
    let inside = DoubleBarrier::new(&session, "f", 1).enter(SECOND).await?;
    inside.leave(SECOND).await?;

    // The registry's values are data of the application, whose rejection must not affect a name.
    let registry = system.registry()?;
    let idle = |_| std::future::pending::<()>();
    let process = system.node().start(ProcessSpec::new("holder"), idle)?;
    let name = registry.register(Registration::new("jobs", "billing", process));
    let (value, name) = join(registry.put_meta("release", 1), name).await;
    ensure!(value.is_err(), "a value has used the reserve");
    name?;

    let put = system.store()?.put("more", "").await;
    ensure!(put.is_err_and(|error| error.is_full()), "the quota is void");
    let status = system.status().await;
    let mut reasons = status.ready.reasons.iter();
    let is_alarmed = reasons.any(|reason| reason.contains("the store is full"));
    ensure!(status.ready.ok && is_alarmed, "{:?}", status.ready);
    let mut incidents = status.incidents.iter();
    let is_reported = incidents.any(|incident| incident.what.contains("the store is full"));
    ensure!(is_reported, "{:?}", status.incidents);

    system.store()?.delete(KeyRange::key("cache")).await?;
    let ready = system.ready().await;
    let is_alarmed = ready.reasons.iter().any(|reason| reason.contains("used"));
    ensure!(!is_alarmed, "{ready:?}");
    Ok(())
}

#[test]
fn full_store_grants_locks_and_names_and_its_node_stays_ready() {
    for (name, nodes) in [("memory_coordinates", 1), ("raft_coordinates", 3)] {
        one_run(name, nodes)
            .system(in_memory_if_alone(nodes, small_store))
            .run(coordinate);
    }
}

async fn use_many_semaphores(world: World) -> Result<(), TestError> {
    let system = filled(&world).await?;
    let session = system.session().await?;
    let held = Semaphore::new(&session, "held", 2);
    let _permit = held.acquire(1, SECOND).await?;
    let before = stored_bytes(&system).await?;
    for number in 0..100 {
        let semaphore = Semaphore::new(&session, number.to_string(), 2);
        semaphore.acquire(1, SECOND).await?.release().await?;
    }
    let grown = stored_bytes(&system).await? - before;
    ensure!(grown < 200, "idle semaphores keep {grown} bytes");
    // A semaphore with a holder must keep its capacity.
    held.acquire(1, SECOND).await?.release().await?;
    Ok(())
}

#[test]
fn full_store_grants_new_semaphores_and_idle_ones_do_not_use_up_the_reserve() {
    for (name, nodes) in [("memory_semaphores", 1), ("raft_semaphores", 3)] {
        let test = one_run(name, nodes).system(in_memory_if_alone(nodes, small_store));
        test.run(use_many_semaphores);
    }
}

/// Stops actors until their final states have used their reserve.
async fn store_final_states(system: &System) -> Result<(), TestError> {
    let before = stored_bytes(system).await?;
    for number in 0..RESERVE / 50_000 {
        let name = number.to_string();
        system.actor::<Blob>(&*name)?.call(()).await?;
        let cluster = system.cluster()?;
        cluster.stop_child("blob", &*name, SECOND * 5).await?;
        if stored_bytes(system).await? - before > RESERVE - 200_000 {
            return Ok(());
        }
    }
    Err("the states were not stored".into())
}

/// Wins elections with large values until the store refuses one.
async fn exhaust_coordination(system: &System) -> Result<impl Sized + use<>, TestError> {
    let before = stored_bytes(system).await?;
    let session = system.session().await?;
    let mut leaderships = Vec::new();
    for number in 0..RESERVE / 50_000 {
        let election = Election::new(&session, number.to_string());
        let Ok(leadership) = election.campaign("x".repeat(100_000), SECOND).await else {
            let stored = stored_bytes(system).await? - before;
            let is_reserve = (RESERVE - 200_000..=RESERVE).contains(&stored);
            ensure!(is_reserve, "the elections have {stored} bytes");
            return Ok((session, leaderships));
        };
        leaderships.push(leadership);
    }
    Err("the reserve has no bound".into())
}

#[test]
fn coordination_and_final_states_each_have_a_whole_reserve_in_either_order() {
    for (name, states_first) in [("states_first", true), ("elections_first", false)] {
        let test = one_run(name, 1).system(|builder| small_store(builder).actors::<Blob>());
        test.run(move |world| async move {
            let system = filled(&world).await?;
            if states_first {
                store_final_states(&system).await?;
            }
            let _elections = exhaust_coordination(&system).await?;
            if !states_first {
                store_final_states(&system).await?;
            }
            Ok(())
        });
    }
}

#[test]
fn leases_of_the_application_leave_room_for_sessions() {
    let test = one_run("leases_for_sessions", 1).system(small_store);
    test.run(|world| async move {
        let system = world.system(NODES[0]).await;
        let refused = loop {
            if let Err(error) = system.store()?.grant(SECOND * 600).await {
                break error;
            }
        };
        ensure!(matches!(refused, LeaseError::TooMany { .. }), "{refused}");
        Ok(system.lock("a", SECOND).await?.release().await?)
    });
}
