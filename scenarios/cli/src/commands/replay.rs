//! `steadfast replay`: repeats a run and checks that the result is identical.

use std::io::BufReader;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use clap::Args;
use steadfast_sim::__private::{
    CurvePoint, Doubt, LostRun, PROCESS_GAPS, PassedRuns, Replayed, StoredRun, chance_after,
    checks_tasks, curve, examine, is_census, replay_stored, steepest, story_between, try_compare,
    try_digest,
};
use steadfast_sim::report::FailureReport;
use steadfast_sim::sweep::{Keep, PlannedRun, Watchdog, compare_with_capsule, run_isolated};
use steadfast_sim::trace::file;
use steadfast_sim::{Build, Capsule, CapsuleOrigin, Outcome, Run, RunReport, Scenario, StallBound};

use crate::capsules::{capsule_error, current_build, open_folder};
use crate::catalogue::Catalogue;
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::options::{WatchdogArguments, parse_timestamp};
use crate::output::{Output, describe_outcome, note};
use crate::shell::{capsule_command, further_commands, program, shell_quote};
use crate::target::{Replay, Target, annotate, recorded_run, require_trace, run_once};
use crate::test_file;

#[derive(Debug, Args)]
pub(crate) struct ReplayArguments {
    /// A scenario (with --seed), or a capsule or plan file.
    #[arg(value_name = "SCENARIO|CAPSULE")]
    target: String,
    /// Seed of the scenario.
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Omit the note about a capsule of another build, and the comparison with a capsule's
    /// recorded result.
    #[arg(long, conflicts_with = "seed")]
    any_build: bool,
    /// Repeat a failing run with the scheduler, network and disks reseeded after this
    /// simulated time, and count how often it still fails. Without a value, try about ten
    /// points in time to find when the failure became inevitable.
    #[arg(long, value_name = "TIME", num_args = 0..=1, value_parser = parse_timestamp)]
    #[expect(clippy::option_option, reason = "the value of the option is optional")]
    reseed_after: Option<Option<Duration>>,
    /// Number of runs per point in time.
    #[arg(long, value_name = "N", default_value_t = 20, requires = "reseed_after", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    runs: u32,
    #[command(flatten)]
    watchdog: WatchdogArguments,
}

pub(super) fn replay(
    arguments: &ReplayArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let target = Target::resolve(
        catalogue,
        &arguments.target,
        arguments.seed,
        arguments.any_build,
    )?;
    if let Some(after) = arguments.reseed_after {
        return reseed(arguments, &target, after, output);
    }
    let (scenario, source) = target.runnable(&arguments.target)?;
    let watchdog = arguments.watchdog.build();
    let (mut first, mut difference) = run_twice(arguments, || {
        run_once(scenario, source, Keep::Trace, watchdog)
    })?;
    // An aborted run has no digest to compare, and its outcome already gives the reason.
    let has_digest = first.run.report.known_digest().is_some();
    if let Target::Stored {
        stored,
        is_same_build,
        ..
    } = &target
        && let Some(capsule) = &stored.capsule
        && has_digest
    {
        if is_of_timeout(capsule) {
            output.line(TIMEOUT_NOTE);
        } else if let Some(diverged) = compare_with_capsule(capsule, &first) {
            if test_file::is_test_file(scenario.name()) && !arguments.any_build {
                note_changes(stored, output);
            }
            difference = difference.or(is_same_build.then_some(diverged));
        }
    }
    if let Some(stored) = target
        .stored()
        .filter(|_| has_digest && difference.is_none())
        && let Some(code) = confirm_pass(scenario, stored, &mut first, watchdog, output)?
    {
        return Ok(code);
    }
    if difference.is_none()
        && let Some(code) = examine_pass(scenario, &first, arguments.seed, watchdog, output)?
    {
        return Ok(code);
    }
    let has_failed =
        has_digest && difference.is_none() && first.run.report.outcome != Outcome::Passed;
    let annotated = has_failed
        .then(|| annotate(scenario, &first, watchdog))
        .transpose()?;
    let failed = target
        .stored()
        .filter(|_| first.run.report.outcome != Outcome::Passed);
    let remark = failed.and_then(|stored| stored.mismatch_with(scenario));
    Ok(write_result(
        arguments,
        &mut first,
        annotated.as_ref(),
        difference,
        remark,
        output,
    ))
}

