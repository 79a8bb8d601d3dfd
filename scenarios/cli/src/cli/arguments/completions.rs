//! Arguments of `completions` and `man`.

use clap::Args;
use clap_complete::Shell;

#[derive(Debug, Args)]
pub(crate) struct CompletionsArguments {
    /// Shell to generate the script for.
    #[arg(value_enum)]
    pub(crate) shell: Shell,
}

#[derive(Debug, Args)]
pub(crate) struct ManArguments {
    /// Subcommand to document, such as run [default: the top-level command].
    #[arg(value_name = "COMMAND")]
    pub(crate) command: Option<String>,
}
