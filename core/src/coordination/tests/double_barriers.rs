//! Tests of double barriers: capacity, resets, timeouts and cancellation.

use super::cancel::poll_and_drop;
use super::fixture::{Fixture, LONG, TTL, for_all_seeds};
use super::participants::{
    JoinHandle, Known, SETTLE, all_inside, check_events, participant_keys, participate,
    spawn_enter, spawn_enter_with, spawn_leave,
};
use crate::coordination::{BarrierError, DoubleBarrier};
use crate::runtime::Clock as _;
use crate::store::{Operation, Transaction};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[test]
fn concurrent_arrivals_admit_only_the_expected_count() {
    for_all_seeds(async |fixture| {
        let mut all = Vec::new();
        for _ in 0..5 {
            all.push(spawn_enter(&fixture, 2).await);
        }
        fixture.settle().await;
        let outcomes: Vec<_> = all.iter().map(|one| one.take().unwrap()).collect();
        let rejected = outcomes.iter().filter(|one| one.is_err()).count();
        assert_eq!(
            (outcomes.len(), rejected, participant_keys(&fixture).await),
            (5, 3, 2)
        );
        drop(outcomes);
        fixture.finish().await;
    });
}

#[test]
fn maximum_number_of_participants_enter_together() {
    crate::testing::run(0, async |node| {
        let fixture = Fixture::new(node).await;
        let session = fixture.session().await;
        let most = DoubleBarrier::new(&session, "x", 1).expected_max();
        let waiting: Vec<_> = (1..most)
            .map(|_| spawn_enter_with(&fixture, &session, most))
            .collect();
        fixture.settle().await;
        assert!(!waiting.iter().any(JoinHandle::is_done));
        let last = DoubleBarrier::new(&session, "x", most).enter(LONG).await;
        assert!(last.is_ok(), "{last:?}");
        fixture.settle().await;
        assert!(waiting.iter().all(|one| one.take().unwrap().is_ok()));
        fixture.finish().await;
    });
}

#[test]
fn unrelated_writes_do_not_release_waiters() {
    for_all_seeds(async |fixture| {
        let waiting = spawn_enter(&fixture, 3).await;
        fixture.settle().await;
        let keys = fixture.keys().await.into_iter();
        let generation = keys
            .filter(|key| key.ends_with("/generation"))
            .collect::<String>();
        for _ in 0..3 {
            let same = fixture
                .store
                .get(generation.as_str())
                .await
                .unwrap()
                .unwrap();
            let beside = format!("{generation}-other");
            let put = [
                Operation::put(generation.as_str(), same.value),
                Operation::put(beside, "1"),
            ];
            fixture.store.transact(Transaction::of(put)).await.unwrap();
            let passing = fixture.session().await;
            let within = Duration::from_millis(5);
            let passing = DoubleBarrier::new(&passing, "x", 3).enter(within).await;
            assert!(passing.is_err());
        }
        assert!(!waiting.is_done());
        let rest = [
            spawn_enter(&fixture, 3).await,
            spawn_enter(&fixture, 3).await,
        ];
        fixture.settle().await;
        assert!(waiting.is_done() && rest.iter().all(JoinHandle::is_done));
        fixture.finish().await;
    });
}

#[test]
fn reset_fails_entering_and_leaving_participants() {
    for_all_seeds(async |fixture| {
        let operator = DoubleBarrier::new(&fixture.session().await, "x", 3);
        assert_eq!(operator.reset().await, Ok(None));
        let reset = || {
            Some(BarrierError::Reset {
                barrier: "x".into(),
            })
        };
        let waiting = [
            spawn_enter(&fixture, 3).await,
            spawn_enter(&fixture, 3).await,
        ];
        fixture.settle().await;
        let first = operator.reset().await.unwrap();
        assert!(first.is_some());
        let third = spawn_enter(&fixture, 3).await;
        fixture.settle().await;
        assert!(
            waiting
                .iter()
                .all(|one| one.take().unwrap().err() == reset())
        );
        assert!(!third.is_done());
        assert_eq!(participant_keys(&fixture).await, 1);
        assert!(operator.reset().await.unwrap() > first);
        fixture.settle().await;
        assert_eq!(third.take().unwrap().err(), reset());
        // The participants inside wait for each other until they time out.
        let mut all = all_inside(&fixture, 3, SETTLE).await;
        let stays = all.pop().unwrap();
        let waiting: Vec<_> = all
            .into_iter()
            .map(|one| spawn_leave(&fixture, one))
            .collect();
        fixture.settle().await;
        assert_eq!(operator.reset().await, Ok(Some(stays.generation())));
        fixture.settle().await;
        assert!(
            waiting
                .iter()
                .all(|one| one.take().unwrap().err() == reset())
        );
        drop(stays);
        fixture.settle().await;
        assert_eq!(fixture.keys().await, Vec::<String>::new());
        fixture.finish().await;
    });
}

