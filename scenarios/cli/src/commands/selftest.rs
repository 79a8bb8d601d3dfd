//! `steadfast selftest`: checks that scenarios are deterministic.

use std::error::Error;
use std::fmt;
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use clap::Args;
use serde::{Deserialize, Serialize};
use steadfast_sim::__private::isolation::OTHER_ENVIRONMENT;
use steadfast_sim::__private::{LostRun, is_same_trace, try_digest};
use steadfast_sim::sweep::{Keep, Seeds, Source, run_isolated};
use steadfast_sim::trace::{Digest, Record, file, first_difference};
use steadfast_sim::{Build, Scenario};

use crate::catalogue::Catalogue;
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::options::WatchdogArguments;
use crate::output::Output;
use crate::shell::program;

#[derive(Debug, Args)]
pub(crate) struct SelftestArguments {
    /// Scenarios to run [default: all].
    #[arg(value_name = "SCENARIO")]
    scenarios: Vec<String>,
    /// Seeds to run: A..B (excluding B), A..=B, or a single number.
    #[arg(long, value_name = "A..B", default_value = "0..10")]
    seeds: Seeds,
    #[command(flatten)]
    watchdog: WatchdogArguments,
    /// Print the outcome and digest of each seed, for the parent process to compare.
    #[arg(long, hide = true)]
    digests: bool,
}

/// A line that a child process prints for one seed, as JSON.
#[derive(Serialize, Deserialize)]
struct SeedDigest {
    seed: u64,
    /// The key of the outcome.
    outcome: String,
    records: u64,
    digest: Result<Digest, LostRun>,
}

impl fmt::Display for SeedDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.digest {
            Ok(digest) => write!(f, "{}, {} records, {digest}", self.outcome, self.records),
            Err(lost) => write!(f, "{}: {lost}", self.outcome),
        }
    }
}

/// Maximum number of attempts to reproduce a divergence in order to locate it.
const ATTEMPTS_MAX: usize = 3;

pub(super) fn selftest(
    arguments: &SelftestArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let scenarios = selected(arguments, catalogue)?;
    if arguments.digests {
        return print_digests(arguments, &scenarios, output);
    }
    let mut worst = ExitCode::Passed;
    for scenario in &scenarios {
        let name = scenario.name();
        let mut args = vec!["selftest", name, "--digests", "--seeds"];
        let seeds = arguments.seeds.to_string();
        let watchdog = arguments.watchdog.words();
        args.push(&seeds);
        args.extend(watchdog.iter().map(String::as_str));
        let mut first = spawn(&args, &[])?;
        let mut second = spawn(&args, OTHER_ENVIRONMENT)?;
        let left = read_digests(&mut first)?;
        let right = read_digests(&mut second)?;
        if left.len() != right.len() || left.len() as u64 != arguments.seeds.count() {
            let found = format!(
                "the processes reported {} and {} seeds",
                left.len(),
                right.len()
            );
            return Err(comparison_error(&*Box::<dyn Error>::from(found)));
        }
        worst = worst.max(compare_seeds(name, &left, &right, &watchdog, output)?);
    }
    Ok(worst)
}

/// Prints the result for one scenario. It is deterministic only if every seed has two equal traces.
fn compare_seeds(
    name: &str,
    first: &[SeedDigest],
    second: &[SeedDigest],
    watchdog: &[String],
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let mut worst = ExitCode::Passed;
    for (left, right) in first.iter().zip(second) {
        match is_same_trace(left.digest, right.digest) {
            Ok(true) if left.outcome == right.outcome => {}
            Ok(_) => {
                write_divergence(name, left, right, watchdog, output)?;
                return Ok(ExitCode::Diverged);
            }
            Err(lost) => {
                let seed = left.seed;
                output.line(format!("{name} seed {seed}: no trace to compare: {lost}"));
                worst = worst.max(ExitCode::of_lost(lost));
            }
        }
    }
    if worst == ExitCode::Passed {
        let count = first.len();
        output.line(format!(
            "{name}: {count} seeds, deterministic across two processes"
        ));
    }
    Ok(worst)
}

