//! Guarantees of the membership handle, even when its driver fails.

use std::task::Poll;

use steadfast::event::{Event, FailureEvent, MembershipEvent};
use steadfast::failure::Severity;
use steadfast::membership::{LeaveError, MemberChange, MembershipConfig};
use steadfast::runtime::{Clock as _, Network as _, NodeId};
use steadfast_sim::World;
use steadfast_sim::trace::TraceEvent;

use super::fixture::{DRIVER, History, MILLISECOND, converge, converged, leave, view};
use crate::conformance::harness::{Cluster, SECOND};

/// Counts the incidents that contain `named`.
fn incidents(history: &History, named: &str) -> usize {
    let incident = |event: &TraceEvent| {
        let TraceEvent::Core(Event::Failure(FailureEvent::Incident { severity, what, .. })) = event
        else {
            return false;
        };
        *severity == Severity::Warning && what.contains(named)
    };
    let trace = history.trace().iter();
    trace.filter(|record| incident(&record.event)).count()
}

/// Kills the driver of a node.
async fn kill_driver(world: &World, node: u32) -> Result<(), String> {
    let supervisor = view(world, node).supervisor;
    let child = supervisor
        .which_child(DRIVER)
        .await
        .map_err(|error| error.to_string())?;
    let process = child.process.ok_or("the driver does not run")?;
    world
        .node(NodeId(node))
        .ok_or("the node is down")?
        .kill(process);
    Ok(())
}

