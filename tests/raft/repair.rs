//! Damage that loses nothing, because its data is in a snapshot or still in memory.

use std::ops::Range;
use std::time::Duration;

use steadfast::runtime::{NodeId, Storage as _};
use steadfast::store::{RaftOptions, RaftStatus, RaftStore};
use steadfast_sim::fault::{Corruption, Episode, Fault, Target};
use steadfast_sim::{Test, TestError, World};

use crate::fixture::{
    CRASH, NODES, SECOND, boot_with, delay, ensure, leader, on_note, put, replica_of,
    simulation_without_boot, status, store_of, until_joined, until_problem, until_status,
};
use crate::incidents::Incidents;

/// The pause between passes over the files.
const INTERVAL: Duration = Duration::from_millis(250);

/// A number of writes after which the first one is purged, and the next snapshot is not due.
const WRITES: u32 = 100;

/// The note at which a disk fails.
const FAIL: &str = "the disk fails";

fn options(nodes: &[NodeId]) -> RaftOptions {
    let mut options = RaftOptions::new(nodes.iter().copied())
        .snapshot_after(60, 20)
        .snapshot_bytes(64 << 10);
    options.scrub_interval = INTERVAL;
    options
}

/// Returns a test of a cluster of `nodes` that verify their files frequently.
#[track_caller]
fn cluster(name: &'static str, seeds: Range<u64>, nodes: &'static [NodeId]) -> Test {
    let boot = move |node| boot_with(node, options(nodes));
    simulation_without_boot(name, seeds)
        .nodes(nodes.len() as u32)
        .boot(boot)
}

/// Writes until the key `oldest` is purged from every log, and the cluster is idle.
async fn fill(world: &World, nodes: &[NodeId]) -> Result<(), TestError> {
    let store = leader(world).await?.raft.store();
    for node in nodes {
        until_joined(world, *node).await?;
    }
    store.put("oldest", "1").await?;
    for number in 0..WRITES {
        store.put(number.to_string(), vec![1_u8; 50]).await?;
    }
    let has_purged = |status: &RaftStatus| status.purged_index > Some(20);
    for node in nodes {
        until_status(world, *node, "a purge", has_purged).await?;
    }
    world.sleep(SECOND).await;
    Ok(())
}

/// Damages the first file whose name starts with `prefix`, in a way that depends on the seed.
async fn damage(world: &World, node: NodeId, prefix: &str) -> Result<(), TestError> {
    let replica = replica_of(world, node)?;
    let storage = replica.node.runtime();
    let files = storage.list(prefix).await?;
    let file = files.first().ok_or_else(|| format!("no file {prefix}"))?;
    let mut bytes = storage.read(file).await?;
    let oldest = bytes.windows(6).position(|window| window == b"oldest");
    let at = oldest.unwrap_or(bytes.len() / 2);
    match Corruption::ALL[world.plan().seed as usize % Corruption::ALL.len()] {
        Corruption::FlipBit => bytes[at] ^= 1,
        Corruption::ZeroPage => {
            let len = bytes.len().min(4096);
            bytes[..len].fill(0);
        }
        Corruption::Truncate => bytes.truncate(at),
        Corruption::RemoveFile | _ => return Ok(storage.remove(file).await?),
    }
    Ok(storage.replace(file, &bytes).await?)
}

async fn stop(world: &World, nodes: &[NodeId]) -> Result<(), TestError> {
    for node in nodes {
        replica_of(world, *node)?.stop_store().await?;
    }
    Ok(())
}

/// Starts the stopped stores, and checks that each has the writes of [`fill`].
async fn restart_and_verify(world: &World, nodes: &[NodeId]) -> Result<(), TestError> {
    for node in nodes {
        replica_of(world, *node)?.restart_store().await?;
    }
    for node in nodes {
        let store = store_of(world, *node)?;
        let keys = (0..WRITES).map(|number| number.to_string());
        for key in keys.chain(["oldest".into()]) {
            let found = store.get(key.clone()).await?;
            ensure!(found.is_some(), "{node} lacks {key}");
        }
    }
    Ok(())
}

#[test]
fn damage_to_purged_entries_on_all_nodes_prevents_neither_a_backup_nor_a_start() {
    cluster("raft_purged_damage", 0..8, &NODES)
        .checker(|| Incidents::default().without("has lost synced data"))
        .run(|world| async move {
            fill(&world, &NODES).await?;
            let revision = put(&world, NODES[0], "newest").await?;
            world.sleep(SECOND / 10).await;
            stop(&world, &NODES).await?;
            for node in NODES {
                damage(&world, node, "store/log").await?;
                let replica = replica_of(&world, node)?;
                let options = options(&NODES);
                let backup = RaftStore::backup_stopped(replica.node.runtime(), &options).await?;
                ensure!(backup.revision() == revision, "{backup:?} of {node}");
            }
            restart_and_verify(&world, &NODES).await
        });
}