fn note_changes(stored: &StoredRun, output: &mut Output) {
    output.line("note: the run differs from the capsule's, as it does after a change to the test file, its programs or their paths");
    if let Some(files) = stored.changed_files() {
        output.line(format!("note: {files}"));
    }
}

/// Returns a run, and its difference from a repetition.
fn run_twice(
    arguments: &ReplayArguments,
    run: impl Fn() -> Result<PlannedRun, CommandError>,
) -> Result<(PlannedRun, Option<Outcome>), CommandError> {
    let first = run()?;
    let second = match try_digest(&first.run.report) {
        Ok(_) => run_in_new_process(&first, arguments)?,
        // A repetition would take as long, and prove nothing.
        Err(LostRun::TimedOut) => return Ok((first, None)),
        Err(LostRun::Crashed | LostRun::Empty) => run()?,
    };
    Ok(match try_compare(&first, &second) {
        Ok(difference) => (first, difference),
        // The second run has no trace, so it is the result even if the first has passed.
        Err(_) => (second, None),
    })
}

/// Checks a stored run that seems to pass, as a test does. Returns an exit code if it has reported
/// another result than that of `first`.
fn confirm_pass(
    scenario: &dyn Scenario,
    stored: &StoredRun,
    first: &mut PlannedRun,
    watchdog: Watchdog,
    output: &mut Output,
) -> Result<Option<ExitCode>, CommandError> {
    // A capsule whose duration was cut by shrinking can stall with a correct program.
    let may_be_fixed = matches!(
        first.run.report.outcome,
        Outcome::Passed | Outcome::Stalled { .. }
    );
    if !may_be_fixed {
        return Ok(None);
    }
    let replayed = replay_stored(scenario, stored, watchdog)
        .map_err(|error| CommandError::internal("cannot execute a run", &error))?;
    match replayed {
        Replayed::Passed { note, doubts, .. } => {
            if let Some(note) = note {
                output.line(format!("note: {note}"));
            }
            if !doubts.is_empty() {
                return Ok(Some(report_doubts(&doubts, output)));
            }
            first.run.report.outcome = Outcome::Passed;
        }
        Replayed::Unreached(text) => {
            output.line(text);
            return Ok(Some(ExitCode::Unknown));
        }
        Replayed::Failed {
            planned,
            mut remarks,
        } => {
            if planned.plan == first.plan {
                if first.run.report.outcome != Outcome::Passed {
                    return Ok(None);
                }
                remarks.push("the same plan has also passed, so the run is not repeatable".into());
            }
            return report_neighbour(scenario, stored, &planned, &remarks, watchdog, output)
                .map(Some);
        }
    }
    Ok(None)
}

/// Prints the doubts about a run that has not failed, and returns their exit code.
fn report_doubts(doubts: &[Doubt], output: &mut Output) -> ExitCode {
    for doubt in doubts {
        output.line(format!("inconclusive: {doubt}"));
    }
    ExitCode::Unknown
}

/// Prints the findings of a test file's passing run, and counts the leaks of its `seed`. Returns an
/// exit code unless the run stands as a pass.
fn examine_pass(
    scenario: &dyn Scenario,
    planned: &PlannedRun,
    seed: Option<u64>,
    watchdog: Watchdog,
    output: &mut Output,
) -> Result<Option<ExitCode>, CommandError> {
    if planned.run.report.outcome != Outcome::Passed || !test_file::is_test_file(scenario.name()) {
        return Ok(None);
    }
    let seed = seed.or(is_census(&planned.plan).then_some(planned.plan.seed));
    let seed = seed.filter(|_| checks_tasks(scenario));
    let passed = seed.map(|first| PassedRuns {
        first,
        digest: None,
        resumed: &[],
        counts_leaks: true,
    });
    let examined = examine(scenario, passed, watchdog, &|| false).map_err(|error| {
        CommandError::internal("cannot count the leaks", &std::io::Error::other(error))
    })?;
    for text in examined.notes.iter().filter(|text| *text != PROCESS_GAPS) {
        note(text);
    }
    if seed.is_none() {
        note("not checked: leaks, which the command `test` counts");
    }
    let Some(planned) = &examined.failure else {
        let doubts = &examined.doubts;
        return Ok((!doubts.is_empty()).then(|| report_doubts(doubts, output)));
    };
    let report = FailureReport {
        planned,
        capsule: None,
        trace: None,
        command: "the same command",
    };
    output.line(Replay::report(None, report, &[]));
    Ok(Some(ExitCode::of_run(planned)))
}

