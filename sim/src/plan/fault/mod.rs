//! Fault injection: faults, their targets and triggers, and random fault generation.

mod episode;
mod extended;
mod kind;
mod stored;
mod swarm;
mod trigger;

pub(crate) use episode::node_words;
pub use episode::{Episode, Start, Target, Trigger};
pub use extended::{Corruption, ExtendedFault, ExtendedFaultKind};
pub use kind::{Delay, Fault};
pub use swarm::{FaultKind, Swarm};
