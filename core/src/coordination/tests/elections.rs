//! Tests of elections that look at events, keys or time.

use super::fixture::{LONG, for_all_seeds};
use crate::coordination::{Election, ElectionError};
use crate::store::{KeyRange, Operation};
use crate::testing::assert_matches;

#[test]
fn session_cannot_campaign_twice() {
    for_all_seeds(async |fixture| {
        let [a, b] = fixture.two_sessions().await;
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
        let [a, b] = fixture.two_sessions().await;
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
