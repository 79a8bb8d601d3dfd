//! Node-local time.

use std::fmt;
use std::future::Future;
use std::ops::{Add, Sub};
use std::pin::pin;
use std::task::{Poll, ready};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A reading of a node's monotonic clock: nanoseconds since the node's epoch.
///
/// Readings of two nodes, or of two incarnations of one node, cannot be compared.
/// Arithmetic saturates at both ends.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// The node's epoch.
    pub const ZERO: Self = Self(0);
    /// A timestamp later than any clock reading.
    pub const MAX: Self = Self(u64::MAX);

    /// Returns the time from `earlier` to `self`, or zero if `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Timestamp {
    type Output = Self;
    fn add(self, duration: Duration) -> Self {
        let nanoseconds = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(nanoseconds))
    }
}

impl Sub<Duration> for Timestamp {
    type Output = Self;
    fn sub(self, duration: Duration) -> Self {
        let nanoseconds = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        Self(self.0.saturating_sub(nanoseconds))
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", Duration::from_nanos(self.0))
    }
}

/// A node's clock.
///
/// Clocks of different nodes can run at different rates and show different wall times. No
/// safety property of the library depends on comparing readings across nodes.
pub trait Clock {
    /// Returns the monotonic time, which never decreases within an incarnation.
    ///
    /// The clock keeps running while the machine is suspended, so a ten-second lease has
    /// expired when a laptop resumes. A virtual machine that is paused by its host cannot
    /// observe that time.
    fn now(&self) -> Timestamp;

    /// Returns the wall-clock time since the Unix epoch. It can jump in either direction,
    /// so use it for display, certificates and breaking ties, never for safety.
    fn unix_time(&self) -> Duration;

    /// Completes once [`now`](Self::now) reaches `deadline`: never earlier, and immediately
    /// if it has passed. Can complete late if the machine was suspended.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the timer.
    fn sleep_until(&self, deadline: Timestamp) -> impl Future<Output = ()> + Send + 'static;

    /// Completes after `duration`.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the timer.
    fn sleep(&self, duration: Duration) -> impl Future<Output = ()> + Send + 'static {
        self.sleep_until(self.now() + duration)
    }
}

/// The error returned when a timeout elapses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("timed out after {limit:?}")]
pub struct Elapsed {
    /// The timeout.
    pub limit: Duration,
}

/// Runs `work` for at most `limit`.
///
/// `work` is polled before the timer, so a result that is already available is returned
/// even if `limit` is zero.
///
/// # Errors
///
/// Returns [`Elapsed`] and drops `work` if the timeout elapses first.
///
/// # Cancel safety
///
/// This function is cancel safe if `work` is.
pub async fn timeout<C, F>(clock: &C, limit: Duration, work: F) -> Result<F::Output, Elapsed>
where
    C: Clock,
    F: Future,
{
    let mut work = pin!(work);
    let mut timer = pin!(clock.sleep(limit));
    std::future::poll_fn(|context| {
        if let Poll::Ready(output) = work.as_mut().poll(context) {
            return Poll::Ready(Ok(output));
        }
        ready!(timer.as_mut().poll(context));
        Poll::Ready(Err(Elapsed { limit }))
    })
    .await
}
