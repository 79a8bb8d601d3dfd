//! The cancellation of a future between two of its steps.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

/// The moment at which a future is dropped after its last poll.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cancel {
    AtOnce,
    /// At its next wakeup, when its result may already be waiting.
    AtWakeup,
}

/// Polls a future at most `polls` times. Returns `None` if it is dropped before it completes.
pub(crate) async fn poll_at_most<F: Future>(
    mut polls: u64,
    cancel: Cancel,
    future: F,
) -> Option<F::Output> {
    let mut future = pin!(future);
    poll_fn(|task| {
        if polls == 0 {
            return Poll::Ready(None);
        }
        polls -= 1;
        match future.as_mut().poll(task) {
            Poll::Pending if polls == 0 && cancel == Cancel::AtOnce => Poll::Ready(None),
            Poll::Pending => Poll::Pending,
            Poll::Ready(output) => Poll::Ready(Some(output)),
        }
    })
    .await
}

/// Lets other tasks run.
pub(crate) async fn yield_now() {
    let mut results = [Poll::Pending].into_iter();
    poll_fn(|task| {
        task.waker().wake_by_ref();
        results.next().unwrap_or(Poll::Ready(()))
    })
    .await;
}
