//! Restart limits over a sliding window.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::runtime::Timestamp;

/// A restart limit: at most `intensity` restarts within any `period`.
///
/// As in OTP the window slides, and a restart that is exactly `period` old still counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RestartLimit {
    /// The number of restarts allowed, from 0 to [`RestartLimit::INTENSITY_MAX`].
    pub intensity: u32,
    /// The length of the window. Must not be zero.
    pub period: Duration,
}

impl RestartLimit {
    /// The maximum intensity, which bounds the memory used by a window.
    pub const INTENSITY_MAX: u32 = 1_000_000;
}

impl Default for RestartLimit {
    /// Returns OTP's default: one restart in five seconds.
    fn default() -> Self {
        Self {
            intensity: 1,
            period: Duration::from_secs(5),
        }
    }
}

/// The result of checking a restart against a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LimitCheck {
    /// Restarts in the window, this one included.
    pub(crate) in_window: u32,
    /// Whether the restart is allowed.
    pub(crate) allowed: bool,
}

/// The times of the most recent restarts, bounded by the limit's intensity.
#[derive(Debug, Default)]
pub(crate) struct Window(VecDeque<Timestamp>);

impl Window {
    /// Checks whether a restart at `now` is within `limit`, and evicts expired entries.
    pub(crate) fn check(&mut self, limit: RestartLimit, now: Timestamp) -> LimitCheck {
        let is_expired = |restart: &Timestamp| now.since(*restart) > limit.period;
        while self.0.front().is_some_and(is_expired) {
            self.0.pop_front();
        }
        let in_window = u32::try_from(self.0.len())
            .unwrap_or(u32::MAX)
            .saturating_add(1);
        LimitCheck {
            in_window,
            allowed: in_window <= limit.intensity,
        }
    }

    /// Records a restart that was allowed.
    pub(crate) fn record(&mut self, now: Timestamp) {
        self.0.push_back(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;

    fn limit(intensity: u32, period: u64) -> RestartLimit {
        let period = Duration::from_secs(period);
        RestartLimit { intensity, period }
    }

    fn restart(window: &mut Window, limit: RestartLimit, now: Timestamp) -> LimitCheck {
        let check = window.check(limit, now);
        if check.allowed {
            window.record(now);
        }
        check
    }

    #[test]
    fn intensity_zero_allows_no_restart() {
        let check = restart(&mut Window::default(), limit(0, 5), at(0));
        assert_eq!((check.in_window, check.allowed), (1, false));
    }

    #[test]
    fn restart_exactly_one_period_old_still_counts() {
        let mut window = Window::default();
        let limit = limit(1, 5);
        assert!(restart(&mut window, limit, at(0)).allowed);
        assert!(!restart(&mut window, limit, at(5)).allowed);
        let later = at(5) + Duration::from_nanos(1);
        assert!(restart(&mut window, limit, later).allowed);
        assert_eq!(window.0.len(), 1);
    }
}
