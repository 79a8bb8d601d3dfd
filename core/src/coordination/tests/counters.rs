//! Tests of counters over a store that rejects, delays or drops requests.

use std::sync::Arc;
use std::time::Duration;

use super::faulty_store::{Fault, FaultyStore};
use super::fixture::{Fixture, LONG, SECOND, for_all_seeds};
use crate::coordination::{Counter, CounterError};
use crate::event::CounterEvent;
use crate::failure::Severity;
use crate::runtime::{Clock as _, timeout};
use crate::testing::{assert_matches, incidents};

fn counter(fixture: &Fixture) -> Counter {
    Counter::new(&fixture.coordinator, "hits")
}

/// Returns the sums of the confirmed and of the indeterminate additions.
fn added(fixture: &Fixture) -> (i64, i64) {
    let (mut confirmed, mut indeterminate) = (0, 0);
    for event in events!(fixture, Counter) {
        match event {
            CounterEvent::Added { by, .. } => confirmed += by,
            CounterEvent::Unknown { by, .. } => indeterminate += by,
            CounterEvent::Stored { .. }
            | CounterEvent::Loaded { .. }
            | CounterEvent::Refused { .. } => {}
        }
    }
    (confirmed, indeterminate)
}

const WITHIN: Duration = Duration::from_secs(4);

/// Returns the same counter over a faulty store.
fn over(faulty: &Arc<FaultyStore>) -> Counter {
    Counter::new(&faulty.coordinator(), "hits")
}

fn warnings(fixture: &Fixture) -> usize {
    let mut incidents = incidents(&fixture.node);
    incidents.retain(|(severity, _)| *severity == Severity::Warning);
    incidents.len()
}

#[test]
fn addition_with_a_lost_response_is_applied_once() {
    for competitors in [0, 2] {
        for_all_seeds(async |fixture| {
            let slow = over(&FaultyStore::scripted(&fixture, &[Fault::ResponseLost]));
            let competitor = counter(&fixture);
            competitor.add(10, LONG).await.unwrap();
            fixture.spawn_after(SECOND, async move {
                for _ in 0..competitors {
                    competitor.add(100, LONG).await.unwrap();
                }
            });
            assert_eq!(slow.add(1, WITHIN).await, Ok(11));
            let total = counter(&fixture).load(LONG).await;
            assert_eq!(total, Ok(11 + 100 * competitors));
            assert_eq!(added(&fixture), (11 + 100 * competitors, 0));
            assert_eq!(warnings(&fixture), 1);
            fixture.finish().await;
        });
    }
}

#[test]
fn lost_addition_is_retried_after_a_concurrent_one() {
    for_all_seeds(async |fixture| {
        let slow = over(&FaultyStore::scripted(&fixture, &[Fault::Late]));
        let competitor = counter(&fixture);
        fixture.spawn_after(SECOND, async move {
            competitor.add(100, LONG).await.unwrap();
        });
        assert_eq!(slow.add(1, WITHIN).await, Ok(101));
        assert_eq!(added(&fixture), (101, 0));
        fixture.finish().await;
    });
}

#[test]
fn lost_requests_return_unknown_at_the_timeout() {
    for_all_seeds(async |fixture| {
        let slow = over(&FaultyStore::always(&fixture, Fault::RequestLost));
        let started_at = fixture.node.runtime().now();
        let result = slow.add(7, WITHIN).await;
        assert_matches!(result, Err(CounterError::Unknown { .. }));
        assert_eq!(fixture.node.runtime().now().since(started_at), WITHIN);
        let (counter, by) = ("hits".into(), 7);
        let expected = [CounterEvent::Unknown { counter, by }];
        assert_eq!(events!(fixture, Counter), expected);
        fixture.finish().await;
    });
}

#[test]
fn late_request_does_not_count_twice() {
    for_all_seeds(async |fixture| {
        let faulty = FaultyStore::scripted(&fixture, &[Fault::Late]);
        let slow = over(&faulty);
        assert_eq!(slow.add(1, WITHIN).await, Ok(1));
        faulty.flush().await;
        assert_eq!(counter(&fixture).load(LONG).await, Ok(1));
        fixture.finish().await;
    });
}

#[test]
fn compacted_history_makes_the_outcome_unknown() {
    for_all_seeds(async |fixture| {
        let slow = over(&FaultyStore::scripted(&fixture, &[Fault::ResponseLost]));
        let competitor = counter(&fixture);
        let store = fixture.store.clone();
        fixture.spawn_after(SECOND, async move {
            competitor.add(100, LONG).await.unwrap();
            let last = store.put("another", "").await.unwrap();
            store.compact(last).await.unwrap();
        });
        let result = slow.add(1, WITHIN).await;
        assert_matches!(result, Err(CounterError::Unknown { .. }));
        assert_eq!(added(&fixture), (100, 1));
        assert_eq!(counter(&fixture).load(LONG).await, Ok(101));
        fixture.finish().await;
    });
}

#[test]
fn addition_dropped_in_flight_is_reported_as_unknown() {
    for_all_seeds(async |fixture| {
        let slow = over(&FaultyStore::scripted(&fixture, &[Fault::ResponseLost]));
        let limit = Duration::from_millis(100);
        let adding = timeout(fixture.node.runtime(), limit, slow.add(1, WITHIN));
        assert!(adding.await.is_err());
        assert_eq!(added(&fixture), (0, 1));
        assert_eq!(counter(&fixture).load(LONG).await, Ok(1));
        fixture.finish().await;
    });
}

#[test]
fn rejected_addition_has_no_effect_and_is_reported() {
    for_all_seeds(async |fixture| {
        let faulty = FaultyStore::always(&fixture, Fault::Rejected);
        let started_at = fixture.node.runtime().now();
        let result = over(&faulty).add(1, WITHIN).await;
        assert_matches!(result, Err(CounterError::Refused { .. }));
        faulty.isolate();
        let result = over(&faulty).load(WITHIN).await;
        assert_matches!(result, Err(CounterError::Unreadable { .. }));
        assert_eq!(fixture.node.runtime().now().since(started_at), WITHIN * 2);
        let events = events!(fixture, Counter);
        assert_matches!(
            events[..],
            [CounterEvent::Refused { .. }, CounterEvent::Refused { .. }]
        );
        assert_eq!(warnings(&fixture), 2);
        assert_eq!(counter(&fixture).load(LONG).await, Ok(0));
        fixture.finish().await;
    });
}

#[test]
fn starved_client_times_out_without_effect() {
    for_all_seeds(async |fixture| {
        let slow = Fault::Slow(Duration::from_millis(50));
        let slow = over(&FaultyStore::always(&fixture, slow));
        let quick = counter(&fixture);
        let clock = fixture.node.runtime().clone();
        fixture.spawn(async move {
            for _ in 0..1_000 {
                quick.add(1, LONG).await.unwrap();
                clock.sleep(Duration::from_millis(10)).await;
            }
        });
        let started_at = fixture.node.runtime().now();
        let result = slow.add(1_000_000, WITHIN).await;
        let timed_out = |counter, within| CounterError::TimedOut { counter, within };
        assert_eq!(result, Err(timed_out("hits".into(), WITHIN)));
        assert_eq!(fixture.node.runtime().now().since(started_at), WITHIN);
        fixture.sleep(LONG).await;
        assert_eq!(counter(&fixture).load(LONG).await, Ok(1_000));
        fixture.finish().await;
    });
}