/// Reports a failing run near the stored one, with a capsule of its own for the other commands.
fn report_neighbour(
    scenario: &dyn Scenario,
    stored: &StoredRun,
    planned: &PlannedRun,
    remarks: &[String],
    watchdog: Watchdog,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let capsule = Capsule::new(current_build()?, planned.plan.clone(), &planned.run);
    let original = stored.original().unwrap_or(&stored.plan).clone();
    let origin = CapsuleOrigin::new(scenario, original, planned, watchdog);
    let written = open_folder(Path::new("capsules")).and_then(|folder| {
        folder
            .write_shrunk(&capsule, &origin)
            .map_err(|error| capsule_error(&error))
    });
    // The failure is reported even if the directory is read-only.
    let path = written.inspect_err(CommandError::print).ok();
    let command = path.as_ref().map_or_else(
        || "the same command".to_owned(),
        |path| capsule_command("replay", path),
    );
    let report = FailureReport {
        planned,
        capsule: path.as_deref(),
        trace: None,
        command: &command,
    };
    let replay = annotate(scenario, planned, watchdog)?;
    output.line(Replay::report(Some(&replay), report, remarks));
    Ok(ExitCode::of_run(planned))
}

const TIMEOUT_NOTE: &str = "note: the watchdog killed the capsule's run, but this one has ended in \
                            time: that run was probably only slow, and needs a higher `--watchdog`";

/// Returns `true` if the watchdog has killed the capsule's run. Any other stall has a digest.
fn is_of_timeout(capsule: &Capsule) -> bool {
    capsule.digest.is_none() && capsule.outcome == "stalled"
}

/// Repeats the run in a newly executed process, which shares no state with this one, not
/// even its address space layout.
fn run_in_new_process(
    first: &PlannedRun,
    arguments: &ReplayArguments,
) -> Result<PlannedRun, CommandError> {
    let failed = |error: &dyn std::error::Error| {
        CommandError::internal("cannot run the second process", error)
    };
    let mut command = Command::new(Build::executable_file().map_err(|error| failed(&error))?);
    command.arg("trace").args(target_arguments(arguments));
    command.args(["--format", "json"]);
    let mut process = command
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .map_err(|error| failed(&error))?;
    let trace = process
        .stdout
        .take()
        .map(|stdout| file::read(BufReader::new(stdout)));
    let status = process.wait().map_err(|error| failed(&error))?;
    let plan = first.plan.clone();
    if let Some(Ok(trace)) = trace {
        let run = recorded_run(trace).run;
        return Ok(PlannedRun { plan, run });
    }
    let text = format!("the second process produced no trace ({status})");
    let has_code = |lost| status.code() == Some(ExitCode::of_lost(lost).number().into());
    let outcome = if has_code(LostRun::TimedOut) {
        let (bound, live) = (StallBound::WallClock, Vec::new());
        Outcome::Stalled { bound, live }
    } else if has_code(LostRun::Crashed) {
        Outcome::Panicked { text, place: None }
    } else {
        // For example, it was killed from outside, which is no evidence of nondeterminism.
        return Err(failed(&std::io::Error::other(text)));
    };
    let run = Run {
        report: RunReport::lost(outcome),
        trace: Vec::new(),
        prefix_digests: Vec::new(),
    };
    Ok(PlannedRun { plan, run })
}

/// Returns the arguments that select the same target with the same options.
fn target_arguments(arguments: &ReplayArguments) -> Vec<String> {
    let mut words = vec![arguments.target.clone()];
    if let Some(seed) = arguments.seed {
        words.extend(["--seed".to_owned(), seed.to_string()]);
    }
    if arguments.any_build {
        words.push("--any-build".to_owned());
    }
    words.extend(arguments.watchdog.words());
    words
}

