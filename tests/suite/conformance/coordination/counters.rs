//! Linearizable counters.

use steadfast::coordination::{Counter, CounterError};
use steadfast::event::{CoordinationEvent, CounterEvent};

use super::fixture::{Fixture, LONG};
use super::{coordination_cases, coordination_events};
use crate::conformance::harness::assert_matches;

coordination_cases! {
    concurrent_increments_each_count_once,
    compare_and_set_is_conditional_and_store_is_not,
    overflow_and_corrupt_values_are_errors,
}

fn hits(fixture: &Fixture) -> Counter {
    Counter::new(&fixture.coordinator, "hits")
}

async fn concurrent_increments_each_count_once(fixture: Fixture) {
    let clients = [(); 4].map(|()| {
        let counter = hits(&fixture);
        fixture.spawn(async move {
            let mut results = Vec::new();
            for _ in 0..5 {
                results.push(counter.add(1, LONG).await.unwrap());
            }
            results
        })
    });
    let results = fixture.join_all(clients).await;
    assert!(results.iter().all(|results| results.is_sorted()));
    let mut all: Vec<_> = results.into_iter().flatten().collect();
    all.sort_unstable();
    assert_eq!(all, (1..=20).collect::<Vec<_>>());
    assert_eq!(hits(&fixture).load(LONG).await, Ok(20));
}

async fn compare_and_set_is_conditional_and_store_is_not(fixture: Fixture) {
    let counter = hits(&fixture);
    let early = counter.compare_and_set(5, 6, LONG).await;
    let unexpected = CounterError::Unexpected {
        counter: "hits".into(),
        expected: 5,
        found: 0,
    };
    assert_eq!(early, Err(unexpected));
    assert_eq!(counter.load(LONG).await, Ok(0));
    fixture.assert_no_keys().await;
    // A counter that was never written is zero.
    assert_eq!(counter.compare_and_set(0, 5, LONG).await, Ok(()));
    assert!(counter.compare_and_set(0, 7, LONG).await.is_err());
    assert_eq!(counter.load(LONG).await, Ok(5));
    assert_eq!(counter.store(-3, LONG).await, Ok(Some(5)));
    assert_eq!(counter.load(LONG).await, Ok(-3));
    assert_eq!(counter.compare_and_set(-3, 6, LONG).await, Ok(()));
    let events = coordination_events(&fixture).into_iter();
    let stored = events.filter_map(|event| {
        let CoordinationEvent::Counter(CounterEvent::Stored { from, to, .. }) = event else {
            return None;
        };
        Some((from, to))
    });
    let expected = [(None, 5), (Some(5), -3), (Some(-3), 6)];
    assert_eq!(Vec::from_iter(stored), expected);
}

async fn overflow_and_corrupt_values_are_errors(fixture: Fixture) {
    let counter = hits(&fixture);
    assert_eq!(counter.store(i64::MAX, LONG).await, Ok(None));
    let full = counter.add(1, LONG).await;
    assert_matches!(full, Err(CounterError::Overflow { value, by: 1, .. }) if *value == i64::MAX);
    assert_eq!(counter.load(LONG).await, Ok(i64::MAX));
    assert_eq!(counter.add(-1, LONG).await, Ok(i64::MAX - 1));
    let key = fixture.keys().await.remove(0);
    fixture.store.put(key.as_str(), "five").await.unwrap();
    let corrupt = Some(CounterError::Corrupt {
        counter: "hits".into(),
        content: "five".into(),
    });
    assert_eq!(counter.load(LONG).await.err(), corrupt);
    assert_eq!(counter.add(1, LONG).await.err(), corrupt);
    assert_eq!(counter.compare_and_set(0, 1, LONG).await.err(), corrupt);
    let entry = fixture.store.get(key.as_str()).await.unwrap();
    assert_eq!(entry.map(|entry| entry.value), Some("five".into()));
    // Storing a value repairs the counter.
    assert_eq!(counter.store(1, LONG).await, Ok(None));
    assert_eq!(fixture.keys().await, [key]);
}
