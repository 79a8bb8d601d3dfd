//! Tests with stores that do not respond or that reject requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::fixture::{Fixture, LONG, SECOND, TTL};
use crate::coordination::retry::IdempotentRetry;
use crate::coordination::{
    Barrier, BarrierError, CloseError, CoordinatorOptions, DoubleBarrier, Election, ElectionError,
    LockError, Mutex, ReleaseError, SessionEnd,
};
use crate::runtime::{Clock as _, timeout};
use crate::store::interceptor::Interceptor;
use crate::store::{
    Engine, LeaseError, LeaseId, Operation, Pending, Read, ReadError, Reading, Revoked, Store,
    TransactError, Transacted, Transaction, Unavailable, Unknown,
};
use crate::testing::{assert_matches, run};

/// The active faults of a store.
#[derive(Debug, Default)]
struct Faults {
    /// Writes and lease revocations never get a response.
    unresponsive: AtomicBool,
    /// Reads fail with a non-retryable error.
    forbidden: AtomicBool,
    /// The store has no capacity for another key.
    full: AtomicBool,
    /// A put to a full store takes effect despite the error.
    writes_when_full: AtomicBool,
    /// The next transaction fills the store, and its response is lost.
    fills: AtomicBool,
    /// Transactions fail with an error that rules out an effect.
    over_quota: AtomicBool,
}

#[derive(Debug)]
struct FailingEngine {
    inner: Arc<dyn Engine>,
    faults: Arc<Faults>,
}

impl Interceptor for FailingEngine {
    fn inner(&self) -> &dyn Engine {
        &*self.inner
    }

    fn read(&self, read: Read, limit: Duration) -> Pending<'_, Reading, ReadError> {
        if self.faults.forbidden.load(Ordering::Acquire) {
            let reason = "permission denied".to_owned();
            let rejected = ReadError::from(Unavailable::Failed { reason });
            return Box::pin(std::future::ready(Err(rejected)));
        }
        self.inner.read(read, limit)
    }

    fn transact(
        &self,
        transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        if self.faults.unresponsive.load(Ordering::Acquire) {
            return Box::pin(std::future::pending());
        }
        if self.faults.over_quota.load(Ordering::Acquire) {
            let (bytes, bytes_max) = (2, 1);
            return Box::pin(async move { Err(TransactError::Full { bytes, bytes_max }) });
        }
        if self.faults.fills.swap(false, Ordering::AcqRel) {
            self.faults.over_quota.store(true, Ordering::Release);
            return Box::pin(async move {
                self.inner.transact(transaction, limit).await?;
                Err(Unknown::LeaderChanged.into())
            });
        }
        let puts = |step: &Operation| matches!(step, Operation::Put { .. });
        if self.faults.full.load(Ordering::Acquire) && transaction.success.iter().any(puts) {
            let writes = self.faults.writes_when_full.load(Ordering::Acquire);
            return Box::pin(async move {
                if writes {
                    self.inner.transact(transaction, limit).await?;
                }
                let reason = "no space".to_owned();
                Err(Unknown::Full { reason }.into())
            });
        }
        self.inner.transact(transaction, limit)
    }

    fn revoke(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Revoked, LeaseError> {
        if self.faults.unresponsive.load(Ordering::Acquire) {
            return Box::pin(std::future::pending());
        }
        self.inner.revoke(lease, limit)
    }
}

/// Runs a test on a store whose faults the test controls.
fn for_all_seeds<F: Future<Output = ()>>(body: impl Fn(Fixture, Arc<Faults>) -> F) {
    for seed in 0..10 {
        run(seed, async |node| {
            let faults = Arc::new(Faults::default());
            let wrap = |store: &Store| {
                let (inner, faults) = (store.engine().clone(), faults.clone());
                Store::new(Arc::new(FailingEngine { inner, faults }))
            };
            let fixture = Fixture::over(node, CoordinatorOptions::default(), wrap).await;
            body(fixture, faults).await;
        });
    }
}

#[test]
fn close_waits_for_an_unresponsive_store_until_the_lease_expires() {
    for_all_seeds(async |fixture, faults| {
        let session = fixture.session().await;
        let started_at = fixture.node.runtime().now();
        faults.unresponsive.store(true, Ordering::Release);
        let closed = session.close().await;
        assert_matches!(closed, Err(CloseError::Unconfirmed(LeaseError::Unknown(_))));
        assert!(fixture.node.runtime().now().since(started_at) > TTL / 2);
        fixture.finish().await;
    });
}

