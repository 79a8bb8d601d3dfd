//! Mutation testing: injects bugs into the library and reports which ones the scenarios
//! catch.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the tool prints its report to standard output and its progress to standard error"
)]

mod detection;
mod driver;
mod error;
mod mutant;
mod mutation;
mod reasons;
mod report;
mod sample;
mod workspace;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;

use detection::{Detector, Findings};
use driver::Driver;
use error::{ToolError, file_error};
use reasons::Reasons;
use workspace::Workspace;

/// Interval between progress reports, in seconds.
const PROGRESS_SECONDS: u64 = 30;

/// Plants bugs in the library and reports which ones the scenarios catch.
///
/// All mutants are compiled into one copy of the library and enabled at run time.
/// Equivalent mutants are listed with a reason in tests/mutants/equivalent.toml, and
/// missed ones in survivors.toml.
#[derive(Parser)]
struct Arguments {
    /// Only these domains, such as supervision or store/raft.
    domains: Vec<String>,
    /// Number of mutants per domain; --draw selects the sample.
    #[arg(long, default_value_t = 25)]
    each: usize,
    /// The random sample to use; can be repeated.
    #[arg(long, default_value = "0")]
    draw: Vec<usize>,
    /// Number of seeds per scenario.
    #[arg(long, default_value_t = 300)]
    seeds: u64,
    /// Timeout per mutant in seconds, or 0 for none. Mutants run
    /// together, so their times add up.
    #[arg(long, default_value_t = 0)]
    seconds: u64,
    /// Number of parallel runs.
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// Run only scenarios whose name begins with this, such as registry; can be repeated.
    #[arg(long)]
    scenario: Vec<String>,
    /// Reuse the previous build; --only then selects among its mutants.
    #[arg(long)]
    built: bool,
    /// Only mutants whose line in the result begins with this, such as
    /// core/src/process/node.rs:120; can be repeated.
    #[arg(long)]
    only: Vec<String>,
    /// List the mutants that no scenario reaches, and run none.
    #[arg(long)]
    unreached: bool,
    /// The directory in which the repository is copied and built.
    #[arg(long, default_value = "target/mutants")]
    folder: PathBuf,
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<(), ToolError> {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    std::fs::create_dir_all(&arguments.folder).map_err(file_error(&arguments.folder))?;
    let folder = arguments
        .folder
        .canonicalize()
        .map_err(file_error(&arguments.folder))?;
    let equivalent = Reasons::read(&repository.join("tests/mutants/equivalent.toml"))?;
    let survivors = Reasons::read(&repository.join("tests/mutants/survivors.toml"))?;
    let mut workspace = Workspace::new(&repository, &folder)?;
    let all = workspace.mutants.clone();
    let mut selected = sample::select(&all, arguments);
    if selected.is_empty() {
        return Err(ToolError::NoMutants);
    }
    let selects_from_build = arguments.built && !arguments.only.is_empty();
    if selects_from_build {
        workspace.retain_built();
    } else {
        let compiled = sample::compiled(&all, arguments).chain(selected.iter().copied());
        workspace.retain(&compiled.map(|mutant| mutant.number).collect());
    }
    let driver = Driver(match arguments.built {
        true => workspace.built()?,
        false => workspace.build()?,
    });
    let count = selected.len();
    selected.retain(|mutant| workspace.has(mutant));
    let others = match selects_from_build {
        true if selected.is_empty() => return Err(ToolError::NotBuilt),
        true => "are not in the build",
        false => "do not compile",
    };
    println!(
        "{} mutants, {count} with those that {others}",
        selected.len()
    );
    if arguments.unreached {
        report::print_unreached(&selected, &detect(&driver, &[], arguments)?);
    } else {
        let numbers: Vec<u32> = selected.iter().map(|mutant| mutant.number).collect();
        let findings = detect(&driver, &numbers, arguments)?;
        report::print(&selected, &findings, &equivalent, &survivors);
        if !findings.false_alarms.is_empty() {
            return Err(ToolError::FailsUnmutated(findings.false_alarms.len()));
        }
    }
    Ok(())
}

#[expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "--seconds counts real time"
)]
fn detect(driver: &Driver, mutants: &[u32], arguments: &Arguments) -> Result<Findings, ToolError> {
    let mut scenarios = driver.scenarios()?;
    let named = &arguments.scenario;
    scenarios
        .retain(|(name, _)| named.is_empty() || named.iter().any(|named| name.starts_with(named)));
    if scenarios.is_empty() {
        return Err(ToolError::NoScenarios);
    }
    let mut detector = Detector::new(&scenarios, mutants, arguments.jobs, |run| driver.run(run));
    let limit = arguments.seconds.saturating_mul(mutants.len() as u64);
    let start = std::time::Instant::now();
    let mut printed = 0;
    while let Some(seeds) = detector.seeds().filter(|seeds| *seeds < arguments.seeds) {
        let caught = detector.findings.caught.len();
        let seconds = start.elapsed().as_secs();
        if limit > 0 && seconds >= limit {
            println!("--seconds expired after {seeds} seeds of the slowest scenario");
            break;
        }
        if seconds >= printed + PROGRESS_SECONDS {
            printed = seconds;
            eprintln!("{seconds} s: {caught} caught, at least {seeds} seeds of each scenario");
        }
        detector.step(arguments.seeds)?;
    }
    Ok(detector.findings)
}
