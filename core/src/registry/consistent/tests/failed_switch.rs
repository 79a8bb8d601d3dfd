//! A rejected switch to a store loses no registrations.

use std::future::{poll_fn, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use super::fixture::{TTL, WITHIN, over, play, play_in_memory};
use crate::registry::consistent::ConsistentConfig;
use crate::registry::{BackendConfig, SwitchError, SwitchOptions};
use crate::runtime::Clock;
use crate::store::between::Between;
use crate::store::{
    Engine, LeaseError, LeaseId, Pending, Revoked, Store, TransactError, Transacted, Transaction,
    Unavailable,
};

/// An engine that becomes unreachable after a given number of transactions.
#[derive(Debug)]
struct Brittle {
    inner: Arc<dyn Engine>,
    left: AtomicUsize,
}

impl Brittle {
    fn store(store: &Store, left: usize) -> Store {
        let left = AtomicUsize::new(left);
        store
            .clone()
            .wrapped(|inner| Arc::new(Self { inner, left }))
    }
}

impl Between for Brittle {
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
        match self.left.fetch_update(order, order, less) {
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
fn a_store_that_falls_silent_at_any_point_changes_nothing() {
    play_in_memory(|scene| async move {
        let process = scene.process();
        for number in 0..100 {
            scene.register_in("s", &number.to_string(), process).await;
        }
        scene.registry.put_meta("epoch", 7).await.unwrap();
        let before = scene.registry.list("s").unwrap();
        let mut watch = scene.watch();
        // Importing all names takes four transactions.
        for transactions in 0..4 {
            let store = Brittle::store(&scene.store, transactions);
            let spec = over(&store);
            let refused = scene.registry.switch_to(spec, WITHIN).await;
            assert!(
                matches!(refused, Err(SwitchError::Import(_))),
                "{refused:?}"
            );
            assert_eq!(scene.registry.backend_kind(), "memory");
            assert_eq!(scene.registry.list("s").unwrap(), before);
            scene.pass(TTL + Duration::from_secs(1)).await;
            assert_eq!(scene.rows().await, 0, "after {transactions} transactions");
        }
        assert_eq!(watch.try_next(), None);
        scene.register_in("s", "next", process).await;
        assert_eq!(scene.switch(WITHIN).await, Ok(101));
        scene.sound();
    });
}

#[test]
fn without_a_store_the_switch_is_refused_within_its_limit() {
    play_in_memory(|scene| async move {
        let process = scene.process();
        scene.register_in("s", "a", process).await;
        scene.top.terminate_child("store").await.unwrap();
        let begun = scene.node.runtime().now();
        let limit = Duration::from_millis(700);
        let refused = scene.switch(SwitchOptions::within(limit)).await;
        assert!(
            matches!(refused, Err(SwitchError::NotReady { .. })),
            "{refused:?}"
        );
        assert_eq!(scene.node.runtime().now().since(begun), limit);
        scene.register_in("s", "b", process).await;
        scene.top.restart_child("store").await.unwrap();
        assert_eq!(scene.switch(WITHIN).await, Ok(2));
        scene.sound();
    });
}

#[test]
fn a_switch_that_is_cancelled_at_any_point_leaves_one_backend_in_charge_of_all() {
    play_in_memory(|scene| async move {
        let process = scene.process();
        for number in 0..70 {
            scene.register_in("s", &number.to_string(), process).await;
        }
        for polls in 1..40 {
            {
                let mut switch = Box::pin(scene.switch(WITHIN));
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
            assert_eq!(scene.registry.names("s").unwrap().len(), 70);
            scene.pass(TTL + Duration::from_secs(1)).await;
            assert_eq!(scene.registry.names("s").unwrap().len(), 70);
            let in_store = match scene.registry.backend_kind() {
                "memory" => 0,
                _ => 70,
            };
            assert_eq!(scene.rows().await, in_store, "after {polls} polls");
            scene.sound();
            let spec = scene.memory();
            scene.registry.switch_to(spec, WITHIN).await.unwrap();
        }
    });
}

#[test]
fn a_registry_does_not_switch_from_a_store_to_the_same_and_keeps_all_it_has_there() {
    play(&ConsistentConfig::default(), |scene| async move {
        let holder = scene.register("k").await.unwrap();
        // This registry has no supervisor, and the driver belongs to another registry.
        let refused = scene.switch(WITHIN).await;
        assert_eq!(refused, Err(SwitchError::NoSupervisor));
        assert_eq!(scene.holder("k"), Some(holder));
    });
    play_in_memory(|scene| async move {
        let holder = scene.register("k").await.unwrap();
        scene.switch(WITHIN).await.unwrap();
        let refused = scene.switch(WITHIN).await;
        assert!(
            matches!(refused, Err(SwitchError::Import(_))),
            "{refused:?}"
        );
        scene.pass(TTL * 3).await;
        assert_eq!(scene.holder("k"), Some(holder));
        assert!(scene.node.is_alive(holder) && scene.in_store("k").await);
        // A backend built from the registry's own configuration uses a different store.
        let own = BackendConfig::consistent(ConsistentConfig::default().ttl(TTL));
        let spec = scene.registry.config().backend_spec_for(&own).cast();
        scene.registry.switch_to(spec, WITHIN).await.unwrap();
        assert_eq!(scene.holder("k"), Some(holder));
        assert!(!scene.in_store("k").await);
        scene.pass(TTL * 3).await;
        assert_eq!(scene.holder("k"), Some(holder));
        scene.sound();
    });
}
