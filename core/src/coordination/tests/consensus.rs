//! Tests of consensus.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::faulty_store::{Fault, FaultyStore};
use super::fixture::{Fixture, LONG, SECOND, for_all_seeds};
use crate::coordination::{Consensus, ConsensusError, Decision};
use crate::event::ConsensusEvent;
use crate::runtime::{Clock as _, timeout};
use crate::store::{Invalid, TransactError};
use crate::testing::assert_matches;

const WITHIN: Duration = Duration::from_secs(4);

fn instance(fixture: &Fixture) -> Consensus {
    Consensus::new(&fixture.coordinator, "plan")
}

/// Returns the same instance over a faulty store.
fn over(faulty: &Arc<FaultyStore>) -> Consensus {
    Consensus::new(&faulty.coordinator(), "plan")
}

/// Checks agreement, validity and integrity in the events and in the store. Returns the
/// decision.
async fn check(fixture: &Fixture) -> Decision {
    let decision = instance(fixture).learn(LONG).await.unwrap().unwrap();
    let mut proposed = BTreeSet::new();
    for event in events!(fixture, Consensus) {
        match event {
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

#[test]
fn proposal_with_a_lost_response_is_decided_once() {
    for_all_seeds(async |fixture| {
        let faulty = FaultyStore::scripted(&fixture, &[Fault::ResponseLost]);
        let decision = over(&faulty).propose("a", WITHIN).await.unwrap();
        assert_eq!(decision.value, "a".into());
        assert_eq!(check(&fixture).await, decision);
        fixture.finish().await;
    });
}

#[test]
fn late_proposal_does_not_change_the_decision() {
    for_all_seeds(async |fixture| {
        let faulty = FaultyStore::scripted(&fixture, &[Fault::Late]);
        let slow = over(&faulty);
        let competitor = instance(&fixture);
        fixture.spawn_after(SECOND, async move {
            competitor.propose("b", LONG).await.unwrap();
        });
        let decision = slow.propose("a", WITHIN).await.unwrap();
        faulty.flush().await;
        assert_eq!(decision.value, "b".into());
        assert_eq!(check(&fixture).await, decision);
        fixture.finish().await;
    });
}

#[test]
fn second_proposal_after_an_indeterminate_one_decides_one_value() {
    for fault in [Fault::ResponseLost, Fault::Late] {
        for_all_seeds(async |fixture| {
            let faulty = FaultyStore::scripted(&fixture, &[fault]);
            let slow = over(&faulty);
            let limit = Duration::from_millis(100);
            let first = timeout(fixture.node.runtime(), limit, slow.propose("a", WITHIN));
            assert!(first.await.is_err());
            let last = events!(fixture, Consensus).pop();
            assert_matches!(last, Some(ConsensusEvent::TimedOut { pending: true, .. }));
            let second = slow.propose("b", WITHIN).await.unwrap();
            faulty.flush().await;
            assert_eq!(check(&fixture).await, second);
            fixture.finish().await;
        });
    }
}

#[test]
fn isolated_node_times_out_until_it_has_the_decision() {
    for_all_seeds(async |fixture| {
        let faulty = FaultyStore::scripted(&fixture, &[]);
        let alone = over(&faulty);
        faulty.isolate();
        let started_at = fixture.node.runtime().now();
        let result = alone.propose("a", WITHIN).await;
        assert_matches!(
            result,
            Err(ConsensusError::TimedOut {
                waited: WITHIN,
                pending: true,
                ..
            })
        );
        assert_eq!(fixture.node.runtime().now().since(started_at), WITHIN);
        let unread = alone.learn(WITHIN).await;
        assert_matches!(unread, Err(ConsensusError::Unreadable { .. }));
        let decision = instance(&fixture).propose("b", LONG).await.unwrap();
        assert_eq!(alone.propose("a", WITHIN).await, Ok(decision));
        fixture.finish().await;
    });
}

#[test]
fn rejected_proposal_is_not_reported_as_pending() {
    for_all_seeds(async |fixture| {
        let faulty = FaultyStore::always(&fixture, Fault::Rejected);
        let result = over(&faulty).propose("a", WITHIN).await;
        assert_matches!(result, Err(ConsensusError::TimedOut { pending: false, .. }));
        let len_max = fixture.store.limits().value_len_max;
        let long = vec![0; len_max + 1];
        let result = instance(&fixture).propose(long, WITHIN).await;
        let Err(ConsensusError::Aborted { source, .. }) = result else {
            panic!("{result:?}");
        };
        assert_matches!(source, TransactError::Invalid(Invalid::ValueTooLong { .. }));
        let last = events!(fixture, Consensus).pop();
        assert_matches!(last, Some(ConsensusEvent::Aborted { .. }));
        assert_eq!(instance(&fixture).learn(LONG).await, Ok(None));
        fixture.finish().await;
    });
}
