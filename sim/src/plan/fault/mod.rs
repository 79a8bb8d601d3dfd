//! Faults, their targets and triggers, and random fault generation.

mod aim;
mod decoded;
mod episode;
mod extended;
mod kind;
pub(crate) mod names;
mod placeholder;
mod renumber;
pub(crate) mod swarm;
mod trigger;

pub(crate) use aim::{Aim, Choice};
pub(crate) use decoded::AnyFault;
pub use episode::{Episode, Start, Target};
pub use extended::{Corruption, ExtendedFault, ExtendedFaultKind};
pub use kind::{Delay, Fault};
pub(crate) use placeholder::{Placeholders, describe_node};
pub use swarm::{FaultKind, Swarm};
pub use trigger::Trigger;
pub(crate) use trigger::{Timing, split_event};
