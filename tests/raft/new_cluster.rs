//! The fault tolerance of a cluster, from its first write on.

use std::ops::Range;
use std::time::Duration;

use steadfast::runtime::{Entropy as _, NodeId};
use steadfast::store::{RaftOptions, RaftStatus};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Test, TestError, World};

use crate::fixture::{
    CRASH, NODES, SECOND, boot_with, delay, ensure, leader, make_leader, on_note, put, replica_of,
    simulation_without_boot, store_of, until_joined, until_status,
};
use crate::incidents::Incidents;

/// A time that outlasts every test.
const FOREVER: Duration = Duration::from_secs(50);

/// The note at which a node or its disk fails.
const FAIL: &str = "the fault begins";

/// A part of the warning about a voter that received no data in time.
const WARNING: &str = "its data has not reached";

/// Returns a test whose replicas are started with [`start`].
#[track_caller]
fn unstarted(name: &'static str, seeds: Range<u64>) -> Test {
    simulation_without_boot(name, seeds).end_early()
}

/// Starts a replica of a cluster in which all nodes vote.
async fn start(world: &World, id: NodeId) -> Result<(), TestError> {
    world.until(SECOND, || world.node(id).is_some()).await;
    let node = world.node(id).ok_or("the node is down")?;
    let voters = (1..=world.plan().topology.nodes).map(NodeId);
    boot_with(node, RaftOptions::new(voters)).await
}

async fn until_tolerance(
    world: &World,
    node: NodeId,
    expected: Option<usize>,
) -> Result<(), TestError> {
    let what = format!("the fault tolerance {expected:?}");
    let holds = |status: &RaftStatus| status.fault_tolerance == expected;
    until_status(world, node, &what, holds).await
}

/// Makes a node the leader, and checks that its first write is not delayed.
async fn expect_prompt_write(world: &World, node: NodeId) -> Result<(), TestError> {
    make_leader(world, node).await?;
    let written = world.within(SECOND / 4, put(world, node, "prompt")).await;
    written.ok_or("the write was delayed")?.map(drop)
}

#[test]
fn cluster_survives_a_leader_crash_at_any_time_after_its_first_write() {
    let faults = |seed: u64| {
        let slow = delay(Duration::ZERO, Duration::from_millis(1 + seed % 20));
        let disk = Target::disk(NODES[seed as usize % NODES.len()]);
        vec![
            on_note(FAIL, CRASH, Target::Leader, FOREVER),
            Episode::during(slow, disk, Duration::ZERO..FOREVER),
        ]
    };
    unstarted("raft_first_write", 0..200)
        .faults(faults)
        .checker(|| Incidents::default().without(WARNING))
        .run(|world| async move {
            start(&world, NODES[0]).await?;
            let mut entropy = replica_of(&world, NODES[0])?.node.runtime().stream("times");
            for node in &NODES[1..] {
                let pause = Duration::from_millis(entropy.next_u64() % 100);
                world.sleep(pause).await;
                start(&world, *node).await?;
            }
            put(&world, leader(&world).await?.node(), "before").await?;
            // Up to half a second, and mostly much less.
            let micros = (entropy.next_u64() % 500_000) >> (entropy.next_u64() % 12);
            world.sleep(Duration::from_micros(micros)).await;
            world.note(FAIL);
            let survivors = || NODES.into_iter().filter(|node| world.is_up(*node));
            let has_crashed = world.until(SECOND, || survivors().count() == 2).await;
            ensure!(has_crashed, "the leader did not crash");
            for node in survivors() {
                put(&world, node, "after").await?;
                let found = store_of(&world, node)?.get("before").await?;
                ensure!(found.is_some(), "{node} lacks the first write");
            }
            Ok(())
        });
}

#[test]
fn voter_that_cannot_store_data_delays_only_the_first_write_and_is_reported() {
    let [first, second, stalled] = NODES;
    let stall = on_note(FAIL, Fault::Hold, Target::disk(stalled), SECOND * 5);
    unstarted("raft_first_write_timeout", 0..5)
        .faults(move |_| vec![stall.clone()])
        .checker(|| Incidents::default().with(WARNING))
        .run(move |world| async move {
            start(&world, stalled).await?;
            world.note(FAIL);
            start(&world, first).await?;
            start(&world, second).await?;
            let leader = leader(&world).await?.node();
            put(&world, leader, "first").await?;
            until_tolerance(&world, first, Some(0)).await?;
            until_tolerance(&world, second, Some(0)).await?;
            let follower = if leader == first { second } else { first };
            expect_prompt_write(&world, follower).await?;
            for node in NODES {
                until_tolerance(&world, node, Some(1)).await?;
            }
            Ok(())
        });
}

#[test]
fn voter_that_is_down_after_a_restart_does_not_delay_the_first_write() {
    unstarted("raft_first_write_majority", 0..3).run(|world| async move {
        for node in NODES {
            start(&world, node).await?;
        }
        for node in NODES {
            until_joined(&world, node).await?;
        }
        for node in NODES {
            replica_of(&world, node)?.stop_store().await?;
        }
        for node in &NODES[..2] {
            replica_of(&world, *node)?.restart_store().await?;
        }
        world.sleep(SECOND * 3).await;
        expect_prompt_write(&world, NODES[0]).await?;
        until_tolerance(&world, NODES[0], Some(0)).await
    });
}

#[test]
fn fault_tolerance_falls_with_each_stopped_voter() {
    let five = unstarted("raft_fault_tolerance", 0..2).nodes(5);
    five.run(|world| async move {
        for id in 1..=5 {
            start(&world, NodeId(id)).await?;
        }
        let [leader, follower, _] = NODES;
        put(&world, leader, "first").await?;
        make_leader(&world, leader).await?;
        until_tolerance(&world, leader, Some(2)).await?;
        until_tolerance(&world, follower, Some(2)).await?;
        for (stopped, tolerance) in [(5, 1), (4, 0)] {
            replica_of(&world, NodeId(stopped))?.stop_store().await?;
            until_tolerance(&world, leader, Some(tolerance)).await?;
            until_tolerance(&world, follower, None).await?;
        }
        Ok(())
    });
}
