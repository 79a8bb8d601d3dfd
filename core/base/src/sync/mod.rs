//! Locks and wakers that work on any executor.

mod lock;

use std::future::poll_fn;
use std::task::{Poll, Waker};

pub use lock::{Mutex, RwLock};

/// Yields to the executor once, so that other tasks can run.
pub async fn yield_now() {
    let mut yielded = false;
    poll_fn(|task| {
        if yielded {
            return Poll::Ready(());
        }
        yielded = true;
        task.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Stores `waker` in `slot`, without cloning it if `slot` already wakes the same task. For a
/// single waiter whose waker is kept under the same lock as the state that it waits for.
#[inline]
pub fn register_waker(slot: &mut Option<Waker>, waker: &Waker) {
    if !slot.as_ref().is_some_and(|stored| stored.will_wake(waker)) {
        *slot = Some(waker.clone());
    }
}
