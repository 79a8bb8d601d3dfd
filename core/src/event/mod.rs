//! The structured events that this crate emits.
//!
//! Every event is sent to both the runtime's [`Observer`](crate::runtime::Observer) and
//! `tracing`. Simulation checkers and traces read only these events, never private state.
//! The enums are deliberately exhaustive, so that adding an event causes a compile error in
//! every `match` that must handle it.

mod barrier;
mod boot;
mod consensus;
mod coordination;
mod counter;
mod election;
mod fact;
mod failure;
mod lock;
mod membership;
mod process;
mod registry;
mod store;
mod supervision;

pub use barrier::BarrierEvent;
pub use boot::{BootEvent, HealthStatus};
pub use consensus::ConsensusEvent;
pub use coordination::{CoordinationEvent, SessionEvent};
pub use counter::CounterEvent;
pub use election::ElectionEvent;
pub use fact::Event;
pub use failure::FailureEvent;
pub use lock::LockEvent;
pub use membership::MembershipEvent;
pub use process::ProcessEvent;
pub use registry::RegistryEvent;
pub use store::{LogEntry, LogPosition, StoreEvent};
pub use supervision::SupervisionEvent;
