//! Damage that a node cannot detect by itself, and damage on a single voter. The scenario
//! `store_corruption` covers the rest.

use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::{FileName, Identity as _, Storage as _};
use steadfast::store::{RaftOptions, RaftStatus, ReadError, Unavailable};
use steadfast_sim::check::standard;
use steadfast_sim::fault::{Episode, Target};
use steadfast_sim::{TestError, World};

use crate::fixture::{
    NODES, Replica, boot_with, delay, ensure, leader, make_leader, options, put, replicas,
    simulation_without_boot, until_joined, until_problem, until_status,
};

const LIMIT: Duration = Duration::from_secs(5);

type SimReplica = Replica;
type Files = Vec<(FileName, Vec<u8>)>;

/// Runs a test that edits the files of stopped stores, which the Raft checkers do not expect.
/// The third node has a quota of `bytes_max`.
fn tampering<F>(name: &'static str, bytes_max: usize, body: fn(World) -> F)
where
    F: Future<Output = Result<(), TestError>> + Send + 'static,
{
    let boot = move |node: Node| async move {
        let mut options = options().snapshot_after(5_000, 0);
        options.scrub_interval = LIMIT / 20;
        if node.runtime().node() == NODES[2] {
            options.limits.bytes_max = bytes_max;
        }
        boot_with(node, options).await
    };
    simulation_without_boot(name, 0..3)
        .boot(boot)
        .faults(|_| {
            // With these disks, one client keeps the logs busy.
            let slow = delay(Duration::from_millis(2), Duration::from_millis(3));
            let on = |node| Episode::during(slow, Target::disk(node), Duration::ZERO..LIMIT * 12);
            NODES.map(on).into()
        })
        .checkers(|| {
            let mut checkers = standard();
            checkers.retain(|checker| !checker.name().starts_with("raft_"));
            checkers
        })
        .run(body);
}

/// Returns the three replicas, of which the first is the leader.
async fn with_first_as_leader(world: &World) -> Result<[SimReplica; 3], TestError> {
    leader(world).await?;
    put(world, NODES[0], "first").await?;
    make_leader(world, NODES[0]).await?;
    put(world, NODES[0], "first").await?;
    for replica in replicas(world)? {
        replica.raft.store().get("first").await?;
        until_joined(world, replica.node()).await?;
    }
    replicas(world)
}

async fn copy(replica: &SimReplica, prefix: &str) -> Result<Files, TestError> {
    let storage = replica.node.runtime();
    let mut files = Files::new();
    for file in storage.list(prefix).await? {
        let bytes = storage.read(&file).await?;
        files.push((file, bytes));
    }
    Ok(files)
}

async fn overwrite(replica: &SimReplica, files: &Files) -> Result<(), TestError> {
    for (file, bytes) in files {
        replica.node.runtime().replace(file, bytes).await?;
    }
    Ok(())
}

/// Returns a copy of a replica's log with a flipped bit in the write of `paid`.
async fn damaged_log(replica: &SimReplica) -> Result<Files, TestError> {
    let mut log = copy(replica, "store/log").await?;
    let (_, bytes) = log.last_mut().ok_or("there is no log")?;
    let paid = bytes.windows(4).rposition(|window| window == b"paid");
    bytes[paid.ok_or("the write is not in the log")?] ^= 4;
    Ok(log)
}

/// Returns a consistent copy of a replica's files.
async fn backup_files(replica: &SimReplica) -> Result<Files, TestError> {
    replica.stop_store().await?;
    let files = copy(replica, "store/").await?;
    replica.restart_store().await?;
    Ok(files)
}

async fn expect_write_everywhere(world: &World) -> Result<(), TestError> {
    for replica in replicas(world)? {
        let found = replica.raft.store().get("paid").await?;
        found.ok_or_else(|| format!("{} lacks the write", replica.node()))?;
        let healthy = |status: &RaftStatus| status.problem.is_none();
        until_status(world, replica.node(), "no problem", healthy).await?;
    }
    Ok(())
}

#[test]
fn node_that_may_have_lost_the_last_write_elects_no_leader_that_lacks_it() {
    tampering("raft_suspect", 1 << 30, |world| async move {
        let [first, second, third] = with_first_as_leader(&world).await?;
        for _ in 0..100 {
            put(&world, NODES[0], "busy").await?;
        }
        let lagging_mark = copy(&second, "store/mark").await?;
        third.stop_store().await?;
        put(&world, NODES[0], "paid").await?;
        second.stop_store().await?;
        first.stop_store().await?;
        let log = damaged_log(&second).await?;
        overwrite(&second, &[log, lagging_mark].concat()).await?;
        second.restart_store().await?;
        third.restart_store().await?;
        until_problem(&world, NODES[1], "incomplete write").await?;
        let other = put(&world, NODES[2], "other").await;
        ensure!(other.is_err(), "{other:?} without the first node");
        first.restart_store().await?;
        expect_write_everywhere(&world).await
    });
}

#[test]
fn follower_on_an_older_copy_of_its_files_is_repaired() {
    tampering("raft_older_copy", 1 << 30, |world| async move {
        let [_, second, _] = with_first_as_leader(&world).await?;
        let older = backup_files(&second).await?;
        put(&world, NODES[0], "paid").await?;
        second.raft.store().get("paid").await?;
        world.sleep(LIMIT / 10).await;
        second.stop_store().await?;
        overwrite(&second, &older).await?;
        second.restart_store().await?;
        let has_snapshot = |status: &RaftStatus| status.snapshot_index.is_some();
        until_status(&world, NODES[1], "a snapshot", has_snapshot).await?;
        expect_write_everywhere(&world).await
    });
}

#[test]
fn single_voter_that_has_lost_marked_data_does_not_start() {
    simulation_without_boot("raft_unrepairable", 0..3)
        .nodes(1)
        .boot(|node| boot_with(node, RaftOptions::new([NODES[0]])))
        .run(|world| async move {
            let only = leader(&world).await?;
            put(&world, NODES[0], "paid").await?;
            // Even a lagging mark covers the write after this time.
            world.sleep(LIMIT / 10).await;
            only.stop_store().await?;
            overwrite(&only, &damaged_log(&only).await?).await?;
            let message = only.restart_store().await.unwrap_err().to_string();
            for words in [
                "n1 has lost synced data: the log is damaged",
                "It has no other member to get a snapshot from: restore a backup",
            ] {
                ensure!(message.contains(words), "the error: {message}");
            }
            Ok(())
        });
}

/// Checks that a node has stopped serving, also after a restart, and that the others have not.
async fn expect_halted(world: &World, replica: &SimReplica, words: &str) -> Result<(), TestError> {
    until_problem(world, replica.node(), words).await?;
    world.sleep(LIMIT / 10).await;
    let halted = copy(replica, "store/halted").await?;
    let (file, _) = halted.first().ok_or("the reason is not on disk")?;
    // The running node writes the file again.
    replica.node.runtime().remove(file).await?;
    world.sleep(LIMIT / 5).await;
    assert_eq!(copy(replica, "store/halted").await?, halted);
    replica.stop_store().await?;
    replica.restart_store().await?;
    match replica.raft.store().get("paid").await {
        Err(ReadError::Unavailable(Unavailable::Failed { reason })) if reason.contains(words) => {}
        other => return Err(format!("a read returns {other:?}").into()),
    }
    put(world, NODES[1], "other").await.map(drop)
}

#[test]
fn node_whose_state_differs_from_the_leaders_stops_serving() {
    tampering("raft_diverged", 8, |world| async move {
        let [_, _, third] = with_first_as_leader(&world).await?;
        // Only the third node rejects this write.
        put(&world, NODES[0], "paid").await?;
        expect_halted(&world, &third, "its state differs").await
    });
}

#[test]
fn node_whose_committed_entries_would_be_replaced_stops_serving() {
    tampering("raft_overwritten", 1 << 30, |world| async move {
        let [first, second, third] = with_first_as_leader(&world).await?;
        let older = [backup_files(&second).await?, backup_files(&third).await?];
        for _ in 0..10 {
            put(&world, NODES[0], "paid").await?;
        }
        first.stop_store().await?;
        for (replica, older) in [&second, &third].into_iter().zip(&older) {
            replica.stop_store().await?;
            overwrite(replica, older).await?;
        }
        second.restart_store().await?;
        third.restart_store().await?;
        put(&world, NODES[1], "other").await?;
        first.restart_store().await?;
        expect_halted(&world, &first, "would replace entry").await
    });
}
