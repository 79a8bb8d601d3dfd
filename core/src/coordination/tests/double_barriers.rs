//! Tests of double barriers: capacity, resets, timeouts and cancellation.

use super::cancel::poll_and_drop;
use super::fixture::{Fixture, LONG, TTL, story};
use super::participants::{
    Known, Later, QUIET, all_inside, check_facts, comes, enters, leaves, others, plays,
};
use crate::coordination::{BarrierError, DoubleBarrier, DoubleBarrierGuard};
use crate::runtime::Clock as _;
use crate::store::{Operation, Transaction};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[test]
fn g05_of_many_who_come_at_once_only_so_many_enter() {
    story(async |fixture| {
        let mut all = Vec::new();
        for _ in 0..5 {
            all.push(comes(&fixture, 2).await);
        }
        fixture.quiet().await;
        let outcomes: Vec<_> = all.iter().map(|one| one.take().unwrap()).collect();
        let refused = outcomes.iter().filter(|one| one.is_err()).count();
        assert_eq!((outcomes.len(), refused, others(&fixture).await), (5, 3, 2));
        drop(outcomes);
        fixture.finish().await;
    });
}

#[test]
fn g04_as_many_as_there_can_be_enter_together() {
    crate::testing::run(0, async |node| {
        let fixture = Fixture::new(node).await;
        let session = fixture.session().await;
        let most = DoubleBarrier::new(&session, "x", 1).expected_max();
        let waiting: Vec<_> = (1..most)
            .map(|_| enters(&fixture, &session, most))
            .collect();
        fixture.quiet().await;
        assert!(!waiting.iter().any(Later::is_done));
        let last = DoubleBarrier::new(&session, "x", most).enter(LONG).await;
        assert!(last.is_ok(), "{last:?}");
        fixture.quiet().await;
        assert!(waiting.iter().all(|one| one.take().unwrap().is_ok()));
        fixture.finish().await;
    });
}

#[test]
fn g07_a_change_that_completes_nothing_lets_nobody_pass() {
    story(async |fixture| {
        let waiting = comes(&fixture, 3).await;
        fixture.quiet().await;
        let keys = fixture.places().await.into_iter();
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
        let rest = [comes(&fixture, 3).await, comes(&fixture, 3).await];
        fixture.quiet().await;
        assert!(waiting.is_done() && rest.iter().all(Later::is_done));
        fixture.finish().await;
    });
}

#[test]
fn g10_a_reset_answers_those_who_wait_and_the_next_count_from_nothing() {
    story(async |fixture| {
        let operator = DoubleBarrier::new(&fixture.session().await, "x", 3);
        assert_eq!(operator.reset().await, Ok(None));
        let reset = || {
            Some(BarrierError::Reset {
                barrier: "x".into(),
            })
        };
        let waiting = [comes(&fixture, 3).await, comes(&fixture, 3).await];
        fixture.quiet().await;
        let first = operator.reset().await.unwrap();
        assert!(first.is_some());
        let third = comes(&fixture, 3).await;
        fixture.quiet().await;
        assert!(
            waiting
                .iter()
                .all(|one| one.take().unwrap().err() == reset())
        );
        assert!(!third.is_done());
        assert_eq!(others(&fixture).await, 1);
        assert!(operator.reset().await.unwrap() > first);
        fixture.quiet().await;
        assert_eq!(third.take().unwrap().err(), reset());
        // The participants inside wait for each other until they time out.
        let mut all = all_inside(&fixture, 3, QUIET).await;
        let stays = all.pop().unwrap();
        let waiting: Vec<_> = all.into_iter().map(|one| leaves(&fixture, one)).collect();
        fixture.quiet().await;
        assert_eq!(operator.reset().await, Ok(Some(stays.generation())));
        fixture.quiet().await;
        assert!(
            waiting
                .iter()
                .all(|one| one.take().unwrap().err() == reset())
        );
        drop(stays);
        fixture.quiet().await;
        assert_eq!(fixture.places().await, Vec::<String>::new());
        fixture.finish().await;
    });
}

