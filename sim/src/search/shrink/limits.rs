//! Limits on shrinking.

use std::num::NonZero;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::Duration;

/// The limits of [`shrink`](super::shrink()). Shrinking stops at the first limit reached
/// and returns the smallest plan found so far.
///
/// The default budget is a million trace records, or 250,000 for a test,
/// but at least 50 runs, so the result is the same on
/// every machine. Only a run that the watchdog has killed gets 5 seconds instead.
///
/// ```
/// use std::time::Duration;
/// use steadfast_sim::shrink::ShrinkLimits;
///
/// let thorough = ShrinkLimits::default().time(Duration::from_secs(60));
/// let quick = ShrinkLimits::default().runs(20);
/// # let _ = (thorough, quick);
/// ```
#[derive(Debug, Clone)]
pub struct ShrinkLimits {
    /// `None` means a budget of simulated work.
    pub(super) time: Option<Duration>,
    pub(super) runs: u64,
    pub(super) jobs: usize,
    pub(super) stop: Arc<AtomicBool>,
    /// The name in the progress lines, if any are printed.
    pub(super) progress: Option<String>,
}

impl ShrinkLimits {
    /// Sets a wall-clock time limit in place of the default budget. The run in progress is
    /// allowed to finish. With [`Duration::MAX`], only the number of runs limits the
    /// search, so the result is deterministic.
    #[must_use]
    pub fn time(self, time: Duration) -> Self {
        Self {
            time: Some(time),
            ..self
        }
    }

    /// Sets the maximum number of runs. Defaults to 2,000. At least one run is made, to
    /// confirm that the failure reproduces.
    #[must_use]
    pub fn runs(self, runs: u64) -> Self {
        Self { runs, ..self }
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
            time: None,
            runs: 2_000,
            jobs: thread::available_parallelism().map_or(1, NonZero::get),
            stop: Arc::default(),
            progress: None,
        }
    }
}
