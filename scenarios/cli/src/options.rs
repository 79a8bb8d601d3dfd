//! Options and value parsers that several commands share.

use std::ops::RangeInclusive;
use std::time::Duration;

use clap::{Args, ValueEnum};
use steadfast_sim::shrink::ShrinkLimits;
use steadfast_sim::sweep::{Sweep, Watchdog};

/// The output format of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text.
    Text,
    /// Machine-readable JSON.
    Json,
}

/// Allowed range of the timeout, in seconds.
pub(crate) const WATCHDOG_RANGE: RangeInclusive<u64> = 1..=86_400;

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct WatchdogArguments {
    /// Seconds for which a run may compute or block before it counts as stalled [default: 60, or
    /// up to 600 while simulated time advances].
    ///
    /// A run is charged for its CPU time, including that of its process hosts, and for the time
    /// in which it blocks in a real system call. It is not charged while it waits for a core or
    /// the sweep is suspended. Without /proc, all real time is charged. A run is also killed if
    /// it has had less than 1/20 of a core after 20 times the limit in real time.
    ///
    /// A slow run prints its progress every 30 seconds, and a timeout is printed at once. Its
    /// report names the limit, the simulated time and the phase. If simulated time is stuck, it
    /// also names the busy or blocked task.
    #[arg(long = "watchdog", value_name = "SECONDS", value_parser = parse_watchdog)]
    seconds: Option<u64>,
}

impl WatchdogArguments {
    /// Returns the arguments that pass the option on to another command.
    pub(crate) fn words(&self) -> Vec<String> {
        let words = |seconds: u64| vec!["--watchdog".to_owned(), seconds.to_string()];
        self.seconds.map(words).unwrap_or_default()
    }

    pub(crate) fn build(&self) -> Watchdog {
        let limit = self.seconds.map(Duration::from_secs);
        limit.map(Watchdog::new).unwrap_or_default()
    }

    /// Falls back to `seconds` if `--watchdog` was not given.
    pub(crate) fn or(self, seconds: Option<u64>) -> Self {
        Self {
            seconds: self.seconds.or(seconds),
        }
    }
}

/// Parses a number of seconds, or a duration of whole seconds such as `5m`.
fn parse_watchdog(text: &str) -> Result<u64, String> {
    let seconds = text.parse().ok().or_else(|| {
        let duration = parse_duration(text).ok()?;
        (duration.subsec_nanos() == 0).then_some(duration.as_secs())
    });
    let (min, max) = WATCHDOG_RANGE.into_inner();
    seconds
        .filter(|seconds| WATCHDOG_RANGE.contains(seconds))
        .ok_or_else(|| format!("expected {min} to {max} whole seconds, such as `200` or `5m`"))
}

/// Parses a duration such as `10s`, `500ms`, `10m`, `1h 30m` or `0`.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    if text.trim() == "0" {
        return Ok(Duration::ZERO);
    }
    humantime::parse_duration(text)
        .map_err(|error| format!("{error}; expected a duration such as 10s, 10m or 1h 30m"))
}

/// Parses a trace timestamp, such as `+1.250000000s`, or a duration.
pub(crate) fn parse_timestamp(text: &str) -> Result<Duration, String> {
    let seconds = text.trim().trim_start_matches('+').strip_suffix('s');
    let seconds = seconds.and_then(|seconds| seconds.parse().ok());
    match seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()) {
        Some(time) => Ok(time),
        None => parse_duration(text),
    }
}

pub(crate) fn parse_jobs(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(jobs) if (1..=Sweep::WORKERS_MAX).contains(&jobs) => Ok(jobs),
        Ok(_) | Err(_) => Err(format!(
            "expected a number from 1 to {}",
            Sweep::WORKERS_MAX
        )),
    }
}

/// Returns the default limits of shrinking, or else the given time limit.
pub(crate) fn shrink_limits(time: Option<Duration>) -> ShrinkLimits {
    time.map_or_else(ShrinkLimits::default, |time| {
        ShrinkLimits::default().time(time)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_times_in_trace_format() {
        assert_eq!(
            parse_timestamp("+1.250000000s"),
            Ok(Duration::from_millis(1_250))
        );
        assert_eq!(parse_timestamp("700ms"), Ok(Duration::from_millis(700)));
        assert!(parse_timestamp("storm").is_err());
    }

    #[test]
    fn parses_durations_with_units() {
        let seconds = |text| parse_duration(text).map(|span| span.as_secs_f64());
        assert_eq!(seconds("0"), Ok(0.0));
        assert_eq!(seconds("500ms"), Ok(0.5));
        assert_eq!(seconds("10m"), Ok(600.0));
        assert_eq!(seconds("1h 30m"), Ok(5_400.0));
        for text in ["", "10", "ten", "-1s", "5 parsecs"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }
}