fn selected(
    arguments: &SelftestArguments,
    catalogue: &Catalogue,
) -> Result<Vec<Arc<dyn Scenario>>, CommandError> {
    if arguments.scenarios.is_empty() {
        let all = catalogue.iter().filter(|entry| entry.is_scenario());
        return Ok(all.map(|entry| entry.scenario.clone()).collect());
    }
    let names = arguments.scenarios.iter();
    names
        .map(|name| Ok(catalogue.find(name, "selftest")?.scenario.clone()))
        .collect()
}

/// Prints one line per seed: the seed, followed by the values that must match.
fn print_digests(
    arguments: &SelftestArguments,
    scenarios: &[Arc<dyn Scenario>],
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let watchdog = arguments.watchdog.build();
    for scenario in scenarios {
        for seed in arguments.seeds.range() {
            let planned = run_isolated(&**scenario, Source::Seed(seed), Keep::Report, watchdog)
                .map_err(|error| comparison_error(&error))?;
            let report = planned.run.report;
            let line = serde_json::to_string(&SeedDigest {
                seed,
                outcome: report.outcome.key(),
                records: report.records,
                digest: try_digest(&report),
            });
            output.line(line.map_err(|error| comparison_error(&error))?);
        }
    }
    Ok(ExitCode::Passed)
}

/// Reports where two runs of a seed diverge. The divergence may move between attempts, or
/// not recur.
fn write_divergence(
    name: &str,
    left: &SeedDigest,
    right: &SeedDigest,
    watchdog: &[String],
    output: &mut Output,
) -> Result<(), CommandError> {
    let seed = &left.seed.to_string();
    let mut args = vec!["trace", name, "--seed", seed, "--format", "json"];
    args.extend(watchdog.iter().map(String::as_str));
    let mut difference = None;
    for _ in 0..ATTEMPTS_MAX {
        let first = spawn(&args, &[])?;
        let second = spawn(&args, OTHER_ENVIRONMENT)?;
        let traces = trace(first)?.zip(trace(second)?);
        difference = traces.and_then(|(first, second)| first_difference(&first, &second));
        if difference.is_some() {
            break;
        }
    }
    output.line(format!(
        "{name} seed {seed}: runs diverged between two processes"
    ));
    let (first, second) = if let Some(difference) = difference {
        output.line(format!("  first difference: record {}", difference.index));
        (difference.expected, difference.found)
    } else {
        output.line(format!(
            "  first difference: unknown, because {ATTEMPTS_MAX} further pairs of runs had no differing traces"
        ));
        (left.to_string(), right.to_string())
    };
    output.line(format!("  first process:  {first}"));
    output.line(format!("  second process: {second}"));
    output.line(format!(
        "  reproduce with: {} selftest {name} --seeds {seed}",
        program()
    ));
    Ok(())
}

/// Spawns this executable with the given arguments and additional environment variables.
fn spawn(args: &[&str], environment: &[(&str, &str)]) -> Result<Child, CommandError> {
    let program = Build::executable_file().map_err(|error| comparison_error(&error))?;
    Command::new(program)
        .args(args)
        .envs(environment.iter().copied())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| comparison_error(&error))
}

/// Reads the output of [`print_digests`], and waits for the process.
fn read_digests(process: &mut Child) -> Result<Vec<SeedDigest>, CommandError> {
    let lines: Result<Vec<_>, _> = BufReader::new(stdout(process)).lines().collect();
    process.wait().map_err(|error| comparison_error(&error))?;
    let lines = lines.map_err(|error| comparison_error(&error))?;
    // Any other line is output of the scenario itself. The caller checks that no seed is missing.
    let parse = |line: &String| serde_json::from_str(line).ok();
    Ok(lines.iter().filter_map(parse).collect())
}

fn trace(mut process: Child) -> Result<Option<Vec<Record>>, CommandError> {
    let trace = file::read(BufReader::new(stdout(&mut process)));
    process.wait().map_err(|error| comparison_error(&error))?;
    // A killed run has no trace. The difference in outcomes is still reported.
    Ok(trace.ok().map(|trace| trace.records))
}

fn stdout(process: &mut Child) -> Box<dyn Read> {
    match process.stdout.take() {
        Some(stdout) => Box::new(stdout),
        None => Box::new(std::io::empty()),
    }
}

fn comparison_error(error: &dyn Error) -> CommandError {
    CommandError::internal("cannot compare runs across processes", error)
}
