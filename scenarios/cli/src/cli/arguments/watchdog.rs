//! The wall-clock timeout of a run.

use std::ops::RangeInclusive;
use std::time::Duration;

use clap::Args;

const WATCHDOG_SECONDS: u64 = 60;

/// Allowed range of the timeout, in seconds.
pub(crate) const WATCHDOG_RANGE: RangeInclusive<u64> = 1..=86_400;

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct WatchdogArguments {
    /// Wall-clock timeout per run, in seconds; a run that exceeds it counts as stalled
    /// [default: 60].
    #[arg(long = "watchdog", value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(WATCHDOG_RANGE))]
    seconds: Option<u64>,
}

impl WatchdogArguments {
    pub(crate) fn is_default(&self) -> bool {
        self.limit() == Duration::from_secs(WATCHDOG_SECONDS)
    }

    pub(crate) fn limit(&self) -> Duration {
        Duration::from_secs(self.seconds.unwrap_or(WATCHDOG_SECONDS))
    }

    /// Falls back to `seconds` if `--watchdog` was not given.
    pub(crate) fn or(self, seconds: Option<u64>) -> Self {
        Self {
            seconds: self.seconds.or(seconds),
        }
    }
}
