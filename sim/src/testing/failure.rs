//! The report and the files produced for a failed run.

use std::time::Duration;

use super::failure_directory::{FailureDirectory, FailureFiles};
use super::test_id::{TestId, sanitize};
use crate::record::{Build, StallBound};
use crate::report::{FailureReport, headline};
use crate::run::Scenario;
use crate::run::isolation::{Monitor, Separation, notify};
use crate::search::AnnotatedRun;
use crate::search::capsule::{Capsule, CapsuleOrigin, StoredRun};
use crate::shrink::{ShrinkLimits, shrink};
use crate::sweep::{PlannedRun, Watchdog};

/// A failed run and the context of its test.
pub(super) struct Failure<'a> {
    pub(super) scenario: &'a dyn Scenario,
    pub(super) planned: PlannedRun,
    /// The kept failure that has occurred again.
    pub(super) stored: Option<&'a StoredRun>,
    pub(super) command: String,
    pub(super) id: &'a TestId,
    pub(super) monitor: &'a Monitor,
    /// Additional lines for the report.
    pub(super) remarks: Vec<String>,
    pub(super) shrink: Option<Duration>,
    pub(super) watchdog: Watchdog,
}

/// Returns `true` for a `#[tokio::test]`, whose source has no place for an option or a capsule.
fn is_existing_test(scenario: &dyn Scenario) -> bool {
    let policy = scenario.policy();
    policy.is_some_and(|policy| policy.is_of_existing_test())
}

/// Returns the options that help if a phase of a run has not finished in time.
pub(super) fn stall_remedy(scenario: &dyn Scenario, planned: &PlannedRun) -> Option<String> {
    let outcome = &planned.run.report.outcome;
    let remedy = if is_existing_test(scenario) {
        return None;
    } else if outcome.is_stalled_on(StallBound::Safety) {
        "if the workload needs longer, set `.duration(…)`; if it need not finish, use `.endless()`"
    } else if outcome.is_stalled_on(StallBound::Liveness) {
        "`settle` counts towards that time; if it needs longer, set \
         `.plan(|plan| plan.limits.liveness = …)`"
    } else {
        return None;
    };
    Some(remedy.to_owned())
}

/// Shrinks the run, writes its files and returns the failure report. The last line is the
/// command that reproduces the failure.
pub(super) fn describe(failure: &Failure<'_>) -> String {
    let mut planned = failure.planned.clone();
    let mut remarks = failure.remarks.clone();
    remarks.extend(stall_remedy(failure.scenario, &planned));
    // A property test does its own shrinking and fails many times in the process.
    if failure.watchdog.separation == Separation::Thread {
        return failure_text(&planned, None, &remarks, &failure.command);
    }
    notify(&headline(&planned));
    if failure.shrink != Some(Duration::ZERO) {
        remarks.extend(shrink_run(failure, &mut planned));
    }
    // The report must have only the files and hints of the replay, not those of the earlier runs.
    failure.scenario.take_read_files();
    failure.monitor.hints.take();
    let replay = AnnotatedRun::replay(failure.scenario, &planned, failure.watchdog);
    if let Err(error) = &replay {
        remarks.push(format!("cannot capture the full trace: {error}"));
    }
    remarks.extend(failure.monitor.hints.take());
    let replay = replay.as_ref().ok();
    remarks.extend(write_files(failure, &planned, replay));
    let text = failure_text(&planned, replay, &remarks, &failure.command);
    if planned.plan != failure.planned.plan {
        return text.replacen('\n', " (shrunk run)\n", 1);
    }
    text
}

