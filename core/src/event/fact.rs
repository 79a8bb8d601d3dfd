//! The top-level event type.

use serde::{Deserialize, Serialize};

use super::boot::BootEvent;
use super::coordination::CoordinationEvent;
use super::failure::FailureEvent;
use super::membership::MembershipEvent;
use super::process::ProcessEvent;
use super::registry::RegistryEvent;
use super::store::StoreEvent;
use super::supervision::SupervisionEvent;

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
