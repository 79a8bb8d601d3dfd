//! Faults, their targets and triggers, and random fault generation.

mod aim;
mod episode;
mod kind;
pub(crate) mod names;
mod placeholder;
mod renumber;
mod stored;
pub(crate) mod swarm;
mod trigger;

pub(crate) use aim::{Aim, Choice};
pub use episode::{Episode, Start, Target};
pub use kind::{Corruption, Delay, FAULTS, Fault};
pub(crate) use placeholder::{Placeholders, describe_node};
pub use swarm::{FaultKind, Swarm};
pub use trigger::Trigger;
pub(crate) use trigger::{Timing, split_event};
