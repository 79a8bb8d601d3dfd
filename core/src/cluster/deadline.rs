//! Deadlines and timers that cost nothing until they are needed.

use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::Duration;

use crate::runtime::{AnyRuntime, BoxFuture, Clock as _, Timestamp};
use crate::supervision::Backoff;

/// A timer that is replaced only if an earlier deadline is needed.
#[derive(Default)]
pub(crate) struct Timer(Option<(Timestamp, BoxFuture<'static, ()>)>);

impl Timer {
    /// Completes at `deadline`, or at an earlier deadline of a previous call.
    pub(crate) fn poll(
        &mut self,
        runtime: &AnyRuntime,
        deadline: Timestamp,
        task: &mut Context<'_>,
    ) -> Poll<()> {
        if deadline < self.0.as_ref().map_or(Timestamp::MAX, |(at, _)| *at) {
            self.0 = Some((deadline, Box::pin(runtime.sleep_until(deadline))));
        }
        let Some((_, sleep)) = &mut self.0 else {
            return Poll::Pending;
        };
        sleep.as_mut().poll(task).map(|()| self.0 = None)
    }
}

/// The time budget of one operation, including its retries.
pub(super) struct Deadline<'a> {
    runtime: &'a AnyRuntime,
    pub(super) limit: Duration,
    at: Timestamp,
    backoff: Duration,
}

impl<'a> Deadline<'a> {
    const BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(1), Duration::from_millis(50));

    pub(super) fn new(runtime: &'a AnyRuntime, limit: Duration) -> Self {
        Self {
            runtime,
            limit,
            at: runtime.now() + limit,
            backoff: Self::BACKOFF.base,
        }
    }

    pub(super) fn remaining(&self) -> Duration {
        self.at.since(self.runtime.now())
    }

    /// Returns the output of `work`, or `None` if the deadline passes first.
    pub(super) async fn run<F: Future>(&self, work: F) -> Option<F::Output> {
        let mut work = pin!(work);
        let mut timer = Timer::default();
        poll_fn(|task| match work.as_mut().poll(task) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => timer.poll(self.runtime, self.at, task).map(|()| None),
        })
        .await
    }

    /// Sleeps before a retry. Returns `false` if the deadline has passed.
    pub(super) async fn back_off(&mut self) -> bool {
        let delay = self.runtime.interval("cluster.backoff", self.backoff);
        self.runtime.sleep(delay.min(self.remaining())).await;
        self.backoff = Self::BACKOFF.after(self.backoff);
        !self.remaining().is_zero()
    }
}
