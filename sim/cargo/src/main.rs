//! `cargo steadfast`: runs Cargo on a mirror of a project in which tokio is simulated.
//!
//! The mirror has links to the project's files, and its own manifests and lock file. Its `[patch]`
//! replaces tokio with `steadfast-tokio`, so every library keeps its source and its locked version.
//! The simulator itself needs the real tokio, which Cargo cannot select beside a patch. The packages
//! between the two therefore get generated manifests that refer to each other by path.
//!
//! Build scripts run in the mirror, and tests in the project.
//!
//! # The project's settings
//!
//! | Subject | Handling |
//! |---|---|
//! | Flags | Those of `RUSTFLAGS` or `.cargo/config.toml` are kept, as are a compiler wrapper and a runner. The flags do not apply to build scripts and macros, which use the real tokio. |
//! | `[patch]` | It applies. A fork of tokio becomes the tokio underneath the simulator, if it is recent enough. |
//! | `--offline`, vendored sources | They need the simulator's dependencies too. The error has the command that adds them. |
//! | Features | The dependencies that the simulator shares with the project have the features of `--workspace --all-features`, so that no selection builds it again. Features that change results, such as `preserve_order`, stay as selected. |
//! | Other files | The mirror covers the repository, or without one the workspace. The entries beside a manifest are links there. A file that exists only in the mirror causes a warning. |
//! | nextest | `cargo steadfast nextest run` also prints the output of passing tests, which has their summaries. Its JUnit report is below the mirror's `target`. |
//!
//! # Modules
//!
//! | Module | Responsibility |
//! |---|---|
//! | `arguments` | The options of Cargo that concern this command |
//! | `project`, `cargo`, `child` | The user's workspace and configuration, and the calls of Cargo |
//! | `source` | The location of Steadfast's packages |
//! | `graph`, `generated`, `members`, `pins`, `lock_file` | The pure functions that produce manifests and lock files |
//! | `files`, `repository` | Links and atomic writes; the mirror's `.git` |
//! | `wrappers` | The programs between Cargo and the compiler, rustdoc and the tests |
//! | `crates` | The choice of the packages that get a generated manifest |
//! | `prepare` | The steps that create the mirror, and the stamp that skips them |
//! | `results` | The numbers of the simulated tests and of the others |
//! | `init` | The first test |

#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a command prints its results"
)]

#[cfg(not(unix))]
compile_error!("the simulator does not support this platform; on Windows, use WSL");

mod arguments;
mod cargo;
mod child;
mod crates;
mod error;
mod files;
mod generated;
mod graph;
mod init;
mod lock_file;
mod members;
mod pins;
mod prepare;
mod project;
mod repository;
mod results;
mod source;
mod wrappers;

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

use arguments::Arguments;
use cargo::Cargo;
use error::Error;
use project::Project;
use results::Results;

const HELP: &str = "\
Runs the tests of a tokio project, with its dependencies, in the Steadfast simulator

Usage: cargo steadfast <COMMAND> [ARGUMENTS]

Commands:
  init [-p PACKAGE]  Write a first test to tests/simulation.rs
  test               Run `cargo test`
  nextest run|list   Run `cargo nextest`
  check, clippy      Check the simulated build, as in `cargo steadfast check --tests`
  tree               Print its dependencies

All but `init` take the arguments of the Cargo command. They build with `--cfg steadfast` in
target/steadfast, and change neither Cargo.toml nor Cargo.lock.

Each `#[tokio::test]` runs for many seeds, if it can be simulated, and then once on tokio.

Options of `test` and `nextest run`:
      --explore  Also run `current_thread` tests with other orders of their tasks
      --reasons  List the tests that have run only on tokio, and why

Options:
  -h, --help     Print help
  -V, --version  Print the version";

/// The version of this command, and of the Steadfast packages that it builds.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The oldest version of Rust that compiles those packages.
const RUST_VERSION: &str = env!("CARGO_PKG_RUST_VERSION");

/// Cargo's exit code for a failure.
const FAILURE: u8 = 101;

fn main() -> ExitCode {
    run().unwrap_or_else(|error| {
        eprintln!("error: {error}");
        ExitCode::from(FAILURE)
    })
}

fn run() -> Result<ExitCode, Error> {
    wrappers::run_if_requested()?;
    let words = std::env::args_os().skip(1).map(OsString::into_string);
    let words: Vec<String> = words.collect::<Result<_, _>>().map_err(Error::Encoding)?;
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    // Cargo passes the name of the subcommand first.
    let words = words.strip_prefix(&["steadfast"]).unwrap_or(&words);
    match words {
        [] | ["-h" | "--help" | "help", ..] | ["init", "-h" | "--help"] => println!("{HELP}"),
        ["-V" | "--version"] => println!("cargo-steadfast {VERSION}"),
        ["init", rest @ ..] => init::run(&Arguments::parse(&["init"], rest))?,
        ["test" | "t" | "check" | "clippy" | "tree", rest @ ..] => {
            return forward(&words[..1], rest);
        }
        ["nextest", "run" | "r" | "list", rest @ ..] => return forward(&words[..2], rest),
        [unknown, ..] => return Err(Error::UnknownCommand((*unknown).to_owned())),
    }
    Ok(ExitCode::SUCCESS)
}

/// Runs a Cargo command on the mirror.
fn forward(subcommand: &[&str], words: &[&str]) -> Result<ExitCode, Error> {
    let arguments = Arguments::parse(subcommand, words);
    if arguments.wants_help {
        let mut command = cargo::command();
        return Err(Error::Cargo(command.args(subcommand).arg("--help").exec()));
    }
    let project = Project::load(&arguments)?;
    let cargo = Cargo::new(&project, &arguments)?;
    prepare::prepare(&project, &cargo)?;
    let mut command = cargo.on_mirror(subcommand)?;
    if arguments.runs_tests {
        return run_tests(command, &arguments);
    }
    Err(Error::Cargo(command.exec()))
}

/// Runs the tests, and says how many were simulated.
fn run_tests(mut command: Command, arguments: &Arguments) -> Result<ExitCode, Error> {
    let file = tempfile::NamedTempFile::new().map_err(Error::Results)?;
    command.env("STEADFAST_RESULTS", file.path());
    let status = child::run(&mut command).map_err(Error::Cargo)?;
    let text = std::fs::read_to_string(&file).map_err(Error::Results)?;
    let results = Results::parse(&text).map_err(|cause| Error::Results(cause.into()))?;
    // A failed build has no results to describe.
    if status.success() || !text.is_empty() {
        for line in results.describe(status.success(), arguments.wants_reasons) {
            eprintln!("{line}");
        }
    }
    if status.success() && results.simulated() == 0 {
        return Err(Error::NothingSimulated);
    }
    let code = status.code().and_then(|code| code.try_into().ok());
    Ok(ExitCode::from(code.unwrap_or(FAILURE)))
}
