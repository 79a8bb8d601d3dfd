//! Tests of barriers: timeouts, ended sessions and a lossy network.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::fixture::{LONG, for_all_seeds, for_all_seeds_remote};
use crate::coordination::{Barrier, BarrierError, SessionEnd};
use crate::event::BarrierEvent;
use crate::runtime::{Clock as _, timeout};

#[test]
fn wait_fails_on_timeout_or_session_end() {
    for_all_seeds(async |fixture| {
        let a = fixture.session().await;
        let b = fixture.session().await;
        let held = Barrier::new(&a, "x").hold().await.unwrap();
        let within = Duration::from_secs(2);
        let waited = Barrier::new(&b, "x").wait(within).await;
        let barrier = "x".into();
        assert_eq!(waited, Err(BarrierError::TimedOut { barrier, within }));
        let closing = b.clone();
        fixture.spawn(async move { closing.close().await.unwrap() });
        let waited = Barrier::new(&b, "x").wait(LONG).await;
        let barrier = "x".into();
        let end = SessionEnd::Closed;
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
                let clock = clock.clone();
                let holding = holding.clone();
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