#[test]
fn driver_crash_loses_no_member_or_subscriber() {
    let cluster = Cluster::membership(5)
        .length(20 * SECOND)
        .drive(|world| async move {
            let all = [1, 2, 3, 4, 5];
            converge(&world, &all, 2 * SECOND).await?;
            let membership = view(&world, 3).membership;
            let mut changes = membership.subscribe();
            let before = membership.members();
            for _ in 0..5 {
                kill_driver(&world, 3).await?;
                if membership.members() != before {
                    return Err("members were lost".to_owned());
                }
                world.sleep(2 * SECOND).await;
                converge(&world, &all, MILLISECOND).await?;
            }
            let first = changes.try_next();
            if !matches!(first, Some(MemberChange::Snapshot { resync: false, .. })) {
                return Err(format!("{first:?} is no snapshot"));
            }
            if let Some(change) = changes.try_next() {
                return Err(format!("{change:?}, but nothing has changed"));
            }
            // It still receives updates.
            let leaver = view(&world, 4).membership;
            leave(&leaver).await?;
            world.sleep(SECOND).await;
            match changes.try_next() {
                Some(MemberChange::Left(member)) if member == leaver.own() => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    for seed in 0..10 {
        let observations = cluster.run(seed).observations();
        // No node declared a member down.
        let early = observations
            .iter()
            .filter(|observation| observation.at < 12 * SECOND);
        let down = |event: &MembershipEvent| matches!(event, MembershipEvent::MemberDown { .. });
        assert!(
            !early.clone().any(|observation| down(&observation.event)),
            "{observations:#?}"
        );
        let renewals = early.filter(|observation| {
            observation.observer == NodeId(3)
                && matches!(observation.event, MembershipEvent::IdentityRenewed { .. })
        });
        assert_eq!(renewals.count(), 5, "seed {seed}");
    }
}

#[test]
fn driver_crash_does_not_undo_a_leave() {
    let cluster = Cluster::membership(3)
        .length(10 * SECOND)
        .drive(|world| async move {
            converge(&world, &[1, 2, 3], 2 * SECOND).await?;
            let leaver = view(&world, 3).membership;
            leave(&leaver).await?;
            kill_driver(&world, 3).await?;
            world.sleep(3 * SECOND).await;
            converge(&world, &[1, 2], MILLISECOND).await?;
            leaver.join(NodeId(1)).map_err(|error| error.to_string())?;
            converge(&world, &[1, 2, 3], SECOND).await.map(drop)
        });
    cluster.passes(10);
}

#[test]
fn failed_leave_is_not_retried_by_the_next_driver() {
    let cluster = Cluster::membership(3)
        .length(10 * SECOND)
        .drive(|world| async move {
            converge(&world, &[1, 2, 3], 2 * SECOND).await?;
            let view = view(&world, 3);
            let child = view.supervisor.which_child(DRIVER).await;
            let driver = child.ok().and_then(|child| child.process);
            let driver = driver.ok_or("the driver does not run")?;
            let node = world.node(NodeId(3)).ok_or("the node is down")?;
            // Request a leave and kill the driver before it receives the request.
            let mut leaving = std::pin::pin!(view.membership.leave(SECOND));
            let first_poll = std::future::poll_fn(|task| Poll::Ready(leaving.as_mut().poll(task)));
            if first_poll.await.is_ready() {
                return Err("the leave completed too early".to_owned());
            }
            node.kill(driver);
            match leaving.await {
                Err(LeaveError::NotRunning) => {}
                other => return Err(format!("{other:?}")),
            }
            world.sleep(3 * SECOND).await;
            converge(&world, &[1, 2, 3], MILLISECOND).await.map(drop)
        });
    cluster.passes(10);
}

#[test]
fn unacknowledged_leave_returns_an_error() {
    let cluster = Cluster::membership(3)
        .isolate(3, 3 * SECOND, None)
        .length(10 * SECOND)
        .drive(|world| async move {
            converge(&world, &[1, 2, 3], 2 * SECOND).await?;
            world.sleep_until(3 * SECOND + MILLISECOND).await;
            let leaver = view(&world, 3).membership;
            match leaver.leave(100 * MILLISECOND).await {
                Err(LeaveError::TimedOut { .. }) => {}
                other => return Err(format!("{other:?} is too early")),
            }
            match leaver.leave(5 * SECOND).await {
                Err(LeaveError::Unanswered) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    cluster.passes(10);
}

#[test]
fn lagging_subscriber_receives_a_new_snapshot() {
    let cluster = Cluster::membership(5)
        .crash(2, 3 * SECOND, None)
        .length(10 * SECOND)
        .drive(|world| async move {
            converge(&world, &[1, 2, 3, 4, 5], 2 * SECOND).await?;
            let membership = view(&world, 1).membership;
            let mut slow = membership.subscribe_with(2);
            let mut quick = membership.subscribe();
            world.sleep_until(9 * SECOND).await;
            let received: Vec<_> = std::iter::from_fn(|| slow.try_next()).collect();
            let [
                MemberChange::Snapshot {
                    peers,
                    resync: true,
                },
            ] = &received[..]
            else {
                return Err(format!("{received:?}"));
            };
            let all: Vec<_> = std::iter::from_fn(|| quick.try_next()).collect();
            if *peers == membership.peers() && peers.len() == 3 && all.len() == 3 {
                Ok(())
            } else {
                Err(format!("{peers:?}; {all:?}"))
            }
        });
    cluster.passes(10);
}

#[test]
fn foreign_cluster_is_rejected_and_reported_once() {
    let cluster = Cluster::membership(4)
        .configured(|node| {
            let name = if node == NodeId(4) { "other" } else { "test" };
            MembershipConfig::fast(name).seeds([NodeId(1)])
        })
        .length(10 * SECOND)
        .drive(|world| async move {
            world.sleep_until(5 * SECOND).await;
            converge(&world, &[1, 2, 3], MILLISECOND).await?;
            converge(&world, &[4], MILLISECOND).await?;
            let rejected = view(&world, 1).membership.counts().foreign;
            (rejected > 5)
                .then_some(())
                .ok_or(format!("only {rejected} were rejected"))
        });
    for seed in 0..5 {
        let history = cluster.run(seed);
        assert_eq!(incidents(&history, "n4 belongs to another cluster"), 1);
        let named = history.observations().into_iter().filter(|observation| {
            observation.event == MembershipEvent::ForeignCluster { peer: NodeId(4) }
        });
        assert_eq!(named.count(), 1);
    }
}

#[test]
fn malformed_messages_are_counted_and_ignored() {
    let cluster = Cluster::membership(3)
        .length(10 * SECOND)
        .drive(|world| async move {
            converge(&world, &[1, 2, 3], 2 * SECOND).await?;
            let port = view(&world, 1).membership.config().port;
            let sender = world.node(NodeId(2)).ok_or("n2 is down")?;
            for len in 0..200_usize {
                for first in [1, 2, 77] {
                    let mut garbage = vec![len as u8; len];
                    if let Some(byte) = garbage.first_mut() {
                        *byte = first;
                    }
                    let sent = sender.runtime().send(NodeId(1), port, garbage);
                    sent.map_err(|error| error.to_string())?;
                }
                sender.runtime().sleep(MILLISECOND).await;
            }
            world.sleep(SECOND).await;
            let counts = view(&world, 1).membership.counts();
            // The current version is 1. A message shorter than the envelope has no version.
            let envelope = 13;
            let expected = (3 * envelope + 200 - envelope, 2 * (200 - envelope));
            if (counts.garbage, counts.other_version) != expected {
                return Err(format!("{counts:?}"));
            }
            let all = converged(&world, &[1, 2, 3]);
            all.then_some(())
                .ok_or_else(|| "the view has changed".to_owned())
        });
    let history = cluster.run(1);
    // Two other versions, but each peer is reported only once until it uses the current one.
    assert!(incidents(&history, "n2 uses unsupported version") >= 1);
    let downs = history
        .observations()
        .into_iter()
        .filter(|observation| matches!(observation.event, MembershipEvent::MemberDown { .. }));
    assert_eq!(downs.count(), 0);
}

#[test]
fn unreachable_peer_is_reported_once_per_outage() {
    let cluster = Cluster::membership(2)
        .crash(2, 3 * SECOND, Some(3 * SECOND))
        .crash(2, 10 * SECOND, Some(3 * SECOND))
        .length(15 * SECOND);
    for seed in 0..5 {
        let history = cluster.run(seed);
        assert_eq!(incidents(&history, "n2 is unreachable"), 2, "seed {seed}");
    }
}

#[test]
fn graceful_shutdown_is_seen_as_a_leave() {
    let cluster = Cluster::membership(3)
        .length(8 * SECOND)
        .drive(|world| async move {
            converge(&world, &[1, 2, 3], 2 * SECOND).await?;
            let supervisor = view(&world, 3).supervisor;
            supervisor
                .stop(5 * SECOND)
                .await
                .map_err(|error| error.to_string())?;
            converge(&world, &[1, 2], SECOND).await.map(drop)
        });
    for seed in 0..10 {
        let observations = cluster.run(seed).observations();
        let early = observations
            .iter()
            .filter(|observation| observation.at < 7 * SECOND);
        let left = early
            .filter(|observation| matches!(observation.event, MembershipEvent::MemberLeft { .. }));
        assert_eq!(left.count(), 2, "seed {seed}: {observations:#?}");
    }
}
