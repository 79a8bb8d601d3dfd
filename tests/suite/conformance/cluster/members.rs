//! Nodes that join, leave, rejoin or are falsely declared dead.

use std::time::Duration;

use steadfast::registry::{Registration, RegistryError};
use steadfast::runtime::NodeId;
use steadfast_sim::fault::{Fault, Target};

use super::fixture::{CONVERGENCE, Fixture, GROUPS, Setup, cluster_cases, nodes};

cluster_cases! {
    b02_a_node_that_joins_late_receives_everything: nodes(3).lossy().crash(3, 10),
    b04_the_survivor_is_clean_of_all_who_died_together: nodes(4).crash(2, 0).crash(3, 0).crash(4, 0),
    b14_rapid_disconnects_empty_nothing: flapping(),
    b25_an_unreachable_peer_is_given_up_and_cleaned_away: nodes(3).crash(3, 0),
    b26_in_a_rolling_restart_no_name_of_the_living_is_missing: rolling(),
    b34_no_name_is_held_twice_where_views_of_the_members_overlap: overlapping(),
    b39_what_was_removed_while_two_were_apart_stays_removed: overlapping(),
    h10_what_was_deleted_while_a_node_was_away_does_not_come_back_with_it: third_isolated(),
    b41_the_last_member_of_a_group_leaves_no_shell: nodes(3).lossy(),
    b42_a_node_whose_network_comes_late_is_no_peer_of_itself: nodes(2).split(&[1], &[2], 15),
    names_leave_with_their_member_and_come_back_with_it: nodes(3).lossy(),
    who_hands_names_over_and_leaves_finds_their_new_holders_when_it_is_back: nodes(3).lossy(),
}

fn rolling() -> Setup {
    nodes(3).crash(1, 3).crash(2, 3).crash(3, 3)
}

/// One node loses its links a hundred times.
fn flapping() -> Setup {
    let cut = Fault::Cut { in_flight: true };
    let lonely = |setup: Setup, time: u32| {
        let (target, start) = (Target::Node(NodeId(1 + time % 3)), time * 400);
        setup.at(start.into(), cut, target, 300)
    };
    (20..120).fold(nodes(3), lonely)
}

fn third_isolated() -> Setup {
    nodes(3).split(&[1, 2], &[3], 20)
}

/// 2 and 3 do not reach each other; 1 reaches both.
fn overlapping() -> Setup {
    nodes(3).split(&[2], &[3], 20)
}

async fn b02_a_node_that_joins_late_receives_everything(fixture: Fixture) {
    fixture.world.note("crash 3");
    let mut held = Vec::new();
    for number in 0..50 {
        let name = format!("k{number}");
        let process = fixture.register(1 + number % 2, &name).await.expect("free");
        held.push((name, process));
        let registration = Registration::new(GROUPS, "g", process);
        fixture
            .register_with(1 + number % 2, registration)
            .await
            .expect("a group");
    }
    fixture.sleep_secs(12).await;
    for (name, process) in held {
        fixture.converge_on(&name, Some(process)).await;
    }
    let members = fixture.handles(3).registry.members(GROUPS, "g");
    assert_eq!(members.map(|all| all.len()), Ok(50));
}

async fn b04_the_survivor_is_clean_of_all_who_died_together(fixture: Fixture) {
    for node in 1..=4 {
        let name = format!("k{node}");
        let process = fixture.register(node, &name).await.expect("free");
        fixture.converge_on(&name, Some(process)).await;
    }
    for node in 2..=4 {
        fixture.world.note(format!("crash {node}"));
    }
    let clean = fixture.world.until(Duration::from_secs(30), || {
        (2..=4).all(|node| fixture.holder(1, &format!("k{node}")).is_none())
    });
    assert!(clean.await);
    assert!(fixture.holder(1, "k1").is_some());
    fixture.audit();
}

async fn b14_rapid_disconnects_empty_nothing(fixture: Fixture) {
    let mut held = Vec::new();
    for node in 1..=3 {
        let name = format!("k{node}");
        held.push((fixture.register(node, &name).await.expect("free"), name));
    }
    // Meanwhile links come and go.
    for round in 0..100_u32 {
        let node = 1 + round % 3;
        let name = format!("extra{round}");
        let process = fixture.register(node, &name).await.expect("free");
        fixture.world.sleep(Duration::from_millis(400)).await;
        fixture.node(node).kill(process);
    }
    for (process, name) in held {
        fixture.converge_on(&name, Some(process)).await;
    }
    for round in 0..100_u32 {
        fixture.converge_on(&format!("extra{round}"), None).await;
    }
}

async fn b25_an_unreachable_peer_is_given_up_and_cleaned_away(fixture: Fixture) {
    let process = fixture.register(3, "k").await.expect("free");
    fixture.converge_on("k", Some(process)).await;
    fixture.world.note("crash 3");
    fixture.converge_on("k", None).await;
    let peers = fixture.handles(1).backend.peers();
    let gone = peers.iter().find(|peer| peer.member.node.0 == 3);
    assert!(
        gone.is_some_and(|peer| !peer.up && peer.entries == 0),
        "{peers:?}"
    );
}

