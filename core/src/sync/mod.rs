//! Locks, notifications and future combinators that work on any executor.
//!
//! Waiters are woken in the order in which they began to wait, and combinators poll their
//! futures in argument order, so a simulated run stays deterministic.
//!
//! The notifications are for waiters that any task may notify. A waker that belongs to one
//! state, as in a mailbox, is instead stored under that state's lock: a second lock would slow
//! the hot path, and extra wake-ups would change schedules.

mod lock;
mod notify;

use std::future::poll_fn;
use std::pin::pin;
use std::task::{Poll, Waker};

pub(crate) use async_lock::Semaphore;
pub(crate) use futures_util::future::{Either, join};
pub(crate) use lock::{Mutex, RwLock};
pub(crate) use notify::{Latch, Notify};

/// Returns the output of the future that completes first, preferring `left`.
pub(crate) async fn either<L: Future, R: Future>(
    left: L,
    right: R,
) -> Either<L::Output, R::Output> {
    match futures_util::future::select(pin!(left), pin!(right)).await {
        Either::Left((output, _)) => Either::Left(output),
        Either::Right((output, _)) => Either::Right(output),
    }
}

/// Like [`either`], for futures with the same output.
pub(crate) async fn first<T>(left: impl Future<Output = T>, right: impl Future<Output = T>) -> T {
    either(left, right).await.into_inner()
}

/// Yields to the executor once, so that other tasks can run.
pub(crate) async fn yield_now() {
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
pub(crate) fn register_waker(slot: &mut Option<Waker>, waker: &Waker) {
    if !slot.as_ref().is_some_and(|stored| stored.will_wake(waker)) {
        *slot = Some(waker.clone());
    }
}
