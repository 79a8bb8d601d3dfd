//! Mutual exclusion.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use steadfast::coordination::{
    FencingToken, LockError, LossCause, Mutex, ReleaseError, SessionEnd,
};
use steadfast::event::{CoordinationEvent, LockEvent};

use super::fixture::{Fixture, LONG, TTL};
use super::{coordination_cases, coordination_events};
use crate::conformance::harness::assert_matches;

coordination_cases! {
    contended_lock_is_exclusive_and_all_clients_finish,
    try_lock_on_a_held_lock_fails_and_leaves_no_key,
    reentrant_lock_fails_with_would_deadlock,
    closed_waiter_does_not_let_its_successor_overtake_the_holder,
    waiter_whose_session_ends_does_not_get_the_lock,
    second_release_fails_with_not_held,
    late_release_does_not_affect_the_next_holder,
    waiters_acquire_in_fifo_order,
    locks_with_a_common_name_prefix_are_independent,
    revocation_request_notifies_only_the_current_holder,
    revocation_request_outlasts_a_later_caller_and_ends_with_the_guard,
}

async fn contended_lock_is_exclusive_and_all_clients_finish(fixture: Fixture) {
    let inside = Arc::new(AtomicUsize::new(0));
    let mut clients = Vec::new();
    for session in fixture.sessions::<3>().await {
        let inside = inside.clone();
        let bench = fixture.bench.clone();
        clients.push(fixture.spawn(async move {
            let mut tokens = Vec::new();
            for _ in 0..3 {
                let held = Mutex::new(&session, "x").lock(LONG).await.unwrap();
                assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0);
                bench.sleep(Duration::from_millis(5)).await;
                inside.fetch_sub(1, Ordering::SeqCst);
                tokens.push(held.token());
                held.release().await.unwrap();
            }
            tokens
        }));
    }
    let tokens = fixture.join_all(clients).await;
    let mut all: Vec<FencingToken> = tokens.into_iter().flatten().collect();
    all.sort_unstable();
    all.dedup();
    assert_eq!(all.len(), 9);
    fixture.assert_no_keys().await;
}

async fn try_lock_on_a_held_lock_fails_and_leaves_no_key(fixture: Fixture) {
    let [a, b] = fixture.sessions().await;
    let held = Mutex::new(&a, "x").lock(LONG).await.unwrap();
    let rejected = Mutex::new(&b, "x").try_lock().await;
    assert_matches!(rejected, Err(LockError::Locked { ahead: 1, .. }));
    assert_eq!(fixture.keys().await.len(), 1);
    held.release().await.unwrap();
    let acquired = Mutex::new(&b, "x").try_lock().await;
    assert!(acquired.is_ok(), "{acquired:?}");
}

async fn reentrant_lock_fails_with_would_deadlock(fixture: Fixture) {
    let session = fixture.session().await;
    let held = Mutex::new(&session, "x").lock(LONG).await.unwrap();
    let again = Mutex::new(&session, "x").lock(LONG).await;
    assert_matches!(again, Err(LockError::WouldDeadlock { .. }));
    assert!(held.is_held());
    drop(held);
    let again = Mutex::new(&session, "x").lock(LONG).await;
    assert!(again.is_ok(), "{again:?}");
}

async fn closed_waiter_does_not_let_its_successor_overtake_the_holder(fixture: Fixture) {
    let [a, b, c] = fixture.sessions().await;
    let held = Mutex::new(&a, "x").lock(LONG).await.unwrap();
    let on_b = Mutex::new(&b, "x");
    let on_c = Mutex::new(&c, "x");
    let first = fixture.spawn(async move { on_b.lock(LONG).await });
    fixture.settle().await;
    let second = fixture.spawn(async move { on_c.lock(LONG).await });
    fixture.settle().await;
    b.close().await.unwrap();
    fixture.sleep(TTL * 4).await;
    assert!(a.is_alive());
    let ended = first.take();
    let ended = matches!(ended, Some(Err(LockError::SessionEnded { .. })));
    assert!(ended && !second.is_done() && held.is_held());
    held.release().await.unwrap();
    let next = fixture.join_all([second]).await.remove(0);
    assert!(next.unwrap().is_held());
}

async fn waiter_whose_session_ends_does_not_get_the_lock(fixture: Fixture) {
    let [a, b] = fixture.sessions().await;
    let held = Mutex::new(&a, "x").lock(LONG).await.unwrap();
    let on_b = Mutex::new(&b, "x");
    let waiting = fixture.spawn(async move { on_b.lock(LONG).await });
    fixture.settle().await;
    b.orphan();
    fixture.sleep(TTL * 2).await;
    let error = waiting.take().unwrap().unwrap_err();
    assert_matches!(error, LockError::SessionEnded { end, .. } if *end == SessionEnd::Orphaned);
    assert_eq!(fixture.keys().await.len(), 1);
    drop(held);
    fixture.assert_no_keys().await;
}