#[test]
fn release_is_unconfirmed_if_the_session_ends_first() {
    for_all_seeds(async |fixture, faults| {
        let session = fixture.session().await;
        let held = Mutex::new(&session, "x").lock(LONG).await.unwrap();
        faults.unresponsive.store(true, Ordering::Release);
        let ends = session.clone();
        fixture.spawn_after(Duration::from_millis(10), async move { ends.orphan() });
        let end = SessionEnd::Orphaned;
        let released = held.release().await;
        assert_eq!(released, Err(ReleaseError::SessionEnded { end }));
        assert_eq!(fixture.keys().await.len(), 1);
        fixture.finish().await;
    });
}

#[test]
fn permanent_read_error_fails_instead_of_waiting() {
    for_all_seeds(async |fixture, faults| {
        let [a, b] = fixture.two_sessions().await;
        let held = Mutex::new(&a, "x").lock(LONG).await.unwrap();
        faults.forbidden.store(true, Ordering::Release);
        let runtime = fixture.node.runtime();
        let election = Election::new(&a, "y");
        let seen = timeout(runtime, TTL, election.observe().next()).await;
        let seen = seen.expect("the observer returns in time");
        assert_matches!(seen, Err(ElectionError::Unreadable { .. }));
        let passed = Barrier::new(&a, "z").wait(TTL).await;
        assert_matches!(passed, Err(BarrierError::Unreadable { .. }));
        // A waiter reads again once the preceding queue entry is deleted.
        fixture.spawn_after(Duration::from_millis(10), async move {
            held.release().await.unwrap();
        });
        let locked = Mutex::new(&b, "x").lock(TTL).await.map(drop);
        assert_matches!(locked, Err(LockError::Unreadable { .. }));
        fixture.finish().await;
    });
}

#[test]
fn rejection_of_a_retry_does_not_hide_an_unknown_outcome() {
    for_all_seeds(async |fixture, faults| {
        let session = fixture.session().await;
        faults.fills.store(true, Ordering::Release);
        let mut retry = IdempotentRetry::default();
        let (mut backoff, empty) = (session.state().backoff(), Transaction::default());
        let retried = retry.transact(&mut backoff, empty, "testing").await;
        assert_matches!(retried, Err(TransactError::Unknown(Unknown::LeaderChanged)));
        faults.over_quota.store(false, Ordering::Release);
        fixture.finish().await;
    });
}

#[test]
fn full_store_rejects_a_request_unless_its_key_was_written() {
    for_all_seeds(async |fixture, faults| {
        let session = fixture.session().await;
        faults.full.store(true, Ordering::Release);
        let started_at = fixture.node.runtime().now();
        let locked = Mutex::new(&session, "x").lock(LONG).await.map(drop);
        let Err(LockError::Refused { source, .. }) = locked else {
            panic!("{locked:?}");
        };
        assert_matches!(source, TransactError::Unknown(Unknown::Full { .. }));
        let entered = DoubleBarrier::new(&session, "x", 1).enter(LONG).await;
        assert_matches!(entered, Err(BarrierError::Refused { .. }));
        fixture.assert_no_keys().await;
        faults.writes_when_full.store(true, Ordering::Release);
        let held = Mutex::new(&session, "x").lock(LONG).await.unwrap();
        held.release().await.unwrap();
        fixture.assert_no_keys().await;
        assert_eq!(fixture.node.runtime().now(), started_at);
        fixture.finish().await;
    });
}

#[test]
fn indeterminate_request_does_not_block_other_withdrawals() {
    for_all_seeds(async |fixture, faults| {
        let session = fixture.session().await;
        let held = Mutex::new(&session, "x").lock(LONG).await.unwrap();
        faults.unresponsive.store(true, Ordering::Release);
        let locked = Mutex::new(&session, "y").lock(SECOND).await.map(drop);
        assert_matches!(locked, Err(LockError::TimedOut { .. }));
        // The withdrawal has started and is waiting for a response that never arrives.
        fixture.settle().await;
        faults.unresponsive.store(false, Ordering::Release);
        drop(held);
        fixture.settle().await;
        fixture.assert_no_keys().await;
        fixture.finish().await;
    });
}
