//! Cluster membership: members join, fail, rejoin and leave.

use std::collections::BTreeMap;
use std::time::Duration;

use steadfast::event::MembershipEvent;
use steadfast::membership::MemberChange;
use steadfast::runtime::{Incarnation, NodeId};
use steadfast_tests::seeds;

use super::fixture::{MILLISECOND, Observation, converge, leave, view};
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

/// Returns each observer's events about `node` in a time range, formatted like `up 1`.
fn observations_of(
    observations: &[Observation],
    node: u32,
    (from, until): (Duration, Duration),
) -> BTreeMap<NodeId, Vec<String>> {
    let mut events: BTreeMap<NodeId, Vec<String>> = BTreeMap::new();
    for observation in observations
        .iter()
        .filter(|observation| (from..until).contains(&observation.at))
    {
        if let Some((word, about, incarnation)) = about(&observation.event)
            && about == NodeId(node)
        {
            let line = format!("{word} {incarnation}");
            events.entry(observation.observer).or_default().push(line);
        }
    }
    events
}

fn count(observations: &[Observation], word: &str, until: Duration) -> usize {
    let early = observations
        .iter()
        .filter(|observation| observation.at < until);
    let words = early.filter_map(|observation| about(&observation.event));
    words.filter(|(kind, _, _)| *kind == word).count()
}

#[test]
fn live_suspect_refutes_before_it_is_declared_down() {
    let end = 8 * SECOND;
    let cluster = Cluster::membership(5)
        .isolate(3, 3 * SECOND, Some(900 * MILLISECOND))
        .length(end)
        .drive(|world| async move {
            converge(&world, &ALL, 2 * SECOND).await?;
            world.sleep_until(6 * SECOND).await;
            converge(&world, &ALL, MILLISECOND).await.map(drop)
        });
    let mut suspected = 0;
    for seed in 0..SEEDS {
        let observations = cluster.run(seed).observations();
        suspected += count(&observations, "suspected", end);
        assert_eq!(
            count(&observations, "down", end),
            0,
            "seed {seed}: {observations:#?}"
        );
        let refuted = count(&observations, "refuted", end);
        assert_eq!(
            refuted,
            count(&observations, "suspected", end),
            "seed {seed}"
        );
    }
    assert!(suspected > 10, "only {suspected} suspicions to refute");
}

#[test]
fn member_falsely_declared_down_rejoins_automatically() {
    let cluster = Cluster::membership(5)
        .isolate(3, 3 * SECOND, Some(5 * SECOND))
        .length(20 * SECOND)
        .drive(|world| async move {
            converge(&world, &ALL, 2 * SECOND).await?;
            world.sleep_until(7 * SECOND).await;
            converge(&world, &[1, 2, 4, 5], MILLISECOND).await?;
            world.sleep_until(8 * SECOND).await;
            converge(&world, &ALL, 5 * SECOND).await.map(drop)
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
        let events = observations_of(&observations, 3, (Duration::ZERO, 19 * SECOND));
        for observer in [1, 2, 4, 5] {
            let events: Vec<_> = events[&NodeId(observer)]
                .iter()
                .filter(|event| !event.starts_with("suspected") && !event.starts_with("refuted"))
                .collect();
            // Its incarnation is the same: it never restarted.
            assert_eq!(
                events,
                ["up 1", "down 1", "up 1"],
                "seed {seed}, n{observer}"
            );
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
            .drive(move |world| async move {
                converge(&world, &ALL, 2 * SECOND).await?;
                world.sleep_until(back + MILLISECOND).await;
                converge(&world, &ALL, SECOND).await.map(drop)
            });
        for seed in seeds(0..SEEDS) {
            let observations = cluster.run(seed).observations();
            let events = observations_of(&observations, 3, (Duration::ZERO, 19 * SECOND));
            for observer in [1, 2, 4, 5] {
                let events: Vec<_> = events[&NodeId(observer)]
                    .iter()
                    .filter(|event| *event != "suspected 1" && *event != "refuted 1")
                    .collect();
                assert_eq!(
                    events,
                    ["up 1", "down 1", "up 2"],
                    "seed {seed}, n{observer}"
                );
            }
        }
    }
}

#[test]
fn graceful_leave_is_seen_without_suspicion() {
    let cluster = Cluster::membership(5)
        .length(12 * SECOND)
        .drive(|world| async move {
            converge(&world, &ALL, 2 * SECOND).await?;
            world.sleep_until(3 * SECOND).await;
            let leaver = view(&world, 3).membership;
            leave(&leaver).await?;
            converge(&world, &[1, 2, 4, 5], SECOND).await?;
            if !leaver.members().is_empty() || leaver.is_up(NodeId(3)) {
                return Err("the node that left is still a member".to_owned());
            }
            Ok(())
        });
    for seed in seeds(0..SEEDS) {
        let observations = cluster.run(seed).observations();
        let events = observations_of(&observations, 3, (Duration::ZERO, 11 * SECOND));
        for observer in [1, 2, 4, 5] {
            assert_eq!(events[&NodeId(observer)], ["up 1", "left 1"], "seed {seed}");
        }
    }
}

#[test]
fn member_changes_are_delivered_in_order() {
    let cluster = Cluster::membership(3)
        .isolate(3, 3 * SECOND, Some(4 * SECOND))
        .length(12 * SECOND)
        .drive(|world| async move {
            converge(&world, &[1, 2, 3], 2 * SECOND).await?;
            let membership = view(&world, 1).membership;
            let mut changes = membership.subscribe();
            world.sleep_until(11 * SECOND).await;
            let first = changes.try_next();
            let Some(MemberChange::Snapshot {
                peers,
                resync: false,
            }) = first
            else {
                return Err(format!("{first:?} is no snapshot"));
            };
            if peers != membership.peers() {
                return Err(format!("{peers:?} are not the peers"));
            }
            let rest: Vec<_> = std::iter::from_fn(|| changes.try_next()).collect();
            let member = peers[1].member;
            let [
                suspicions @ ..,
                MemberChange::Down(down),
                MemberChange::Up(up),
            ] = &rest[..]
            else {
                return Err(format!("{rest:?}"));
            };
            let alternate = suspicions.iter().enumerate().all(|(index, change)| {
                *change
                    == if index % 2 == 0 {
                        MemberChange::Suspected(member)
                    } else {
                        MemberChange::Refuted(member)
                    }
            });
            if (*down, *up, alternate) == (member, member, true) {
                Ok(())
            } else {
                Err(format!("{rest:?}"))
            }
        });
    cluster.passes(SEEDS);
}
