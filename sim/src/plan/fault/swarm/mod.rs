//! Swarm testing: random faults with a different mix of kinds for every seed.

mod generator;
mod at_events;
mod extended;
mod fault_kind;
mod config;
mod sequences;
#[cfg(test)]
mod tests;

pub use fault_kind::FaultKind;
pub use config::Swarm;
