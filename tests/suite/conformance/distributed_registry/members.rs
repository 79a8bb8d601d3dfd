//! Nodes that join, leave, rejoin or are falsely declared dead.

use std::time::Duration;

use steadfast::registry::RegistryError;
use steadfast::runtime::NodeId;
use steadfast_sim::fault::Target;

use super::fixture::{CONVERGENCE, Fixture, Setup, cluster_cases, nodes};
use crate::conformance::cluster_moves::CUT;
use crate::conformance::harness::{SECOND, assert_matches};

cluster_cases! {
    late_joiner_receives_all_entries: nodes(3).lossy().crash(3, 10),
    survivor_drops_the_entries_of_all_crashed_nodes: nodes(4).crash(2, 0).crash(3, 0).crash(4, 0),
    flapping_links_lose_no_entries: flapping(),
    rolling_restart_never_hides_the_names_of_live_nodes: rolling(),
    partial_partition_converges_on_one_holder: overlapping(),
    name_removed_during_a_partial_partition_stays_removed: overlapping(),
    returning_node_does_not_resurrect_deleted_entries: third_isolated(),
    empty_group_is_removed_on_all_nodes: nodes(3).lossy(),
    names_follow_their_member_through_leave_and_rejoin: nodes(3).lossy(),
    drained_node_sees_the_new_holders_after_rejoining: nodes(3).lossy(),
}

fn rolling() -> Setup {
    nodes(3).crash(1, 3).crash(2, 3).crash(3, 3)
}

/// Isolates the nodes in turn, a hundred times in total.
fn flapping() -> Setup {
    let isolate = |setup: Setup, time: u32| {
        let target = Target::Node(NodeId(1 + time % 3));
        let start = time * 400;
        setup.at(start.into(), CUT, target, 300)
    };
    (20..120).fold(nodes(3), isolate)
}

fn third_isolated() -> Setup {
    nodes(3).split(&[1, 2], &[3], 20)
}

/// Partitions 2 from 3, while 1 reaches both.
fn overlapping() -> Setup {
    nodes(3).split(&[2], &[3], 20)
}

async fn late_joiner_receives_all_entries(fixture: Fixture) {
    fixture.world.note("crash 3");
    let mut held = Vec::new();
    for number in 0..50 {
        let name = format!("k{number}");
        let process = fixture.register(1 + number % 2, &name).await.unwrap();
        held.push((process, name));
        fixture.join(process).await;
    }
    fixture.sleep_secs(12).await;
    fixture.converge_on_all(held).await;
    assert_eq!(fixture.group_size(3), 50);
}

async fn survivor_drops_the_entries_of_all_crashed_nodes(fixture: Fixture) {
    for node in 1..=4 {
        let name = format!("k{node}");
        fixture.replicate(node, &name).await;
    }
    for node in 2..=4 {
        fixture.world.note(format!("crash {node}"));
    }
    let holds = || (2..=4).all(|node| fixture.holder(1, &format!("k{node}")).is_none());
    assert!(fixture.world.until(SECOND * 30, holds).await);
    assert!(fixture.holder(1, "k1").is_some());
    let peers = fixture.handles(1).backend.peers();
    let gone = peers.iter().find(|peer| peer.member.node.0 == 3);
    let is_dropped = gone.is_some_and(|peer| !peer.up && peer.entries == 0);
    assert!(is_dropped, "{peers:?}");
    fixture.audit();
}

async fn flapping_links_lose_no_entries(fixture: Fixture) {
    let held = fixture.register_on_each().await;
    // The links flap during these rounds.
    for round in 0..100_u32 {
        let node = 1 + round % 3;
        let name = format!("extra{round}");
        let process = fixture.register(node, &name).await.unwrap();
        fixture.world.sleep(Duration::from_millis(400)).await;
        fixture.node(node).kill(process);
    }
    fixture.converge_on_all(held).await;
    for round in 0..100_u32 {
        fixture.converge_on(&format!("extra{round}"), None).await;
    }
}

