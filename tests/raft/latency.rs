//! The fsyncs and messages that a request waits for, counted in simulated time.

use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::store::RaftOptions;
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{TestError, World};

use crate::fixture::{
    NODES, bare_simulation, boot_with, default_boot, delay, ensure, leader, make_leader, put,
    simulation,
};

/// The duration of a synced append on a simulated disk.
const FSYNC: Duration = Duration::from_micros(550);

/// Message delays whose round trip is shorter and longer than an fsync.
const NEAR: Duration = Duration::from_micros(100);
const FAR: Duration = Duration::from_micros(400);

/// An upper bound on the simulated time that the polls of one write take.
const POLLS: Duration = Duration::from_micros(50);

const LEADER: NodeId = NODES[0];
const FOLLOWER: NodeId = NODES[1];

/// Returns the median latency of sequential writes, which excludes those that meet a heartbeat.
async fn median(
    world: &World,
    node: NodeId,
    writes: usize,
    pause: Duration,
) -> Result<Duration, TestError> {
    let mut times = Vec::new();
    for _ in 0..writes {
        if !pause.is_zero() {
            world.sleep(pause).await;
        }
        let began = world.time();
        put(world, node, "key").await?;
        times.push(world.time() - began);
    }
    times.sort();
    Ok(times[writes / 2])
}

/// Checks the latency of a write to an idle log, which is also marked, and to a busy one.
#[track_caller]
fn check(name: &'static str, node: NodeId, delay: Duration, idle: Duration, busy: Duration) {
    // The default options take no snapshot during the test.
    let boot = |node| boot_with(node, RaftOptions::new(NODES));
    bare_simulation(name, 0..1)
        .boot(boot)
        .plan(move |plan| {
            plan.topology.delay_min = delay;
            plan.topology.delay_max = delay;
        })
        .end_early()
        .run(move |world| async move {
            make_leader(&world, LEADER).await?;
            let found_idle = median(&world, node, 21, Duration::from_millis(23)).await?;
            // The log becomes busy during these writes.
            median(&world, node, 300, Duration::ZERO).await?;
            let found_busy = median(&world, node, 21, Duration::ZERO).await?;
            ensure!(
                found_idle.abs_diff(idle) < POLLS && found_busy.abs_diff(busy) < POLLS,
                "idle: {found_idle:?}, expected {idle:?}; busy: {found_busy:?}, expected {busy:?}"
            );
            Ok(())
        });
}

#[test]
fn write_at_a_busy_leader_takes_two_fsyncs_and_one_round_trip() {
    let [idle, busy] = [4, 2].map(|fsyncs| FSYNC * fsyncs + NEAR * 2);
    check("raft_latency_at_leader", LEADER, NEAR, idle, busy);
}

#[test]
fn write_at_a_follower_takes_one_more_round_trip() {
    let [idle, busy] = [4, 2].map(|fsyncs| FSYNC * fsyncs + NEAR * 4);
    check("raft_latency_at_follower", FOLLOWER, NEAR, idle, busy);
}

/// openraft has one request in flight to each follower. The leader's fsync overlaps the wait.
#[test]
fn write_to_distant_followers_waits_for_the_previous_commit_notification() {
    let idle = FSYNC * 4 + FAR * 2;
    let busy = FSYNC + FAR * 4;
    check("raft_latency_with_distance", LEADER, FAR, idle, busy);
}

#[test]
fn remaining_ttl_excludes_the_round_trip_that_confirms_the_leader() {
    const TTL: Duration = Duration::from_secs(10);
    const DELAY: Duration = Duration::from_millis(20);
    let delay = delay(DELAY, DELAY);
    let slow = Episode::during(delay, Target::All, Duration::ZERO..TTL);
    let test = simulation("raft_remaining_ttl", 0..2).end_early();
    test.faults(move |_| vec![slow.clone()]).run(async |world| {
        let store = leader(&world).await?.raft.store();
        let lease = store.grant(TTL).await?.lease;
        store.keep_alive(lease).await?;
        let remaining = store.lease(lease).await?.remaining;
        ensure!(remaining + DELAY <= TTL, "{remaining:?} remain");
        Ok(())
    });
}

#[test]
fn append_does_not_time_out_if_a_fault_point_makes_it_large() {
    // One round trip fits into the timeout of a small append, but two do not.
    const DELAY: Duration = Duration::from_millis(18);
    // Usually small, but longer than a chunk.
    const LEN: usize = 9_000;
    // The point `store.small_message` fires in only some seeds.
    let test = bare_simulation("raft_small_messages", 0..1)
        .boot(default_boot)
        .seeds(0..10);
    let test = test.end_early().plan(|plan| {
        plan.topology.delay_min = DELAY;
        plan.topology.delay_max = DELAY;
        let time = Duration::ZERO..plan.limits.safety;
        let points = Episode::during(Fault::FaultPoints, Target::All, time);
        plan.episodes.push(points);
    });
    test.run(async |world| {
        let store = leader(&world).await?.raft.store();
        store.within(DELAY * 20).put("key", vec![0; LEN]).await?;
        Ok(())
    });
}
