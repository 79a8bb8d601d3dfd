//! Sweeps: parallel runs of many scenarios with many seeds.
//!
//! Workers are forked at the start. Each receives seeds over a pipe and forks a child for
//! every run. Results are delivered in scenario and seed order regardless of the number of
//! workers. The reorder buffer is bounded, so memory use does not grow with the number of
//! seeds.

mod comparison;
mod figures;
mod guided;
mod isolated;
mod pool;
mod seeds;
mod sweep_digest;
mod sweeping;
#[cfg(test)]
mod tests;

pub use comparison::{compare, compare_with_capsule};
pub use figures::{FaultFigures, Figures, ScenarioFigures};
pub use guided::{CoveredResult, Exploration, Explored};
pub(crate) use isolated::run_reseeded;
pub use isolated::{Keep, PlannedRun, Source, WALL_CLOCK, Watchdog, run_isolated};
pub(crate) use pool::Pool;
pub use pool::PoolError;
pub use seeds::{Seeds, SeedsError};
pub use sweep_digest::SweepDigest;
pub(crate) use sweeping::run_source;
pub use sweeping::{Hunt, SeedResult, Sweep, run_seed};
