//! The effect of the settings in `SystemConfig` on the store: the start limit and the sizes.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::{Clock as _, FileName, Identity as _, NodeId, Storage as _};
use steadfast::store::KeyRange;
use steadfast::{StoreSettings, System, SystemConfig, SystemError};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Simulated as _, Test, TestError, World};

use crate::fixture::{
    CRASH, NODES, SECOND, bare_simulation, ensure, limit_to_a_minute, lock, on_note,
};
use crate::incidents::Incidents;

/// The size of a large value, in bytes.
const VALUE_LEN: usize = 64 << 10;

/// The note at which the faults start.
const FAIL: &str = "crash the node";

/// The result and the duration of a start.
type Start = (Result<System, SystemError>, Duration);

#[derive(Default)]
struct Starts(Mutex<BTreeMap<NodeId, Start>>);

/// Starts a system once. `Test::system` would hide a failed start by retrying it.
async fn boot(node: Node, nodes: u32, config: SystemConfig) -> Result<(), TestError> {
    let runtime = node.simulator();
    let mut builder = System::from_config(config).nodes(1..=nodes);
    if nodes > 1 && runtime.incarnation().0 > 1 {
        builder = builder.join();
    }
    let started_at = runtime.now();
    let result = builder.start_on(&node).await;
    let start = (result, runtime.now().since(started_at));
    lock(&runtime.shared_state::<Starts>().0).insert(runtime.node(), start);
    Ok(())
}

/// Returns a test of systems with a Raft store and the settings that `change` makes.
#[track_caller]
fn bare_systems(name: &'static str, nodes: u32, change: impl FnOnce(&mut SystemConfig)) -> Test {
    let mut config = SystemConfig::default();
    config.store = Some(StoreSettings::raft());
    change(&mut config);
    bare_simulation(name, 0..2)
        .nodes(nodes)
        .boot(move |node| boot(node, nodes, config.clone()))
}

/// Returns [`bare_systems`] with a safety limit of one minute.
#[track_caller]
fn systems(name: &'static str, nodes: u32, change: impl FnOnce(&mut SystemConfig)) -> Test {
    bare_systems(name, nodes, change).plan(limit_to_a_minute)
}

/// Waits until the next start of a node has succeeded or failed.
async fn next_start(world: &World, node: NodeId) -> Start {
    let starts = world.shared_state::<Starts>();
    loop {
        let start = lock(&starts.0).remove(&node);
        if let Some(start) = start {
            return start;
        }
        world.sleep(SECOND / 100).await;
    }
}

/// Writes `count` values of `len` bytes.
async fn fill(system: &System, count: u8, len: usize) -> Result<(), TestError> {
    for key in 0..count {
        system.store()?.put(vec![key], vec![key; len]).await?;
    }
    Ok(())
}

/// Returns the episodes that restart a node and throttle it for `time`.
fn restart(node: NodeId, wipe_disk: bool, throttle: Fault, time: Duration) -> Vec<Episode> {
    let crash = Fault::Crash { wipe_disk };
    vec![
        on_note(FAIL, throttle, Target::Node(node), time),
        on_note(FAIL, crash, Target::Node(node), SECOND / 10),
    ]
}

#[test]
fn join_that_makes_progress_outlasts_the_start_limit() {
    let limit = SECOND * 3;
    // The transfer of 2 MiB takes over 8 s, and that of each piece of 128 KiB about 0.5 s.
    let bytes_per_second = 250_000;
    let slow = Fault::LinkBandwidth { bytes_per_second };
    // Neither of the two nodes can wait for the other's transfer.
    let joiners = [NodeId(4), NodeId(5)];
    let rejoin = move |joiner| restart(joiner, true, slow, SECOND * 50);
    systems("raft_slow_join", 5, |config| {
        config.start_limit = limit;
        config.snapshot_bytes = Some(4 << 20);
    })
    .faults(move |_| joiners.map(rejoin).concat())
    .run(move |world| async move {
        next_start(&world, joiners[0]).await.0?;
        let system = next_start(&world, joiners[1]).await.0?;
        fill(&system, 32, VALUE_LEN).await?;
        world.note(FAIL);
        for node in joiners {
            let (result, elapsed) = next_start(&world, node).await;
            result?;
            ensure!(elapsed > limit * 2, "{node} took only {elapsed:?}");
        }
        Ok(())
    });
}

#[test]
fn each_stopping_leader_has_a_successor_until_the_quorum_ends() {
    systems("raft_step_down", 5, |_| {}).run(|world| async move {
        let mut running = BTreeMap::new();
        for node in (1..=5).map(NodeId) {
            running.insert(node, next_start(&world, node).await.0?);
        }
        let leads = |(node, system): (&NodeId, &System)| {
            let status = system.raft().ok()?.status()?;
            status.leader.filter(|leader| leader == node)
        };
        fill(&running[&NodeId(1)], 1, 1).await?;
        for count in [5, 4, 3] {
            let leader = running.iter().find_map(leads);
            let leader = leader.ok_or_else(|| format!("{count} voters have no leader"))?;
            let system = running.remove(&leader).ok_or("the leader is running")?;
            ensure!(
                system.stop().await.is_ok(),
                "the stop of {leader} is unclean"
            );
        }
        Ok(())
    });
}