async fn second_release_fails_with_not_held(fixture: Fixture) {
    let session = fixture.session().await;
    let held = Mutex::new(&session, "x").lock(LONG).await.unwrap();
    assert_eq!(held.release().await, Ok(()));
    assert_eq!(held.release().await, Err(ReleaseError::NotHeld));
    assert!(!held.is_held());
}

async fn late_release_does_not_affect_the_next_holder(fixture: Fixture) {
    let [a, b] = fixture.sessions().await;
    let held = Mutex::new(&a, "x").lock(LONG).await.unwrap();
    a.orphan();
    let cause = held.lost().await;
    assert_eq!(cause, LossCause::Session(SessionEnd::Orphaned));
    // The holder detects the loss before the lock is free.
    assert!(Mutex::new(&b, "x").try_lock().await.is_err());
    let next = Mutex::new(&b, "x").lock(LONG).await;
    let next = next.expect("the old lease has expired");
    assert!(next.token() > held.token());
    assert_eq!(held.release().await, Err(ReleaseError::Lost { cause }));
    fixture.settle().await;
    assert!(next.is_held());
    let third = Mutex::new(&fixture.session().await, "x").try_lock().await;
    assert!(third.is_err(), "{third:?}");
}

async fn waiters_acquire_in_fifo_order(fixture: Fixture) {
    let order = Arc::new(std::sync::Mutex::new(Vec::new()));
    let session = fixture.session().await;
    let first = Mutex::new(&session, "x").lock(LONG).await.unwrap();
    let mut waiting = Vec::new();
    for number in 0..5 {
        let lock = Mutex::new(&fixture.session().await, "x");
        let order = order.clone();
        waiting.push(fixture.spawn(async move {
            let held = lock.lock(LONG).await.unwrap();
            order.lock().unwrap().push((number, held.token()));
            held.release().await.unwrap();
        }));
        fixture.settle().await;
    }
    first.release().await.unwrap();
    fixture.join_all(waiting).await;
    let order = order.lock().unwrap();
    let numbers: Vec<_> = order.iter().map(|(number, _)| *number).collect();
    assert_eq!(numbers, [0, 1, 2, 3, 4]);
    assert!(order.is_sorted_by(|(_, earlier), (_, later)| earlier < later));
}

async fn locks_with_a_common_name_prefix_are_independent(fixture: Fixture) {
    let [a, b] = fixture.sessions().await;
    let mut held = Vec::new();
    for (session, name) in [(&a, "x"), (&b, "x/"), (&b, "x/1"), (&a, "xy")] {
        let one = Mutex::new(session, name).try_lock().await;
        held.push(one.unwrap_or_else(|error| panic!("{name}: {error}")));
    }
    assert_eq!(fixture.keys().await.len(), 4);
}

async fn revocation_request_outlasts_a_later_caller_and_ends_with_the_guard(fixture: Fixture) {
    let [holder, earlier, later] = fixture.sessions().await;
    let held = Mutex::new(&holder, "x").lock(LONG).await.unwrap();
    for caller in [&earlier, &later] {
        assert_eq!(Mutex::new(caller, "x").request_revocation().await, Ok(1));
    }
    later.close().await.unwrap();
    // After a compaction, this key is the holder's only evidence of the request.
    let keys = fixture.keys().await;
    assert!(keys.iter().any(|key| key.contains("-wanted")), "{keys:?}");
    drop(held);
    let next = Mutex::new(&earlier, "x").lock(LONG).await.unwrap();
    next.release().await.unwrap();
    fixture.assert_no_keys().await;
}

async fn revocation_request_notifies_only_the_current_holder(fixture: Fixture) {
    let [a, b] = fixture.sessions().await;
    let other = Mutex::new(&b, "x");
    assert_eq!(other.request_revocation().await, Ok(0));
    let held = Mutex::new(&a, "x").lock(LONG).await.unwrap();
    let early = fixture.within(TTL, held.revocation_requested()).await;
    assert!(early.is_err());
    assert_eq!(other.request_revocation().await, Ok(1));
    let requested = fixture.within(TTL, held.revocation_requested()).await;
    assert!(requested.is_ok() && held.is_held());
    held.release().await.unwrap();
    fixture.assert_no_keys().await;
    // The request does not carry over to the next holder.
    let next = Mutex::new(&a, "x").lock(LONG).await.unwrap();
    let stale = fixture.within(TTL, next.revocation_requested()).await;
    assert!(stale.is_err());
    // A request that is noticed after the hold has ended emits no event.
    assert_eq!(other.request_revocation().await, Ok(1));
    a.close().await.unwrap();
    let late = fixture.within(TTL, next.revocation_requested()).await;
    assert!(late.is_ok() && !next.is_held());
    let mut events = coordination_events(&fixture);
    events.retain(|event| {
        matches!(
            event,
            CoordinationEvent::Lock(LockEvent::RevocationRequested { .. })
        )
    });
    assert_eq!(events.len(), 1);
}
