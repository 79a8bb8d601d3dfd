//! `steadfast completions`: generates shell completion scripts.

use clap::builder::PossibleValuesParser;
use clap::{Args, CommandFactory};
use clap_complete::Shell;

use super::Arguments;
use crate::catalogue::Catalogue;
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::output::Output;
use crate::shell::program_name;

#[derive(Debug, Args)]
pub(crate) struct CompletionsArguments {
    /// Shell to generate the script for.
    #[arg(value_enum)]
    shell: Shell,
}

/// Prints a shell completion script for commands, options and scenarios.
pub(super) fn completions(
    arguments: &CompletionsArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let names: Vec<_> = (catalogue.iter())
        .map(|entry| entry.scenario.name())
        .collect();
    let mut command = Arguments::command().mut_subcommand("run", |run| {
        run.mut_arg("scenarios", |scenarios| {
            scenarios.value_parser(PossibleValuesParser::new(names))
        })
    });
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, &mut command, program_name(), &mut script);
    output.write(|stream| stream.write_all(&script));
    Ok(ExitCode::Passed)
}
