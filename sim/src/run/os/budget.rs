//! Decides when a run has timed out.
//!
//! A run is charged for its CPU time and for the time in which it is blocked in a real call. It is
//! not charged while it waits for a core, so the load of the machine does not change the verdict.

use std::fmt;
use std::time::Duration;

use super::usage::Usage;

/// The advance of simulated time that extends the limit of a run.
const PROGRESS_MIN: Duration = Duration::from_secs(1);

/// The factor by which a run that keeps making progress may exceed an extensible limit.
const EXTENSION_FACTOR: u32 = 10;

/// The factor by which the real time of a run may exceed both its limit and its charged time.
const STARVATION_FACTOR: u32 = 20;

/// The charged time at one simulated instant from which a run counts as stuck.
const STUCK_AFTER: Duration = Duration::from_secs(2);

/// The factor by which the standstill of a blocked run exceeds its CPU time.
const BLOCKED_FACTOR: u32 = 10;

/// The delay of a sample beyond which the whole sweep counts as suspended, as by Ctrl-Z.
const SAMPLE_DELAY_MAX: Duration = Duration::from_secs(1);

/// One observation of a run. All times count from its start.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sample {
    pub(crate) real: Duration,
    pub(crate) simulated: Duration,
    /// Without it, all real time is charged.
    pub(crate) usage: Option<Usage>,
    /// The CPU time of the run's own process, which every platform reports.
    pub(crate) own_cpu: Duration,
}

/// The bound that a run has reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Expiry {
    /// It was charged this time in total.
    Total(Duration),
    /// It was charged this time without progress.
    NoProgress(Duration),
    /// It has waited for a core during most of this real time.
    Starved(Duration),
}

impl fmt::Display for Expiry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Total(limit) => write!(f, "the run had computed or blocked for {limit:?}"),
            Self::NoProgress(limit) => write!(
                f,
                "the run had computed or blocked for {limit:?} while simulated time advanced by \
                 less than {PROGRESS_MIN:?}"
            ),
            Self::Starved(real) => write!(
                f,
                "the run got less than 1/{STARVATION_FACTOR} of a core in {real:.0?}: reduce the \
                 load of the machine"
            ),
        }
    }
}

/// The activity of a run whose simulated time does not advance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Standstill {
    Busy,
    Blocked,
}

/// A sample, and the time that was charged up to it.
#[derive(Debug, Clone, Copy, Default)]
struct Mark {
    sample: Sample,
    charged: Duration,
}

/// The time that a run may use, and the time that it has used.
#[derive(Debug)]
pub(crate) struct Budget {
    limit: Duration,
    /// Whether the limit counts from the last progress.
    is_extensible: bool,
    /// The real time in which the sweep was suspended. The marks exclude it.
    suspended: Duration,
    last: Mark,
    /// The first sample at the current simulated time.
    arrival: Mark,
    /// The last sample that completed an advance of [`PROGRESS_MIN`].
    progress: Mark,
}

impl Budget {
    pub(crate) fn new(limit: Duration, is_extensible: bool) -> Self {
        Self {
            limit,
            is_extensible,
            suspended: Duration::ZERO,
            last: Mark::default(),
            arrival: Mark::default(),
            progress: Mark::default(),
        }
    }

    /// Returns the real time between samples. It lets a short limit reveal a standstill too.
    pub(crate) fn interval(&self) -> Duration {
        (self.limit / 8).clamp(Duration::from_millis(10), Duration::from_secs(1))
    }

    /// Returns the real time that any wait within the limit may take on a busy machine.
    pub(crate) const fn real_limit(&self) -> Duration {
        self.limit.saturating_mul(STARVATION_FACTOR)
    }

