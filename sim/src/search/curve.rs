//! Estimates when a failure became inevitable.

use std::time::Duration;

use crate::record::PlannedRun;
use crate::run::isolation::{IsolationError, Stopwatch};
use crate::run::runtime::Reseed;
use crate::run::{Keep, Scenario, Watchdog, run_reseeded};
use crate::search::nearest::failure_time;

/// Number of evenly spaced intervals to sample.
const INTERVALS: u32 = 5;

/// Number of extra samples, each of which bisects the steepest interval.
const BISECTIONS: u32 = 5;

/// Wall-clock time limit for all runs together.
const TIME_MAX: Duration = Duration::from_secs(60);

/// The number of runs that reproduce a failure when they are reseeded at a given time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct CurvePoint {
    /// The simulated time up to which the runs are identical.
    pub after: Duration,
    /// Number of runs, without those that the watchdog killed.
    pub runs: u32,
    /// Number of runs that failed in the same way as the original.
    pub failed: u32,
}

impl CurvePoint {
    /// Returns the estimated probability of the failure, from 0 to 1.
    #[must_use]
    pub fn probability(&self) -> f64 {
        f64::from(self.failed) / f64::from(self.runs.max(1))
    }
}

/// Repeats a failed plan `runs` times, reseeding it at time `after`, and counts the runs
/// that fail in the same way.
///
/// # Errors
///
/// Returns [`IsolationError`] if a run cannot be executed in its own process.
pub fn chance_after(
    scenario: &dyn Scenario,
    failed: &PlannedRun,
    after: Duration,
    runs: u32,
    watchdog: Watchdog,
) -> Result<CurvePoint, IsolationError> {
    let stopwatch = Stopwatch::start();
    sample_point(scenario, failed, after, runs, watchdog, &stopwatch)
}

fn sample_point(
    scenario: &dyn Scenario,
    failed: &PlannedRun,
    after: Duration,
    runs: u32,
    watchdog: Watchdog,
    stopwatch: &Stopwatch,
) -> Result<CurvePoint, IsolationError> {
    let key = failed.run.report.outcome.key();
    let mut point = CurvePoint {
        after,
        runs: 0,
        failed: 0,
    };
    for attempt in (0..runs).take_while(|attempt| *attempt == 0 || stopwatch.elapsed() < TIME_MAX) {
        let reseed = Some(Reseed::new(after, attempt));
        let found = run_reseeded(scenario, &failed.plan, reseed, Keep::Report, watchdog)?;
        if found.run.report.outcome.has_timed_out() {
            continue;
        }
        point.runs += 1;
        point.failed += u32::from(found.run.report.outcome.key() == key);
    }
    Ok(point)
}

/// Estimates the probability of a failure at about ten points in its run, in ascending
/// order of time. Sampling is densest where the probability changes most. `failed` must
/// include its trace.
///
/// # Errors
///
/// Returns [`IsolationError`] if a run cannot be executed in its own process.
pub fn curve(
    scenario: &dyn Scenario,
    failed: &PlannedRun,
    runs: u32,
    watchdog: Watchdog,
) -> Result<Vec<CurvePoint>, IsolationError> {
    let stopwatch = Stopwatch::start();
    let failure_time = failure_time(failed);
    let mut points = Vec::new();
    for step in 0..=INTERVALS {
        let after = failure_time * step / INTERVALS;
        points.push(sample_point(
            scenario, failed, after, runs, watchdog, &stopwatch,
        )?);
    }
    for _ in 0..BISECTIONS {
        let Some(step) = steepest(&points) else {
            break;
        };
        let after = (points[step].after + points[step + 1].after) / 2;
        if after == points[step].after || stopwatch.elapsed() >= TIME_MAX {
            break;
        }
        let point = sample_point(scenario, failed, after, runs, watchdog, &stopwatch)?;
        points.insert(step + 1, point);
    }
    Ok(points)
}

/// Returns the index of the point after which the probability rises most, or `None` if it
/// never rises.
#[must_use]
pub fn steepest(points: &[CurvePoint]) -> Option<usize> {
    let rise = |step: &usize| points[step + 1].probability() - points[*step].probability();
    let steps = 0..points.len().saturating_sub(1);
    let steepest = steps.max_by(|left, right| rise(left).total_cmp(&rise(right)))?;
    (rise(&steepest) > 0.0).then_some(steepest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steepest_step_is_the_largest_rise() {
        let points = |failed: &[u32]| -> Vec<CurvePoint> {
            let point = |(second, failed): (u64, &u32)| CurvePoint {
                after: Duration::from_secs(second),
                runs: 10,
                failed: *failed,
            };
            (0..).zip(failed).map(point).collect()
        };
        assert_eq!(steepest(&points(&[1, 2, 9, 10])), Some(1));
        assert_eq!(steepest(&points(&[5, 5, 5])), None);
        assert_eq!(steepest(&points(&[5])), None);
    }
}
