//! Command-line arguments, output and errors.

mod arguments;
mod config;
mod entry;
mod error;
mod interruption;
mod output;
mod subject;

pub(crate) use arguments::{
    Arguments, CertificatesArguments, CheckArguments, Command, CompletionsArguments,
    CoverageArguments, DiffArguments, Format, InputFormat, ListArguments, ManArguments,
    MergeArguments, ModelName, NODE, ReplayArguments, RunArguments, SelftestArguments, Shard,
    ShrinkArguments, TraceArguments, TraceFormat, World,
};
pub(crate) use config::Config;
pub use entry::command_line_with;
pub(crate) use error::CommandError;
pub(crate) use interruption::Interruption;
pub(crate) use output::Output;
pub use subject::Builtins;
pub(crate) use subject::{Catalogue, Entry, program, program_name, shell_quote};
