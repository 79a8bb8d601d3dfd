//! The report and the files produced for a failed run.

use std::io::{self, Write};
use std::time::Duration;

use super::failure_directory::FailureDirectory;
use super::test_id::{TestId, sanitize};
use crate::isolation::{Monitor, Separation};
use crate::plan::Plan;
use crate::record::{Build, InstalledFiles};
use crate::report::FailureReport;
use crate::run::Scenario;
use crate::search::capsule::{Capsule, CapsuleOrigin};
use crate::shrink::{ShrinkLimits, shrink};
use crate::sweep::{Keep, PlannedRun, Source, Watchdog, run_isolated};
use crate::trace::render::{Options, Renderer};
use crate::view::html;

/// A failed run and the context of its test.
pub(super) struct Failure<'a> {
    pub(super) scenario: &'a dyn Scenario,
    pub(super) planned: PlannedRun,
    /// The original plan of a kept failure.
    pub(super) original: Option<&'a Plan>,
    pub(super) command: String,
    pub(super) id: &'a TestId,
    pub(super) monitor: &'a Monitor,
    /// Additional lines for the report.
    pub(super) remarks: Vec<String>,
    pub(super) shrink: Duration,
    pub(super) watchdog: Watchdog,
}

/// Shrinks the run, writes its files and returns the failure report. The last line is the
/// command that reproduces the failure.
pub(super) fn describe(failure: &Failure<'_>) -> String {
    let mut planned = failure.planned.clone();
    let mut remarks = failure.remarks.clone();
    let mut is_shrunk = false;
    // A property test does its own shrinking and fails many times in the process.
    if failure.watchdog.separation == Separation::Process {
        if !failure.shrink.is_zero() {
            let limits = ShrinkLimits::default().time(failure.shrink);
            match shrink(failure.scenario, &planned, limits, failure.watchdog) {
                Ok(shrunk) => {
                    let before = shrunk.before;
                    if before != shrunk.after && before.episodes + before.operations > 0 {
                        remarks.push(format!("shrunk: {shrunk}"));
                    } else if planned.plan.episodes != shrunk.planned.plan.episodes {
                        let text = "shrunk: the faults are earlier, shorter or simpler";
                        remarks.push(text.to_owned());
                    } else if !shrunk.finished && before.episodes + before.operations > 0 {
                        let limit = failure.shrink;
                        remarks.push(format!(
                            "not shrunk within {limit:?}: raise the limit with `.shrink(…)`"
                        ));
                    }
                    is_shrunk = planned.plan != shrunk.planned.plan;
                    planned = shrunk.planned;
                }
                Err(error) => remarks.push(format!("shrinking failed: {error}")),
            }
        }
        remarks.extend(write_files(failure, &planned));
    }
    let text = failure_text(&planned, &remarks, &failure.command);
    if is_shrunk {
        return text.replacen('\n', " (shrunk run)\n", 1);
    }
    text
}

/// Returns the failure report with `remarks` inserted before the command.
pub(super) fn failure_text(planned: &PlannedRun, remarks: &[String], command: &str) -> String {
    let report = FailureReport {
        planned,
        capsule: None,
        trace: None,
        command,
    };
    report.text_with(remarks)
}

/// Writes the capsule, trace and HTML page of a run, and returns report lines with their
/// paths.
fn write_files(failure: &Failure<'_>, planned: &PlannedRun) -> Vec<String> {
    let written = FailureDirectory::open(failure.id).and_then(|directory| {
        let build = Build::current()?;
        let capsule = Capsule::new(build, planned.plan.clone(), &planned.run)
            .with_model(failure.watchdog.model);
        // A run that was killed or crashed has no trace, and would take as long again.
        let traced = planned.run.report.known_digest().map(|_| {
            failure.monitor.forget_installed_files();
            let source = Source::Plan(&planned.plan);
            let watchdog = failure.watchdog.silent();
            run_isolated(failure.scenario, source, Keep::Trace, watchdog)
        });
        let run = traced.as_ref().and_then(|traced| traced.as_ref().ok());
        let original = failure.original.unwrap_or(&failure.planned.plan);
        let mut origin = CapsuleOrigin::of_run(original.clone(), &run.unwrap_or(planned).run);
        origin.installed_files = InstalledFiles::read(failure.monitor.installed_files());
        let stem = format!("{}-{}", sanitize(&planned.plan.scenario), planned.plan.seed);
        let files = directory.files(&stem, &capsule.to_text_with(Some(&origin)))?;
        let mut lines = vec![format!("capsule: {}", files.capsule().display())];
        if let Some(Err(error)) = &traced {
            lines.push(format!("cannot capture the full trace: {error}"));
        }
        if let Some(traced) = run.filter(|traced| !traced.run.trace.is_empty()) {
            let path = files.write("txt", |out| write_trace(out, traced))?;
            lines.push(format!("full trace: {}", path.display()));
            let outcome = &traced.run.report.outcome;
            let page = files.write("html", |out| {
                html(out, &traced.plan, &traced.run.trace, outcome)
            });
            lines.push(match page {
                Ok(path) => format!("HTML page: {}", path.display()),
                Err(error) => format!("cannot write the HTML page: {error}"),
            });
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

/// Writes one line per record, prefixed with its index.
fn write_trace(out: &mut dyn Write, planned: &PlannedRun) -> io::Result<()> {
    let mut renderer = Renderer::new(Options::FULL);
    for record in &planned.run.trace {
        if let Some(line) = renderer.line(record) {
            writeln!(out, "{:>7} {line}", record.index)?;
        }
    }
    writeln!(out, "{}", planned.run.report.outcome.key())
}
