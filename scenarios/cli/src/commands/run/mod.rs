//! `steadfast run`: runs scenarios over many seeds.
//!
//! It has two modes: [`seeds`], and [`specimens`] with its [`comparison`].
//! [`arguments`], [`config`] and [`date`] define their options, and [`failures`]
//! writes capsules and shrinks failed runs. [`mod@test`] adapts the first mode to test files.

mod arguments;
mod comparison;
mod config;
mod date;
mod failures;
mod next_steps;
mod seeds;
mod specimens;
pub(super) mod test;

use crate::catalogue::Catalogue;
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::output::Output;

pub(super) use arguments::RunArguments;

pub(super) fn run(
    arguments: &RunArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let arguments = &arguments.resolved(catalogue)?;
    if arguments.has_test_file() {
        test::run(arguments, catalogue, output)
    } else if arguments.specimens {
        specimens::run_specimens(arguments, catalogue, output)
    } else {
        seeds::run_seeds(arguments, catalogue, output)
    }
}
