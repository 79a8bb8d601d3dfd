//! `steadfast run --world real`: runs scenarios on local operating-system processes.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use steadfast_sim::__private::real::{
    Figures, Length, LengthError, Played, Resources, enter_network_namespace, play, run_node,
};
use steadfast_sim::report::FailureReport;
use steadfast_sim::sweep::PlannedRun;
use steadfast_sim::trace::file::{self, Footer, Header};
use steadfast_sim::{EpisodeReport, Outcome, Plan, Scenario};

use super::arguments::RunArguments;
use crate::capsules::current_build;
use crate::catalogue::{Catalogue, Entry};
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::interruption::Interruption;
use crate::options::Format;
use crate::output::Output;
use crate::output::table::{Table, pluralize, with_separators};
use crate::shell::{program, shell_quote};

/// Name of the subcommand that `run --world real` uses to start a node.
pub(crate) const NODE: &str = "real-node";

/// Default number of seeds per scenario. It is small because runs take real time.
const SEEDS_DEFAULT: u64 = 1;

/// The reported result of one run.
#[derive(Serialize)]
struct RealRun {
    scenario: String,
    seed: u64,
    nodes: u32,
    outcome: String,
    unknown: u64,
    faults: Faults,
    /// Path of the trace file, if the run failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    trace: Option<PathBuf>,
    #[serde(flatten)]
    figures: Figures,
}

/// Counts of a run's fault episodes.
#[derive(Serialize)]
struct Faults {
    planned: usize,
    effective: usize,
    /// Number of effective episodes, by fault name.
    kinds: BTreeMap<String, u64>,
}

#[derive(Serialize)]
struct Report {
    runs: Vec<RealRun>,
    /// The reason for each selected scenario that was skipped as simulation-only.
    #[serde(skip_serializing_if = "Vec::is_empty", rename = "not_played")]
    skipped: Vec<String>,
}

/// Runs this process as a single node.
pub(crate) fn node(catalogue: &Catalogue) -> Result<ExitCode, CommandError> {
    let find = |name: &str| {
        let found = catalogue.find(name, "the plan").ok();
        found.map(|entry| entry.scenario.clone())
    };
    run_node(find)
        .map(|()| ExitCode::Passed)
        .map_err(|error| CommandError::internal("cannot start the node", &error))
}

pub(super) fn run_real(
    arguments: &RunArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let scenarios = catalogue.select(&arguments.scenarios, "run", Entry::is_scenario)?;
    let seeds = arguments.seeds_or_first(SEEDS_DEFAULT);
    let length = Length {
        time: arguments.time,
        nodes: arguments.world.nodes,
    };
    let Selection { runnable, skipped } = runnable(arguments, scenarios, length)?;
    if arguments.world.namespace {
        enter_network_namespace().map_err(|error| {
            let problem = format!("cannot create a network namespace: {error}");
            CommandError::usage(problem, "omit --namespace, or see tests/README.md")
        })?;
    }
    let interruption = Interruption::install()?;
    let stop = interruption.flag();
    let mut runs = Vec::new();
    let mut worst = ExitCode::Passed;
    'seeds: for seed in seeds.range() {
        for scenario in &runnable {
            let plan = length
                .plan(&**scenario, seed)
                .map_err(|error| length_error(&error))?;
            let played = play(&**scenario, plan, &[NODE], &stop).map_err(|error| {
                CommandError::internal("cannot execute a run on real processes", &error)
            })?;
            let Some(Played { planned, figures }) = played else {
                worst = worst.max(ExitCode::Interrupted);
                break 'seeds;
            };
            worst = worst.max(ExitCode::of_run(&planned));
            runs.push(report_run(arguments, &planned, figures, output)?);
            let has_failed = planned.run.report.outcome != Outcome::Passed;
            if has_failed && arguments.fail_fast {
                break 'seeds;
            }
        }
    }
    let report = Report { runs, skipped };
    match arguments.format {
        Format::Json => output.json(&report, "the results")?,
        Format::Text => write_summary(&report, worst, output),
    }
    Ok(worst)
}