    /// Charges the time since the last sample, and returns the bound that the run has reached.
    pub(crate) fn charge(&mut self, mut sample: Sample) -> Option<Expiry> {
        let before = self.last.sample;
        let due = before.real + self.interval() + SAMPLE_DELAY_MAX;
        self.suspended = self.suspended.max(sample.real.saturating_sub(due));
        sample.real = sample.real.saturating_sub(self.suspended);
        // A tracer and its programs alternate, so one sample can miss both.
        let was_runnable = before.usage.is_some_and(|usage| usage.is_runnable);
        let cost = match sample.usage {
            // The sum falls if a process outside the run reaps one of its programs.
            Some(usage) if usage.is_runnable || was_runnable => {
                (usage.cpu).saturating_sub(before.usage.unwrap_or_default().cpu)
            }
            Some(_) | None => sample.real.saturating_sub(before.real),
        };
        let charged = (self.last.charged + cost).min(sample.real);
        self.last = Mark { sample, charged };
        if sample.simulated != before.simulated {
            self.arrival = self.last;
        }
        if sample.simulated >= self.progress.sample.simulated + PROGRESS_MIN {
            self.progress = self.last;
        }
        let total = if self.is_extensible {
            self.limit.saturating_mul(EXTENSION_FACTOR)
        } else {
            self.limit
        };
        if charged >= total {
            Some(Expiry::Total(total))
        } else if charged - self.progress.charged >= self.limit {
            Some(Expiry::NoProgress(self.limit))
        } else {
            let real_max = (self.real_limit()).max(charged.saturating_mul(STARVATION_FACTOR));
            (sample.real > real_max).then_some(Expiry::Starved(sample.real))
        }
    }

    /// Returns the activity of the run if it is stuck at its simulated time.
    pub(crate) fn standstill(&self) -> Option<Standstill> {
        let time = self.last.charged - self.arrival.charged;
        let cpu = (self.last.sample.own_cpu).saturating_sub(self.arrival.sample.own_cpu);
        let activity = if cpu * BLOCKED_FACTOR < time {
            Standstill::Blocked
        } else {
            Standstill::Busy
        };
        (time >= STUCK_AFTER.min(self.limit / 4)).then_some(activity)
    }
}

#[cfg(test)]
mod tests {
    use super::Expiry::{NoProgress, Starved, Total};
    use super::Standstill::{Blocked, Busy};
    use super::*;

    const LIMIT: Duration = Duration::from_secs(60);

    /// A run that gets `percent` of a core, or is blocked if that is 0. Each of its first `seconds`
    /// of real time simulates one second.
    fn run(percent: u32, seconds: u64) -> impl Fn(Duration) -> Sample {
        move |real| Sample {
            real,
            simulated: real.min(Duration::from_secs(seconds)),
            usage: Some(Usage {
                cpu: real * percent / 100,
                is_runnable: percent > 0,
            }),
            own_cpu: real * percent / 100,
        }
    }

    /// Returns the second in which a run times out, with its bound and its activity.
    fn end(
        is_extensible: bool,
        run: impl Fn(Duration) -> Sample,
    ) -> (u64, Expiry, Option<Standstill>) {
        let mut budget = Budget::new(LIMIT, is_extensible);
        let ended = (1..100_000).find_map(|second| {
            let expiry = budget.charge(run(Duration::from_secs(second)))?;
            Some((second, expiry, budget.standstill()))
        });
        ended.unwrap()
    }

    #[test]
    fn wait_for_a_core_is_not_charged() {
        assert_eq!(end(false, run(100, 9_999)), (60, Total(LIMIT), None));
        assert_eq!(end(false, run(10, 9_999)), (600, Total(LIMIT), None));
        assert_eq!(end(false, run(10, 3)), (600, Total(LIMIT), Some(Busy)));
    }

    #[test]
    fn blocked_run_is_charged_real_time() {
        assert_eq!(end(false, run(0, 3)), (60, Total(LIMIT), Some(Blocked)));
    }

    #[test]
    fn suspension_of_the_sweep_is_not_charged() {
        let suspended = |real| run(0, 3)(real + LIMIT * 100);
        assert_eq!(end(false, suspended), (59, Total(LIMIT), Some(Blocked)));
    }

    #[test]
    fn starved_run_ends_at_a_bound_of_real_time() {
        let starved = Starved(Duration::from_secs(1_201));
        assert_eq!(end(true, run(1, 9_999)), (1_201, starved, None));
    }

    #[test]
    fn progress_extends_an_extensible_limit_up_to_a_bound() {
        let stuck = (160, NoProgress(LIMIT), Some(Busy));
        assert_eq!(end(true, run(100, 100)), stuck);
        assert_eq!(end(true, run(100, 9_999)), (600, Total(10 * LIMIT), None));
        let crawling = |real| Sample {
            simulated: real / 1_000,
            ..run(100, 0)(real)
        };
        assert_eq!(end(true, crawling), (60, NoProgress(LIMIT), None));
    }

    #[test]
    fn real_time_is_charged_without_proc() {
        let without_proc = |real| Sample {
            usage: None,
            ..run(50, 3)(real)
        };
        assert_eq!(end(false, without_proc), (60, Total(LIMIT), Some(Busy)));
    }
}
