//! Agreement on one value.

use steadfast::coordination::Consensus;

use super::coordination_cases;
use super::fixture::{Fixture, LONG};

coordination_cases! {
    concurrent_proposers_decide_one_proposed_value,
    decided_value_never_changes,
}

async fn concurrent_proposers_decide_one_proposed_value(fixture: Fixture) {
    let instance = Consensus::new(&fixture.coordinator, "plan");
    assert_eq!(instance.learn(LONG).await, Ok(None));
    let proposers = ["a", "b", "c", "d"].map(|value| {
        let instance = instance.clone();
        fixture.spawn(async move { instance.propose(value, LONG).await })
    });
    let decisions = fixture.join_all(proposers).await.into_iter();
    let mut decisions: Vec<_> = decisions.map(|one| one.unwrap()).collect();
    decisions.dedup();
    assert_eq!(decisions.len(), 1);
    let proposed = ["a", "b", "c", "d"].map(Into::into);
    assert!(proposed.contains(&decisions[0].value));
    assert_eq!(instance.learn(LONG).await, Ok(Some(decisions.remove(0))));
}

async fn decided_value_never_changes(fixture: Fixture) {
    let instance = Consensus::new(&fixture.coordinator, "plan");
    let first = instance.propose("a", LONG).await.unwrap();
    assert_eq!(first.value, "a".into());
    assert_eq!(instance.propose("b", LONG).await, Ok(first.clone()));
    let other = Consensus::new(&fixture.coordinator, "plan/");
    let other = other.propose("b", LONG).await.unwrap();
    assert_eq!(other.value, "b".into());
    assert!(other.index > first.index);
    assert_eq!(instance.learn(LONG).await, Ok(Some(first)));
}
