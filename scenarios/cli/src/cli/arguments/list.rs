//! Arguments of `list`.

use clap::Args;

use super::Format;

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    pub(crate) format: Format,
}