async fn b26_in_a_rolling_restart_no_name_of_the_living_is_missing(fixture: Fixture) {
    for node in 1..=3_u32 {
        let mut held = Vec::new();
        for living in (1..=3).filter(|living| *living != node) {
            let name = format!("k{living}.{node}");
            let process = fixture.register(living, &name).await.expect("free");
            fixture.converge_on(&name, Some(process)).await;
            held.push((living, name, process));
        }
        fixture.world.note(format!("crash {node}"));
        for _ in 0..1_000 {
            fixture.world.sleep(Duration::from_millis(10)).await;
            for (living, name, process) in &held {
                let others = (1..=3).filter(|other| *other != node);
                let seen = others.map(|other| fixture.holder(other, name));
                let missing = seen.filter(|holder| *holder != Some(*process));
                assert_eq!(
                    missing.count(),
                    0,
                    "{name} of n{living} while n{node} restarts"
                );
            }
        }
        fixture.wait_for_all_peers().await;
        for (_, name, process) in held {
            fixture.converge_on(&name, Some(process)).await;
        }
    }
}

async fn b34_no_name_is_held_twice_where_views_of_the_members_overlap(fixture: Fixture) {
    fixture.world.note("split");
    fixture.sleep_secs(1).await;
    let one = fixture.register(2, "k").await.expect("free");
    let other = fixture.register(3, "k").await;
    let winner = fixture.converged_holder("k").await;
    assert!(winner == one || other == Ok(winner));
    fixture.sleep_secs(25).await;
    fixture.converge_on("k", Some(winner)).await;
}

async fn b39_what_was_removed_while_two_were_apart_stays_removed(fixture: Fixture) {
    let process = fixture.register(2, "k").await.expect("free");
    fixture.converge_on("k", Some(process)).await;
    fixture.world.note("split");
    fixture.sleep_secs(5).await;
    fixture.unregister(2, "k").await;
    fixture.sleep_secs(25).await;
    fixture.converge_on("k", None).await;
}

async fn b41_the_last_member_of_a_group_leaves_no_shell(fixture: Fixture) {
    let process = fixture.process(1);
    let registration = Registration::new(GROUPS, "g", process);
    fixture
        .register_with(1, registration)
        .await
        .expect("a group");
    let size = |node| {
        fixture
            .handles(node)
            .registry
            .members(GROUPS, "g")
            .map(|all| all.len())
    };
    let joined = fixture
        .world
        .until(Duration::from_secs(20), || size(3) == Ok(1));
    assert!(joined.await);
    fixture.node(1).kill(process);
    let left = fixture.world.until(Duration::from_secs(20), || {
        (1..=3).all(|node| size(node) == Ok(0))
    });
    assert!(left.await);
    let stats = fixture.handles(3).registry.stats();
    assert!(
        stats.scopes.iter().all(|scope| scope.names == 0),
        "{stats:?}"
    );
}

async fn b42_a_node_whose_network_comes_late_is_no_peer_of_itself(fixture: Fixture) {
    fixture.world.note("split");
    fixture.sleep_secs(8).await;
    let process = fixture.register(1, "k").await.expect("free");
    fixture.sleep_secs(10).await;
    fixture.converge_on("k", Some(process)).await;
    for node in 1..=2 {
        let peers = fixture.handles(node).backend.peers();
        assert!(
            peers.iter().all(|peer| peer.member.node.0 != node),
            "{peers:?}"
        );
    }
}

async fn h10_what_was_deleted_while_a_node_was_away_does_not_come_back_with_it(fixture: Fixture) {
    let process = fixture.register(1, "k").await.expect("free");
    let put = fixture.handles(1).registry.put_meta("f", 1).await;
    assert!(put.is_ok(), "{put:?}");
    fixture.converge_on("k", Some(process)).await;
    let value = |node| fixture.handles(node).registry.meta("f");
    let known = fixture
        .world
        .until(Duration::from_secs(20), || value(3).is_some());
    assert!(known.await);
    fixture.world.note("split");
    fixture.sleep_secs(8).await;
    fixture.unregister(1, "k").await;
    let deleted = fixture.handles(2).registry.delete_meta("f").await;
    assert!(deleted.is_ok(), "{deleted:?}");
    fixture.sleep_secs(20).await;
    fixture.converge_on("k", None).await;
    assert_eq!([1, 2, 3].map(value), [None, None, None]);
}

async fn names_leave_with_their_member_and_come_back_with_it(fixture: Fixture) {
    let process = fixture.register(3, "k").await.expect("free");
    fixture.converge_on("k", Some(process)).await;
    let membership = fixture.handles(3).membership;
    let left = membership.leave(CONVERGENCE).await;
    assert_eq!(left, Ok(()));
    let gone = || [1, 2].map(|node| fixture.holder(node, "k")) == [None; 2];
    assert!(fixture.world.until(CONVERGENCE, gone).await);
    // It keeps running alone and keeps its registrations.
    assert_eq!(fixture.holder(3, "k"), Some(process));
    let joined = membership.join(NodeId(1));
    assert!(joined.is_ok(), "{joined:?}");
    fixture.converge_on("k", Some(process)).await;
}

async fn who_hands_names_over_and_leaves_finds_their_new_holders_when_it_is_back(fixture: Fixture) {
    let first = fixture.register(3, "k").await.expect("free");
    fixture.converge_on("k", Some(first)).await;
    let handles = fixture.handles(3);
    assert_eq!(handles.registry.drain().await, Ok(1));
    fixture.converge_on("k", None).await;
    let next = fixture.register(1, "k").await.expect("it was handed over");
    let left = handles.membership.leave(CONVERGENCE).await;
    assert_eq!(left, Ok(()));
    let joined = handles.membership.join(NodeId(2));
    assert!(joined.is_ok(), "{joined:?}");
    fixture.converge_on("k", Some(next)).await;
    // A node that hands over is shutting down and accepts no more registrations.
    let late = fixture.register(3, "late").await;
    assert!(
        matches!(late, Err(RegistryError::Unavailable { .. })),
        "{late:?}"
    );
}
