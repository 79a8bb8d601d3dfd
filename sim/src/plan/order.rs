//! The orders in which the ready tasks of a node can run, and the points at which they can switch.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The number of consecutive seeds with the same order. The recommended faults repeat their kinds with
/// this period, so each order meets each kind.
const SEEDS_PER_ORDER: u64 = 16;

/// The order in which the ready tasks of each node run. Seeds take turns among the first four.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Order {
    /// Each ready task is equally likely to be next.
    #[default]
    Uniform,
    /// Each wake-up gets a random rank, as in partial order sampling (POS).
    RankedWakeUps,
    /// Each task gets a random rank, and rarely drops to the last, as in probabilistic concurrency
    /// testing (PCT). One task can thus get far ahead of another.
    RankedTasks,
    /// Like `RankedWakeUps`, but a ready task is delayed by up to 3 ms, at most three times a second on
    /// each node.
    Stalling,
    /// The order of tokio's `current_thread` runtime: first in, first out. The main task and those that
    /// yield wait for the end of a round.
    FirstIn,
}

impl Order {
    /// Returns the order of the plans that are generated for a seed.
    pub(crate) const fn of_seed(seed: u64) -> Self {
        match seed / SEEDS_PER_ORDER % 4 {
            0 => Self::Uniform,
            1 => Self::RankedWakeUps,
            2 => Self::RankedTasks,
            _ => Self::Stalling,
        }
    }

    /// Returns the preemption of the generated plans with this order, if their tasks run in parallel.
    pub(crate) const fn preemption(self) -> Preemption {
        match self {
            Self::RankedWakeUps | Self::RankedTasks => Preemption::Switching,
            // A stall after a yield would let a timeout cancel operations that are ready.
            Self::Uniform | Self::Stalling | Self::FirstIn => Preemption::Never,
        }
    }
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Uniform => "uniform task order",
            Self::RankedWakeUps => "POS task order",
            Self::RankedTasks => "PCT task order",
            Self::Stalling => "task stalls of up to 3ms",
            Self::FirstIn => "FIFO task order",
        })
    }
}

/// Whether a task of a host or a client can lose its turn at an operation of tokio that is ready, as it
/// could to a task on another thread. It then yields as if its cooperative budget had run out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Preemption {
    /// It runs until it must wait.
    #[default]
    Never,
    /// It yields at some of these operations, and other tasks may run before it continues.
    Switching,
    /// It yields at all of them, and continues at once. A run that fails only like this has code that
    /// notices the yield itself, as `now_or_never` does.
    InPlace,
}
