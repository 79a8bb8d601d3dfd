//! Acknowledged writes survive a crash of the leader at each step of replication.

use std::collections::BTreeMap;
use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::store::contract::Harness as _;
use steadfast::store::{
    Compare, KeyRange, Operation, Read, Revision, Store, TransactError, Transaction,
};
use steadfast_sim::fault::{Episode, Start, Target, Trigger};
use steadfast_sim::{TestError, World};

use crate::fixture::{CRASH, Cluster, NODES, Replicas, ensure, simulation};

/// Client timeout, since the node may have crashed.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(2);

/// Duration of a test with faults.
const DURATION: Duration = Duration::from_secs(9);

/// The results that one client received.
#[derive(Default)]
struct ClientLog {
    put: BTreeMap<String, u64>,
    increments: u64,
    unknown: u64,
}

/// Increments the counter with a compare-and-swap.
async fn increment(store: &Store) -> Result<bool, TransactError> {
    let Ok(found) = store.get("counter").await else {
        return Ok(false);
    };
    let (value, revision) = found.map_or((0, Revision::NONE), |entry| {
        let value = entry.value.to_string().parse().unwrap_or(0_u64);
        (value, entry.mod_revision)
    });
    let transaction = Transaction::when([Compare::mod_revision("counter", revision)])
        .then([Operation::put("counter", (value + 1).to_string())]);
    Ok(store.transact(transaction).await?.succeeded)
}

async fn client(world: World, node: NodeId) -> ClientLog {
    let replicas = world.shared_state::<Replicas>();
    let mut log = ClientLog::default();
    let mut number = 0_u64;
    while world.time() < DURATION {
        let Some(replica) = replicas.get(node) else {
            world.sleep(Duration::from_millis(20)).await;
            continue;
        };
        let store = replica.raft.store().within(Duration::from_secs(1));
        number += 1;
        let key = format!("{node}/{number}");
        let put = store.put(key.as_str(), number.to_string());
        match world.within(CLIENT_TIMEOUT, put).await {
            Some(Ok(revision)) => drop(log.put.insert(key, revision.0)),
            Some(Err(_)) | None => world.sleep(Duration::from_millis(20)).await,
        }
        match world.within(CLIENT_TIMEOUT, increment(&store)).await {
            Some(Ok(done)) => log.increments += u64::from(done),
            Some(Err(TransactError::Unknown(_))) | None => log.unknown += 1,
            Some(Err(_)) => {}
        }
        world.sleep(Duration::from_millis(10)).await;
    }
    log
}

/// Checks that every acknowledged write was applied exactly once on every node.
async fn check_results(world: &World, logs: &[ClientLog]) -> Result<(), TestError> {
    let harness = Cluster::from_world(world).await;
    let mut seen = Vec::new();
    for _ in NODES {
        let store = harness.store().await;
        let reading = store.read(Read::new(KeyRange::all())).await?;
        seen.push((reading.revision, reading.entries));
    }
    let is_same = seen.iter().all(|other| *other == seen[0]);
    ensure!(is_same, "the nodes hold different states");
    let (_, entries) = &seen[0];
    for log in logs {
        for (key, revision) in &log.put {
            let found = entries.iter().find(|entry| entry.key.to_string() == *key);
            let found = found.map(|entry| entry.mod_revision.0);
            assert_eq!(found, Some(*revision), "the revision of {key}");
        }
    }
    let counter = entries.iter().find(|entry| &*entry.key == b"counter");
    let counter: u64 = counter.map_or(0, |entry| entry.value.to_string().parse().unwrap_or(0));
    let done: u64 = logs.iter().map(|log| log.increments).sum();
    let unknown: u64 = logs.iter().map(|log| log.unknown).sum();
    if counter < done || counter > done + unknown {
        return Err(format!("{done} increments, {unknown} unknown, and {counter}").into());
    }
    let is_busy = logs.iter().all(|log| log.put.len() >= 20);
    ensure!(is_busy, "a client had fewer than 20 acknowledged writes");
    Ok(())
}

/// Runs clients under faults and checks their results.
pub(crate) async fn run_clients(world: &World) -> Result<(), TestError> {
    let [a, b, c] = NODES.map(|node| Box::pin(client(world.clone(), node)));
    let logs: [ClientLog; 3] = tokio::join!(biased; a, b, c).into();
    world.sleep(Duration::from_secs(3)).await;
    check_results(world, &logs).await
}

#[test]
fn acknowledged_writes_survive_a_leader_crash_at_any_step() {
    let steps = [
        (Trigger::Led, 1),
        (Trigger::LeaderStored, 40),
        (Trigger::FollowerStored, 80),
        (Trigger::LeaderApplied, 40),
    ];
    for (event, count) in steps {
        let crash = Episode {
            fault: CRASH,
            target: Target::Leader,
            start: Start::On { event, count },
            duration: Some(Duration::from_millis(700)),
        };
        simulation("raft_leader_crashes", 0..1)
            .faults(move |_| vec![crash.clone()])
            .run(|world| async move {
                run_clients(&world).await?;
                let starts = NODES.map(|node| world.incarnation(node).map_or(0, |start| start.0));
                assert_eq!(starts.iter().sum::<u32>(), 4, "one restart: {starts:?}");
                Ok(())
            });
    }
}
