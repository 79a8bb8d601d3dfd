//! Measurements of the monotonic clock.

use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

use steadfast_sim::SimRuntime;

use super::paused;

/// A measurement of the monotonic clock: the simulated node's, which may drift, or tokio's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(tokio::time::Instant);

/// An offset that no program reaches, but that every clock can represent.
const FAR: Duration = Duration::from_secs(86_400 * 365 * 30);

#[expect(
    clippy::disallowed_types,
    reason = "programs convert to and from the standard type"
)]
impl Instant {
    /// Returns the current instant.
    #[must_use]
    pub fn now() -> Self {
        Self(match SimRuntime::current() {
            Some(node) => paused::now().map_or_else(|| node.instant().into(), |now| now.0),
            None => tokio::time::Instant::now(),
        })
    }

    /// Converts from a standard `Instant`.
    #[must_use]
    pub fn from_std(std: std::time::Instant) -> Self {
        Self(tokio::time::Instant::from_std(std))
    }

    /// Converts to a standard `Instant`.
    #[must_use]
    pub fn into_std(self) -> std::time::Instant {
        self.0.into_std()
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    #[must_use]
    pub fn duration_since(&self, earlier: Self) -> Duration {
        self.0.duration_since(earlier.0)
    }

    /// Returns the time elapsed since `earlier`, or `None` if `earlier` is later.
    #[must_use]
    pub fn checked_duration_since(&self, earlier: Self) -> Option<Duration> {
        self.0.checked_duration_since(earlier.0)
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    #[must_use]
    pub fn saturating_duration_since(&self, earlier: Self) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }

    /// Returns the time elapsed since this instant.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        Self::now().duration_since(*self)
    }

    /// Returns `self + duration`, or `None` on overflow.
    #[must_use]
    pub fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration).map(Self)
    }

    /// Returns `self - duration`, or `None` on underflow.
    #[must_use]
    pub fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration).map(Self)
    }

    /// Returns the instant `duration` from now, or one in the far future on overflow.
    pub(super) fn after(duration: Duration) -> Self {
        let now = Self::now();
        now.checked_add(duration).unwrap_or_else(|| now + FAR)
    }

    pub(super) const fn into_tokio(self) -> tokio::time::Instant {
        self.0
    }

    pub(super) const fn from_tokio(instant: tokio::time::Instant) -> Self {
        Self(instant)
    }
}

#[expect(
    clippy::disallowed_types,
    reason = "programs convert from the standard type"
)]
impl From<std::time::Instant> for Instant {
    fn from(std: std::time::Instant) -> Self {
        Self::from_std(std)
    }
}

#[expect(
    clippy::disallowed_types,
    reason = "programs convert to the standard type"
)]
impl From<Instant> for std::time::Instant {
    fn from(instant: Instant) -> Self {
        instant.into_std()
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.duration_since(earlier)
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration)
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, duration: Duration) {
        self.0 -= duration;
    }
}
