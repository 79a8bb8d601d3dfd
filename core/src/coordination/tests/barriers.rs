//! Tests of barriers that look at events, keys or time.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::fixture::{Fixture, LONG, TTL, far_story, story};
use crate::coordination::{Barrier, BarrierError, SessionEnd};
use crate::event::{BarrierEvent, CoordinationEvent};
use crate::runtime::{Clock as _, timeout};
use crate::store::{KeyRange, Operation, Read, Transaction};

fn facts(fixture: &Fixture) -> Vec<BarrierEvent> {
    let facts = fixture.facts().into_iter();
    let facts = facts.filter_map(|fact| match fact {
        CoordinationEvent::Barrier(fact) => Some(fact),
        CoordinationEvent::Session(_)
        | CoordinationEvent::Lock(_)
        | CoordinationEvent::Election(_)
        | CoordinationEvent::Counter(_)
        | CoordinationEvent::Consensus(_) => None,
    });
    facts.collect()
}

/// Spawns a waiter that increments `passed` once it passes the barrier.
async fn waits(fixture: &Fixture, name: &'static str, passed: &Arc<AtomicUsize>) {
    let (session, passed) = (fixture.session().await, passed.clone());
    fixture.beside(async move {
        let waited = Barrier::new(&session, name).wait(LONG).await;
        assert_eq!(waited, Ok(()));
        passed.fetch_add(1, Ordering::SeqCst);
    });
}

#[test]
fn g01_those_who_wait_are_blocked_until_the_release_and_then_all_pass() {
    story(async |fixture| {
        let holder = fixture.session().await;
        let held = Barrier::new(&holder, "x").hold().await.unwrap();
        let passed = Arc::new(AtomicUsize::new(0));
        for _ in 0..3 {
            waits(&fixture, "x", &passed).await;
        }
        Barrier::new(&holder, "y").wait(LONG).await.unwrap();
        fixture.pass(TTL * 3).await;
        assert_eq!(passed.load(Ordering::SeqCst), 0);
        held.release().await.unwrap();
        // The barrier is held again before the waiters can observe the release.
        let again = Barrier::new(&holder, "x").hold().await.unwrap();
        assert!(again.generation() > held.generation());
        fixture.quiet().await;
        assert_eq!(passed.load(Ordering::SeqCst), 3);
        again.release().await.unwrap();
        assert_eq!(fixture.places().await, Vec::<String>::new());
        let facts = facts(&fixture);
        let generation = held.generation();
        let lifted = facts.iter().position(|fact| {
            matches!(fact, BarrierEvent::Lifted { generation: ended, .. } if *ended == generation)
        });
        let lifted = lifted.expect("nobody lifted it");
        let passed = |fact: &BarrierEvent| matches!(fact, BarrierEvent::Passed { barrier, .. } if *barrier == *"x");
        assert!(!facts[..lifted].iter().any(passed));
        assert_eq!(
            facts[lifted..].iter().filter(|fact| passed(fact)).count(),
            3
        );
        fixture.finish().await;
    });
}

#[test]
fn one_who_waits_is_answered_at_his_limit_or_with_his_session() {
    story(async |fixture| {
        let (a, b) = (fixture.session().await, fixture.session().await);
        let held = Barrier::new(&a, "x").hold().await.unwrap();
        let within = Duration::from_secs(2);
        let barrier = || "x".into();
        let waited = Barrier::new(&b, "x").wait(within).await;
        let timed_out = BarrierError::TimedOut {
            barrier: barrier(),
            within,
        };
        assert_eq!(waited, Err(timed_out));
        let closing = b.clone();
        fixture.beside(async move { closing.close().await.unwrap() });
        let waited = Barrier::new(&b, "x").wait(LONG).await;
        let end = SessionEnd::Closed;
        let ended = BarrierError::SessionEnded {
            barrier: barrier(),
            end,
        };
        assert_eq!(waited, Err(ended));
        held.release().await.unwrap();
        fixture.finish().await;
    });
}

#[test]
fn from_afar_one_holds_at_a_time_and_whoever_is_dropped_holds_nothing() {
    for lost in [0, 20] {
        far_story(lost, async |fixture| {
            let settled = Duration::from_secs(5);
            let clock = fixture.node.runtime().clone();
            let holding = Arc::new(AtomicUsize::new(0));
            for number in 0..4 {
                let barrier = Barrier::new(&fixture.session().await, "x");
                let (clock, holding) = (clock.clone(), holding.clone());
                fixture.beside(async move {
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
            fixture.pass(settled * 4).await;
            let held = facts(&fixture);
            let held = held
                .iter()
                .filter(|fact| matches!(fact, BarrierEvent::Held { .. }));
            assert!(held.count() > 3);
            assert_eq!(fixture.places().await, Vec::<String>::new());
            fixture.finish().await;
        });
    }
}
