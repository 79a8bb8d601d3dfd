//! A rejected switch to a store loses no registrations.

use std::future::{poll_fn, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use super::fixture::{TTL, WITHIN, consistent_spec, run, run_in_memory};
use crate::registry::consistent::ConsistentConfig;
use crate::registry::{BackendConfig, SwitchError, SwitchOptions};
use crate::runtime::Clock;
use crate::store::interceptor::Interceptor;
use crate::store::{
    Engine, LeaseError, LeaseId, Pending, Revoked, Store, TransactError, Transacted, Transaction,
    Unavailable,
};
use crate::testing::assert_matches;

/// An engine that becomes unreachable after a given number of transactions.
#[derive(Debug)]
struct FailingEngine {
    inner: Arc<dyn Engine>,
    left: AtomicUsize,
}

impl FailingEngine {
    fn store(store: &Store, left: usize) -> Store {
        let left = AtomicUsize::new(left);
        let store = store.clone();
        store.wrapped(|inner| Arc::new(Self { inner, left }))
    }
}

impl Interceptor for FailingEngine {
    fn inner(&self) -> &dyn Engine {
        &*self.inner
    }

    fn transact(
        &self,
        transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        let less = |left: usize| left.checked_sub(1);
        let order = Ordering::SeqCst;
        match self.left.try_update(order, order, less) {
            Ok(_) => self.inner.transact(transaction, limit),
            Err(_) => Box::pin(ready(Err(Unavailable::NotRunning.into()))),
        }
    }

    fn keep_alive(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Duration, LeaseError> {
        match self.left.load(Ordering::SeqCst) {
            0 => Box::pin(ready(Err(Unavailable::NotRunning.into()))),
            _ => self.inner.keep_alive(lease, limit),
        }
    }

    fn revoke(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Revoked, LeaseError> {
        match self.left.load(Ordering::SeqCst) {
            0 => Box::pin(ready(Err(Unavailable::NotRunning.into()))),
            _ => self.inner.revoke(lease, limit),
        }
    }
}

#[test]
fn store_outage_at_any_point_leaves_the_registry_unchanged() {
    run_in_memory(async |fixture| {
        let process = fixture.register_many(130).await;
        fixture.registry.put_meta("epoch", 7).await.unwrap();
        let before = fixture.registry.list("s").unwrap();
        let mut watch = fixture.watch();
        // Importing all names takes two transactions.
        for transactions in 0..2 {
            let store = FailingEngine::store(&fixture.store, transactions);
            let spec = consistent_spec(&store);
            let rejected = fixture.registry.switch_to(spec, WITHIN).await;
            assert_matches!(rejected, Err(SwitchError::Import(_)));
            assert_eq!(fixture.registry.backend_kind(), "memory");
            assert_eq!(fixture.registry.list("s").unwrap(), before);
            fixture.sleep(TTL + Duration::from_secs(1)).await;
            assert_eq!(fixture.rows().await, 0, "after {transactions} transactions");
        }
        assert_eq!(watch.try_next(), None);
        fixture.register_in("s", "next", process).await;
        assert_eq!(fixture.switch(WITHIN).await, Ok(131));
        fixture.assert_audit_passes();
    });
}

#[test]
fn switch_without_a_store_fails_at_its_timeout() {
    run_in_memory(async |fixture| {
        let process = fixture.process();
        fixture.register_in("s", "a", process).await;
        fixture.top.terminate_child("store").await.unwrap();
        let begun = fixture.node.runtime().now();
        let limit = Duration::from_millis(700);
        let rejected = fixture.switch(SwitchOptions::within(limit)).await;
        assert_matches!(rejected, Err(SwitchError::NotReady { .. }));
        assert_eq!(fixture.node.runtime().now().since(begun), limit);
        fixture.register_in("s", "b", process).await;
        fixture.top.restart_child("store").await.unwrap();
        assert_eq!(fixture.switch(WITHIN).await, Ok(2));
        fixture.assert_audit_passes();
    });
}

#[test]
fn switch_cancelled_at_any_point_loses_no_name() {
    run_in_memory(async |fixture| {
        fixture.register_many(70).await;
        for polls in 1..40 {
            {
                let mut switch = Box::pin(fixture.switch(WITHIN));
                let mut left = polls;
                poll_fn(|task| {
                    left -= 1;
                    if switch.as_mut().poll(task).is_ready() || left == 0 {
                        return Poll::Ready(());
                    }
                    Poll::Pending
                })
                .await;
            }
            assert_eq!(fixture.registry.names("s").unwrap().len(), 70);
            fixture.sleep(TTL + Duration::from_secs(1)).await;
            assert_eq!(fixture.registry.names("s").unwrap().len(), 70);
            let in_store = match fixture.registry.backend_kind() {
                "memory" => 0,
                _ => 70,
            };
            assert_eq!(fixture.rows().await, in_store, "after {polls} polls");
            fixture.assert_audit_passes();
            fixture.switch_to_memory().await;
        }
    });
}

#[test]
fn switch_to_the_same_store_fails_and_keeps_all_names() {
    run(&ConsistentConfig::default(), async |fixture| {
        let holder = fixture.register("k").await.unwrap();
        // This registry has no supervisor, and the driver belongs to another registry.
        let rejected = fixture.switch(WITHIN).await;
        assert_eq!(rejected, Err(SwitchError::NoSupervisor));
        assert_eq!(fixture.holder("k"), Some(holder));
    });
    run_in_memory(async |fixture| {
        let holder = fixture.register("k").await.unwrap();
        fixture.switch(WITHIN).await.unwrap();
        let rejected = fixture.switch(WITHIN).await;
        assert_matches!(rejected, Err(SwitchError::Import(_)));
        fixture.sleep(TTL * 3).await;
        assert_eq!(fixture.holder("k"), Some(holder));
        assert!(fixture.node.is_alive(holder) && fixture.in_store("k").await);
        // A backend built from the registry's own configuration uses a different store.
        let own = BackendConfig::consistent(ConsistentConfig::default().ttl(TTL));
        let spec = fixture.registry.config().backend_spec_for(&own);
        fixture.registry.switch_to(spec, WITHIN).await.unwrap();
        assert_eq!(fixture.holder("k"), Some(holder));
        assert!(!fixture.in_store("k").await);
        fixture.sleep(TTL * 3).await;
        assert_eq!(fixture.holder("k"), Some(holder));
        fixture.assert_audit_passes();
    });
}

#[test]
fn switch_to_the_same_store_fails_and_keeps_group_memberships() {
    run_in_memory(async |fixture| {
        fixture.register_in("groups", "g", fixture.process()).await;
        fixture.switch(WITHIN).await.unwrap();
        let rejected = fixture.switch(WITHIN).await;
        assert_matches!(rejected, Err(SwitchError::Import(_)));
        fixture.sleep(TTL * 3).await;
        assert_eq!(fixture.registry.list("groups").unwrap().len(), 1);
        assert_eq!(fixture.rows().await, 1);
        fixture.assert_audit_passes();
    });
}
