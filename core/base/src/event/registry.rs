//! Registry events.

use serde::{Deserialize, Serialize};

use super::boot::HealthStatus;
use crate::label::Label;
use crate::types::{Cause, Incarnation, Key, Keys, Metadata, NodeId, ProcessId, Rule};

/// A change in a node's view of a registry. `registry` is the registry's name.
///
/// Every entry change that the node sees is emitted once, including changes for processes
/// on other nodes. The events for one name are in the order of its changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegistryEvent {
    /// A registry started serving, initially or after its node restarted.
    RegistryStarted {
        /// The registry.
        registry: Label,
        /// The kind of its backend.
        backend: Label,
    },
    /// A scope was opened.
    ScopeOpened {
        /// The registry.
        registry: Label,
        /// The scope.
        scope: Label,
        /// Whether the scope's names are unique or groups.
        keys: Keys,
    },
    /// A scope was closed, after its entries were removed.
    ScopeClosed {
        /// The registry.
        registry: Label,
        /// The scope.
        scope: Label,
    },
    /// A process registered a name or joined a group.
    NameRegistered {
        /// The registry.
        registry: Label,
        /// The name.
        key: Key,
        /// The holder.
        process: ProcessId,
        /// The registration's metadata.
        metadata: Metadata,
        /// The revision of the entry on the emitting node.
        revision: u64,
    },
    /// A registration's metadata was replaced.
    NameUpdated {
        /// The registry.
        registry: Label,
        /// The name.
        key: Key,
        /// The holder.
        process: ProcessId,
        /// The new metadata.
        metadata: Metadata,
        /// The new revision of the entry.
        revision: u64,
    },
    /// A registration was removed. For a local process that exited, this is emitted before
    /// its `Exited` event.
    NameUnregistered {
        /// The registry.
        registry: Label,
        /// The name.
        key: Key,
        /// The former holder.
        process: ProcessId,
        /// The last revision of the entry.
        revision: u64,
        /// The reason.
        cause: Cause,
    },
    /// A registration was rejected because another process holds the name.
    NameRefused {
        /// The registry.
        registry: Label,
        /// The name.
        key: Key,
        /// The requesting process.
        process: ProcessId,
        /// The current holder.
        holder: ProcessId,
    },
    /// A local process lost a name conflict with a process on another node.
    ConflictLost {
        /// The registry.
        registry: Label,
        /// The name.
        key: Key,
        /// The process that keeps the name.
        winner: ProcessId,
        /// The local process that lost the name. It is notified.
        loser: ProcessId,
        /// The rule that decided the conflict.
        rule: Rule,
    },
    /// A user's resolver failed, and the default rule was used instead.
    ResolverFailed {
        /// The registry.
        registry: Label,
        /// The name in conflict.
        key: Key,
        /// The panic message.
        what: Label,
    },
    /// This node applied a full snapshot of another node's entries.
    PeerSynced {
        /// The registry.
        registry: Label,
        /// The other node.
        peer: NodeId,
        /// Its incarnation.
        peer_incarnation: Incarnation,
        /// The number of entries in the snapshot.
        entries: u64,
    },
    /// Another node's entries were removed from this node's view.
    PeerDropped {
        /// The registry.
        registry: Label,
        /// The other node.
        peer: NodeId,
        /// Its incarnation.
        peer_incarnation: Incarnation,
        /// The number of entries removed.
        entries: u64,
    },
    /// A watcher fell behind, and its queued changes were replaced by a fresh snapshot.
    WatcherResynced {
        /// The registry.
        registry: Label,
        /// The number of batches missed.
        missed: u64,
    },
    /// The registry switched to another backend.
    BackendSwitched {
        /// The registry.
        registry: Label,
        /// The kind of the previous backend.
        from: Label,
        /// The kind of the new backend.
        to: Label,
        /// The number of entries migrated.
        entries: u64,
    },
    /// A backend switch failed, and the previous backend stays active.
    SwitchRefused {
        /// The registry.
        registry: Label,
        /// The kind of the active backend.
        from: Label,
        /// The kind of the requested backend.
        to: Label,
        /// The reason.
        why: Label,
    },
    /// The health status of the backend changed.
    BackendHealthChanged {
        /// The registry.
        registry: Label,
        /// The kind of the backend.
        backend: Label,
        /// The previous status.
        from: HealthStatus,
        /// The new status.
        to: HealthStatus,
        /// The detail reported by the check.
        detail: Label,
    },
}
