//! Timeouts for futures.

use std::any::type_name;
use std::error::Error;
use std::fmt;
use std::future::{Future, IntoFuture};
use std::io;
use std::panic::Location;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use pin_project_lite::pin_project;
use steadfast_sim::__private::tokio::{Branch, TimeoutStart, is_preempted, timed_out};
use tokio::task::coop;

use super::{Instant, Sleep, sleep, sleep_until};

/// Requires `future` to complete before `duration` has elapsed.
///
/// # Cancel safety
///
/// Dropping the timeout drops the inner future.
#[track_caller]
pub fn timeout<F: IntoFuture>(duration: Duration, future: F) -> Timeout<F::IntoFuture> {
    limited(future, sleep(duration))
}

/// Requires `future` to complete before `deadline`.
///
/// # Cancel safety
///
/// Dropping the timeout drops the inner future.
#[track_caller]
pub fn timeout_at<F: IntoFuture>(deadline: Instant, future: F) -> Timeout<F::IntoFuture> {
    limited(future, sleep_until(deadline))
}

#[track_caller]
fn limited<F: IntoFuture>(future: F, limit: Sleep) -> Timeout<F::IntoFuture> {
    Timeout {
        future: future.into_future(),
        limit,
        start: TimeoutStart::here(),
        branch: Branch::new::<F>("timeout", Location::caller()),
    }
}

pin_project! {
    /// Future returned by [`timeout`] and [`timeout_at`].
    #[derive(Debug)]
    #[must_use = "futures do nothing unless they are awaited"]
    pub struct Timeout<T> {
        #[pin]
        future: T,
        #[pin]
        limit: Sleep,
        start: TimeoutStart,
        branch: Branch,
    }
}

impl<T> Timeout<T> {
    /// Returns a reference to the inner future.
    pub fn get_ref(&self) -> &T {
        &self.future
    }

    /// Returns a mutable reference to the inner future.
    pub fn get_mut(&mut self) -> &mut T {
        &mut self.future
    }

    /// Consumes the timeout and returns the inner future.
    pub fn into_inner(self) -> T {
        self.future
    }
}

impl<T: Future> Future for Timeout<T> {
    type Output = Result<T::Output, Elapsed>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        let had_budget = coop::has_budget_remaining();
        let polled = (this.branch).poll(context, |context| this.future.poll(context));
        if let Poll::Ready(output) = polled {
            return Poll::Ready(Ok(output));
        }
        // On a real runtime, the future would have continued, and might have completed in this poll.
        if is_preempted() {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        if had_budget && !coop::has_budget_remaining() {
            // The timeout must fire even if the future exhausts the task's cooperative budget.
            ready!(pin!(coop::unconstrained(this.limit)).poll(context));
        } else {
            ready!(this.limit.poll(context));
        }
        timed_out(*this.start, type_name::<T>(), context.waker());
        this.branch.cancel();
        Poll::Ready(Err(Elapsed(())))
    }
}

/// Error returned when a timeout elapses before the future completes.
#[derive(Debug, PartialEq, Eq)]
pub struct Elapsed(());

impl fmt::Display for Elapsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("deadline has elapsed")
    }
}

impl Error for Elapsed {}

impl From<Elapsed> for io::Error {
    fn from(_: Elapsed) -> Self {
        io::ErrorKind::TimedOut.into()
    }
}
