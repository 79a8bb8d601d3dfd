//! Limits on shrinking.

use std::num::NonZero;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::Duration;

/// The limits of [`shrink`](super::shrink()). Shrinking stops at the first limit reached
/// and returns the smallest plan found so far.
///
/// ```
/// use std::time::Duration;
/// use steadfast_sim::shrink::ShrinkLimits;
///
/// let thorough = ShrinkLimits::default().time(Duration::from_secs(60));
/// // The same result every time, on every machine.
/// let repeatable = ShrinkLimits::default().time(Duration::MAX).runs(200);
/// # let _ = (thorough, repeatable);
/// ```
#[derive(Debug, Clone)]
pub struct ShrinkLimits {
    pub(super) time: Duration,
    pub(super) runs: u64,
    /// The time limit is extended until this many runs have been made.
    pub(super) runs_min: u64,
    /// The upper bound of that extension.
    pub(super) extended_time: Duration,
    pub(super) jobs: usize,
    pub(super) stop: Arc<AtomicBool>,
    /// The name in the progress lines, if any are printed.
    pub(super) progress: Option<String>,
}

impl ShrinkLimits {
    /// Sets the wall-clock time limit. Defaults to 10 seconds. The run in progress is
    /// allowed to finish. With [`Duration::MAX`], only the number of runs limits the
    /// search, so the result is deterministic.
    #[must_use]
    pub fn time(self, time: Duration) -> Self {
        Self { time, ..self }
    }

    /// Sets the maximum number of runs. Defaults to 2,000. At least one run is made, to
    /// confirm that the failure reproduces.
    #[must_use]
    pub fn runs(self, runs: u64) -> Self {
        Self { runs, ..self }
    }

    /// Extends the time limit until `runs` runs have been made, but not beyond `time`.
    pub(crate) fn at_least(self, runs: u64, time: Duration) -> Self {
        Self {
            runs_min: runs,
            extended_time: time,
            ..self
        }
    }

    /// Prints periodic progress lines that start with `name`.
    pub(crate) fn with_progress(self, name: String) -> Self {
        Self {
            progress: Some(name),
            ..self
        }
    }

    /// Sets the number of parallel runs. Defaults to the number of CPUs. The result does
    /// not depend on it.
    #[must_use]
    pub fn jobs(self, jobs: usize) -> Self {
        Self { jobs, ..self }
    }

    /// Stops shrinking soon after `stop` is set, keeping the best result so far.
    #[must_use]
    pub fn stopped_by(self, stop: Arc<AtomicBool>) -> Self {
        Self { stop, ..self }
    }
}

impl Default for ShrinkLimits {
    fn default() -> Self {
        Self {
            time: Duration::from_secs(10),
            runs: 2_000,
            runs_min: 0,
            extended_time: Duration::ZERO,
            jobs: thread::available_parallelism().map_or(1, NonZero::get),
            stop: Arc::default(),
            progress: None,
        }
    }
}
