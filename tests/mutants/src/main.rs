//! Mutation testing: injects bugs into the library and reports which ones the scenarios
//! catch.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a command for people: its result goes to standard output, its progress beside it"
)]

mod copy;
mod detection;
mod driver;
mod mutant;
mod mutation;
mod reasons;
mod report;
mod sample;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;

use copy::{Copy, Trouble};
use detection::{Detector, Findings};
use driver::Driver;
use reasons::Reasons;

/// Interval between progress reports, in seconds.
const PROGRESS_SECONDS: u64 = 30;

/// Plants errors in the library and says which of them the scenarios of the
/// simulator find.
///
/// All of them are compiled into one copy of the library; a variable switches them on.
/// Those that make no difference are listed with their reason in tests/mutants/equivalent.toml,
/// those that the scenarios miss in survivors.toml.
#[derive(Parser)]
struct Arguments {
    /// Only these domains, such as supervision or store/raft.
    domains: Vec<String>,
    /// How many mutants of each domain are run; which ones depends on --draw.
    #[arg(long, default_value_t = 25)]
    each: usize,
    /// Another number draws other mutants; can be repeated.
    #[arg(long, default_value = "0")]
    draw: Vec<usize>,
    /// How many seeds of each scenario a mutant may survive.
    #[arg(long, default_value_t = 300)]
    seeds: u64,
    /// For how many seconds a mutant is run, 0 for as long as its seeds take. Mutants are run
    /// together, so their times add up.
    #[arg(long, default_value_t = 0)]
    seconds: u64,
    /// How many runs go on at a time.
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// Run only scenarios whose name begins with this, such as registry; can be repeated.
    #[arg(long)]
    scenario: Vec<String>,
    /// Build nothing: the library is what it was the last time.
    #[arg(long)]
    built: bool,
    /// Only mutants whose line in the result begins with this, such as
    /// core/src/process/node.rs:120; can be repeated.
    #[arg(long)]
    only: Vec<String>,
    /// List the mutants that no scenario reaches, and run none.
    #[arg(long)]
    unreached: bool,
    /// Where the copy of the repository is made and built.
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

fn run(arguments: &Arguments) -> Result<(), Trouble> {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    std::fs::create_dir_all(&arguments.folder).map_err(copy::at(&arguments.folder))?;
    let folder = arguments
        .folder
        .canonicalize()
        .map_err(copy::at(&arguments.folder))?;
    let equivalent = Reasons::read(&repository.join("tests/mutants/equivalent.toml"))?;
    let survivors = Reasons::read(&repository.join("tests/mutants/survivors.toml"))?;
    let mut copy = Copy::new(&repository, &folder)?;
    let all = copy.mutants.clone();
    let mut drawn = sample::drawn(&all, arguments);
    if drawn.is_empty() {
        return Err(Trouble::NoMutants);
    }
    let compiled = sample::always_compiled(&all).chain(drawn.iter().copied());
    copy.retain(&compiled.map(|mutant| mutant.number).collect());
    let driver = Driver(match arguments.built {
        true => copy.built()?,
        false => copy.build()?,
    });
    let count = drawn.len();
    drawn.retain(|mutant| copy.has(mutant));
    println!(
        "{} mutants, {count} with those that do not compile",
        drawn.len()
    );
    if arguments.unreached {
        report::print_unreached(&drawn, &detect(&driver, &[], arguments)?);
    } else {
        let numbers: Vec<u32> = drawn.iter().map(|mutant| mutant.number).collect();
        let findings = detect(&driver, &numbers, arguments)?;
        report::print(&drawn, &findings, &equivalent, &survivors);
    }
    Ok(())
}

#[expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "--seconds counts real time"
)]
fn detect(driver: &Driver, mutants: &[u32], arguments: &Arguments) -> Result<Findings, Trouble> {
    let mut scenarios = driver.scenarios()?;
    let named = &arguments.scenario;
    scenarios.retain(|(it, _)| named.is_empty() || named.iter().any(|named| it.starts_with(named)));
    if scenarios.is_empty() {
        return Err(Trouble::NoScenarios);
    }
    let mut detector = Detector::new(&scenarios, mutants, arguments.jobs, |run| driver.run(run));
    let limit = arguments.seconds.saturating_mul(mutants.len() as u64);
    let begun = std::time::Instant::now();
    let mut printed = 0;
    while let Some(seeds) = detector.seeds().filter(|seeds| *seeds < arguments.seeds) {
        let (caught, seconds) = (detector.findings.caught.len(), begun.elapsed().as_secs());
        if limit > 0 && seconds >= limit {
            println!("the time of --seconds is up; the slowest scenario has had {seeds} seeds");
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
