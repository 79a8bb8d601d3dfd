//! Cluster membership: members join, fail, rejoin and leave.

use std::time::Duration;

use steadfast::event::MembershipEvent;
use steadfast::membership::MemberChange;
use steadfast::membership::MemberChange::{Down, Refuted, Suspected, Up};
use steadfast::runtime::{Incarnation, NodeId};
use steadfast_tests::seeds;

use super::fixture::{MILLISECOND, Observation, converge, is_down, is_suspected, view};
use crate::conformance::harness::{Cluster, SECOND};

const SEEDS: u64 = 20;
const ALL: [u32; 5] = [1, 2, 3, 4, 5];

/// Returns the kind and the member of an event about another node.
fn about(event: &MembershipEvent) -> Option<(&'static str, NodeId, Incarnation)> {
    let (word, member) = match event {
        MembershipEvent::MemberUp { member } => ("up", member),
        MembershipEvent::MemberSuspected { member } => ("suspected", member),
        MembershipEvent::MemberRefuted { member } => ("refuted", member),
        MembershipEvent::MemberDown { member } => ("down", member),
        MembershipEvent::MemberLeft { member } => ("left", member),
        MembershipEvent::IdentityRenewed { .. }
        | MembershipEvent::Departed { .. }
        | MembershipEvent::ForeignCluster { .. } => return None,
    };
    Some((word, member.node, member.incarnation))
}

/// Returns the events of `observer` about the third node before `until`, formatted like `up 1`.
fn seen_by(observations: &[Observation], observer: u32, until: Duration) -> Vec<String> {
    let mut events = Vec::new();
    for observation in observations {
        if observation.at < until
            && observation.observer == NodeId(observer)
            && let Some((word, NodeId(3), incarnation)) = about(&observation.event)
        {
            events.push(format!("{word} {incarnation}"));
        }
    }
    events
}

#[test]
fn live_suspect_refutes_before_it_is_declared_down() {
    let end = 8 * SECOND;
    let cluster = Cluster::membership(5)
        .isolate(3, 3 * SECOND, Some(900 * MILLISECOND))
        .length(end)
        .once_converged(|world| async move {
            world.sleep_until(6 * SECOND).await;
            converge(&world, &ALL, MILLISECOND).await
        });
    let mut suspected = 0;
    for seed in 0..SEEDS {
        let history = cluster.run(seed);
        let is_refuted = |event: &_| matches!(event, MembershipEvent::MemberRefuted { .. });
        let suspicions = history.count(end, is_suspected);
        suspected += suspicions;
        assert_eq!(history.count(end, is_down), 0, "seed {seed}");
        assert_eq!(history.count(end, is_refuted), suspicions, "seed {seed}");
    }
    assert!(suspected > 10, "only {suspected} suspicions to refute");
}

#[test]
fn member_falsely_declared_down_rejoins_automatically() {
    let cluster = Cluster::membership(5)
        .isolate(3, 3 * SECOND, Some(5 * SECOND))
        .length(20 * SECOND)
        .once_converged(|world| async move {
            world.sleep_until(7 * SECOND).await;
            converge(&world, &[1, 2, 4, 5], MILLISECOND).await?;
            world.sleep_until(8 * SECOND).await;
            converge(&world, &ALL, 5 * SECOND).await
        });
    for seed in seeds(0..SEEDS) {
        let observations = cluster.run(seed).observations();
        let renewed = observations.iter().any(|observation| {
            observation.observer == NodeId(3)
                && matches!(
                    observation.event,
                    MembershipEvent::IdentityRenewed { generation: 1, .. }
                )
        });
        assert!(renewed, "seed {seed}: {observations:#?}");
        for observer in [1, 2, 4, 5] {
            let mut events = seen_by(&observations, observer, 19 * SECOND);
            events.retain(|event| !event.starts_with("suspected") && !event.starts_with("refuted"));
            // Its incarnation is the same: it never restarted.
            let expected = ["up 1", "down 1", "up 1"];
            assert_eq!(events, expected, "seed {seed}, n{observer}");
        }
    }
}

#[test]
fn restarted_member_replaces_its_old_incarnation() {
    for outage in [50 * MILLISECOND, 1_400 * MILLISECOND, 4 * SECOND] {
        let back = 3 * SECOND + outage;
        let cluster = Cluster::membership(5)
            .crash(3, 3 * SECOND, Some(outage))
            .length(20 * SECOND)
            .once_converged(move |world| async move {
                world.sleep_until(back + MILLISECOND).await;
                converge(&world, &ALL, SECOND).await
            });
        for seed in seeds(0..SEEDS) {
            let observations = cluster.run(seed).observations();
            for observer in [1, 2, 4, 5] {
                let mut events = seen_by(&observations, observer, 19 * SECOND);
                events.retain(|event| *event != "suspected 1" && *event != "refuted 1");
                let expected = ["up 1", "down 1", "up 2"];
                assert_eq!(events, expected, "seed {seed}, n{observer}");
            }
        }
    }
}

#[test]
fn graceful_leave_is_seen_without_suspicion() {
    let cluster = Cluster::membership(5)
        .length(12 * SECOND)
        .once_converged(|world| async move {
            world.sleep_until(3 * SECOND).await;
            let leaver = view(&world, 3).membership;
            leaver.leave(SECOND).await?;
            converge(&world, &[1, 2, 4, 5], SECOND).await?;
            assert!(leaver.members().is_empty() && !leaver.is_up(NodeId(3)));
            Ok(())
        });
    for seed in seeds(0..SEEDS) {
        let observations = cluster.run(seed).observations();
        for observer in [1, 2, 4, 5] {
            let events = seen_by(&observations, observer, 11 * SECOND);
            assert_eq!(events, ["up 1", "left 1"], "seed {seed}");
        }
    }
}

#[test]
fn member_changes_are_delivered_in_order() {
    let cluster = Cluster::membership(3)
        .isolate(3, 3 * SECOND, Some(4 * SECOND))
        .length(12 * SECOND)
        .once_converged(|world| async move {
            let membership = view(&world, 1).membership;
            let mut changes = membership.subscribe();
            world.sleep_until(11 * SECOND).await;
            let (peers, resync) = (membership.peers(), false);
            let member = peers[1].member;
            let mut received = std::iter::from_fn(|| changes.try_next());
            let snapshot = MemberChange::Snapshot { peers, resync };
            assert_eq!(received.next(), Some(snapshot));
            let rest = Vec::from_iter(received);
            let suspicions = [Suspected(member), Refuted(member)].into_iter().cycle();
            let mut expected = Vec::from_iter(suspicions.take(rest.len().saturating_sub(2)));
            expected.extend([Down(member), Up(member)]);
            assert_eq!(rest, expected);
            Ok(())
        });
    cluster.passes(SEEDS);
}