/// Returns [`target_arguments`], quoted for a shell.
fn quoted_target(arguments: &ReplayArguments) -> String {
    let words = target_arguments(arguments).into_iter();
    words
        .map(|word| shell_quote(&word))
        .collect::<Vec<_>>()
        .join(" ")
}

fn write_result(
    arguments: &ReplayArguments,
    first: &mut PlannedRun,
    annotated: Option<&Replay>,
    difference: Option<Outcome>,
    remark: Option<String>,
    output: &mut Output,
) -> ExitCode {
    let is_same = difference.is_none();
    if let Some(diverged) = difference {
        first.run.report.outcome = diverged;
    }
    let report = &first.run.report;
    let program = program();
    let target = quoted_target(arguments);
    let command = format!("{program} replay {target}");
    let trace = format!("{program} trace {target} --numbers");
    if is_same {
        output.line(match try_digest(report) {
            Ok(digest) => format!(
                "same digest in two processes: {digest}, {} records",
                report.records
            ),
            Err(lost) => format!("the run has no digest to compare: {lost}"),
        });
    }
    if report.outcome == Outcome::Passed {
        output.line(format!(
            "{} seed {}: passed",
            first.plan.scenario, first.plan.seed
        ));
    } else {
        let report = FailureReport {
            planned: first,
            capsule: None,
            trace: Some(&trace),
            command: &command,
        };
        let plan = &first.plan;
        let stem = format!("{}-{}", test_file::stem(&plan.scenario), plan.seed);

        let mut more = Vec::from_iter(remark);
        // The other commands need a trace.
        if first.run.report.known_digest().is_some() {
            more.push(format!("shrink: {program} shrink {target}"));
            more.extend(further_commands(&target, &stem));
        }
        output.line(Replay::report(annotated, report, &more));
    }
    ExitCode::of_run(first)
}

/// Maximum number of events shown from the interval in which the failure became likely.
const EVENTS_MAX: usize = 12;

/// Width of the bar for a probability of 1.
const BAR_WIDTH: usize = 20;

/// Repeats a failed run, reseeding it at time `after`, or at several times if `after` is
/// `None`.
fn reseed(
    arguments: &ReplayArguments,
    target: &Target,
    after: Option<Duration>,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let (scenario, source) = target.runnable(&arguments.target)?;
    let watchdog = arguments.watchdog.build();
    let failed = |error| CommandError::internal("cannot execute a run", &error);
    let first = run_isolated(scenario, source, Keep::Trace, watchdog).map_err(failed)?;
    require_trace(&first)?;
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
        describe_outcome(&report.outcome)
    ));
    output.line("runs that fail the same way when reseeded at each time:");
    let runs = arguments.runs;
    if let Some(after) = after {
        let point = chance_after(scenario, &first, after, runs, watchdog).map_err(failed)?;
        output.line(format_point(&point));
        return Ok(ExitCode::Passed);
    }
    let points = curve(scenario, &first, runs, watchdog).map_err(failed)?;
    for point in &points {
        output.line(format_point(point));
    }
    let Some(step) = steepest(&points) else {
        output.line(
            "the failure is equally likely from the start: examine the plan, not a point in time",
        );
        return Ok(ExitCode::Passed);
    };
    let from = points[step].after;
    let to = points[step + 1].after;
    output.line(format!(
        "the failure probability rises most between +{from:?} and +{to:?}:"
    ));
    let nanoseconds = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
    let from = nanoseconds(from);
    let to = nanoseconds(to);
    for event in story_between(&first.run.trace, from, to, EVENTS_MAX) {
        output.line(format!("  {event}"));
    }
    Ok(ExitCode::Passed)
}

fn format_point(point: &CurvePoint) -> String {
    let filled = "#".repeat((point.probability() * BAR_WIDTH as f64).round() as usize);
    format!(
        "  +{:<14} {filled:.<BAR_WIDTH$} {:>3} of {}",
        format!("{:?}", point.after),
        point.failed,
        point.runs
    )
}
