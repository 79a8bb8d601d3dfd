//! Tests of a store that, like a full etcd, rejects every transaction with a put.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use super::fixture::{TTL, WITHIN, consistent_spec, run_in_memory};
use crate::event::HealthStatus;
use crate::registry::data::Removal;
use crate::store::interceptor::Interceptor;
use crate::store::{Engine, Operation, Pending, TransactError, Transacted, Transaction, Unknown};

/// An engine that loses the first response after it has become full.
#[derive(Debug)]
struct FullEngine {
    inner: Arc<dyn Engine>,
    is_full: Arc<AtomicBool>,
    has_lost: AtomicBool,
    applies_lost: bool,
}

impl Interceptor for FullEngine {
    fn inner(&self) -> &dyn Engine {
        &*self.inner
    }

    fn transact(
        &self,
        transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        Box::pin(async move {
            let is_full = self.is_full.load(SeqCst);
            let is_put = |operation: &Operation| matches!(operation, Operation::Put { .. });
            if is_full && !self.has_lost.swap(true, SeqCst) {
                if self.applies_lost {
                    self.inner.transact(transaction, limit).await?;
                }
                Err(Unknown::LeaderChanged.into())
            } else if is_full && transaction.success.iter().any(is_put) {
                let reason = "no space".to_owned();
                Err(Unknown::Full { reason }.into())
            } else {
                self.inner.transact(transaction, limit).await
            }
        })
    }
}

#[test]
fn names_are_released_while_a_full_store_rejects_the_fence() {
    for applies_lost in [false, true] {
        run_in_memory(async |fixture| {
            let (registry, is_full) = (&fixture.registry, Arc::new(AtomicBool::new(false)));
            let store = fixture.store.clone().wrapped(|inner| {
                Arc::new(FullEngine {
                    inner,
                    is_full: is_full.clone(),
                    has_lost: AtomicBool::new(false),
                    applies_lost,
                })
            });
            let spec = consistent_spec(&store);
            registry.switch_to(spec, WITHIN).await.unwrap();
            let exiting = fixture.register("exits").await.unwrap();
            fixture.register_many(2).await;
            is_full.store(true, SeqCst);
            assert_eq!(fixture.register("lost").await.is_ok(), applies_lost);

            fixture.kill(exiting).await;
            registry.unregister(Removal::new("s", "0")).await.unwrap();
            let refused = fixture.register("new").await.unwrap_err();
            assert!(refused.to_string().contains("no space"), "{refused}");
            fixture.sleep(TTL * 3).await;
            assert_eq!(fixture.rows().await, 1 + usize::from(applies_lost));
            assert_eq!(registry.health().status, HealthStatus::Degraded);

            is_full.store(false, SeqCst);
            fixture.sleep(TTL).await;
            fixture.register("new").await.unwrap();
            assert_eq!(fixture.in_store("lost").await, applies_lost);
            assert_eq!(registry.health().status, HealthStatus::Healthy);
            fixture.assert_audit_passes();
        });
    }
}
