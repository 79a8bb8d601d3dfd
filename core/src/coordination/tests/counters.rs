//! Tests of counters over a store that rejects, delays or drops requests.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::faulty_store::{Fault, FaultyStore};
use super::fixture::{Fixture, LONG, story};
use crate::coordination::{Counter, CounterError};
use crate::event::{CoordinationEvent, CounterEvent, Event, FailureEvent};
use crate::failure::Severity;
use crate::runtime::{Clock as _, timeout};
use crate::store::KeyRange;
use crate::testing::TestRuntime;

fn counter(fixture: &Fixture) -> Counter<TestRuntime> {
    Counter::new(&fixture.coordinator, "hits")
}

fn facts(fixture: &Fixture) -> Vec<CounterEvent> {
    let facts = fixture.facts().into_iter();
    facts
        .filter_map(|fact| match fact {
            CoordinationEvent::Counter(fact) => Some(fact),
            CoordinationEvent::Session(_)
            | CoordinationEvent::Lock(_)
            | CoordinationEvent::Election(_)
            | CoordinationEvent::Barrier(_)
            | CoordinationEvent::Consensus(_) => None,
        })
        .collect()
}

/// Returns the sums of the confirmed and of the indeterminate additions.
fn added(fixture: &Fixture) -> (i64, i64) {
    let mut sums = (0, 0);
    for fact in facts(fixture) {
        match fact {
            CounterEvent::Added { by, .. } => sums.0 += by,
            CounterEvent::Unknown { by, .. } => sums.1 += by,
            CounterEvent::Stored { .. }
            | CounterEvent::Loaded { .. }
            | CounterEvent::Refused { .. } => {}
        }
    }
    sums
}

const WITHIN: Duration = Duration::from_secs(4);

/// Returns the same counter over a faulty store.
fn behind(faulty: &Arc<FaultyStore>) -> Counter<TestRuntime> {
    Counter::new(&faulty.coordinator(), "hits")
}

fn warnings(fixture: &Fixture) -> usize {
    let events = fixture.node.runtime().events().into_iter();
    events
        .filter(|event| {
            let Event::Failure(FailureEvent::Incident { severity, .. }) = event else {
                return false;
            };
            *severity == Severity::Warning
        })
        .count()
}

#[test]
fn g15_under_faults_the_total_is_what_is_certain_and_some_of_what_is_not() {
    story(async |fixture| {
        let mut stores = Vec::new();
        let answered = Arc::new(Mutex::new((0, 0)));
        for client in 0..4 {
            let faulty = FaultyStore::random(&fixture, &format!("faults of {client}"));
            let (counter, answered) = (behind(&faulty), answered.clone());
            stores.push(faulty);
            fixture.beside(async move {
                for _ in 0..8 {
                    let answer = counter.add(1, Duration::from_millis(400)).await;
                    let mut answered = answered.lock().unwrap();
                    match answer {
                        Ok(_) => answered.0 += 1,
                        Err(CounterError::Unknown { .. }) => answered.1 += 1,
                        Err(CounterError::TimedOut { .. } | CounterError::Refused { .. }) => {}
                        Err(error) => panic!("{error}"),
                    }
                }
            });
        }
        fixture.pass(LONG).await;
        for faulty in &stores {
            faulty.flush().await;
            assert!(faulty.injected() > 0);
        }
        let total = counter(&fixture).load(LONG).await.unwrap();
        let (certain, unknown) = added(&fixture);
        assert_eq!((certain, unknown), *answered.lock().unwrap());
        assert!(certain > 0);
        assert!(
            (certain..=certain + unknown).contains(&total),
            "{certain} <= {total} <= {certain} + {unknown}"
        );
        fixture.finish().await;
    });
}

#[test]
fn g15_an_addition_whose_answer_was_lost_is_recognized() {
    for rivals in [0, 2] {
        story(async |fixture| {
            let faulty = FaultyStore::scripted(&fixture, &[Fault::ResponseLost]);
            let (slow, rival) = (behind(&faulty), counter(&fixture));
            rival.add(10, LONG).await.unwrap();
            let clock = fixture.node.runtime().clone();
            fixture.beside(async move {
                clock.sleep(Duration::from_secs(1)).await;
                for _ in 0..rivals {
                    rival.add(100, LONG).await.unwrap();
                }
            });
            assert_eq!(slow.add(1, WITHIN).await, Ok(11));
            let total = counter(&fixture).load(LONG).await;
            assert_eq!(total, Ok(11 + 100 * rivals));
            assert_eq!(added(&fixture), (11 + 100 * rivals, 0));
            assert_eq!(warnings(&fixture), 1);
            fixture.finish().await;
        });
    }
}

#[test]
fn g15_an_addition_that_was_lost_is_made_again_though_others_were_quicker() {
    story(async |fixture| {
        let faulty = FaultyStore::scripted(&fixture, &[Fault::Late]);
        let (slow, rival) = (behind(&faulty), counter(&fixture));
        let clock = fixture.node.runtime().clone();
        fixture.beside(async move {
            clock.sleep(Duration::from_secs(1)).await;
            rival.add(100, LONG).await.unwrap();
        });
        assert_eq!(slow.add(1, WITHIN).await, Ok(101));
        assert_eq!(added(&fixture), (101, 0));
        fixture.finish().await;
    });
}

