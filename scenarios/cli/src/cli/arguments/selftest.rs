//! Arguments of `selftest`.

use clap::Args;
use steadfast_sim::sweep::Seeds;

use super::WatchdogArguments;

#[derive(Debug, Args)]
pub(crate) struct SelftestArguments {
    /// Scenarios to run [default: all].
    #[arg(value_name = "SCENARIO")]
    pub(crate) scenarios: Vec<String>,
    /// Seeds to run: A..B (excluding B), A..=B, or a single number.
    #[arg(long, value_name = "A..B", default_value = "0..10")]
    pub(crate) seeds: Seeds,
    #[command(flatten)]
    pub(crate) watchdog: WatchdogArguments,
    /// Print the outcome and digest of each seed, for the parent process to compare.
    #[arg(long, hide = true)]
    pub(crate) digests: bool,
}
