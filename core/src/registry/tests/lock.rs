//! Tests of name locks.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;

use super::fixture::{LIMIT, for_all_backends};
use crate::registry::facade::{KeyLocks, LockRequest};
use crate::runtime::Clock;

const MILLISECOND: Duration = Duration::from_millis(1);

#[test]
fn name_locks_are_fifo_and_independent() {
    for_all_backends(async |fixture| {
        let order = Arc::new(Mutex::new(Vec::new()));
        let runtime = fixture.node.runtime().clone();
        let started_at = runtime.now();
        let mut tasks = Vec::new();
        for number in 0..6_u32 {
            let registry = fixture.registry.clone();
            let order = order.clone();
            tasks.push(fixture.spawn(async move {
                let runtime = registry.node().runtime();
                runtime.sleep(MILLISECOND * number).await;
                let name = if number % 2 == 0 { "even" } else { "odd" };
                let guard = registry.lock("names", name, LIMIT).await.unwrap();
                order.lock().unwrap().push(number);
                runtime.sleep(MILLISECOND * 100).await;
                drop(guard);
            }));
        }
        // A waiter that times out leaves nothing in the queue.
        runtime.sleep(MILLISECOND * 10).await;
        let late = fixture.registry.lock("names", "even", MILLISECOND).await;
        assert!(late.is_err());
        for task in tasks {
            task.result().await;
        }
        let order = order.lock().unwrap().clone();
        assert_eq!(order, [0, 1, 2, 3, 4, 5]);
        assert_eq!(runtime.now().since(started_at), MILLISECOND * 301);
        assert_eq!(fixture.registry.shared().locks.len(), 0);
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
