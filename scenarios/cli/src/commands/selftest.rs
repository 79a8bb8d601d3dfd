//! `steadfast selftest`: checks that scenarios are deterministic.

use std::error::Error;
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use clap::Args;
use steadfast_sim::__private::isolation::OTHER_ENVIRONMENT;
use steadfast_sim::sweep::{Keep, Seeds, Source, run_isolated};
use steadfast_sim::trace::{file, first_difference};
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

/// A line that a child process prints for one seed.
#[derive(PartialEq, Eq)]
struct SeedDigest {
    seed: String,
    /// The outcome, the number of records and the digest. They are only compared and printed.
    result: String,
}

impl SeedDigest {
    fn parse(line: &str) -> Self {
        let (seed, result) = line.split_once(' ').unwrap_or((line, ""));
        Self {
            seed: seed.to_owned(),
            result: result.to_owned(),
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
        let differs = left.iter().zip(&right).find(|(left, right)| left != right);
        if let Some((left, right)) = differs {
            write_divergence(name, left, right, &watchdog, output)?;
            worst = ExitCode::Diverged;
        } else if left.len() == right.len() && left.len() as u64 == arguments.seeds.count() {
            let count = left.len();
            output.line(format!(
                "{name}: {count} seeds, deterministic across two processes"
            ));
        } else {
            let found = format!(
                "the processes reported {} and {} seeds",
                left.len(),
                right.len()
            );
            return Err(comparison_error(&*Box::<dyn Error>::from(found)));
        }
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
            let outcome = report.outcome.key();
            let digest = report.digest;
            output.line(format!(
                "{seed} {outcome}, {} records, {digest}",
                report.records
            ));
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
    let seed = &left.seed;
    let mut args = vec!["trace", name, "--seed", seed, "--format", "json"];
    args.extend(watchdog.iter().map(String::as_str));
    let mut difference = None;
    for _ in 0..ATTEMPTS_MAX {
        let first = spawn(&args, &[])?;
        let second = spawn(&args, OTHER_ENVIRONMENT)?;
        difference = first_difference(&trace(first)?, &trace(second)?);
        if difference.is_some() {
            break;
        }
    }
    output.line(format!(
        "{name} seed {seed}: runs diverged between two processes"
    ));
    let (first, second) = if let Some(difference) = &difference {
        output.line(format!("  first difference: record {}", difference.index));
        (&difference.expected, &difference.found)
    } else {
        output.line(format!(
            "  first difference: unknown, because {ATTEMPTS_MAX} further pairs of runs agreed"
        ));
        (&left.result, &right.result)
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
    Ok(lines.iter().map(|line| SeedDigest::parse(line)).collect())
}

fn trace(mut process: Child) -> Result<Vec<steadfast_sim::trace::Record>, CommandError> {
    let trace = file::read(BufReader::new(stdout(&mut process)));
    process.wait().map_err(|error| comparison_error(&error))?;
    // A killed run has no trace. The difference in outcomes is still reported.
    Ok(trace.map(|trace| trace.records).unwrap_or_default())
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
