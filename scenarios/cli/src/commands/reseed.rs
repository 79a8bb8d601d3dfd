//! `steadfast replay --reseed-after`: finds when a failure became inevitable.

use std::time::Duration;

use steadfast_sim::Outcome;
use steadfast_sim::explain::{CurvePoint, chance_after, curve, steepest, story_between};
use steadfast_sim::sweep::{Keep, Watchdog, run_isolated};

use super::target::{Target, source};
use crate::cli::{CommandError, Output, ReplayArguments};
use crate::exit_code::ExitCode;

/// Maximum number of events shown from the interval in which the failure became likely.
const EVENTS_MAX: usize = 12;

/// Width of the bar for a probability of 1.
const BAR_WIDTH: f64 = 20.0;

/// Repeats a failed run, reseeding it at time `after`, or at several times if `after` is
/// `None`.
pub(super) fn reseed(
    arguments: &ReplayArguments,
    target: &Target,
    after: Option<Duration>,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let Some((scenario, source)) = source(target) else {
        return Err(CommandError::usage(
            format!("{} is a trace file, which cannot be run", arguments.target),
            "pass the scenario and seed from its first line",
        ));
    };
    let watchdog = Watchdog::new(arguments.watchdog.limit()).with_model(target.model());
    let failed = |error| CommandError::internal("cannot execute a run", &error);
    let first = run_isolated(scenario, source, Keep::Trace, watchdog).map_err(failed)?;
    let report = &first.run.report;
    if report.outcome == Outcome::Passed {
        return Err(CommandError::usage(
            format!("{} seed {} passes", first.plan.scenario, first.plan.seed),
            "pass a failing run",
        ));
    }
    output.line(format!(
        "{} seed {}: {}",
        first.plan.scenario,
        first.plan.seed,
        report.outcome.key()
    ))?;
    output.line("runs that fail the same way when reseeded at each time:")?;
    let runs = arguments.runs;
    if let Some(after) = after {
        let point = chance_after(scenario, &first, after, runs, watchdog).map_err(failed)?;
        output.line(format_point(&point))?;
        return Ok(ExitCode::Passed);
    }
    let points = curve(scenario, &first, runs, watchdog).map_err(failed)?;
    for point in &points {
        output.line(format_point(point))?;
    }
    let Some(step) = steepest(&points) else {
        output.line(
            "the failure is equally likely from the start: examine the plan, not a point in time",
        )?;
        return Ok(ExitCode::Passed);
    };
    let (from, to) = (points[step].after, points[step + 1].after);
    output.line(format!(
        "the failure probability rises most between +{from:?} and +{to:?}:"
    ))?;
    let nanoseconds = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
    let (from, to) = (nanoseconds(from), nanoseconds(to));
    for event in story_between(&first.run.trace, from, to, EVENTS_MAX) {
        output.line(format!("  {event}"))?;
    }
    Ok(ExitCode::Passed)
}

fn format_point(point: &CurvePoint) -> String {
    let width = (point.probability() * BAR_WIDTH).round();
    let bar: String = (0..20)
        .map(|column| if f64::from(column) < width { '#' } else { '.' })
        .collect();
    format!(
        "  +{:<14} {bar} {:>3} of {}",
        format!("{:?}", point.after),
        point.failed,
        point.runs
    )
}
