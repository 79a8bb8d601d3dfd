//! CPU time measurement and summary statistics.

use std::fmt::Debug;
use std::time::Duration;

use nix::sys::resource::{Usage, UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;
use steadfast_sim::__private::isolation::{Ending, on_fresh_thread};

/// Returns the CPU time of `work`, including its threads and awaited child processes. Other
/// load on the machine has little effect on it.
pub(crate) fn cpu_time(work: impl FnOnce()) -> Duration {
    let before = used();
    work();
    used().saturating_sub(before)
}

/// Returns the result of `run` on a fresh thread, which every simulation needs.
#[track_caller]
pub(crate) fn on_thread<T: Debug + Send>(run: impl FnOnce() -> T + Send) -> T {
    match on_fresh_thread(run) {
        Ok(Ending::Returned(result)) => result,
        other => panic!("the run did not return: {other:?}"),
    }
}

/// The minimum, median and maximum of a set of measurements.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Spread {
    pub(crate) min: f64,
    pub(crate) median: f64,
    pub(crate) max: f64,
}

impl Spread {
    /// Summarizes the measurements, which must not be empty.
    pub(crate) fn from_measurements(mut measurements: Vec<f64>) -> Self {
        measurements.sort_by(f64::total_cmp);
        Self {
            min: measurements[0],
            median: measurements[measurements.len() / 2],
            max: measurements[measurements.len() - 1],
        }
    }
}

fn used() -> Duration {
    [UsageWho::RUSAGE_SELF, UsageWho::RUSAGE_CHILDREN]
        .map(|who| total(&getrusage(who).expect("the clock is available")))
        .iter()
        .sum()
}

fn total(usage: &Usage) -> Duration {
    let microseconds = (usage.user_time() + usage.system_time()).num_microseconds();
    Duration::from_micros(microseconds.unsigned_abs())
}