#[test]
fn start_waits_until_a_lagging_node_has_caught_up() {
    let bytes_per_second = 250_000;
    let slow = Fault::LinkBandwidth { bytes_per_second };
    let third = || Target::Node(NODES[2]);
    systems("raft_slow_catch_up", 3, |config| {
        config.snapshot_bytes = Some(1 << 20);
    })
    .faults(move |_| {
        vec![
            on_note(FAIL, slow, third(), SECOND * 50),
            on_note(FAIL, CRASH, third(), SECOND * 3),
        ]
    })
    .run(|world| async move {
        next_start(&world, NODES[2]).await.0?;
        let system = next_start(&world, NODES[0]).await.0?;
        world.note(FAIL);
        fill(&system, 32, VALUE_LEN).await?;
        let (result, elapsed) = next_start(&world, NODES[2]).await;
        let restarted = result?;
        let store = restarted.store()?.within(SECOND);
        store.watch(KeyRange::all()).await?;
        ensure!(elapsed > SECOND * 6, "the start took only {elapsed:?}");
        Ok(())
    });
}

/// Restarts a single voter that needs `open` to read its files, and checks that it starts only if
/// `limit` is longer.
#[track_caller]
fn open_slowly(name: &'static str, open: Duration, limit: Duration) {
    // Reading the log would take over two minutes, so it completes when the episode ends.
    let bytes_per_second = 1_000;
    let slow = Fault::DiskThroughput { bytes_per_second };
    bare_systems(name, 1, |config| config.start_limit = limit)
        .plan(move |plan| plan.limits.safety = open * 2)
        .faults(move |_| restart(NODES[0], false, slow, open))
        .run(move |world| async move {
            let system = next_start(&world, NODES[0]).await.0?;
            fill(&system, 2, VALUE_LEN).await?;
            world.note(FAIL);
            let (result, elapsed) = next_start(&world, NODES[0]).await;
            let is_expected = if limit > open {
                result.is_ok() && elapsed > open - SECOND
            } else {
                let has_failed = matches!(result, Err(SystemError::Start { part: "store", .. }));
                has_failed && elapsed >= limit
            };
            ensure!(is_expected, "after {elapsed:?}: {result:?}");
            Ok(())
        });
}

#[test]
fn store_starts_only_if_it_opens_within_the_start_limit() {
    open_slowly("raft_slow_open", SECOND * 20, SECOND * 25);
    open_slowly("raft_open_timeout", SECOND * 20, SECOND * 5);
    // A raised limit lets the store open for over a minute.
    open_slowly("raft_long_open", SECOND * 70, SECOND * 90);
}

/// Checks that a snapshot is taken after `count` values of `len` bytes, and not after one.
async fn expect_snapshot(world: World, count: u8, len: usize) -> Result<(), TestError> {
    let system = next_start(&world, NODES[0]).await.0?;
    for (count, is_due) in [(1, false), (count, true)] {
        fill(&system, count, len).await?;
        world.sleep(SECOND).await;
        let status = system.raft()?.status().ok_or("the store is not running")?;
        let has_snapshot = status.snapshot_index.is_some();
        ensure!(has_snapshot == is_due, "after {count} writes: {status:?}");
    }
    Ok(())
}

#[test]
fn snapshot_is_taken_after_snapshot_entries() {
    systems("raft_snapshot_entries", 1, |config| {
        config.snapshot_entries = Some(50);
    })
    .run(|world| expect_snapshot(world, 50, 1));
}

#[test]
fn snapshot_is_taken_after_snapshot_bytes() {
    systems("raft_snapshot_bytes", 1, |config| {
        config.snapshot_bytes = Some(4 * VALUE_LEN as u64);
    })
    .run(|world| expect_snapshot(world, 4, VALUE_LEN));
}

#[test]
fn identity_file_is_repaired_while_the_node_runs() {
    let incidents = Incidents::default().with("the file `identity` of n1 is damaged or missing");
    bare_systems("raft_scrub_identity", 1, |_| {})
        .plan(|plan| plan.limits.safety = SECOND * 90)
        .checker(move || incidents.clone())
        .run(|world| async move {
            let system = next_start(&world, NODES[0]).await.0?;
            let storage = system.node().runtime();
            let file = FileName::new("identity")?;
            let intact = storage.read(&file).await?;
            storage.replace(&file, b"damaged").await?;
            world.sleep(SECOND * 62).await;
            ensure!(storage.read(&file).await? == intact, "still damaged");
            Ok(())
        });
}
