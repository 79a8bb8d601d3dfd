//! `steadfast man`: generates manual pages.

use clap::{Args, CommandFactory};
use clap_mangen::Man;

use super::Arguments;
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::output::Output;

#[derive(Debug, Args)]
pub(crate) struct ManArguments {
    /// Subcommand to document, such as run [default: the top-level command].
    #[arg(value_name = "COMMAND")]
    command: Option<String>,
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
    output.write(|stream| stream.write_all(&text));
    Ok(ExitCode::Passed)
}
