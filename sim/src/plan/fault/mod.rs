//! Fault injection: faults, their targets and triggers, and random fault generation.
//!
//! Prefer [`Test::swarm`](crate::Test::swarm) for random faults, and methods such as
//! [`Test::crash`](crate::Test::crash) for a fault at a fixed time. Build an [`Episode`] only for
//! another target, or to start a fault at an event.
//!
//! | | With parameters, for one episode | Without, for a [`Swarm`] |
//! |---|---|---|
//! | The original faults | [`Fault`] | [`FaultKind`] |
//! | The faults that were added later | [`ExtendedFault`] | [`ExtendedFaultKind`] |
//!
//! A *partition* is [`Fault::Cut`], and a graceful *restart* is [`ExtendedFault::Stop`]. Episodes
//! with the same start begin in the order of the plan.

mod aim;
mod decoded;
mod episode;
mod extended;
mod kind;
pub(crate) mod names;
mod renumber;
pub(crate) mod swarm;
mod trigger;

pub(crate) use aim::{Aim, Choice};
pub(crate) use decoded::AnyFault;
pub use episode::{Episode, Start, Target};
pub(crate) use episode::{Placeholders, describe_node};
pub use extended::{Corruption, ExtendedFault, ExtendedFaultKind};
pub use kind::{Delay, Fault};
pub use swarm::{FaultKind, Swarm};
pub use trigger::Trigger;
pub(crate) use trigger::split_event;
