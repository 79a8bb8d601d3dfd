//! Arguments of `coverage`.

use clap::Args;
use steadfast_sim::sweep::Seeds;

use super::{Format, WatchdogArguments, parse_jobs};

#[derive(Debug, Args)]
pub(crate) struct CoverageArguments {
    /// Scenarios to run [default: all].
    #[arg(value_name = "SCENARIO")]
    pub(crate) scenarios: Vec<String>,
    /// Seeds to run: A..B (excluding B), A..=B, or a single number.
    #[arg(long, value_name = "A..B", default_value = "0..30")]
    pub(crate) seeds: Seeds,
    /// Number of parallel runs [default: the number of CPUs].
    #[arg(long, value_name = "N", value_parser = parse_jobs)]
    pub(crate) jobs: Option<usize>,
    /// Exit with code 10 if a fault never took effect in a phase in which it could have.
    #[arg(long)]
    pub(crate) complete: bool,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) watchdog: WatchdogArguments,
}