#[test]
fn g15_a_request_that_comes_late_does_not_count_twice() {
    story(async |fixture| {
        let faulty = FaultyStore::scripted(&fixture, &[Fault::Late]);
        let slow = behind(&faulty);
        assert_eq!(slow.add(1, WITHIN).await, Ok(1));
        faulty.flush().await;
        assert_eq!(counter(&fixture).load(LONG).await, Ok(1));
        fixture.finish().await;
    });
}

#[test]
fn g15_what_nobody_can_say_is_said_to_be_unknown_in_time() {
    story(async |fixture| {
        let faulty = FaultyStore::always(&fixture, Fault::RequestLost);
        let slow = behind(&faulty);
        let began = fixture.node.runtime().now();
        let answer = slow.add(7, WITHIN).await;
        let unknown = matches!(answer, Err(CounterError::Unknown { .. }));
        assert!(unknown, "{answer:?}");
        assert_eq!(fixture.node.runtime().now().since(began), WITHIN);
        let counter = "hits".into();
        let by = 7;
        assert_eq!(facts(&fixture), [CounterEvent::Unknown { counter, by }]);
        fixture.finish().await;
    });
}

#[test]
fn g15_history_that_is_gone_says_nothing() {
    story(async |fixture| {
        let faulty = FaultyStore::scripted(&fixture, &[Fault::ResponseLost]);
        let (slow, rival) = (behind(&faulty), counter(&fixture));
        let (store, clock) = (fixture.store.clone(), fixture.node.runtime().clone());
        fixture.beside(async move {
            clock.sleep(Duration::from_secs(1)).await;
            rival.add(100, LONG).await.unwrap();
            let last = store.put("another", "").await.unwrap();
            store.compact(last).await.unwrap();
        });
        let answer = slow.add(1, WITHIN).await;
        let unknown = matches!(answer, Err(CounterError::Unknown { .. }));
        assert!(unknown, "{answer:?}");
        assert_eq!(added(&fixture), (100, 1));
        assert_eq!(counter(&fixture).load(LONG).await, Ok(101));
        fixture.finish().await;
    });
}

#[test]
fn g15_an_addition_that_is_dropped_on_its_way_is_unknown() {
    story(async |fixture| {
        let faulty = FaultyStore::scripted(&fixture, &[Fault::ResponseLost]);
        let slow = behind(&faulty);
        let limit = Duration::from_millis(100);
        let adding = timeout(fixture.node.runtime(), limit, slow.add(1, WITHIN));
        assert!(adding.await.is_err());
        assert_eq!(added(&fixture), (0, 1));
        assert_eq!(counter(&fixture).load(LONG).await, Ok(1));
        fixture.finish().await;
    });
}

#[test]
fn a_store_that_refuses_changes_nothing_and_is_reported() {
    story(async |fixture| {
        let faulty = FaultyStore::always(&fixture, Fault::Rejected);
        let began = fixture.node.runtime().now();
        let answer = behind(&faulty).add(1, WITHIN).await;
        let refused = matches!(answer, Err(CounterError::Refused { .. }));
        assert!(refused, "{answer:?}");
        faulty.isolate();
        let answer = behind(&faulty).load(WITHIN).await;
        let unreadable = matches!(answer, Err(CounterError::Unreadable { .. }));
        assert!(unreadable, "{answer:?}");
        assert_eq!(fixture.node.runtime().now().since(began), WITHIN * 2);
        let facts = facts(&fixture);
        let refused = |fact: &CounterEvent| matches!(fact, CounterEvent::Refused { .. });
        assert!(facts.len() == 2 && facts.iter().all(refused), "{facts:?}");
        assert_eq!(warnings(&fixture), 2);
        assert_eq!(counter(&fixture).load(LONG).await, Ok(0));
        fixture.finish().await;
    });
}

#[test]
fn whoever_is_always_slower_gives_up_in_time() {
    story(async |fixture| {
        let slow = Fault::Slow(Duration::from_millis(50));
        let faulty = FaultyStore::always(&fixture, slow);
        let (slow, quick) = (behind(&faulty), counter(&fixture));
        let clock = fixture.node.runtime().clone();
        fixture.beside(async move {
            for _ in 0..1_000 {
                quick.add(1, LONG).await.unwrap();
                clock.sleep(Duration::from_millis(10)).await;
            }
        });
        let began = fixture.node.runtime().now();
        let answer = slow.add(1_000_000, WITHIN).await;
        let (name, within) = ("hits".into(), WITHIN);
        let error = CounterError::TimedOut {
            counter: name,
            within,
        };
        assert_eq!(answer, Err(error));
        assert_eq!(fixture.node.runtime().now().since(began), WITHIN);
        fixture.pass(LONG).await;
        assert_eq!(counter(&fixture).load(LONG).await, Ok(1_000));
        fixture.finish().await;
    });
}
