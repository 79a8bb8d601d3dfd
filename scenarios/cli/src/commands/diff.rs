//! `steadfast diff`: finds the first difference between two runs.

use std::path::Path;

use clap::Args;
use steadfast_sim::__private::parting;
use steadfast_sim::Outcome;
use steadfast_sim::explain::nearest_passing;
use steadfast_sim::sweep::{Keep, PlannedRun, Watchdog};

use crate::catalogue::Catalogue;
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::options::WatchdogArguments;
use crate::output::{Output, describe_outcome};
use crate::target::{Target, read_trace, recorded_run, require_trace, run_once};

#[derive(Debug, Args)]
pub(crate) struct DiffArguments {
    /// A scenario (with --seed), or a capsule, plan or trace file.
    #[arg(value_name = "SCENARIO|FILE")]
    left: String,
    /// File to compare with. If it is omitted and at most one seed is given, the failing
    /// run is compared with the most similar passing run: one with a fault or operation
    /// removed, or with different random decisions after some point in time.
    #[arg(value_name = "FILE")]
    right: Option<String>,
    /// Seed of the scenario. Pass it twice to compare two seeds.
    #[arg(long = "seed", value_name = "N")]
    seeds: Vec<u64>,
    /// Omit the note about a capsule of another build.
    #[arg(long)]
    any_build: bool,
    #[command(flatten)]
    watchdog: WatchdogArguments,
}

/// A run and its display name.
struct Side {
    name: String,
    planned: PlannedRun,
}

pub(super) fn diff(
    arguments: &DiffArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let resolve =
        |name: &str, seed: Option<u64>| Target::resolve(catalogue, name, seed, arguments.any_build);
    let watchdog = arguments.watchdog.build();
    let first = resolve(&arguments.left, arguments.seeds.first().copied())?;
    let second = match (&arguments.right, arguments.seeds.as_slice()) {
        (Some(right), [] | [_]) => Some(resolve(right, None)?),
        (None, [_, second]) => Some(resolve(&arguments.left, Some(*second))?),
        (None, [] | [_]) => None,
        (Some(_), [_, _, ..]) | (None, [_, _, _, ..]) => {
            return Err(CommandError::usage(
                "diff compares two runs, but more were given",
                "pass a scenario with two seeds, a scenario with one seed and a file, or two files",
            ));
        }
    };
    let left = load_side(&arguments.left, &first, watchdog)?;
    let right = match &second {
        Some(target) => load_side(
            arguments.right.as_ref().unwrap_or(&arguments.left),
            target,
            watchdog,
        )?,
        None => nearest(&first, &left, watchdog, output)?,
    };
    Ok(write_difference(&left, &right, output))
}

/// Runs the target, or reads it if it is a trace file.
fn load_side(name: &str, target: &Target, watchdog: Watchdog) -> Result<Side, CommandError> {
    let planned = match target.source() {
        Some((scenario, source)) => run_once(scenario, source, Keep::Trace, watchdog)?,
        None => recorded_run(read_trace(Path::new(name))?),
    };
    require_trace(&planned)?;
    let name = match target {
        Target::Seed { seed, .. } => format!("{name} seed {seed}"),
        Target::Stored { .. } | Target::TraceFile => name.to_owned(),
    };
    Ok(Side { name, planned })
}

/// Finds the passing run that is most similar to a failed run.
fn nearest(
    target: &Target,
    failed: &Side,
    watchdog: Watchdog,
    output: &mut Output,
) -> Result<Side, CommandError> {
    let outcome = &failed.planned.run.report.outcome;
    if *outcome == Outcome::Passed {
        return Err(CommandError::usage(
            format!("{} passes, and no second run was given", failed.name),
            "pass a failing run, or add a second run with another --seed or a file",
        ));
    }
    let Some((scenario, _)) = target.source() else {
        return Err(CommandError::usage(
            format!("{} is a trace file, which cannot be run", failed.name),
            "pass a second file, or the scenario and seed from its first line",
        ));
    };
    let found = nearest_passing(scenario, &failed.planned, watchdog)
        .map_err(|error| CommandError::internal("cannot execute a run", &error))?;
    let Some(found) = found else {
        return Err(CommandError::usage(
            format!(
                "{} still fails with any single fault or operation removed, and when reseeded",
                failed.name
            ),
            "no similar passing run was found: pass a run to compare with, such as another --seed",
        ));
    };
    output.line(format!("{}: {}", failed.name, describe_outcome(outcome)));
    output.line(format!(
        "it passes {} (the most similar of {} runs)",
        found.change, found.runs
    ));
    Ok(Side {
        name: "passing run".to_owned(),
        planned: found.planned,
    })
}

fn write_difference(left: &Side, right: &Side, output: &mut Output) -> ExitCode {
    let trace = &left.planned.run.trace;
    let Some(parting) = parting(trace, &right.planned.run.trace) else {
        output.line(format!("no difference in {} records", trace.len()));
        return ExitCode::Passed;
    };
    output.line(format!("the first difference is record {}", parting.index));
    let mut write_part = |name: &str, lines: &[String]| {
        output.line(format!("{name}:"));
        if lines.is_empty() {
            output.line("  the end of the trace");
        }
        for line in lines {
            output.line(format!("  {line}"));
        }
    };
    if !parting.both.is_empty() {
        write_part("common prefix", &parting.both);
    }
    write_part(&left.name, &parting.left);
    write_part(&right.name, &parting.right);
    ExitCode::Violated
}
