//! The input of a run, as plain data.
//!
//! | module | contents |
//! |---|---|
//! | `key` | pseudorandom decisions as keyed hashes |
//! | `order` | the orders in which the ready tasks of a node can run |
//! | `topology` | the nodes of a run and their fault-free network |
//! | `fault` | faults, their targets and triggers, and random fault generation |
//! | `event` | the events that a run can record and that a trigger can wait for |
//! | `definition` | [`Plan`] and its validation |
//! | `premises` | the parts of a plan that a test specifies |

mod definition;
pub(crate) mod event;
pub(crate) mod fault;
mod key;
mod order;
mod premises;
mod topology;

pub use definition::{Limits, Operation, Plan, PlanError};
pub use key::Key;
pub use order::{Order, Preemption};
pub use premises::Premises;
pub use topology::Topology;
