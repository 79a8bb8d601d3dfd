//! Tests of elections that look at events, keys or time.

use super::fixture::{LONG, TTL, for_all_seeds};
use crate::coordination::{Election, ElectionError, LossCause};
use crate::runtime::timeout;
use crate::store::{KeyRange, Operation};

#[test]
fn leader_is_notified_when_another_session_resumes_its_term() {
    for_all_seeds(async |fixture| {
        let a = fixture.session().await;
        let b = fixture.session().await;
        let first = Election::new(&a, "x").campaign("a", LONG).await.unwrap();
        let record = first.record().unwrap();
        let resumed = Election::new(&b, "x").resume(&record, "b").await.unwrap();
        let cause = timeout(fixture.node.runtime(), TTL, first.lost()).await;
        assert_eq!(cause, Ok(LossCause::Removed));
        assert!(!first.is_leading() && resumed.is_leading());
        fixture.finish().await;
    });
}

#[test]
fn session_cannot_campaign_twice() {
    for_all_seeds(async |fixture| {
        let a = fixture.session().await;
        let b = fixture.session().await;
        let first = Election::new(&a, "x").campaign("a", LONG).await.unwrap();
        let waiting = b.clone();
        fixture.spawn(async move {
            let waited = Election::new(&waiting, "x").campaign("b", LONG).await;
            assert!(waited.is_ok(), "{waited:?}");
        });
        fixture.settle().await;
        let again = Election::new(&b, "x").campaign("b", LONG).await;
        assert_matches!(again, Err(ElectionError::AlreadyCampaigning { .. }));
        first.resign().await.unwrap();
        fixture.finish().await;
    });
}

#[test]
fn deposed_leader_cannot_transact() {
    for_all_seeds(async |fixture| {
        let a = fixture.session().await;
        let b = fixture.session().await;
        let first = Election::new(&a, "x").campaign("a", LONG).await.unwrap();
        let put = |value: &str| [Operation::put("led", value)];
        first.transact(put("1")).await.unwrap();
        // Delete the leader's key without notifying the leader.
        let key = fixture.keys().await.remove(0);
        let removed = fixture.store.delete(KeyRange::key(key)).await;
        assert_eq!(removed, Ok(1));
        let second = Election::new(&b, "x").campaign("b", LONG).await.unwrap();
        second.transact(put("2")).await.unwrap();
        let late = first.transact(put("3")).await;
        assert_matches!(late, Err(ElectionError::NotLeader { .. }));
        assert!(!first.is_leading());
        let written = fixture.store.get("led").await.unwrap();
        assert_eq!(written.unwrap().value, "2".into());
        fixture.finish().await;
    });
}
