//! `steadfast completions` and `steadfast man`: generate completion scripts and manual
//! pages.

use clap::CommandFactory;
use clap::builder::PossibleValuesParser;
use clap_mangen::Man;

use crate::cli::{
    Arguments, Catalogue, CommandError, CompletionsArguments, ManArguments, Output, program_name,
};
use crate::exit_code::ExitCode;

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
    output.write(|stream| stream.write_all(&script))?;
    Ok(ExitCode::Passed)
}

/// Prints the manual page of the program or of one subcommand.
pub(super) fn man(arguments: &ManArguments, output: &mut Output) -> Result<ExitCode, CommandError> {
    let mut root = Arguments::command();
    root.build();
    let page = match &arguments.command {
        None => root,
        Some(name) => {
            let visible = || {
                root.get_subcommands()
                    .filter(|command| !command.is_hide_set())
            };
            let names = || visible().map(clap::Command::get_name);
            let found = root.find_subcommand(name);
            // The page is named `steadfast-run`, like `git-log` for `git log`.
            found.cloned().ok_or_else(|| {
                CommandError::usage(
                    format!("man: unknown command {name:?}"),
                    format!(
                        "valid commands are {}",
                        names().collect::<Vec<_>>().join(", ")
                    ),
                )
            })?
        }
    };
    let mut text = Vec::new();
    Man::new(page)
        .render(&mut text)
        .map_err(|error| CommandError::internal("cannot render the manual page", &error))?;
    output.write(|stream| stream.write_all(&text))?;
    Ok(ExitCode::Passed)
}
