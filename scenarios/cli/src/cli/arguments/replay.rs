//! Arguments of `replay`.

use std::time::Duration;

use clap::Args;

use super::{WatchdogArguments, parse_timestamp};

#[derive(Debug, Args)]
pub(crate) struct ReplayArguments {
    /// A scenario (with --seed), or a capsule or plan file.
    #[arg(value_name = "SCENARIO|CAPSULE")]
    pub(crate) target: String,
    /// Seed of the scenario.
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Run a capsule's plan even if another build wrote the capsule, and skip the
    /// comparison with its recorded result.
    #[arg(long, conflicts_with = "seed")]
    pub(crate) any_build: bool,
    /// Repeat a failing run with the scheduler, network and disks reseeded after this
    /// simulated time, and count how often it still fails. Without a value, try about ten
    /// points in time to find when the failure became inevitable.
    #[arg(long, value_name = "TIME", num_args = 0..=1, value_parser = parse_timestamp)]
    #[expect(clippy::option_option, reason = "the value of the option is optional")]
    pub(crate) reseed_after: Option<Option<Duration>>,
    /// Number of runs per point in time.
    #[arg(long, value_name = "N", default_value_t = 20, requires = "reseed_after", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub(crate) runs: u32,
    #[command(flatten)]
    pub(crate) watchdog: WatchdogArguments,
}
