//! Swarm testing: random faults with a different mix of kinds for every seed.

mod draw;
mod event_draw;
mod extended_draw;
mod fault_kind;
mod recipe;
mod sequence_draw;
#[cfg(test)]
mod tests;

pub use fault_kind::FaultKind;
pub use recipe::Swarm;
