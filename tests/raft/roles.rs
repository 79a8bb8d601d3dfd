//! Leader changes, isolated nodes, and their effect on pending requests.

use std::time::Duration;

use futures_util::future::{join, join_all};
use steadfast::runtime::timeout;
use steadfast::store::contract::Harness as _;
use steadfast::store::{Consistency, KeyRange, Operation, Read, Transaction};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{TestError, World};

use crate::fixture::{
    CUT, Cluster, NODES, SECOND, another, bare_simulation, cut, default_boot, ensure, leader, put,
    replica_of, simulation, status, store_of,
};

/// Returns the start and end of a node's fault. The intervals do not overlap.
fn turn(node: usize) -> (Duration, Duration) {
    let begin = SECOND * 3 + SECOND * 7 * node as u32;
    (begin, begin + SECOND * 3)
}

/// The same fault for every node in turn.
fn in_turn(fault: &Fault) -> Vec<Episode> {
    let episodes = (0..NODES.len()).map(|node| {
        let (begin, end) = turn(node);
        Episode::during(*fault, Target::Node(NODES[node]), begin..end)
    });
    episodes.collect()
}

async fn isolate_each(world: World) -> Result<(), TestError> {
    for (index, node) in NODES.into_iter().enumerate() {
        let (begin, end) = turn(index);
        world.sleep_until(begin - SECOND).await;
        let led = leader(&world).await?.node();
        let before = status(&world, led)?.term;
        world.sleep_until(end - SECOND).await;
        // The others stay available, electing a new leader if necessary.
        put(&world, another(&[node]), "meanwhile").await?;
        let alone = store_of(&world, node)?.within(SECOND / 2);
        if let Ok(found) = alone.get("meanwhile").await {
            return Err(format!("{node} served a read while isolated: {found:?}").into());
        }
        world.sleep_until(end + SECOND * 2).await;
        put(&world, node, "back").await?;
        let now = leader(&world).await?.node();
        ensure!(led != node || now != node, "{node} was not replaced");
        if led != node && (now, status(&world, now)?.term) != (led, before) {
            return Err(format!("{node} returned and deposed {led}").into());
        }
    }
    Ok(())
}

#[test]
fn isolated_leader_is_replaced_and_returning_follower_causes_no_election() {
    simulation("raft_isolated_in_turn", 0..4)
        .faults(|_| in_turn(&CUT))
        .run(isolate_each);
}

async fn pause_each(world: World) -> Result<(), TestError> {
    for (index, node) in NODES.into_iter().enumerate() {
        let (begin, end) = turn(index);
        world.sleep_until(begin + SECOND / 100).await;
        let led = leader(&world).await?.node();
        if led == node {
            continue;
        }
        while world.time() < end {
            let started_at = world.time();
            put(&world, led, "goes on").await?;
            let elapsed = world.time() - started_at;
            let is_quick = elapsed <= SECOND / 10;
            ensure!(is_quick, "a write took {elapsed:?} while {node} was paused");
        }
    }
    Ok(())
}

#[test]
fn paused_follower_does_not_delay_writes() {
    simulation("raft_paused_in_turn", 0..3)
        .faults(|_| in_turn(&Fault::Pause))
        .run(pause_each);
}

/// Submits many concurrent requests, deposes the leader and awaits all responses.
async fn depose_with_pending_writes(world: World) -> Result<(), TestError> {
    let cluster = Cluster::from_world(&world).await;
    let first = leader(&world).await?;
    let store = first.raft.store().within(SECOND * 5);
    let puts = join_all((0..100).map(|number| store.put(format!("k{number}"), "1")));
    let all = join(puts, Box::pin(cluster.depose()));
    timeout(first.node.runtime(), SECOND * 10, all).await?;
    Ok(())
}

#[test]
fn pending_writes_complete_when_the_leader_is_deposed() {
    simulation("raft_deposed", 0..6).run(depose_with_pending_writes);
}

