//! Side effects produced by a replica.

use super::wire::Body;
use crate::event::RegistryEvent;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId};
use crate::registry::data::{Keys, RegistryChange, RegistryEntry};
use crate::runtime::NodeId;

/// A side effect produced by a replica. Effects must be applied in order.
#[derive(Debug)]
pub(super) enum Effect {
    /// Makes a scope visible to readers.
    OpenScope(Label, Keys),
    /// Hides a scope whose entries have already been removed.
    CloseScope(Label),
    /// Applies a change for readers and notifies subscriptions.
    Change(RegistryChange),
    /// Replaces the entry with the same key and revision. Subscriptions are not notified,
    /// because only the handle changed. The old handle is dropped with the effect.
    Refresh {
        /// The new entry.
        entry: RegistryEntry,
        /// The previous entry.
        before: RegistryEntry,
    },
    /// The snapshot of a node is being applied: its registrations after this revision are
    /// hidden from readers and subscriptions.
    Arriving(NodeId, u64),
    /// The snapshot is complete and visible.
    Arrived,
    /// Emits an event.
    Emit(RegistryEvent),
    /// Reports a warning to the operator.
    Warn(Label),
    /// Sends an exit signal to a local process after the backend's lock is released.
    Exit(ProcessId, ExitReason),
    /// Sends a message to one node.
    Send(NodeId, Body),
    /// Sends the same message to several nodes.
    SendAll(Vec<NodeId>, Body),
}
