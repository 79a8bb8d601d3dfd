//! Entry point of the command line.

use std::process;
use std::sync::Arc;

use clap::Parser;
use steadfast_sim::Scenario;

use super::arguments::Arguments;
use super::subject::{Builtins, Catalogue};
use crate::Specimen;
use crate::commands::perform;

/// Like `command_line`, for a program that may include Steadfast's built-in scenarios.
#[doc(hidden)]
pub fn command_line_with(
    scenarios: Vec<Arc<dyn Scenario>>,
    specimens: Vec<Specimen>,
    builtins: Builtins,
) -> process::ExitCode {
    let arguments = Arguments::parse();
    match execute(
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
