//! Swarm testing: random faults with a different mix of kinds for every seed.

mod aimed;
mod at_events;
mod at_steps;
mod config;
mod event_pattern;
mod extended;
mod fault_kind;
mod generator;
mod sampling;
mod sequences;
mod shapes;
mod solo;
mod takeover;
#[cfg(test)]
mod tests;

pub use config::Swarm;
pub use fault_kind::FaultKind;
pub use shapes::{Shapes, Turn};
pub(crate) use takeover::{Holder, Takeover};