#[test]
fn damage_that_loses_nothing_is_reported_at_the_start() {
    let incidents = Incidents::default()
        .with("`store+log` of n1 is damaged, but its contents are no longer needed")
        .with("`store+mark` of n1 was damaged or missing");
    let only = &NODES[..1];
    // The log is not removed, which would look like a purge.
    cluster("raft_reported_at_start", 0..3, only)
        .checker(move || incidents.clone())
        .run(move |world| async move {
            fill(&world, only).await?;
            stop(&world, only).await?;
            damage(&world, only[0], "store/log").await?;
            damage(&world, only[0], "store/mark").await?;
            restart_and_verify(&world, only).await
        });
}

/// Damages each kind of file on all running nodes, and then restarts them together.
async fn damage_while_running(world: World, nodes: &[NodeId]) -> Result<(), TestError> {
    fill(&world, nodes).await?;
    let term = status(&world, nodes[0])?.term;
    for prefix in ["log-", "part-", "snapshot-", "mark", "cluster"] {
        for node in nodes {
            damage(&world, *node, &format!("store/{prefix}")).await?;
        }
        until_problem(&world, nodes[0], &format!("`store+{prefix}")).await?;
        world.sleep(SECOND).await;
        for node in nodes {
            let status = status(&world, *node)?;
            assert_eq!((status.problem, status.term), (None, term), "{node}");
        }
    }
    stop(&world, nodes).await?;
    restart_and_verify(&world, nodes).await
}

/// Expects damage to be found in the background, and none at a start.
fn found_while_running() -> Incidents {
    Incidents::default()
        .with("is being written again from memory")
        .without("has been written again")
        .without("no longer needed")
        .without("has lost synced data")
}

#[test]
fn single_voter_repairs_its_files_while_it_runs() {
    cluster("raft_scrub_single", 0..4, &NODES[..1])
        .checker(found_while_running)
        .run(|world| damage_while_running(world, &NODES[..1]));
}

#[test]
fn damage_on_all_running_nodes_is_repaired_without_an_election() {
    cluster("raft_scrub_all", 0..4, &NODES)
        .checker(found_while_running)
        .run(|world| damage_while_running(world, &NODES));
}

#[test]
fn writes_purges_snapshots_and_crashes_cause_no_report_of_damage() {
    cluster("raft_scrub_races", 0..6, &NODES)
        .checker(|| Incidents::default().without("damaged"))
        .faults(|seed| {
            let slow = delay(SECOND / 1_000, SECOND / 100);
            let throughout =
                |fault, target| Episode::during(fault, target, Duration::ZERO..SECOND * 60);
            let mut episodes = NODES
                .map(|node| throughout(slow, Target::disk(node)))
                .to_vec();
            episodes.push(throughout(Fault::TornTail, Target::All));
            let at = SECOND * 3 + Duration::from_millis(seed % 100 * 7);
            let third = Target::Node(NODES[2]);
            episodes.push(Episode::during(CRASH, third, at..at + SECOND));
            episodes
        })
        .run(|world| async move {
            leader(&world).await?;
            let store = store_of(&world, NODES[0])?;
            while world.time() < SECOND * 10 {
                store.put("overwritten", vec![1_u8; 2_000]).await?;
            }
            Ok(())
        });
}

/// Runs an idle single voter whose disk fails every operation for `time`.
#[track_caller]
fn failing_disk(name: &'static str, time: Duration, incidents: Incidents) {
    let only = &NODES[..1];
    let fault = Fault::DiskError { probability: 1.0 };
    cluster(name, 0..2, only)
        .checker(move || incidents.clone())
        .faults(move |_| vec![on_note(FAIL, fault, Target::Node(only[0]), time)])
        .run(move |world| async move {
            fill(&world, only).await?;
            world.note(FAIL);
            world.sleep(time + SECOND * 3).await;
            stop(&world, only).await?;
            restart_and_verify(&world, only).await
        });
}

#[test]
fn transient_read_errors_are_not_damage() {
    let incidents = Incidents::default().without("damaged");
    failing_disk("raft_scrub_transient", INTERVAL * 3 / 2, incidents);
}

#[test]
fn file_that_stays_unreadable_is_written_again() {
    let incidents = found_while_running().with("cannot read");
    failing_disk("raft_scrub_unreadable", INTERVAL * 4, incidents);
}

#[test]
fn error_names_a_damaged_snapshot_as_in_the_data_directory() {
    let only = &NODES[..1];
    cluster("raft_file_name", 0..1, only).run(move |world| async move {
        fill(&world, only).await?;
        stop(&world, only).await?;
        damage(&world, only[0], "store/snapshot-").await?;
        let error = restart_and_verify(&world, only).await.unwrap_err();
        ensure!(error.to_string().contains("store+snapshot-"), "{error}");
        Ok(())
    });
}
