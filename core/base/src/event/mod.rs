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
mod failure;
mod lock;
mod membership;
mod process;
mod registry;
mod store;
mod supervision;

use serde::{Deserialize, Serialize};

pub use barrier::BarrierEvent;
pub use boot::{BootEvent, HealthStatus};
pub use consensus::ConsensusEvent;
pub use coordination::{CoordinationEvent, SessionEvent};
pub use counter::CounterEvent;
pub use election::ElectionEvent;
pub use failure::FailureEvent;
pub use lock::LockEvent;
pub use membership::MembershipEvent;
pub use process::ProcessEvent;
pub use registry::RegistryEvent;
pub use store::{LogEntry, LogPosition, StoreEvent};
pub use supervision::SupervisionEvent;

/// An event, grouped by domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A process event.
    Process(ProcessEvent),
    /// An event of a supervisor or its children.
    Supervision(SupervisionEvent),
    /// A boot or health event of a node's services.
    Boot(BootEvent),
    /// A change in the emitting node's view of the cluster.
    Membership(MembershipEvent),
    /// A change in the emitting node's view of a registry.
    Registry(RegistryEvent),
    /// An event of a session, lock, election or other coordination recipe.
    Coordination(CoordinationEvent),
    /// A change in the emitting node's copy of a replicated store's log.
    Store(StoreEvent),
    /// The creation or settlement of a failure.
    Failure(FailureEvent),
}
