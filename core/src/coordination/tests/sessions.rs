//! Tests of sessions.

use std::time::Duration;

use super::fixture::{Fixture, LONG, SECOND, TTL, for_all_seeds};
use crate::coordination::{
    Barrier, Consensus, CoordinatorOptions, Counter, DoubleBarrier, Election, LockError, Mutex,
    Semaphore, SessionError, SessionOptions,
};
use crate::process::Node;
use crate::runtime::Clock as _;
use crate::store::{Invalid, LeaseError};
use crate::supervision::StartChildError;
use crate::testing::{assert_contains, assert_matches, run};

#[test]
fn stopping_the_coordinator_ends_sessions_and_wakes_waiters() {
    for_all_seeds(async |fixture| {
        let [a, b] = fixture.two_sessions().await;
        let held = Mutex::new(&a, "x").lock(LONG).await.unwrap();
        let supervisor = fixture.supervisor.clone();
        fixture.spawn_after(SECOND, async move {
            supervisor.terminate_child("coordination").await.unwrap();
        });
        let waited = Mutex::new(&b, "x").lock(LONG).await;
        fixture.settle().await;
        // Sessions stop concurrently: it may have had the lock in between.
        match &waited {
            Ok(next) => assert!(!next.is_held()),
            Err(error) => assert!(matches!(error, LockError::SessionEnded { .. }), "{error}"),
        }
        assert!(!held.is_held());
        assert_eq!(fixture.keys().await.len(), 0);
        let next = fixture.coordinator.session(SessionOptions::default()).await;
        assert_matches!(next, Err(SessionError::NotRunning));
        fixture.finish().await;
    });
}

#[test]
fn invalid_session_options_are_rejected() {
    for_all_seeds(async |fixture| {
        for options in [
            SessionOptions::ttl(Duration::ZERO),
            SessionOptions::ttl(TTL).delay(TTL * 2),
        ] {
            let rejected = fixture.coordinator.session(options).await;
            let rejected = matches!(rejected, Err(SessionError::Options { .. }));
            assert!(rejected, "{options:?}");
        }
        fixture.finish().await;
    });
}

#[test]
fn requests_above_the_limit_are_rejected_until_one_finishes() {
    run(1, async |node: Node| {
        node.reporter().keep_incidents();
        let options = CoordinatorOptions::default().requests_max(2);
        let fixture = Fixture::over(node, options, Clone::clone).await;
        let session = fixture.session().await;
        for _ in 0..5 {
            let first = Mutex::new(&session, "a").lock(LONG).await.unwrap();
            let second = Mutex::new(&session, "b").lock(LONG).await.unwrap();
            let third = Mutex::new(&session, "c").lock(LONG).await;
            let limit = 2;
            assert_eq!(third.err(), Some(LockError::TooManyRequests { limit }));
            drop(first);
            second.release().await.unwrap();
            fixture.settle().await;
        }
        assert_refusal(&fixture, "limit of 2 requests");
        fixture.finish().await;
    });
}

/// Asserts that the only incident names a limit.
fn assert_refusal(fixture: &Fixture, limit: &str) {
    let incidents = fixture.node.reporter().incidents();
    assert_eq!(incidents.len(), 1, "{incidents:?}");
    assert_contains(&incidents[0].what, limit);
}

#[test]
fn sessions_of_the_application_leave_room_for_that_of_a_cluster_host() {
    run(1, async |node: Node| {
        node.reporter().keep_incidents();
        let options = CoordinatorOptions::default().sessions_max(2);
        let fixture = Fixture::over(node, options, Clone::clone).await;
        let mut options = SessionOptions::default();
        let [first, _second] = fixture.two_sessions().await;
        let refused = fixture.coordinator.session(options).await;
        let full = StartChildError::MaxChildren { limit: 2 };
        assert_eq!(refused.err(), Some(SessionError::Process(full)));
        assert_refusal(&fixture, "limit of 2");
        options.uses_reserve = true;
        let _host = fixture.coordinator.session(options).await.unwrap();
        first.close().await.unwrap();
        fixture.session().await;
        fixture.finish().await;
    });
}

#[test]
fn ttl_above_the_lease_maximum_is_rejected() {
    for_all_seeds(async |fixture| {
        let longest = fixture.store.limits().lease_ttl_max;
        let session = fixture.coordinator.session(SessionOptions::ttl(longest));
        let session = session.await.unwrap();
        let until = session.until().unwrap();
        assert_eq!(until.since(fixture.node.runtime().now()), longest);
        // The store keeps the lease for longer than the holder relies on it.
        let lease = fixture.store.lease(session.id()).await.unwrap();
        assert_eq!(lease.ttl, longest + longest / 10);
        session.close().await.unwrap();
        for ttl in [longest + Duration::from_nanos(1), Duration::MAX] {
            let plain = SessionOptions::ttl(ttl);
            for options in [plain, plain.delay(ttl)] {
                let rejected = fixture.coordinator.session(options).await.map(drop);
                let ttl_max = longest;
                let invalid = LeaseError::Invalid(Invalid::Ttl { ttl, ttl_max });
                assert_eq!(rejected, Err(SessionError::Lease(invalid)));
            }
        }
        fixture.finish().await;
    });
}

#[test]
fn maximum_timeouts_do_not_overflow() {
    const ENDLESS: Duration = Duration::MAX;
    run(1, async |node: Node| {
        let options = CoordinatorOptions::default();
        let fixture = Fixture::over(node, options, |store| store.within(ENDLESS)).await;
        let session = fixture.session().await;
        let held = Mutex::new(&session, "a").lock(ENDLESS).await.unwrap();
        held.release().await.unwrap();
        let permit = Semaphore::new(&session, "a", 1).acquire(1, ENDLESS).await;
        permit.unwrap().release().await.unwrap();
        let leads = Election::new(&session, "a").campaign("", ENDLESS).await;
        leads.unwrap().resign().await.unwrap();
        let barrier = Barrier::new(&session, "a");
        barrier.hold().await.unwrap().release().await.unwrap();
        barrier.wait(ENDLESS).await.unwrap();
        let inside = DoubleBarrier::new(&session, "a", 1).enter(ENDLESS).await;
        inside.unwrap().leave(ENDLESS).await.unwrap();
        let consensus = Consensus::new(&fixture.coordinator, "a");
        consensus.propose("", ENDLESS).await.unwrap();
        let counter = Counter::new(&fixture.coordinator, "a");
        counter.add(1, ENDLESS).await.unwrap();
        session.close().await.unwrap();
        fixture.finish().await;
    });
}
