//! Locks, notifications and future combinators that work on any executor.
//!
//! Waiters are woken in the order in which they began to wait, and combinators poll their
//! futures in argument order, so a simulated run stays deterministic.
//!
//! The notifications are for waiters that any task may notify. A waker that belongs to one
//! state, as in a mailbox, is instead stored under that state's lock: a second lock would slow
//! the hot path, and extra wake-ups would change schedules.

mod notify;
mod wait_queue;

use std::pin::pin;

pub(crate) use async_lock::Semaphore;
pub(crate) use futures_util::future::{Either, join};
pub(crate) use notify::{Latch, Notify};
pub(crate) use steadfast_base::__private::{Mutex, RwLock, register_waker, yield_now};
pub(crate) use wait_queue::{Ticket, WaitQueue};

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
