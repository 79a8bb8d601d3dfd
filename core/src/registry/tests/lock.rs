//! Tests of name locks.

use std::sync::{Arc, Mutex};

use futures_util::FutureExt as _;

use super::fixture::{LIMIT, for_all_backends};
use crate::registry::RegistryError;
use crate::registry::facade::{KeyLocks, LockRequest};
use crate::runtime::Clock;
use crate::testing::{assert_matches, millis};

#[test]
fn name_locks_are_fifo_and_independent() {
    for_all_backends(async |fixture| {
        let order = Arc::new(Mutex::new(Vec::new()));
        let runtime = fixture.node.runtime().clone();
        let started_at = runtime.now();
        let mut tasks = Vec::new();
        for number in 0..6_u64 {
            let registry = fixture.registry.clone();
            let order = order.clone();
            tasks.push(fixture.spawn(async move {
                let runtime = registry.node().runtime();
                runtime.sleep(millis(number)).await;
                let name = if number % 2 == 0 { "even" } else { "odd" };
                let guard = registry.lock("names", name, LIMIT).await.unwrap();
                order.lock().unwrap().push(number);
                runtime.sleep(millis(100)).await;
                drop(guard);
            }));
        }
        // A waiter that times out leaves nothing in the queue.
        runtime.sleep(millis(10)).await;
        let late = fixture.registry.lock("names", "even", millis(1)).await;
        assert!(late.is_err());
        for task in tasks {
            task.result().await;
        }
        let order = order.lock().unwrap().clone();
        assert_eq!(order, [0, 1, 2, 3, 4, 5]);
        assert_eq!(runtime.now().since(started_at), millis(301));
        assert_eq!(fixture.registry.shared().locks.len(), 0);
    });
}

#[test]
fn lock_fails_at_its_timeout_or_in_an_unknown_scope() {
    for_all_backends(async |fixture| {
        let registry = &fixture.registry;
        let guard = registry.lock("names", "a", LIMIT).await.unwrap();
        let limit = millis(1);
        let timed_out = registry.lock("names", "a", limit).await.map(drop);
        assert_eq!(timed_out, Err(RegistryError::DeadlineExceeded { limit }));
        let unknown = registry.lock("none", "a", limit).await.map(drop);
        assert_matches!(unknown, Err(RegistryError::UnknownScope { .. }));
        drop(guard);
        assert_eq!(registry.shared().locks.len(), 0);
    });
}

#[test]
fn granted_claim_dropped_unpolled_passes_the_lock_on() {
    let locks = Arc::new(KeyLocks::default());
    let key = crate::registry::RegistryKey::new("s", "a");
    let claims: Vec<_> = (0..3).map(|_| locks.claim(key.clone(), 2).ok()).collect();
    let [first, second, third] = &claims[..] else {
        panic!("expected three requests");
    };
    let granted =
        |claim: &Option<LockRequest>| claim.as_ref().unwrap().granted().now_or_never().is_some();
    assert!(granted(first) && !granted(second) && !granted(third));
    let mut claims = claims.into_iter();
    drop(claims.next());
    drop(claims.next());
    assert!(granted(&claims.next().unwrap()));
    assert_eq!(locks.len(), 0);
}
