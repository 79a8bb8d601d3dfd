//! `cargo steadfast`: runs Cargo on a mirror of a project in which tokio is simulated.
//!
//! The mirror has links to the project's files, and its own manifests and lock file. Its `[patch]`
//! replaces tokio with `steadfast-tokio`, so every library keeps its source and its locked version.
//! The simulator itself needs the real tokio, which Cargo cannot select beside a patch. The packages
//! between the two therefore get generated manifests that refer to each other by path.
//!
//! Tests run in the mirror. A target runner could start them in the project, but rustdoc then runs all
//! doctests in one process, where one `exit` hides the failures of the others.
//!
//! | Module | Responsibility |
//! |---|---|
//! | `arguments` | The options of Cargo that concern this command |
//! | `project`, `cargo` | The user's workspace and configuration, and the calls of Cargo |
//! | `source` | The location of Steadfast's packages |
//! | `graph`, `generated`, `members`, `lock_file` | The pure functions that produce manifests and lock files |
//! | `files` | Links and atomic writes |
//! | `crates` | The choice of the packages that get a generated manifest |
//! | `prepare` | The steps that create the mirror, and the stamp that skips them |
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
mod crates;
mod error;
mod files;
mod generated;
mod graph;
mod init;
mod lock_file;
mod members;
mod prepare;
mod project;
mod source;

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::ExitCode;

use arguments::Arguments;
use cargo::Cargo;
use error::Error;
use project::Project;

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
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(FAILURE)
        }
    }
}

fn run() -> Result<(), Error> {
    let words = std::env::args_os().skip(1).map(OsString::into_string);
    let words: Vec<String> = words.collect::<Result<_, _>>().map_err(Error::Encoding)?;
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    // Cargo passes the name of the subcommand first.
    let words = words.strip_prefix(&["steadfast"]).unwrap_or(&words);
    match words {
        [] | ["-h" | "--help" | "help", ..] | ["init", "-h" | "--help"] => println!("{HELP}"),
        ["-V" | "--version"] => println!("cargo-steadfast {VERSION}"),
        ["init", rest @ ..] => init::run(&Arguments::parse(&["init"], rest))?,
        ["test" | "t" | "check" | "clippy" | "tree", rest @ ..] => forward(&words[..1], rest)?,
        ["nextest", "run" | "r" | "list", rest @ ..] => forward(&words[..2], rest)?,
        [unknown, ..] => return Err(Error::UnknownCommand((*unknown).to_owned())),
    }
    Ok(())
}

/// Replaces this process with a Cargo command on the mirror, and returns only after a failure.
fn forward(subcommand: &[&str], words: &[&str]) -> Result<(), Error> {
    let arguments = Arguments::parse(subcommand, words);
    if arguments.wants_help {
        let mut command = cargo::command();
        return Err(Error::Cargo(command.args(subcommand).arg("--help").exec()));
    }
    let project = Project::load(&arguments)?;
    let cargo = Cargo::new(&project, &arguments)?;
    prepare::prepare(&project, &cargo)?;
    let mut command = cargo.on_mirror(subcommand);
    Err(Error::Cargo(command.exec()))
}
