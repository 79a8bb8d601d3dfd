//! Arguments that choose between simulated nodes and real processes.

use clap::{Args, ValueEnum};
use steadfast_sim::real::NODES_MAX;

/// The environment that nodes run in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(crate) enum World {
    /// Simulated nodes, in simulated time.
    #[default]
    Simulated,
    /// Local operating-system processes, in real time.
    Real,
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct WorldArguments {
    /// Run nodes in the simulator, or as local processes that are killed, paused and
    /// partitioned in real time. Real nodes use only local addresses. [default: simulated]
    #[arg(help_heading = super::run::RUNS, long, value_enum, value_name = "WORLD", conflicts_with_all = ["date", "shard", "jobs", "shrink", "journal", "specimens", "guided", "until_stable", "junit", "seconds"])]
    world: Option<World>,
    /// With --world real: number of nodes, for scenarios that support a variable number.
    #[arg(help_heading = super::run::RUNS, long, value_name = "N", requires = "world", value_parser = clap::value_parser!(u32).range(1..=i64::from(NODES_MAX)))]
    pub(crate) nodes: Option<u32>,
    /// With --world real: run in a network namespace, so that partitions and loss apply to
    /// packets. Requires Linux, `ip` and `nft`.
    #[arg(help_heading = super::run::RUNS, long, requires = "world")]
    pub(crate) namespace: bool,
}

impl WorldArguments {
    pub(crate) fn world(&self) -> World {
        self.world.unwrap_or_default()
    }
}
