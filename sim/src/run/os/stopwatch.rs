//! The real clock, for timeouts and statistics that runs cannot observe.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the only reader of the machine's clock in the simulator: watchdogs and throughput"
)]

use std::time::{Duration, Instant};

/// Measures elapsed wall-clock time. It must not be used inside a simulation, where the
/// clock returns simulated time.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts a stopwatch.
    #[must_use]
    pub fn start() -> Self {
        Self(Instant::now())
    }

    /// Returns the time since the start.
    #[must_use]
    pub fn elapsed(self) -> Duration {
        self.0.elapsed()
    }

    /// Returns the time remaining until `limit`, or zero if it has passed.
    #[must_use]
    pub fn left(self, limit: Duration) -> Duration {
        limit.saturating_sub(self.elapsed())
    }
}
