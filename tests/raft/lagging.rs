//! A follower with a slow disk that needs a snapshot while writes continue.

use std::time::Duration;

use steadfast::process::Node;
use steadfast::store::RaftOptions;
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Test, TestError, World};

use crate::fixture::{
    NODES, SECOND, boot_with, cut, delay, ensure, leader, make_leader, simulation_without_boot,
    status,
};
use crate::incidents::Incidents;

/// The time for which the third node is isolated.
const LAG: std::ops::Range<Duration> = SECOND..Duration::from_secs(3);

/// The maximum number of entries in one append.
const BATCH_MAX: u64 = 64;

/// The report of a follower that does not catch up.
const FALLING_BEHIND: &str = "n3 needs another snapshot";

/// Returns a test in which the third node misses writes, and then has a slow disk.
#[track_caller]
fn slow_follower(name: &'static str, slow: Fault, target: Target, incidents: Incidents) -> Test {
    let boot = |node: Node| async move {
        let options = RaftOptions::new(NODES)
            .snapshot_after(60, 20)
            .snapshot_bytes(64 << 10);
        boot_with(node, options).await
    };
    simulation_without_boot(name, 0..2)
        .boot(boot)
        .checker(move || incidents.clone())
        .faults(move |_| {
            let slow = Episode::during(slow, target.clone(), LAG.end..SECOND * 60);
            vec![cut(Target::Node(NODES[2]), LAG), slow]
        })
}

/// Writes 100 kB per second to new keys.
async fn write_until(world: &World, end: Duration) -> Result<(), TestError> {
    leader(world).await?;
    make_leader(world, NODES[0]).await?;
    let store = leader(world).await?.raft.store();
    while world.time() < end {
        let key = world.time().as_nanos().to_string();
        store.put(key, vec![1_u8; 4_000]).await?;
        world.sleep(SECOND / 25).await;
    }
    Ok(())
}

#[test]
fn follower_with_slow_syncs_catches_up_while_writes_continue() {
    // Installing a snapshot takes longer than an election timeout, and an append less than two.
    let slow = delay(Duration::from_millis(35), Duration::from_millis(45));
    let incidents = Incidents::default().without(FALLING_BEHIND);
    let test = slow_follower("raft_slow_syncs", slow, Target::disk(NODES[2]), incidents);
    test.run(|world| async move {
        write_until(&world, SECOND * 7).await?;
        let leader = status(&world, NODES[0])?.last_index.unwrap_or(0);
        let follower = status(&world, NODES[2])?.last_index.unwrap_or(0);
        let is_close = follower + BATCH_MAX >= leader;
        ensure!(is_close, "{follower} of {leader} entries");
        Ok(())
    });
}

#[test]
fn follower_whose_disk_is_slower_than_the_writes_is_reported() {
    let bytes_per_second = 50_000;
    let slow = Fault::DiskThroughput { bytes_per_second };
    let incidents = Incidents::default().with(FALLING_BEHIND);
    let third = Target::Node(NODES[2]);
    slow_follower("raft_falling_behind", slow, third, incidents)
        .run(|world| async move { write_until(&world, SECOND * 25).await });
}
