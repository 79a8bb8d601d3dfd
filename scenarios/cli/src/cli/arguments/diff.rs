//! Arguments of `diff`.

use clap::Args;

use super::WatchdogArguments;

#[derive(Debug, Args)]
pub(crate) struct DiffArguments {
    /// A scenario (with --seed), or a capsule, plan or trace file.
    #[arg(value_name = "SCENARIO|FILE")]
    pub(crate) left: String,
    /// File to compare with. If it is omitted and at most one seed is given, the failing
    /// run is compared with the most similar passing run: one with a fault or operation
    /// removed, or with different random decisions after some point in time.
    #[arg(value_name = "FILE")]
    pub(crate) right: Option<String>,
    /// Seed of the scenario. Pass it twice to compare two seeds.
    #[arg(long = "seed", value_name = "N")]
    pub(crate) seeds: Vec<u64>,
    /// Run a capsule's plan even if another build wrote the capsule.
    #[arg(long)]
    pub(crate) any_build: bool,
    #[command(flatten)]
    pub(crate) watchdog: WatchdogArguments,
}
