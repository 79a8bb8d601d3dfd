//! The command line of the Steadfast simulator, for your own scenarios.
//!
//! [`command_line`] gives a program the commands of `steadfast`, such as `run`, `replay`,
//! `shrink` and `trace`. Most programs need no other item. [`Specimen`] and [`CaughtBy`] are
//! advanced: they describe a known bug that a checker must catch.
//!
//! ```no_run,standalone_crate
//! use std::process::ExitCode;
//!
//! use steadfast_sim::ScenarioBuilder;
//!
//! fn main() -> ExitCode {
//!     let idle = ScenarioBuilder::new("idle", "three nodes that do nothing");
//!     steadfast_cli::command_line(vec![idle.build()], Vec::new())
//! }
//! ```

#[doc(hidden)]
#[path = "private.rs"]
pub mod __private;
mod capsules;
mod catalogue;
mod commands;
mod error;
mod exit_code;
mod input;
mod interruption;
mod model;
mod options;
mod output;
mod shell;
mod specimen;
mod sweep;
mod target;
mod test_file;

use std::process::ExitCode;
use std::sync::Arc;

use steadfast_sim::Scenario;

use __private::{Builtins, command_line_with};

pub use specimen::{CaughtBy, Specimen};

/// Runs the command line with the given scenarios and specimens, whose names must be unique.
/// Parses the process's arguments, executes the subcommand and returns its exit code.
///
/// Call it before spawning any thread: each run is forked, and a multi-threaded process
/// cannot be forked safely.
pub fn command_line(scenarios: Vec<Arc<dyn Scenario>>, specimens: Vec<Specimen>) -> ExitCode {
    command_line_with(scenarios, specimens, Builtins::default())
}
