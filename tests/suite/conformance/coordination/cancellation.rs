//! Cancellation at any point leaves no keys behind.

use std::pin::Pin;
use std::task::{Context, Waker};
use std::time::Duration;

use steadfast::coordination::{DoubleBarrier, Election, LockError, Mutex};
use steadfast::event::{CoordinationEvent, ElectionEvent};

use super::fixture::{Fixture, LONG, TTL};
use super::{coordination_cases, coordination_events, elect};

coordination_cases! {
    dropped_lock_request_does_not_block_other_sessions,
    unpolled_lock_request_expires_with_its_session,
    timed_out_lock_request_leaves_no_key,
    dropped_candidate_is_never_elected,
    dropped_participant_is_not_counted,
}

/// Number of polls to try. The first ones send requests to the store.
const STEPS: usize = 6;

/// Polls a future `steps` times, then drops it.
async fn poll_then_drop<F: Future>(fixture: &Fixture, work: F, steps: usize) {
    poll(fixture, Box::pin(work).as_mut(), steps).await;
}

/// Polls a future `steps` times, or until it completes.
async fn poll<F: Future>(fixture: &Fixture, mut work: Pin<&mut F>, steps: usize) {
    for _ in 0..steps {
        let polled = work.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        if polled.is_ready() {
            return;
        }
        fixture.sleep(Duration::from_millis(10)).await;
    }
}

async fn dropped_lock_request_does_not_block_other_sessions(fixture: Fixture) {
    let [a, b, c] = fixture.sessions().await;
    for steps in 0..STEPS {
        let held = Mutex::new(&a, "x").lock(LONG).await.unwrap();
        poll_then_drop(&fixture, Mutex::new(&b, "x").lock(LONG), steps).await;
        held.release().await.unwrap();
        let next = Mutex::new(&c, "x");
        let next = fixture.within(TTL / 4, next.lock(LONG)).await;
        let next = next.expect("a cancelled request blocks the queue").unwrap();
        next.release().await.unwrap();
    }
    fixture.assert_no_keys().await;
}

async fn unpolled_lock_request_expires_with_its_session(fixture: Fixture) {
    for steps in 0..STEPS {
        let [stalled, next] = fixture.sessions().await;
        let lock = Mutex::new(&stalled, "x");
        let mut request = Box::pin(lock.lock(LONG));
        poll(&fixture, request.as_mut(), steps).await;
        // The request is neither polled nor dropped, so only its session limits its
        // lifetime.
        stalled.orphan();
        let acquired = Mutex::new(&next, "x").lock(TTL * 2).await;
        assert!(acquired.is_ok(), "after {steps} steps: {acquired:?}");
        drop(request);
    }
    fixture.assert_no_keys().await;
}

async fn timed_out_lock_request_leaves_no_key(fixture: Fixture) {
    let [a, b] = fixture.sessions().await;
    let held = Mutex::new(&a, "x").lock(LONG).await.unwrap();
    let within = Duration::from_millis(100);
    let waited = Mutex::new(&b, "x").lock(within).await;
    let lock = "x".into();
    assert_eq!(waited.err(), Some(LockError::TimedOut { lock, within }));
    fixture.settle().await;
    assert_eq!(fixture.keys().await.len(), 1);
    drop(held);
    fixture.assert_no_keys().await;
}

async fn dropped_candidate_is_never_elected(fixture: Fixture) {
    let [a, b, c] = fixture.sessions().await;
    for steps in 0..STEPS {
        let first = elect(&a, "a").await;
        poll_then_drop(&fixture, Election::new(&b, "x").campaign("b", LONG), steps).await;
        first.resign().await.unwrap();
        let next = Election::new(&c, "x");
        let next = fixture.within(TTL / 4, next.campaign("c", LONG)).await;
        let next = next.expect("a cancelled request blocks the queue").unwrap();
        let leader = Election::new(&a, "x").leader().await.unwrap();
        assert_eq!(leader.value, "c".into(), "after {steps} steps");
        next.resign().await.unwrap();
    }
    fixture.assert_no_keys().await;
    let mut events = coordination_events(&fixture);
    events.retain(|event| {
        matches!(
            event,
            CoordinationEvent::Election(ElectionEvent::Elected { .. })
        )
    });
    assert_eq!(events.len(), 2 * STEPS);
}

async fn dropped_participant_is_not_counted(fixture: Fixture) {
    for steps in 0..STEPS {
        let [gone, a, b] = fixture.sessions().await;
        let barrier = DoubleBarrier::new(&gone, "x", 2);
        poll_then_drop(&fixture, barrier.enter(LONG), steps).await;
        fixture.settle().await;
        let first = DoubleBarrier::new(&a, "x", 2);
        let first = fixture.spawn(async move { first.enter(LONG).await });
        fixture.settle().await;
        assert!(!first.is_done(), "after {steps} steps");
        let second = DoubleBarrier::new(&b, "x", 2).enter(LONG).await;
        let first = fixture.join_all([first]).await.remove(0);
        drop((first.unwrap(), second.unwrap()));
        fixture.settle().await;
    }
}
