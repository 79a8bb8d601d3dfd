//! Tests of barriers that look at events, keys or time.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::fixture::{Fixture, LONG, TTL, for_all_seeds, for_all_seeds_remote};
use crate::coordination::{Barrier, BarrierError, SessionEnd};
use crate::event::BarrierEvent;
use crate::runtime::{Clock as _, timeout};

/// Spawns a waiter that increments `passed` once it passes the barrier.
async fn spawn_waiter(fixture: &Fixture, name: &'static str, passed: &Arc<AtomicUsize>) {
    let (session, passed) = (fixture.session().await, passed.clone());
    fixture.spawn(async move {
        let waited = Barrier::new(&session, name).wait(LONG).await;
        assert_eq!(waited, Ok(()));
        passed.fetch_add(1, Ordering::SeqCst);
    });
}

#[test]
fn passed_events_follow_the_lifted_event() {
    for_all_seeds(async |fixture| {
        let holder = fixture.session().await;
        let held = Barrier::new(&holder, "x").hold().await.unwrap();
        let passed = Arc::new(AtomicUsize::new(0));
        for _ in 0..3 {
            spawn_waiter(&fixture, "x", &passed).await;
        }
        Barrier::new(&holder, "y").wait(LONG).await.unwrap();
        fixture.sleep(TTL * 3).await;
        assert_eq!(passed.load(Ordering::SeqCst), 0);
        held.release().await.unwrap();
        // The barrier is held again before the waiters can observe the release.
        let again = Barrier::new(&holder, "x").hold().await.unwrap();
        assert!(again.generation() > held.generation());
        fixture.settle().await;
        assert_eq!(passed.load(Ordering::SeqCst), 3);
        again.release().await.unwrap();
        fixture.assert_no_keys().await;
        let events = events!(fixture, Barrier);
        let generation = held.generation();
        let lifted = events.iter().position(|event| {
            matches!(event, BarrierEvent::Lifted { generation: ended, .. } if *ended == generation)
        });
        let lifted = lifted.expect("the barrier was released");
        let passed = |event: &BarrierEvent| matches!(event, BarrierEvent::Passed { barrier, .. } if *barrier == *"x");
        let passes = |events: &[BarrierEvent]| events.iter().filter(|it| passed(it)).count();
        let (before, after) = events.split_at(lifted);
        assert_eq!((passes(before), passes(after)), (0, 3));
        fixture.finish().await;
    });
}

#[test]
fn wait_fails_on_timeout_or_session_end() {
    for_all_seeds(async |fixture| {
        let (a, b) = (fixture.session().await, fixture.session().await);
        let held = Barrier::new(&a, "x").hold().await.unwrap();
        let within = Duration::from_secs(2);
        let waited = Barrier::new(&b, "x").wait(within).await;
        let barrier = "x".into();
        assert_eq!(waited, Err(BarrierError::TimedOut { barrier, within }));
        let closing = b.clone();
        fixture.spawn(async move { closing.close().await.unwrap() });
        let waited = Barrier::new(&b, "x").wait(LONG).await;
        let (barrier, end) = ("x".into(), SessionEnd::Closed);
        assert_eq!(waited, Err(BarrierError::SessionEnded { barrier, end }));
        held.release().await.unwrap();
        fixture.finish().await;
    });
}

#[test]
fn holds_are_exclusive_and_cancellable_over_a_lossy_network() {
    for lost in [0, 20] {
        for_all_seeds_remote(lost, async |fixture| {
            let settled = Duration::from_secs(5);
            let clock = fixture.node.runtime().clone();
            let holding = Arc::new(AtomicUsize::new(0));
            for number in 0..4 {
                let barrier = Barrier::new(&fixture.session().await, "x");
                let (clock, holding) = (clock.clone(), holding.clone());
                fixture.spawn(async move {
                    for round in 0..10 {
                        let moment = Duration::from_millis((number * 5 + round * 3) % 11);
                        clock.sleep(moment).await;
                        let held = timeout(&clock, moment * 2, barrier.hold()).await;
                        if let Ok(Ok(held)) = held {
                            assert_eq!(holding.fetch_add(1, Ordering::SeqCst), 0);
                            clock.sleep(moment).await;
                            holding.fetch_sub(1, Ordering::SeqCst);
                            held.release().await.unwrap();
                        }
                        barrier.wait(LONG).await.unwrap();
                    }
                });
            }
            fixture.sleep(settled * 4).await;
            let held = events!(fixture, Barrier);
            let held = held
                .iter()
                .filter(|event| matches!(event, BarrierEvent::Held { .. }));
            assert!(held.count() > 3);
            fixture.assert_no_keys().await;
            fixture.finish().await;
        });
    }
}
