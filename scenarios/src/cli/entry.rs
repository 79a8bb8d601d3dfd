//! Entry point of the command line.

use std::process;
use std::sync::Arc;

use clap::Parser;
use steadfast_sim::Scenario;

use super::arguments::Arguments;
use super::subject::Subjects;
use crate::commands::perform;
use crate::specimens::Specimen;

/// Runs the `steadfast` command with the given scenarios and specimens, whose names must be
/// unique. Parses the process's arguments, executes the subcommand and returns its exit
/// code. Call it from your own `main` to get the full command line for your own scenarios.
///
/// Call it before spawning any thread: each run is forked, and a multi-threaded process
/// cannot be forked safely.
pub fn command_line(
    scenarios: Vec<Arc<dyn Scenario>>,
    specimens: Vec<Specimen>,
) -> process::ExitCode {
    let arguments = Arguments::parse();
    match perform(&arguments.command, &Subjects::new(scenarios, specimens)) {
        Ok(code) => code.into(),
        Err(error) => {
            error.tell();
            error.code.into()
        }
    }
}