/// The requested scenarios, divided by whether they can run on real processes.
struct Selection {
    runnable: Vec<Arc<dyn Scenario>>,
    /// The reason for each of the others.
    skipped: Vec<String>,
}

/// Selects the scenarios that can run on real processes. Fails if one that was explicitly
/// named cannot.
fn runnable(
    arguments: &RunArguments,
    scenarios: Vec<Arc<dyn Scenario>>,
    length: Length,
) -> Result<Selection, CommandError> {
    let mut runnable = Vec::new();
    let mut skipped = Vec::new();
    for scenario in scenarios {
        match length.plan(&*scenario, 0) {
            Ok(_) => runnable.push(scenario),
            Err(error) if arguments.scenarios.is_empty() => skipped.push(error.to_string()),
            Err(error) => return Err(length_error(&error)),
        }
    }
    Ok(Selection { runnable, skipped })
}

fn length_error(error: &LengthError) -> CommandError {
    let hint = if matches!(error, LengthError::SimulatedOnly { .. }) {
        "omit --world real"
    } else {
        "omit --nodes, or choose a supported number"
    };
    CommandError::usage(error.to_string(), hint)
}

/// Reports a run immediately, and writes its trace if it failed.
fn report_run(
    arguments: &RunArguments,
    planned: &PlannedRun,
    figures: Figures,
    output: &mut Output,
) -> Result<RealRun, CommandError> {
    let report = &planned.run.report;
    let outcome = report.outcome.word().to_owned();
    let has_failed = report.outcome != Outcome::Passed;
    let trace = has_failed
        .then(|| write_trace(arguments.out(), planned))
        .transpose()?;
    if arguments.format == Format::Text {
        let plan = &planned.plan;
        let seconds = figures.time.as_secs_f64();
        output.line(format!(
            "{} seed {}: {outcome} after {seconds:.1} s",
            plan.scenario, plan.seed
        ));
        if let Some(trace) = &trace {
            let trace_command = format!(
                "{} trace {}",
                program(),
                shell_quote(&trace.to_string_lossy())
            );
            let report = FailureReport {
                planned,
                capsule: None,
                trace: Some(&trace_command),
                command: &rerun_command(arguments, plan),
            };
            output.line(format!("{report}\n"));
        }
        output.flush();
    }
    let effective = report.episodes.iter().filter(|episode| episode.effective);
    let mut kinds = BTreeMap::new();
    for EpisodeReport { fault, .. } in effective.clone() {
        *kinds.entry(fault.clone()).or_default() += 1;
    }
    Ok(RealRun {
        scenario: planned.plan.scenario.to_string(),
        seed: planned.plan.seed,
        nodes: planned.plan.topology.nodes,
        outcome,
        unknown: figures.operations.unknown(),
        faults: Faults {
            planned: report.episodes.len(),
            effective: effective.count(),
            kinds,
        },
        trace,
        figures,
    })
}

/// Returns the command that reruns a plan. The rerun is not deterministic.
fn rerun_command(arguments: &RunArguments, plan: &Plan) -> String {
    let mut command = format!(
        "{} run --world real {} --seeds {}",
        program(),
        plan.scenario,
        plan.seed
    );
    if let Some(time) = arguments.time {
        let time = humantime::format_duration(time)
            .to_string()
            .replace(' ', "");
        command.push_str(&format!(" --for {time}"));
    }
    if let Some(nodes) = arguments.world.nodes {
        command.push_str(&format!(" --nodes {nodes}"));
    }
    if arguments.world.namespace {
        command.push_str(" --namespace");
    }
    command
}