#[test]
fn g12_one_whose_time_has_run_out_is_not_counted_afterwards() {
    story(async |fixture| {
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
        assert_eq!(fixture.places().await, Vec::<String>::new());
        let waiting = comes(&fixture, 3).await;
        assert_eq!(barrier.enter(within).await.err(), incomplete(1));
        // Check immediately, before any background task can run.
        assert_eq!(others(&fixture).await, 1);
        let third = comes(&fixture, 3).await;
        fixture.pass(TTL).await;
        assert!(!waiting.is_done() && !third.is_done());
        assert!(barrier.enter(LONG).await.is_ok());
        fixture.quiet().await;
        assert!(waiting.is_done() && third.is_done());
        fixture.finish().await;
    });
}

#[test]
fn g12_all_who_come_by_the_limit_of_one_enter_with_it_or_all_without_it() {
    story(async |fixture| {
        let within = Duration::from_secs(1);
        let first = DoubleBarrier::new(&fixture.session().await, "x", 2);
        let second = DoubleBarrier::new(&fixture.session().await, "x", 2);
        let first = Later::of(&fixture, async move { first.enter(within).await });
        fixture.quiet().await;
        let rest = within - Duration::from_millis(1);
        fixture.pass(rest - Duration::from_millis(1)).await;
        // Exactly at the deadline.
        let clock = fixture.node.runtime().clone();
        let second = Later::of(&fixture, async move {
            clock.sleep(Duration::from_millis(1)).await;
            second.enter(Duration::from_secs(1)).await
        });
        fixture.pass(TTL).await;
        let (first, second) = (first.take().unwrap(), second.take().unwrap());
        assert_eq!(first.is_ok(), second.is_ok(), "{first:?} {second:?}");
        fixture.finish().await;
    });
}

#[test]
fn one_that_is_dropped_at_any_point_leaves_no_place() {
    story(async |fixture| {
        let (a, b) = (fixture.session().await, fixture.session().await);
        for polls in 0..8 {
            let dropped = DoubleBarrier::new(&a, "x", 2);
            let alone = DoubleBarrier::new(&a, "y", 1);
            poll_and_drop(dropped.enter(LONG), polls).await;
            poll_and_drop(alone.enter(LONG), polls).await;
            fixture.quiet().await;
            assert_eq!(others(&fixture).await, 0, "after {polls} polls");
            let waiting = enters(&fixture, &b, 2);
            fixture.quiet().await;
            assert!(!waiting.is_done(), "after {polls} polls");
            assert!(alone.enter(LONG).await.is_ok(), "after {polls} polls");
            let inside = dropped.enter(LONG).await.unwrap();
            fixture.quiet().await;
            poll_and_drop(inside.leave(LONG), polls).await;
            fixture.quiet().await;
            let other = waiting.take().unwrap().unwrap();
            assert_eq!(other.leave(LONG).await, Ok(()), "after {polls} polls");
            fixture.quiet().await;
            assert_eq!(others(&fixture).await, 0, "after {polls} polls");
        }
        fixture.finish().await;
    });
}

#[test]
fn players_with_little_patience_never_see_too_many_or_one_who_left_early() {
    story(async |fixture| {
        let all = Arc::new(Mutex::new(BTreeMap::<_, Known>::new()));
        let mut players = Vec::new();
        for number in 0..5 {
            let (session, clock) = (fixture.session().await, fixture.node.runtime().clone());
            let play = plays(session, clock, number, 1, all.clone());
            players.push(Later::of(&fixture, play));
        }
        fixture.pass(TTL).await;
        assert!(players.iter().all(Later::is_done));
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
        check_facts(&fixture, 3);
        assert_eq!(others(&fixture).await, 0);
        let again = all_inside(&fixture, 3, QUIET).await;
        drop(again);
        fixture.finish().await;
    });
}
