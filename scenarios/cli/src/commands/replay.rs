//! `steadfast replay`: repeats a run and checks that the result is identical.

use std::io::BufReader;
use std::process::{Command, Stdio};

use steadfast_sim::report::FailureReport;
use steadfast_sim::sweep::{
    Keep, PlannedRun, Watchdog, compare, compare_with_capsule, run_isolated,
};
use steadfast_sim::trace::file;
use steadfast_sim::{Build, Outcome, Run, RunReport};

use super::reseed::reseed;
use super::target::{Target, source};
use crate::cli::{Catalogue, CommandError, Output, ReplayArguments, program, shell_quote};
use crate::exit_code::ExitCode;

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
    let Some((scenario, source)) = source(&target) else {
        return Err(CommandError::usage(
            format!(
                "{} is a trace file, which cannot be replayed",
                arguments.target
            ),
            "replay the scenario and seed from its first line",
        ));
    };
    let watchdog = Watchdog::new(arguments.watchdog.limit()).with_model(target.model());
    let run = || {
        run_isolated(scenario, source, Keep::Trace, watchdog)
            .map_err(|error| CommandError::internal("cannot execute the run", &error))
    };
    let mut first = run()?;
    let second = match first.run.report.known_digest() {
        Some(_) => run_in_new_process(&first, arguments)?,
        // Without a trace, only the outcomes can be compared.
        None => run()?,
    };
    let mut difference = compare(&first, &second);
    // An aborted run has no digest to compare, and its outcome already gives the reason.
    let has_digest = first.run.report.known_digest().is_some();
    if let (
        None,
        true,
        Target::Capsule {
            capsule,
            is_same_build,
            ..
        },
    ) = (&difference, has_digest, &target)
        && *is_same_build
    {
        difference = compare_with_capsule(capsule, &first);
    }
    write_result(arguments, &mut first, difference, output)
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
    let (report, records) = match trace {
        Some(Ok(trace)) => {
            let report = RunReport {
                digest: trace.footer.digest,
                records: trace.footer.records,
                ..RunReport::lost(trace.footer.outcome)
            };
            (report, trace.records)
        }
        Some(Err(_)) | None => {
            let lost = RunReport::lost(Outcome::Panicked {
                text: format!("the second process produced no trace ({status})"),
                place: None,
            });
            (lost, Vec::new())
        }
    };
    Ok(PlannedRun {
        plan: first.plan.clone(),
        run: Run {
            report,
            trace: records,
            prefix_digests: Vec::new(),
        },
    })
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
    if !arguments.watchdog.is_default() {
        let seconds = arguments.watchdog.limit().as_secs();
        words.extend(["--watchdog".to_owned(), seconds.to_string()]);
    }
    words
}

/// Returns the shell command that runs subcommand `subcommand` on the same target.
fn command_for(subcommand: &str, arguments: &ReplayArguments) -> String {
    let words: Vec<_> = target_arguments(arguments)
        .iter()
        .map(|word| shell_quote(word))
        .collect();
    format!("{} {subcommand} {}", program(), words.join(" "))
}

/// Returns report lines that suggest further commands for a failed run. `target` identifies
/// the run on the command line, and `stem` is the prefix of output file names.
pub(super) fn further_commands(target: &str, stem: &str) -> [String; 2] {
    let program = program();
    let page = shell_quote(&format!("{stem}.html"));
    [
        format!("view as HTML: {program} trace {target} --format html --output {page}"),
        format!("compare with a passing run: {program} diff {target}"),
    ]
}

fn write_result(
    arguments: &ReplayArguments,
    first: &mut PlannedRun,
    difference: Option<Outcome>,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let is_same = difference.is_none();
    if let Some(diverged) = difference {
        first.run.report.outcome = diverged;
    }
    let report = &first.run.report;
    let (command, trace) = (
        command_for("replay", arguments),
        command_for("trace", arguments),
    );
    let trace = format!("{trace} --numbers");
    if is_same {
        output.line(match report.known_digest() {
            Some(digest) => format!(
                "same digest in two processes: {digest}, {} records",
                report.records
            ),
            None => "same outcome in two processes, neither of which produced a trace".to_owned(),
        })?;
    }
    if report.outcome == Outcome::Passed {
        output.line(format!(
            "{} seed {}: passed",
            first.plan.scenario, first.plan.seed
        ))?;
    } else {
        let report = FailureReport {
            planned: first,
            capsule: None,
            trace: Some(&trace),
            command: &command,
        };
        let plan = &first.plan;
        let stem = format!("{}-{}", plan.scenario, plan.seed);
        let target: Vec<_> = target_arguments(arguments)
            .iter()
            .map(|word| shell_quote(word))
            .collect();
        let target = target.join(" ");
        let mut more = Vec::new();
        // The other commands need a trace.
        if first.run.report.known_digest().is_some() {
            more.push(format!("shrink: {} shrink {target}", program()));
            more.extend(further_commands(&target, &stem));
        }
        output.line(report.text_with(&more))?;
    }
    Ok(ExitCode::of(&report.outcome))
}