/// Writes the trace of a run to the capsule directory.
fn write_trace(folder: &Path, planned: &PlannedRun) -> Result<PathBuf, CommandError> {
    let plan = &planned.plan;
    let report = &planned.run.report;
    let build = current_build()?;
    let header = Header::new(plan.clone(), build.to_string());
    let footer = Footer {
        digest: report.digest,
        records: report.records,
        outcome: report.outcome.clone(),
    };
    fs::create_dir_all(folder).map_err(|error| CommandError::unwritable(folder, &error))?;
    // Runs of one seed differ on real processes, so no trace replaces an earlier one.
    for number in 1_u32.. {
        let name = format!("{}-{}-real-{number}.trace", plan.scenario, plan.seed);
        let path = folder.join(name);
        let created = match File::create_new(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => continue,
            created => created.map_err(|error| CommandError::unwritable(&path, &error))?,
        };
        let mut output = BufWriter::new(created);
        file::write(&mut output, &header, &planned.run.trace, &footer)
            .and_then(|()| output.flush())
            .map_err(|error| CommandError::unwritable(&path, &error))?;
        return Ok(path);
    }
    unreachable!("a directory cannot hold this many files")
}

fn write_summary(report: &Report, worst: ExitCode, output: &mut Output) {
    let headings = [
        "SCENARIO",
        "SEED",
        "NODES",
        "OUTCOME",
        "SENT",
        "ACKED",
        "REJECTED",
        "UNKNOWN",
        "FAULTS",
        "PROCESSES",
        "MEMORY",
        "FILES",
    ];
    let mut table = Table::new(&headings, 1..headings.len());
    for run in &report.runs {
        let figures = &run.figures;
        let operations = figures.operations;
        let count = |count| match operations.attempted {
            0 => "-".to_owned(),
            _ => with_separators(count),
        };
        table.row([
            run.scenario.clone(),
            run.seed.to_string(),
            run.nodes.to_string(),
            run.outcome.clone(),
            count(operations.attempted),
            count(operations.acknowledged),
            count(operations.refused),
            count(run.unknown),
            format!("{} of {}", run.faults.effective, run.faults.planned),
            figures.processes.to_string(),
            quarters(figures, |sample| sample.memory >> 20) + " MiB",
            quarters(figures, |sample| sample.descriptors),
        ]);
    }
    output.line("");
    output.table(table);
    write_faults(report, output);
    for reason in &report.skipped {
        output.line(reason);
    }
    let time: Duration = report.runs.iter().map(|run| run.figures.time).sum();
    let left: u64 = report.runs.iter().map(|run| run.figures.left).sum();
    output.line(format!(
        "{} in {:.0} s; {} left",
        pluralize(report.runs.len() as u64, "run"),
        time.as_secs_f64(),
        pluralize(left, "process"),
    ));
    output.line(if worst == ExitCode::Passed {
        "passed"
    } else if worst == ExitCode::Interrupted {
        "INTERRUPTED"
    } else {
        "FAILED"
    });
}

fn write_faults(report: &Report, output: &mut Output) {
    let mut kinds = BTreeMap::<&str, u64>::new();
    for (kind, count) in report.runs.iter().flat_map(|run| &run.faults.kinds) {
        *kinds.entry(kind).or_default() += count;
    }
    let kinds = kinds.iter().map(|(kind, count)| format!("{count} {kind}"));
    output.line(format!(
        "effective faults: {}",
        kinds.collect::<Vec<_>>().join(", ")
    ));
    let left_out = report.runs.iter().flat_map(|run| &run.figures.left_out);
    let mut left_out: Vec<_> = left_out.cloned().collect();
    left_out.sort();
    left_out.dedup();
    if !left_out.is_empty() {
        output.line(format!(
            "faults not supported on real processes: {}",
            left_out.join(", ")
        ));
    }
}

/// Formats a resource's peak usage in each quarter of a run, so that growth is visible.
fn quarters(figures: &Figures, of: impl Fn(&Resources) -> u64) -> String {
    let quarters = figures
        .resources
        .iter()
        .map(|resources| of(resources).to_string());
    quarters.collect::<Vec<_>>().join(" ")
}