async fn rolling_restart_never_hides_the_names_of_live_nodes(fixture: Fixture) {
    for node in 1..=3_u32 {
        let mut held = Vec::new();
        for survivor in (1..=3).filter(|survivor| *survivor != node) {
            let name = format!("k{survivor}.{node}");
            let process = fixture.replicate(survivor, &name).await;
            held.push((process, name));
        }
        fixture.world.note(format!("crash {node}"));
        for _ in 0..1_000 {
            fixture.world.sleep(Duration::from_millis(10)).await;
            for (process, name) in &held {
                for other in (1..=3).filter(|other| *other != node) {
                    let seen = fixture.holder(other, name);
                    assert_eq!(seen, Some(*process), "{name} while n{node} restarts");
                }
            }
        }
        fixture.wait_for_all_peers().await;
        fixture.converge_on_all(held).await;
    }
}

async fn partial_partition_converges_on_one_holder(fixture: Fixture) {
    fixture.world.note("split");
    fixture.sleep_secs(1).await;
    let one = fixture.register(2, "k").await.unwrap();
    let other = fixture.register(3, "k").await;
    let winner = fixture.converged_holder("k").await;
    assert!(winner == one || other == Ok(winner));
    fixture.sleep_secs(25).await;
    fixture.converge_on("k", Some(winner)).await;
}

async fn name_removed_during_a_partial_partition_stays_removed(fixture: Fixture) {
    fixture.replicate(2, "k").await;
    fixture.world.note("split");
    fixture.sleep_secs(5).await;
    fixture.unregister(2, "k").await;
    fixture.sleep_secs(25).await;
    fixture.converge_on("k", None).await;
}

async fn empty_group_is_removed_on_all_nodes(fixture: Fixture) {
    let process = fixture.process(1);
    fixture.join(process).await;
    let holds = || fixture.group_size(3) == 1;
    assert!(fixture.world.until(SECOND * 20, holds).await);
    fixture.node(1).kill(process);
    let holds = || (1..=3).all(|node| fixture.group_size(node) == 0);
    assert!(fixture.world.until(SECOND * 20, holds).await);
    let stats = fixture.registry(3).stats();
    let is_empty = stats.scopes.iter().all(|scope| scope.names == 0);
    assert!(is_empty, "{stats:?}");
}

async fn returning_node_does_not_resurrect_deleted_entries(fixture: Fixture) {
    let process = fixture.register(1, "k").await.unwrap();
    fixture.registry(1).put_meta("f", 1).await.unwrap();
    fixture.converge_on("k", Some(process)).await;
    let value = |node| fixture.registry(node).meta("f");
    let holds = || value(3).is_some();
    assert!(fixture.world.until(SECOND * 20, holds).await);
    fixture.world.note("split");
    fixture.sleep_secs(8).await;
    fixture.unregister(1, "k").await;
    fixture.registry(2).delete_meta("f").await.unwrap();
    fixture.sleep_secs(20).await;
    fixture.converge_on("k", None).await;
    assert_eq!([1, 2, 3].map(value), [None, None, None]);
}

async fn names_follow_their_member_through_leave_and_rejoin(fixture: Fixture) {
    let process = fixture.replicate(3, "k").await;
    let membership = fixture.handles(3).membership;
    let left = membership.leave(CONVERGENCE).await;
    assert_eq!(left, Ok(()));
    let gone = || [1, 2].map(|node| fixture.holder(node, "k")) == [None; 2];
    assert!(fixture.world.until(CONVERGENCE, gone).await);
    // It keeps running alone and keeps its registrations.
    assert_eq!(fixture.holder(3, "k"), Some(process));
    membership.join(NodeId(1)).unwrap();
    fixture.converge_on("k", Some(process)).await;
}

async fn drained_node_sees_the_new_holders_after_rejoining(fixture: Fixture) {
    fixture.replicate(3, "k").await;
    let handles = fixture.handles(3);
    assert_eq!(handles.registry.drain().await, Ok(1));
    fixture.converge_on("k", None).await;
    let next = fixture.register(1, "k").await.unwrap();
    let left = handles.membership.leave(CONVERGENCE).await;
    assert_eq!(left, Ok(()));
    handles.membership.join(NodeId(2)).unwrap();
    fixture.converge_on("k", Some(next)).await;
    // A node that hands over is shutting down and accepts no more registrations.
    let late = fixture.register(3, "late").await;
    assert_matches!(late, Err(RegistryError::Unavailable { .. }));
}