/// Replaces a run with a smaller one, and returns a line for the report.
fn shrink_run(failure: &Failure<'_>, planned: &mut PlannedRun) -> Option<String> {
    let limits = match failure.shrink {
        Some(limit) => ShrinkLimits::default().time(limit),
        None => ShrinkLimits::default(),
    };
    let plan = &planned.plan;
    let limits = limits.with_progress(format!("{} seed {}", plan.scenario, plan.seed));
    let shrunk = match shrink(failure.scenario, planned, limits, failure.watchdog) {
        Ok(shrunk) => shrunk,
        Err(error) => return Some(format!("shrinking failed: {error}")),
    };
    let has_inputs = shrunk.before.episodes + shrunk.before.operations > 0;
    let remark = if has_inputs && shrunk.before != shrunk.after {
        Some(format!("shrunk: {shrunk}"))
    } else if has_inputs && !shrunk.finished {
        let limit = match failure.shrink {
            Some(time) => format!("{time:?}"),
            None => format!("{} runs", shrunk.runs),
        };
        Some(format!(
            "the faults were not shrunk within {limit}: raise the limit with `.shrink(…)`"
        ))
    } else {
        None
    };
    *planned = shrunk.planned;
    remark
}

/// Returns the failure report with `remarks` inserted before the command.
pub(super) fn failure_text(
    planned: &PlannedRun,
    replay: Option<&AnnotatedRun>,
    remarks: &[String],
    command: &str,
) -> String {
    let report = FailureReport {
        planned,
        capsule: None,
        trace: None,
        command,
    };
    match replay {
        Some(replay) => replay.report(report, remarks),
        None => report.text_with(remarks),
    }
}

/// Writes the capsule of a run and the files of its replay, and returns report lines with their paths.
fn write_files(
    failure: &Failure<'_>,
    planned: &PlannedRun,
    replay: Option<&AnnotatedRun>,
) -> Vec<String> {
    let written = FailureDirectory::open(failure.id).and_then(|directory| {
        let build = Build::current()?;
        let capsule = Capsule::new(build, planned.plan.clone(), &planned.run);
        let traced = replay.map_or(planned, |replay| &replay.planned);
        let original = failure
            .stored
            .and_then(StoredRun::original)
            .unwrap_or(&failure.planned.plan);
        let mut origin = CapsuleOrigin::of_run(failure.scenario, original.clone(), traced);
        if let Some(earlier) = failure.stored.and_then(|stored| stored.origin.as_ref()) {
            origin.nearby = earlier.nearby.or(origin.nearby);
            origin.shrunk = earlier.shrunk;
        }
        if failure.shrink != Some(Duration::ZERO) {
            origin.measure_rate(failure.scenario, planned, failure.watchdog);
        }
        let stem = format!("{}-{}", sanitize(&planned.plan.scenario), planned.plan.seed);
        let files = directory.files(&stem, &capsule.to_text_with(Some(&origin)))?;
        let mut lines = vec![format!("capsule: {}", files.capsule().display())];
        if let Some(replay) = replay {
            lines.extend(write_replay(&files, replay));
        }
        if is_existing_test(failure.scenario) {
            return Ok(lines);
        }
        lines.push(format!(
            "to keep it as a test: cp {} {}/ and `.replay(include_str!(\"{}\"))`",
            files.capsule().display(),
            failure.id.source_directory(),
            files.capsule_name()
        ));
        Ok(lines)
    });
    written.unwrap_or_else(|error| vec![format!("no files were written: {error}")])
}

/// Writes the trace, the HTML page and the logs, and returns report lines with their paths.
fn write_replay(files: &FailureFiles, replay: &AnnotatedRun) -> Vec<String> {
    let timeline = replay.timeline();
    let mut written = Vec::new();
    if !timeline.records.is_empty() {
        let trace = files.write("txt", |out| {
            timeline.write(out)?;
            writeln!(out, "{}", replay.planned.run.report.outcome.key())
        });
        written.push(("full trace", trace));
        written.push(("HTML page", files.write("html", |out| replay.html(out))));
    }
    let names = Vec::from_iter(timeline.log_names());
    if !names.is_empty() {
        written.push((
            "logs",
            files.write_logs(&names, |name, out| timeline.write_log(name, out)),
        ));
    }
    let lines = written.into_iter().map(|(name, result)| match result {
        Ok(path) => format!("{name}: {}", path.display()),
        Err(error) => format!("cannot write the {name}: {error}"),
    });
    lines.collect()
}
