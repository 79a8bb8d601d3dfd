//! Tests of double barriers: capacity, timeouts and cancellation.

use std::time::Duration;

use super::cancel::poll_and_drop;
use super::fixture::{Fixture, LONG, for_all_seeds, for_all_seeds_remote};
use super::participants::{JoinHandle, participant_keys, spawn_enter_with, spawn_entrants};
use crate::coordination::{BarrierError, DoubleBarrier, DoubleBarrierGuard};
use crate::runtime::timeout;
use crate::store::{Operation, Transaction};
use crate::testing::assert_matches;

#[test]
fn maximum_number_of_participants_enter_together() {
    crate::testing::run(0, async |node| {
        let fixture = Fixture::new(node).await;
        let session = fixture.session().await;
        let count = DoubleBarrier::new(&session, "x", 1).expected_max();
        let enter = |_| spawn_enter_with(&fixture, &session, count);
        let waiting: Vec<_> = (1..count).map(enter).collect();
        fixture.settle().await;
        assert!(!waiting.iter().any(JoinHandle::is_done));
        let last = DoubleBarrier::new(&session, "x", count).enter(LONG).await;
        assert!(last.is_ok(), "{last:?}");
        fixture.settle().await;
        assert!(waiting.iter().all(|one| one.take().unwrap().is_ok()));
        fixture.finish().await;
    });
}

#[test]
fn unrelated_writes_do_not_release_waiters() {
    for_all_seeds(async |fixture| {
        let waiting = spawn_entrants(&fixture, 1, 3).await.remove(0);
        fixture.settle().await;
        let keys = fixture.keys().await.into_iter();
        let generation: String = keys.filter(|key| key.ends_with("/generation")).collect();
        for _ in 0..3 {
            let same = fixture.store.get(generation.as_str()).await.unwrap();
            let sibling = format!("{generation}-other");
            let put = [
                Operation::put(generation.as_str(), same.unwrap().value),
                Operation::put(sibling, "1"),
            ];
            fixture.store.transact(Transaction::of(put)).await.unwrap();
            let passing = fixture.session().await;
            let within = Duration::from_millis(5);
            let passing = DoubleBarrier::new(&passing, "x", 3).enter(within).await;
            assert!(passing.is_err());
        }
        assert!(!waiting.is_done());
        let rest = spawn_entrants(&fixture, 2, 3).await;
        fixture.settle().await;
        assert!(waiting.is_done() && rest.iter().all(JoinHandle::is_done));
        fixture.finish().await;
    });
}

#[test]
fn participant_dropped_at_any_poll_leaves_no_key() {
    for_all_seeds(async |fixture| {
        let [a, b] = fixture.two_sessions().await;
        for polls in 0..8 {
            let dropped = DoubleBarrier::new(&a, "x", 2);
            let alone = DoubleBarrier::new(&a, "y", 1);
            poll_and_drop(dropped.enter(LONG), polls).await;
            poll_and_drop(alone.enter(LONG), polls).await;
            fixture.settle().await;
            assert_eq!(participant_keys(&fixture).await, 0, "after {polls} polls");
            let waiting = spawn_enter_with(&fixture, &b, 2);
            fixture.settle().await;
            assert!(!waiting.is_done(), "after {polls} polls");
            assert!(alone.enter(LONG).await.is_ok(), "after {polls} polls");
            let inside = dropped.enter(LONG).await.unwrap();
            fixture.settle().await;
            poll_and_drop(inside.leave(LONG), polls).await;
            fixture.settle().await;
            let other = waiting.take().unwrap().unwrap();
            assert_eq!(other.leave(LONG).await, Ok(()), "after {polls} polls");
            fixture.settle().await;
            assert_eq!(participant_keys(&fixture).await, 0, "after {polls} polls");
        }
        fixture.finish().await;
    });
}

// The remaining tests put the store behind a network, so that participants interleave and
// some writes are indeterminate.

/// Long enough for all work to finish, including retries.
const SETTLE_REMOTE: Duration = Duration::from_secs(5);

