//! Arguments of `merge`.

use std::path::PathBuf;

use clap::Args;

use super::Format;

#[derive(Debug, Args)]
pub(crate) struct MergeArguments {
    /// Journals of all parts of one sweep, as written by `run --journal`.
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<PathBuf>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    pub(crate) format: Format,
    /// Print the full tables, with a row for every scenario and fault, instead of a summary
    /// by domain.
    #[arg(long, short)]
    pub(crate) verbose: bool,
    /// Also write the results to this file as JUnit XML.
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
}
