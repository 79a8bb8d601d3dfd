//! The CPU time per seed of test files, against another `steadfast` executable in the same run.
//!
//! ```sh
//! cargo build --release
//! cargo bench -p steadfast-benches --bench hosts -- [--baseline PATH] [--seeds A..B] [FILE.toml…]
//! ```
//!
//! Paths are relative to the repository, and `--steadfast PATH` replaces the release build. The
//! default file is the first test of the manual, in its passing form: a failing seed runs several
//! times, and all its runs count.

#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "a benchmark measures real processes and prints its figures"
)]

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;
use nix::unistd::getpgrp;
use serde_json::Value;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// The unit of the times in `/proc`, and the interval at which they are sampled.
const TICK: Duration = Duration::from_millis(10);

/// The cost of a sweep.
struct Figures {
    /// The user and system time of all processes, in seconds.
    cpu_per_seed: f64,
    /// The share of that time that the tested programs have spent in user mode.
    own_share: f64,
    digest: Value,
}

fn main() -> Outcome<()> {
    std::env::set_current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))?;
    let arguments: Vec<String> = std::env::args().collect();
    let option = |name: &str| arguments.iter().skip_while(|arg| *arg != name).nth(1);
    let ours = option("--steadfast").map_or("target/release/steadfast", String::as_str);
    let seeds = option("--seeds").map_or("0..10", String::as_str);
    if !arguments.iter().any(|argument| argument == "--bench") || !Path::new(ours).exists() {
        println!("hosts: skipped, because it needs `cargo bench` and the executable {ours}");
        return Ok(());
    }
    let scratch = tempfile::tempdir()?;
    let mut files: Vec<PathBuf> = arguments.iter().map(PathBuf::from).collect();
    files.retain(|file| file.extension().is_some_and(|ext| ext == "toml"));
    if files.is_empty() {
        files.push(write_manual_test(scratch.path())?);
    }
    for file in &files {
        println!("{}, seeds {seeds}", file.display());
        let figures = measure(ours, file, seeds)?;
        if let Some(baseline) = option("--baseline") {
            let baseline = measure(baseline, file, seeds)?;
            let ratio = baseline.cpu_per_seed / figures.cpu_per_seed;
            let is_same = baseline.digest == figures.digest;
            let traces = if is_same { "equal" } else { "different" };
            println!("  {ratio:.2}× the baseline's seeds per CPU second, with {traces} traces");
        }
    }
    Ok(())
}

/// Writes the manual's test of Redis to a directory, and returns the path of its test file.
fn write_manual_test(directory: &Path) -> Outcome<PathBuf> {
    let manual = fs::read_to_string("docs/test-files.md")?;
    let block = |language: &str| {
        let mut parts = manual.split("```");
        let first = parts.find_map(|part| part.strip_prefix(language));
        first.ok_or_else(|| format!("docs/test-files.md has no block of {language}"))
    };
    let file = directory.join("redis.toml");
    fs::write(&file, block("toml")?.replace(" --appendfsync everysec", ""))?;
    fs::write(directory.join("client.py"), block("python")?)?;
    Ok(file)
}

/// Runs a sweep, and prints and returns its cost.
fn measure(name: &str, file: &Path, seeds: &str) -> Outcome<Figures> {
    let executable = fs::canonicalize(name).map_err(|error| format!("{name}: {error}"))?;
    let output = tempfile::tempdir()?;
    let report = output.path().join("report.json");
    let before = children_times()?;
    let mut sweep = Command::new(&executable)
        .arg("test")
        .arg(file)
        .args(["--seeds", seeds, "--jobs", "1", "--shrink", "0"])
        .args(["--watchdog", "3600", "--format", "json", "--out"])
        .arg(output.path())
        .stdout(fs::File::create(&report)?)
        .spawn()?;
    let mut simulator = BTreeMap::new();
    while sweep.try_wait()?.is_none() {
        simulator.extend(user_ticks(&executable));
        std::thread::sleep(TICK);
    }
    let after = children_times()?;
    let [user, system] = [after[0] - before[0], after[1] - before[1]];
    let report: Value = serde_json::from_slice(&fs::read(report)?)
        .map_err(|error| format!("{name} has printed no report: {error}"))?;
    let runs = report["total"]["runs"].as_f64();
    let simulator = (TICK * simulator.values().sum()).as_secs_f64();
    let figures = Figures {
        cpu_per_seed: (user + system) / runs.ok_or("the report has no number of runs")?,
        own_share: (user - simulator) / (user + system),
        digest: report["digest"].clone(),
    };
    println!(
        "  {name}: {:.2} CPU seconds per seed, {:.0}% in the programs' own code",
        figures.cpu_per_seed,
        100.0 * figures.own_share
    );
    Ok(figures)
}

/// Returns the user and the system time of all reaped descendants, in seconds.
fn children_times() -> Outcome<[f64; 2]> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    Ok([usage.user_time(), usage.system_time()].map(|time| time.num_microseconds() as f64 / 1e6))
}

/// Returns the user time so far of each of the simulator's processes, by its directory in `/proc`.
/// A process's last sample misses about one tick.
fn user_ticks(executable: &Path) -> impl Iterator<Item = (PathBuf, u32)> {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    processes.filter_map(move |process| {
        let process = process.path();
        if fs::read_link(process.join("exe")).ok()? != executable {
            return None;
        }
        let stat = fs::read_to_string(process.join("stat")).ok()?;
        // The fields after the name start with the third of proc_pid_stat(5).
        let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
        let is_ours = fields.get(2)?.parse() == Ok(getpgrp().as_raw());
        is_ours.then_some((process, fields.get(11)?.parse().ok()?))
    })
}
