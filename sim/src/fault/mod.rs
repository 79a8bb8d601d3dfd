//! Fault injection: faults, their targets and triggers, and random fault generation.

mod condition;
mod episode;
mod event_subject;
mod extended;
mod injector;
mod kind;
mod stored;
mod swarm;
#[cfg(test)]
mod tests;
mod trigger;

pub(crate) use condition::Condition;
pub(crate) use episode::node_words;
pub use episode::{Episode, Start, Target, Trigger};
pub use extended::{Corruption, ExtendedFault, ExtendedFaultKind};
pub(crate) use injector::{Change, Injector, LinkFault};
pub use kind::{Delay, Fault};
pub use swarm::{FaultKind, Swarm};
