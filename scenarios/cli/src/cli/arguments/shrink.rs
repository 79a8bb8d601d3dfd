//! Arguments of `shrink`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::{WatchdogArguments, parse_duration};

#[derive(Debug, Args)]
pub(crate) struct ShrinkArguments {
    /// A scenario (with --seed), or a capsule or plan file.
    #[arg(value_name = "SCENARIO|CAPSULE")]
    pub(crate) target: String,
    /// Seed of the scenario.
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Time limit for shrinking.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_duration)]
    pub(crate) time: Duration,
    /// Directory for the shrunk capsule and its test; created if missing.
    #[arg(long, value_name = "DIR", default_value = "capsules")]
    pub(crate) out: PathBuf,
    #[command(flatten)]
    pub(crate) watchdog: WatchdogArguments,
}