#[test]
fn timed_out_participant_is_removed_before_enter_returns() {
    for_all_seeds(async |fixture| {
        let late = fixture.session().await;
        let within = Duration::from_secs(1);
        let incomplete = |arrived| {
            Some(BarrierError::Incomplete {
                barrier: "x".into(),
                within,
                arrived,
                expected: 3,
            })
        };
        let barrier = DoubleBarrier::new(&late, "x", 3);
        assert_eq!(barrier.enter(within).await.err(), incomplete(0));
        assert_eq!(fixture.keys().await, Vec::<String>::new());
        let waiting = spawn_enter(&fixture, 3).await;
        assert_eq!(barrier.enter(within).await.err(), incomplete(1));
        // Check immediately, before any background task can run.
        assert_eq!(participant_keys(&fixture).await, 1);
        let third = spawn_enter(&fixture, 3).await;
        fixture.sleep(TTL).await;
        assert!(!waiting.is_done() && !third.is_done());
        assert!(barrier.enter(LONG).await.is_ok());
        fixture.settle().await;
        assert!(waiting.is_done() && third.is_done());
        fixture.finish().await;
    });
}

#[test]
fn arrival_at_the_deadline_admits_both_participants_or_neither() {
    for_all_seeds(async |fixture| {
        let within = Duration::from_secs(1);
        let first = DoubleBarrier::new(&fixture.session().await, "x", 2);
        let second = DoubleBarrier::new(&fixture.session().await, "x", 2);
        let first = JoinHandle::of(&fixture, async move { first.enter(within).await });
        fixture.settle().await;
        let rest = within - Duration::from_millis(1);
        fixture.sleep(rest - Duration::from_millis(1)).await;
        // Exactly at the deadline.
        let clock = fixture.node.runtime().clone();
        let second = JoinHandle::of(&fixture, async move {
            clock.sleep(Duration::from_millis(1)).await;
            second.enter(Duration::from_secs(1)).await
        });
        fixture.sleep(TTL).await;
        let (first, second) = (first.take().unwrap(), second.take().unwrap());
        assert_eq!(first.is_ok(), second.is_ok(), "{first:?} {second:?}");
        fixture.finish().await;
    });
}

#[test]
fn participant_dropped_at_any_poll_leaves_no_key() {
    for_all_seeds(async |fixture| {
        let (a, b) = (fixture.session().await, fixture.session().await);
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

#[test]
fn short_timeouts_preserve_the_barrier_invariants() {
    for_all_seeds(async |fixture| {
        let all = Arc::new(Mutex::new(BTreeMap::<_, Known>::new()));
        let mut clients = Vec::new();
        for number in 0..5 {
            let (session, clock) = (fixture.session().await, fixture.node.runtime().clone());
            let work = participate(session, clock, number, 1, all.clone());
            clients.push(JoinHandle::of(&fixture, work));
        }
        fixture.sleep(TTL).await;
        assert!(clients.iter().all(JoinHandle::is_done));
        let left = all
            .lock()
            .unwrap()
            .values()
            .filter(|known| known.left > 0)
            .count();
        assert!(
            left > 2,
            "{left} of {} were left",
            all.lock().unwrap().len()
        );
        check_events(&fixture, 3);
        assert_eq!(participant_keys(&fixture).await, 0);
        let again = all_inside(&fixture, 3, SETTLE).await;
        drop(again);
        fixture.finish().await;
    });
}
