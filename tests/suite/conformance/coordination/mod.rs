//! Coordination cases, run on every store engine, on tokio and in simulation.
//!
//! A case is written once, against the coordination primitives.

mod agreements;
mod barriers;
mod cancellation;
mod candidates;
mod counters;
mod double_barriers;
mod elections;
mod engines;
mod fixture;
mod locks;
mod semaphores;
mod sessions;
mod sharing;

use engines::coordination_cases;
