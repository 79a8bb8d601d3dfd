//! Per-thread CPU time and summary statistics.

use std::time::Duration;

use nix::time::{ClockId, clock_gettime};

/// Returns the CPU time of this thread.
pub(crate) fn thread_time() -> Duration {
    time(ClockId::CLOCK_THREAD_CPUTIME_ID)
}

/// Returns the CPU time of all threads.
pub(crate) fn process_time() -> Duration {
    time(ClockId::CLOCK_PROCESS_CPUTIME_ID)
}

/// Returns the median.
pub(crate) fn median(mut measurements: Vec<f64>) -> f64 {
    measurements.sort_by(f64::total_cmp);
    measurements[measurements.len() / 2]
}

fn time(clock: ClockId) -> Duration {
    clock_gettime(clock).expect("the clock is available").into()
}