/// Reads more in one transaction than fits in a message.
async fn read_large_response(world: World) -> Result<(), TestError> {
    let store = leader(&world).await?.raft.store();
    let many = 20;
    let value = vec![0_u8; store.limits().value_len_max];
    let key = |number: usize| format!("l{number:02}");
    for number in 0..many {
        store.put(key(number), value.clone()).await?;
    }
    for node in NODES {
        let store = store_of(&world, node)?;
        let all = (0..many).map(|number| Operation::read(key(number)));
        let response = store.transact(Transaction::of(all)).await?;
        let readings = response.readings();
        let found: usize = readings.map(|reading| reading.entries.len()).sum();
        ensure!(found == many, "{node} received {found} entries");
    }
    Ok(())
}

#[test]
fn response_larger_than_a_message_reaches_every_node() {
    simulation("raft_large_response", 0..1).run(read_large_response);
}

const CUT_AT: Duration = Duration::from_secs(3);
const HEALED: Duration = Duration::from_secs(63);

/// Keeps submitting requests while a lease is continuously due to expire.
async fn write_without_quorum(world: World) -> Result<(), TestError> {
    let first = leader(&world).await?;
    let store = first.raft.store();
    store.grant(Duration::from_secs(4)).await?;
    world.sleep_until(CUT_AT).await;
    while world.time() < HEALED - Duration::from_secs(1) {
        let short = store.within(Duration::from_millis(50));
        if let Ok(revision) = short.put("a", "1").await {
            return Err(format!("{revision} was committed without a quorum").into());
        }
    }
    let status = first.raft.status().ok_or("the store is not running")?;
    let waiting = status.last_index.unwrap_or(0) - status.applied_index.unwrap_or(0);
    let is_bounded = (10..100).contains(&waiting);
    ensure!(is_bounded, "{waiting} entries are uncommitted");
    world.sleep_until(HEALED + Duration::from_secs(10)).await;
    let node = leader(&world).await?.node();
    let leases = store.leases().await?;
    put(&world, node, "b").await?;
    ensure!(leases.is_empty(), "{leases:?} did not expire");
    Ok(())
}

#[test]
fn log_of_an_isolated_leader_stays_bounded() {
    bare_simulation("raft_isolated_leader", 0..3)
        .boot(default_boot)
        .faults(|_| vec![cut(Target::All, CUT_AT..HEALED)])
        .plan(|plan| plan.limits.safety = Duration::from_secs(90))
        .run(write_without_quorum);
}

#[test]
fn node_behind_the_purged_log_catches_up_from_a_snapshot() {
    simulation("raft_snapshot", 0..3)
        .faults(|_| vec![cut(Target::Node(NODES[2]), SECOND..SECOND * 9)])
        .run(|world| async move {
            // Wait for the first node to boot.
            Cluster::from_world(&world).await;
            world.sleep_until(Duration::from_millis(1_500)).await;
            let store = store_of(&world, NODES[0])?;
            let mut last = None;
            for number in 0..200_u64 {
                if let Ok(revision) = store.put("a", number.to_string()).await {
                    last = Some(revision);
                }
            }
            let away = replica_of(&world, NODES[2])?.raft;
            let snapshot = away.status().and_then(|status| status.snapshot_index);
            ensure!(snapshot <= Some(60), "n3 was not isolated");
            let read = away.store().within(SECOND / 2).get("a").await;
            ensure!(read.is_err(), "n3 served a read while isolated: {read:?}");
            world.sleep_until(Duration::from_secs(12)).await;
            let local = Read::new(KeyRange::key("a")).consistency(Consistency::Local);
            let found = away.store().read(local).await?.into_first();
            let found = found.map(|entry| entry.mod_revision);
            ensure!(found == last, "n3 is behind: {:?}", away.status());
            let status = away.status().ok_or("n3 is not running")?;
            ensure!(status.purged_index.is_some(), "no snapshot: {status:?}");
            Ok(())
        });
}
