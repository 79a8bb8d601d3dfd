//! The command line of the Steadfast simulator.

mod capsules;
mod catalogue;
mod commands;
mod error;
mod exit_code;
mod interruption;
mod options;
mod output;
mod shell;
mod specimen;
mod sweep;
mod target;

use std::process::ExitCode;
use std::sync::Arc;

use clap::Parser;
use steadfast_sim::Scenario;

use catalogue::Catalogue;
use commands::Arguments;

pub use catalogue::Builtins;
pub use specimen::{CaughtBy, Specimen};

/// Like `command_line`, for a program that may include Steadfast's built-in scenarios.
#[doc(hidden)]
pub fn command_line_with(
    scenarios: Vec<Arc<dyn Scenario>>,
    specimens: Vec<Specimen>,
    builtins: Builtins,
) -> ExitCode {
    let arguments = Arguments::parse();
    match commands::execute(
        &arguments.command,
        &Catalogue::new(scenarios, specimens, builtins),
    ) {
        Ok(code) => code.into(),
        Err(error) => {
            error.print();
            error.code.into()
        }
    }
}