#[test]
fn concurrent_first_participants_share_a_generation() {
    for lost in [0, 20] {
        for_all_seeds_remote(lost, async |fixture| {
            let entering = spawn_entrants(&fixture, 6, 6).await;
            fixture.sleep(SETTLE_REMOTE).await;
            let mut generations = Vec::new();
            let mut leaving = Vec::new();
            for participant in entering {
                let guard = participant.take().unwrap().unwrap();
                generations.push(guard.generation());
                let leave = async move { guard.leave(LONG).await };
                leaving.push(JoinHandle::spawn(&fixture, leave));
            }
            assert_eq!(generations, [generations[0]; 6]);
            fixture.sleep(SETTLE_REMOTE).await;
            for participant in leaving {
                assert_eq!(participant.take(), Some(Ok(())));
            }
            assert_eq!(participant_keys(&fixture).await, 0);
            fixture.finish().await;
        });
    }
}

#[test]
fn participant_dropped_at_any_time_is_not_counted() {
    for lost in [0, 30] {
        for_all_seeds_remote(lost, async |fixture| {
            let clock = fixture.node.runtime().clone();
            let session = fixture.session().await;
            let dropped = DoubleBarrier::new(&session, "x", 2);
            let alone = DoubleBarrier::new(&session, "y", 1);
            for moment in 0..12 {
                let moment = Duration::from_millis(moment);
                drop(timeout(&clock, moment, dropped.enter(LONG)).await);
                if let Ok(inside) = timeout(&clock, moment, alone.enter(LONG)).await {
                    drop(timeout(&clock, moment / 2, inside.unwrap().leave(LONG)).await);
                }
                fixture.sleep(SETTLE_REMOTE).await;
                assert_eq!(participant_keys(&fixture).await, 0, "after {moment:?}");
            }
            let waiting = spawn_entrants(&fixture, 1, 2).await.remove(0);
            fixture.sleep(SETTLE_REMOTE).await;
            assert!(!waiting.is_done());
            fixture.finish().await;
        });
    }
}

#[test]
fn concurrent_arrivals_admit_only_the_expected_count() {
    for lost in [0, 20] {
        for_all_seeds_remote(lost, async |fixture| {
            let all = spawn_entrants(&fixture, 7, 3).await;
            fixture.sleep(SETTLE_REMOTE).await;
            let outcomes = all.iter().map(|one| one.take().unwrap());
            let (inside, rejected): (Vec<_>, Vec<_>) = outcomes.partition(Result::is_ok);
            let rejected: Vec<_> = rejected.into_iter().filter_map(Result::err).collect();
            let too_many = |error: &BarrierError| matches!(error, BarrierError::TooMany { .. });
            assert!(rejected.iter().all(too_many), "{rejected:?}");
            assert_eq!((inside.len(), participant_keys(&fixture).await), (3, 3));
            let mut generations = inside.iter().flatten().map(DoubleBarrierGuard::generation);
            let first = generations.next();
            assert!(generations.all(|generation| Some(generation) == first));
            fixture.finish().await;
        });
    }
}

#[test]
fn timeout_admits_both_participants_or_neither() {
    for lost in [0, 15] {
        for_all_seeds_remote(lost, async |fixture| {
            let [a, b] = fixture.two_sessions().await;
            for micros in (0..20_000).step_by(500) {
                let within = Duration::from_micros(micros);
                let short = DoubleBarrier::new(&a, "x", 2);
                let long = DoubleBarrier::new(&b, "x", 2);
                let limit = Duration::from_millis(30);
                let long = JoinHandle::spawn(&fixture, async move { long.enter(limit).await });
                let short = short.enter(within).await;
                if let Err(error) = &short {
                    assert_matches!(error, BarrierError::Incomplete { .. });
                }
                fixture.sleep(Duration::from_secs(1)).await;
                let long = long.take().unwrap();
                let is_consistent = short.is_ok() == long.is_ok();
                assert!(is_consistent, "{within:?}: {short:?} {long:?}");
                drop((short, long));
                fixture.sleep(SETTLE_REMOTE).await;
            }
            fixture.finish().await;
        });
    }
}
