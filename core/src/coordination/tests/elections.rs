//! Tests of elections that look at events, keys or time.

use std::time::Duration;

use super::fixture::{LONG, TTL, story};
use crate::coordination::{
    Election, ElectionError, FencingToken, LossCause, ReleaseError, SessionEnd,
};
use crate::event::{CoordinationEvent, ElectionEvent};
use crate::runtime::timeout;

#[test]
fn a_leader_whose_leadership_another_session_resumes_is_told() {
    story(async |fixture| {
        let (a, b) = (fixture.session().await, fixture.session().await);
        let first = Election::new(&a, "x").campaign("a", LONG).await.unwrap();
        let record = first.record().unwrap();
        let resumed = Election::new(&b, "x").resume(&record, "b").await.unwrap();
        let told = timeout(fixture.node.runtime(), TTL, first.lost()).await;
        assert_eq!(told, Ok(LossCause::Removed));
        assert!(!first.is_leading() && resumed.is_leading());
        fixture.finish().await;
    });
}

#[test]
fn a_session_is_a_candidate_once() {
    story(async |fixture| {
        let (a, b) = (fixture.session().await, fixture.session().await);
        let first = Election::new(&a, "x").campaign("a", LONG).await.unwrap();
        let waiting = b.clone();
        fixture.beside(async move {
            let waited = Election::new(&waiting, "x").campaign("b", LONG).await;
            assert!(waited.is_ok(), "{waited:?}");
        });
        fixture.quiet().await;
        let again = Election::new(&b, "x").campaign("b", LONG).await;
        let refused = matches!(again, Err(ElectionError::AlreadyCampaigning { .. }));
        assert!(refused, "{again:?}");
        first.resign().await.unwrap();
        fixture.finish().await;
    });
}

#[test]
fn what_only_a_leader_may_do_is_done_by_nobody_else() {
    story(async |fixture| {
        let (a, b) = (fixture.session().await, fixture.session().await);
        let first = Election::new(&a, "x").campaign("a", LONG).await.unwrap();
        let put = |value: &str| [crate::store::Operation::put("led", value)];
        first.transact(put("1")).await.unwrap();
        // Delete the leader's key without notifying the leader.
        let place = fixture.places().await.remove(0);
        let removed = fixture
            .store
            .delete(crate::store::KeyRange::key(place))
            .await;
        assert_eq!(removed, Ok(1));
        let second = Election::new(&b, "x").campaign("b", LONG).await.unwrap();
        second.transact(put("2")).await.unwrap();
        let late = first.transact(put("3")).await;
        assert!(
            matches!(late, Err(ElectionError::NotLeader { .. })),
            "{late:?}"
        );
        assert!(!first.is_leading());
        let led = fixture.store.get("led").await.unwrap();
        assert_eq!(led.unwrap().value, "2".into());
        fixture.finish().await;
    });
}
