//! Guarantees of the membership handle, even when its driver fails.

use std::task::Poll;
use std::time::Duration;

use steadfast::event::{Event, FailureEvent, MembershipEvent};
use steadfast::failure::Severity;
use steadfast::membership::{LeaveError, MemberChange, MembershipConfig};
use steadfast::runtime::{Clock as _, Network as _, NodeId};
use steadfast_sim::trace::TraceEvent;
use steadfast_sim::{TestError, World};

use super::fixture::{DRIVER, History, MILLISECOND, converge, converged, is_down, view};
use crate::conformance::harness::{Cluster, SECOND, assert_matches};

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
async fn kill_driver(world: &World, node: u32) -> Result<(), TestError> {
    let supervisor = view(world, node).supervisor;
    let child = supervisor.which_child(DRIVER).await?;
    let process = child.process.ok_or("the driver does not run")?;
    let node = world.node(NodeId(node)).ok_or("the node is down")?;
    node.kill(process);
    Ok(())
}

#[test]
fn driver_crash_loses_no_member_or_subscriber() {
    let cluster = Cluster::membership(5)
        .length(20 * SECOND)
        .once_converged(|world| async move {
            let all = [1, 2, 3, 4, 5];
            let membership = view(&world, 3).membership;
            let mut changes = membership.subscribe();
            let before = membership.members();
            for _ in 0..5 {
                kill_driver(&world, 3).await?;
                assert_eq!(membership.members(), before);
                world.sleep(2 * SECOND).await;
                converge(&world, &all, MILLISECOND).await?;
            }
            let first = changes.try_next();
            assert_matches!(first, Some(MemberChange::Snapshot { resync: false, .. }));
            assert_eq!(changes.try_next(), None);
            // It still receives updates.
            let leaver = view(&world, 4).membership;
            leaver.leave(SECOND).await?;
            world.sleep(SECOND).await;
            assert_eq!(changes.try_next(), Some(MemberChange::Left(leaver.own())));
            Ok(())
        });
    for seed in 0..10 {
        let history = cluster.run(seed);
        // No node declared a member down.
        assert_eq!(history.count(12 * SECOND, is_down), 0, "seed {seed}");
        let renewals = history.observations().into_iter().filter(|observation| {
            observation.at < 12 * SECOND
                && observation.observer == NodeId(3)
                && matches!(observation.event, MembershipEvent::IdentityRenewed { .. })
        });
        assert_eq!(renewals.count(), 5, "seed {seed}");
    }
}

#[test]
fn driver_crash_does_not_undo_a_leave() {
    let cluster = Cluster::membership(3).once_converged(|world| async move {
        let leaver = view(&world, 3).membership;
        leaver.leave(SECOND).await?;
        kill_driver(&world, 3).await?;
        world.sleep(3 * SECOND).await;
        converge(&world, &[1, 2], MILLISECOND).await?;
        leaver.join(NodeId(1))?;
        converge(&world, &[1, 2, 3], SECOND).await
    });
    cluster.passes(10);
}

#[test]
fn failed_leave_is_not_retried_by_the_next_driver() {
    let cluster = Cluster::membership(3).once_converged(|world| async move {
        let view = view(&world, 3);
        let child = view.supervisor.which_child(DRIVER).await;
        let driver = child.ok().and_then(|child| child.process);
        let driver = driver.ok_or("the driver does not run")?;
        let node = world.node(NodeId(3)).ok_or("the node is down")?;
        // Request a leave and kill the driver before it receives the request.
        let mut leaving = std::pin::pin!(view.membership.leave(SECOND));
        let first_poll = std::future::poll_fn(|task| Poll::Ready(leaving.as_mut().poll(task)));
        assert!(first_poll.await.is_pending());
        node.kill(driver);
        assert_eq!(leaving.await, Err(LeaveError::NotRunning));
        world.sleep(3 * SECOND).await;
        converge(&world, &[1, 2, 3], MILLISECOND).await
    });
    cluster.passes(10);
}

#[test]
fn unacknowledged_leave_returns_an_error() {
    let cluster = Cluster::membership(3)
        .isolate(3, 3 * SECOND, None)
        .once_converged(|world| async move {
            world.sleep_until(3 * SECOND + MILLISECOND).await;
            let leaver = view(&world, 3).membership;
            let early = leaver.leave(100 * MILLISECOND).await;
            assert_matches!(early, Err(LeaveError::TimedOut { .. }));
            assert_eq!(leaver.leave(5 * SECOND).await, Err(LeaveError::Unanswered));
            Ok(())
        });
    cluster.passes(10);
}

#[test]
fn lagging_subscriber_receives_a_new_snapshot() {
    let cluster = Cluster::membership(5)
        .crash(2, 3 * SECOND, None)
        .once_converged(|world| async move {
            let membership = view(&world, 1).membership;
            let mut slow = membership.subscribe_with(2);
            let mut quick = membership.subscribe();
            world.sleep_until(9 * SECOND).await;
            let received: Vec<_> = std::iter::from_fn(|| slow.try_next()).collect();
            let (peers, resync) = (membership.peers(), true);
            assert_eq!(peers.len(), 3);
            assert_eq!(received, [MemberChange::Snapshot { peers, resync }]);
            assert_eq!(std::iter::from_fn(|| quick.try_next()).count(), 3);
            Ok(())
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
        .drive(|world| async move {
            world.sleep_until(5 * SECOND).await;
            converge(&world, &[1, 2, 3], MILLISECOND).await?;
            converge(&world, &[4], MILLISECOND).await?;
            let rejected = view(&world, 1).membership.counts().foreign;
            assert!(rejected > 5, "only {rejected} were rejected");
            Ok(())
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
    let cluster = Cluster::membership(3).once_converged(|world| async move {
        let port = view(&world, 1).membership.config().port;
        let sender = world.node(NodeId(2)).ok_or("n2 is down")?;
        for len in 0..200_usize {
            for first in [1, 2, 77] {
                let mut garbage = vec![len as u8; len];
                if let Some(byte) = garbage.first_mut() {
                    *byte = first;
                }
                sender.runtime().send(NodeId(1), port, garbage)?;
            }
            sender.runtime().sleep(MILLISECOND).await;
        }
        world.sleep(SECOND).await;
        let counts = view(&world, 1).membership.counts();
        // The current version is 1. A message shorter than the envelope has no version.
        let envelope = 13;
        let expected = (3 * envelope + 200 - envelope, 2 * (200 - envelope));
        assert_eq!((counts.garbage, counts.other_version), expected);
        assert!(converged(&world, &[1, 2, 3]), "the view has changed");
        Ok(())
    });
    let history = cluster.run(1);
    // Two other versions, but each peer is reported only once until it uses the current one.
    assert!(incidents(&history, "n2 uses unsupported version") >= 1);
    assert_eq!(history.count(Duration::MAX, is_down), 0);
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
        .once_converged(|world| async move {
            let supervisor = view(&world, 3).supervisor;
            supervisor.stop(5 * SECOND).await?;
            converge(&world, &[1, 2], SECOND).await
        });
    for seed in 0..10 {
        let has_left = |event: &_| matches!(event, MembershipEvent::MemberLeft { .. });
        let left = cluster.run(seed).count(7 * SECOND, has_left);
        assert_eq!(left, 2, "seed {seed}");
    }
}
