//! Periodic timers.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

pub use tokio::time::MissedTickBehavior;

use super::{Instant, Sleep, sleep_until};

/// Maximum delay before a tick counts as missed.
const LATE_MAX: Duration = Duration::from_millis(5);

/// Creates an interval that ticks immediately and then every `period`.
///
/// # Panics
///
/// Panics if `period` is zero.
#[track_caller]
pub fn interval(period: Duration) -> Interval {
    interval_at(Instant::now(), period)
}

/// Creates an interval that ticks at `start` and then every `period`.
///
/// # Panics
///
/// Panics if `period` is zero.
#[track_caller]
pub fn interval_at(start: Instant, period: Duration) -> Interval {
    assert!(!period.is_zero(), "`period` must be non-zero.");
    Interval {
        next: Box::pin(sleep_until(start)),
        period,
        missed: MissedTickBehavior::default(),
    }
}

/// A periodic timer, created by [`interval`] or [`interval_at`].
#[derive(Debug)]
pub struct Interval {
    next: Pin<Box<Sleep>>,
    period: Duration,
    missed: MissedTickBehavior,
}

impl Interval {
    /// Waits for the next tick and returns the instant at which it was scheduled.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no tick.
    pub async fn tick(&mut self) -> Instant {
        poll_fn(|context| self.poll_tick(context)).await
    }

    /// Polling version of [`tick`](Self::tick).
    pub fn poll_tick(&mut self, context: &mut Context<'_>) -> Poll<Instant> {
        ready!(self.next.as_mut().poll(context));
        let due = self.next.deadline();
        let next = self.after(due, Instant::now());
        // A new timer is not armed until it is first polled.
        self.next.set(sleep_until(next));
        Poll::Ready(due)
    }

    fn after(&self, due: Instant, now: Instant) -> Instant {
        let late = now.duration_since(due);
        if late <= LATE_MAX {
            return due
                .checked_add(self.period)
                .unwrap_or_else(|| Instant::after(self.period));
        }
        match self.missed {
            MissedTickBehavior::Burst => due + self.period,
            MissedTickBehavior::Delay => now + self.period,
            MissedTickBehavior::Skip => {
                let since_last = late.as_nanos() % self.period.as_nanos();
                now + self.period - Duration::from_nanos_u128(since_last)
            }
        }
    }

    /// Schedules the next tick one period from now.
    pub fn reset(&mut self) {
        self.reset_after(self.period);
    }

    /// Schedules the next tick immediately.
    pub fn reset_immediately(&mut self) {
        self.reset_at(Instant::now());
    }

    /// Schedules the next tick after the given duration.
    pub fn reset_after(&mut self, after: Duration) {
        self.reset_at(Instant::after(after));
    }

    /// Schedules the next tick at `deadline`.
    pub fn reset_at(&mut self, deadline: Instant) {
        self.next.as_mut().reset(deadline);
    }

    /// Returns the behavior for missed ticks.
    #[must_use]
    pub const fn missed_tick_behavior(&self) -> MissedTickBehavior {
        self.missed
    }

    /// Sets the behavior for missed ticks.
    pub const fn set_missed_tick_behavior(&mut self, behavior: MissedTickBehavior) {
        self.missed = behavior;
    }

    /// Returns the instant at which the next tick is scheduled.
    #[must_use]
    pub fn deadline(&self) -> Instant {
        self.next.deadline()
    }

    /// Returns the period of the interval.
    #[must_use]
    pub const fn period(&self) -> Duration {
        self.period
    }
}
