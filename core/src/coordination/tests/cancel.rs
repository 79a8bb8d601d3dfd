//! Cancellation safety: dropping a future at any point leaks nothing.

use std::task::{Context, Poll, Waker};
use std::time::Duration;

use super::fixture::{LONG, for_all_seeds};
use crate::coordination::{MultiLock, Mutex};
use crate::runtime::{Clock as _, timeout};

/// Polls a future at most `polls` times, then drops it. Returns whether it completed.
pub(super) async fn poll_and_drop<F: Future>(work: F, polls: usize) -> bool {
    let mut work = Box::pin(work);
    for _ in 0..polls {
        let polled = work.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        if polled.is_ready() {
            return true;
        }
        // Yield to other tasks between polls.
        let mut yielded = false;
        std::future::poll_fn(|context| {
            if std::mem::replace(&mut yielded, true) {
                return Poll::Ready(());
            }
            context.waker().wake_by_ref();
            Poll::Pending
        })
        .await;
    }
    false
}

#[test]
fn request_dropped_at_any_poll_leaves_no_key() {
    for_all_seeds(async |fixture| {
        let [a, b] = fixture.two_sessions().await;
        let c = fixture.session().await;
        for polls in 0..6 {
            for held in [false, true] {
                let before = Mutex::new(&a, "x").lock(LONG).await.unwrap();
                // Unless `held` is set, this drops the guard and so releases the lock.
                let before = held.then_some(before);
                fixture.settle().await;
                let one = Mutex::new(&b, "x");
                poll_and_drop(one.lock(LONG), polls).await;
                let several = MultiLock::new(&b, ["w", "x", "y"]);
                poll_and_drop(several.lock(LONG), polls).await;
                poll_and_drop(one.try_lock(), polls).await;
                drop(before);
                // No queue entry remains to block other sessions.
                let next = Mutex::new(&c, "x");
                let limit = Duration::from_millis(50);
                let next = timeout(fixture.node.runtime(), limit, next.lock(LONG)).await;
                let next = next.expect("the lock is free").unwrap();
                next.release().await.unwrap();
                fixture.settle().await;
                let keys = fixture.keys().await;
                assert!(keys.is_empty(), "after {polls} polls: {keys:?}");
            }
        }
        fixture.finish().await;
    });
}

#[test]
fn release_dropped_at_any_poll_frees_the_lock() {
    for_all_seeds(async |fixture| {
        let [a, b] = fixture.two_sessions().await;
        for polls in 0..4 {
            let held = Mutex::new(&a, "x").lock(LONG).await.unwrap();
            poll_and_drop(held.release(), polls).await;
            drop(held);
            let next = Mutex::new(&b, "x").lock(LONG).await.unwrap();
            next.release().await.unwrap();
        }
        assert!(fixture.node.runtime().now().0 < 1_000_000_000);
        fixture.finish().await;
    });
}

#[test]
fn session_start_dropped_at_any_poll_leaves_no_lease() {
    for_all_seeds(async |fixture| {
        for polls in 0..8 {
            poll_and_drop(fixture.session(), polls).await;
            fixture.sleep(Duration::from_millis(10)).await;
            let leases = fixture.store.leases().await.unwrap();
            assert_eq!(leases, [], "after {polls} polls");
        }
        fixture.finish().await;
    });
}
