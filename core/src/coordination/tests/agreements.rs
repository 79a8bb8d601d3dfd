//! Tests of consensus.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::faulty_store::{Fault, FaultyStore};
use super::fixture::{Fixture, LONG, story};
use crate::coordination::{Consensus, ConsensusError, Decision};
use crate::event::{ConsensusEvent, CoordinationEvent};
use crate::runtime::{Clock as _, timeout};
use crate::store::{Invalid, TransactError, Value};
use crate::testing::TestRuntime;

const WITHIN: Duration = Duration::from_secs(4);

fn instance(fixture: &Fixture) -> Consensus<TestRuntime> {
    Consensus::new(&fixture.coordinator, "plan")
}

/// Returns the same instance over a faulty store.
fn behind(faulty: &Arc<FaultyStore>) -> Consensus<TestRuntime> {
    Consensus::new(&faulty.coordinator(), "plan")
}

fn facts(fixture: &Fixture) -> Vec<ConsensusEvent> {
    let facts = fixture.facts().into_iter();
    facts
        .filter_map(|fact| match fact {
            CoordinationEvent::Consensus(fact) => Some(fact),
            CoordinationEvent::Session(_)
            | CoordinationEvent::Lock(_)
            | CoordinationEvent::Election(_)
            | CoordinationEvent::Barrier(_)
            | CoordinationEvent::Counter(_) => None,
        })
        .collect()
}

/// Checks agreement, validity and integrity in the events and in the store. Returns the
/// decision.
async fn check(fixture: &Fixture) -> Decision {
    let decision = instance(fixture).learn(LONG).await.unwrap().unwrap();
    let mut proposed = BTreeSet::new();
    for fact in facts(fixture) {
        match fact {
            ConsensusEvent::Proposed { value, .. } => {
                proposed.insert(value);
            }
            ConsensusEvent::Committed { value, index, .. } => {
                assert_eq!(value, decision.value.to_string().as_str());
                assert_eq!(index, decision.index);
                assert!(proposed.contains(&value), "{value} was not proposed");
            }
            ConsensusEvent::Aborted { .. } | ConsensusEvent::TimedOut { .. } => {}
        }
    }
    decision
}

fn value(proposer: usize) -> Value {
    format!("value {proposer}").into()
}

#[test]
fn faults_delay_an_agreement_and_never_break_it() {
    story(async |fixture| {
        let mut stores = Vec::new();
        let learned = Arc::new(Mutex::new(Vec::new()));
        for proposer in 0..5 {
            let faulty = FaultyStore::random(&fixture, &format!("faults of {proposer}"));
            let (instance, learned) = (behind(&faulty), learned.clone());
            stores.push(faulty);
            fixture.beside(async move {
                for attempt in 0..3 {
                    let proposed = value(proposer * 10 + attempt);
                    let within = Duration::from_millis(200);
                    match instance.propose(proposed, within).await {
                        Ok(decision) => learned.lock().unwrap().push(decision),
                        Err(ConsensusError::TimedOut { .. }) => {}
                        Err(error) => panic!("{error}"),
                    }
                }
            });
        }
        fixture.pass(LONG).await;
        let decision = check(&fixture).await;
        for faulty in &stores {
            faulty.flush().await;
        }
        assert_eq!(check(&fixture).await, decision);
        let learned = learned.lock().unwrap().clone();
        assert!(!learned.is_empty());
        assert!(learned.iter().all(|learned| *learned == decision));
        assert!(stores.iter().any(|faulty| faulty.injected() > 0));
        fixture.finish().await;
    });
}

#[test]
fn a_proposal_whose_answer_was_lost_is_decided_once() {
    story(async |fixture| {
        let faulty = FaultyStore::scripted(&fixture, &[Fault::ResponseLost]);
        let decision = behind(&faulty).propose("a", WITHIN).await.unwrap();
        assert_eq!(decision.value, "a".into());
        assert_eq!(check(&fixture).await, decision);
        fixture.finish().await;
    });
}

#[test]
fn a_proposal_that_comes_late_changes_nothing() {
    story(async |fixture| {
        let faulty = FaultyStore::scripted(&fixture, &[Fault::Late]);
        let slow = behind(&faulty);
        let rival = instance(&fixture);
        let clock = fixture.node.runtime().clone();
        fixture.beside(async move {
            clock.sleep(Duration::from_secs(1)).await;
            rival.propose("b", LONG).await.unwrap();
        });
        let decision = slow.propose("a", WITHIN).await.unwrap();
        faulty.flush().await;
        assert_eq!(decision.value, "b".into());
        assert_eq!(check(&fixture).await, decision);
        fixture.finish().await;
    });
}

#[test]
fn a_proposer_whose_first_value_may_be_on_its_way_cannot_have_two_chosen() {
    for fault in [Fault::ResponseLost, Fault::Late] {
        story(async |fixture| {
            let faulty = FaultyStore::scripted(&fixture, &[fault]);
            let slow = behind(&faulty);
            let limit = Duration::from_millis(100);
            let first = timeout(fixture.node.runtime(), limit, slow.propose("a", WITHIN));
            assert!(first.await.is_err());
            let stopped = facts(&fixture).pop();
            let stopped = matches!(
                stopped,
                Some(ConsensusEvent::TimedOut { pending: true, .. })
            );
            assert!(stopped, "{:?}", facts(&fixture));
            let second = slow.propose("b", WITHIN).await.unwrap();
            faulty.flush().await;
            assert_eq!(check(&fixture).await, second);
            fixture.finish().await;
        });
    }
}

#[test]
fn a_node_that_reaches_no_other_one_answers_what_it_knows() {
    story(async |fixture| {
        let faulty = FaultyStore::scripted(&fixture, &[]);
        let alone = behind(&faulty);
        faulty.isolate();
        let began = fixture.node.runtime().now();
        let answer = alone.propose("a", WITHIN).await;
        let Err(ConsensusError::TimedOut {
            waited, pending, ..
        }) = answer
        else {
            panic!("{answer:?}");
        };
        assert_eq!((waited, pending), (WITHIN, true));
        assert_eq!(fixture.node.runtime().now().since(began), WITHIN);
        let unread = alone.learn(WITHIN).await;
        let unread = matches!(unread, Err(ConsensusError::Unreadable { .. }));
        assert!(unread);
        let decision = instance(&fixture).propose("b", LONG).await.unwrap();
        assert_eq!(alone.propose("a", WITHIN).await, Ok(decision));
        fixture.finish().await;
    });
}

#[test]
fn a_proposal_that_was_never_taken_is_said_to_be_none() {
    story(async |fixture| {
        let faulty = FaultyStore::always(&fixture, Fault::Rejected);
        let answer = behind(&faulty).propose("a", WITHIN).await;
        let Err(ConsensusError::TimedOut { pending, .. }) = answer else {
            panic!("{answer:?}");
        };
        assert!(!pending);
        let len_max = fixture.store.limits().value_len_max;
        let long = vec![0; len_max + 1];
        let answer = instance(&fixture).propose(long, WITHIN).await;
        let Err(ConsensusError::Aborted {
            source: TransactError::Invalid(Invalid::ValueTooLong { .. }),
            ..
        }) = answer
        else {
            panic!("{answer:?}");
        };
        let last = facts(&fixture).pop();
        let aborted = matches!(last, Some(ConsensusEvent::Aborted { .. }));
        assert!(aborted, "{last:?}");
        assert_eq!(instance(&fixture).learn(LONG).await, Ok(None));
        fixture.finish().await;
    });
}
