//! The [`Backend`] trait, and the [`Host`] through which a backend reaches its node.

use std::fmt;
use std::sync::Arc;

use super::report::{BackendHealth, BackendStats};
use super::standby::Standby;
use super::takeover::{BackendSnapshot, PrepareTakeover};
use super::write_result::Answer;
use crate::event::RegistryEvent;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId};
use crate::registry::data::{
    Key, Keys, Query, Registered, Registration, RegistryChange, RegistryEntry, RegistryError,
    Removal, Update, Updated, Value,
};
use crate::runtime::{Incarnation, NodeId};

/// A backend's interface to its registry and node.
pub trait Host: Send + Sync {
    /// Returns the name of the registry.
    fn registry(&self) -> &Label;

    /// Returns the ID of the node.
    fn node(&self) -> NodeId;

    /// Returns the incarnation of the node.
    fn incarnation(&self) -> Incarnation;

    /// Returns `true` if the process belongs to this node and incarnation.
    fn is_local(&self, process: ProcessId) -> bool {
        process.node == self.node() && process.incarnation == self.incarnation()
    }

    /// Returns `true` if a local process may be registered: it is alive and not exiting.
    /// Once this returns `false` it always does, and [`Backend::process_exited`] follows. A
    /// backend that calls it under its insertion lock therefore never retains an entry of a
    /// dead process.
    fn admits(&self, process: ProcessId) -> bool;

    /// Returns `true` if a local process has not yet exited. Used for audits. An exiting
    /// process is not admitted, but counts as alive until [`Backend::process_exited`] has
    /// returned.
    fn lives(&self, process: ProcessId) -> bool;

    /// Notifies subscriptions and emits the events. Must be called exactly once, in order,
    /// for every change visible on this node, under the lock that serializes changes to the
    /// affected names. The changes of one call form one batch. Never calls back into the
    /// backend.
    fn changed(&self, changes: &[RegistryChange]);

    /// Emits an event that is not a change to an entry. Like [`changed`](Self::changed), it
    /// never calls back into the backend.
    fn announce(&self, event: RegistryEvent);

    /// Sends an exit signal to a local process. Acquires the process table lock, so the
    /// caller must not hold any lock that [`Backend::process_exited`] acquires.
    fn exit(&self, process: ProcessId, reason: &ExitReason);
}

/// Storage for the registrations visible on one node. The facade delegates every operation
/// to it and has no table of its own.
///
/// All backends pass the same conformance suite and return the same errors. Reads are
/// served immediately from the node's local view and never pass through a mailbox.
/// Single-name reads never block. Multi-name reads ([`select`](Self::select),
/// [`count`](Self::count), [`frozen`](Self::frozen)) scan a point-in-time snapshot; the
/// scan neither blocks changes nor is blocked by them. Changes are linearizable per name:
/// if several processes race for a free name, exactly one is registered and the others
/// receive the holder in their error.
///
/// A change whose outcome is unknown must fail with [`RegistryError::DeadlineExceeded`]. Every
/// other error means that it had no effect.
///
/// Keys, metadata and queries are validated before they reach the backend.
pub trait Backend: Send + Sync + fmt::Debug {
    /// Returns the backend kind, such as `memory`. The value is constant.
    fn kind(&self) -> &'static str;

    /// Returns `true` if entries of remote processes are visible too. The value is
    /// constant.
    fn sees_other_nodes(&self) -> bool {
        false
    }

    /// Opens a scope. Reopening a scope with the same key kind has no effect.
    ///
    /// # Errors
    ///
    /// Returns [`RegistryError::ScopeExists`] if the scope exists with the other key kind.
    fn open_scope(&self, scope: &Label, keys: Keys) -> Answer<Result<(), RegistryError>>;

    /// Closes a scope: removes its entries with
    /// [`Cause::ScopeClosed`](crate::registry::Cause::ScopeClosed), then the scope itself.
    /// Returns the number of removed entries. Other scopes are unaffected.
    ///
    /// # Errors
    ///
    /// Returns [`RegistryError::UnknownScope`] if the scope is not open.
    fn close_scope(&self, scope: &Label) -> Answer<Result<usize, RegistryError>>;

    /// Returns all scopes, sorted by name.
    fn scopes(&self) -> Vec<(Label, Keys)>;

    /// Registers a process under a name, or adds one membership to a group.
    ///
    /// Re-registering a unique name that the process already holds replaces its metadata
    /// and handle, and counts as an update if the metadata differs. The priority of the
    /// first registration is kept: if a claim changed while nodes were resolving a conflict
    /// over it, it could lose on all of them.
    ///
    /// # Errors
    ///
    /// Returns `UnknownScope`, `AlreadyRegistered`, `NoProcess`, `NotLocal`, `NotOwner` (in
    /// owner-only mode), `LimitReached` or `Unavailable`.
    fn register(&self, request: Registration) -> Answer<Result<Registered, RegistryError>>;

    /// Applies [`register`](Self::register) to each request in order, atomically: either
    /// all succeed or none takes effect.
    ///
    /// # Errors
    ///
    /// Returns the index and the [`register`](Self::register) error of the first request
    /// that fails.
    fn register_all(
        &self,
        requests: Vec<Registration>,
    ) -> Answer<Result<Vec<Registered>, (usize, RegistryError)>>;

    /// Removes the registration of a name, or one membership in a group. Returns the
    /// removed entry.
    ///
    /// # Errors
    ///
    /// Returns `UnknownScope`, `NotRegistered`, `Changed` (the holder is not the expected
    /// process), `NotJoined` (groups), `NotOwner`, `NotLocal` (the holder is on another
    /// node), `Unsupported` (no process specified for a group) or `Unavailable`.
    fn unregister(&self, removal: Removal) -> Answer<Result<RegistryEntry, RegistryError>>;

    /// Removes every registration of `owner` in the scope that matches the query,
    /// atomically per name. Returns the removed entries, sorted by name.
    ///
    /// # Errors
    ///
    /// Returns `UnknownScope` or `Unavailable`.
    fn unregister_matching(
        &self,
        scope: &Label,
        query: &Query,
        owner: ProcessId,
    ) -> Answer<Result<Vec<RegistryEntry>, RegistryError>>;

    /// Updates the metadata of a unique name. An update that leaves the metadata unchanged
    /// produces no notification.
    ///
    /// # Errors
    ///
    /// Returns `UnknownScope`, `NotRegistered`, `Changed` (the metadata or holder is not
    /// the expected one), `NotOwner`, `NotLocal`, `InvalidMetadata` (the update function's
    /// result exceeds a limit), `UpdatePanicked`, `Unsupported` (for a group) or
    /// `Unavailable`.
    fn update(&self, update: Update) -> Answer<Result<Updated, RegistryError>>;

    /// Returns the process registered under a unique name in this node's view. This is the
    /// fastest read.
    ///
    /// # Errors
    ///
    /// Returns `UnknownScope`, or `Unsupported` for a group.
    fn whereis(&self, scope: &str, name: &str) -> Result<Option<ProcessId>, RegistryError>;

    /// Returns the registration of a unique name in this node's view.
    ///
    /// # Errors
    ///
    /// Returns `UnknownScope`, or `Unsupported` for a group.
    fn lookup(&self, scope: &str, name: &str) -> Result<Option<RegistryEntry>, RegistryError>;

    /// Returns all registrations of a name, sorted by process and revision: at most one for
    /// a unique name, one per join for a group.
    ///
    /// # Errors
    ///
    /// Returns `UnknownScope` if the scope is not open.
    fn members(&self, scope: &str, name: &str) -> Result<Vec<RegistryEntry>, RegistryError>;

    /// Returns the registrations that match a query, from one consistent snapshot. They are
    /// sorted by name, process and revision, and truncated to the query's limit.
    ///
    /// # Errors
    ///
    /// Returns `UnknownScope` if the scope is not open.
    fn select(&self, scope: &str, query: &Query) -> Result<Vec<RegistryEntry>, RegistryError>;

    /// Returns the number of entries that [`select`](Self::select) would return.
    ///
    /// # Errors
    ///
    /// Returns `UnknownScope` if the scope is not open.
    fn count(&self, scope: &str, query: &Query) -> Result<usize, RegistryError>;

    /// Calls `f` once while changes to registrations that could match the query are
    /// blocked, and returns the result of [`select`](Self::select) at that point. A
    /// subscription started inside `f` therefore receives every later change exactly
    /// once. `f` must not use the backend.
    ///
    /// # Errors
    ///
    /// Returns `UnknownScope`, without calling `f`, if the scope is not open.
    fn frozen(
        &self,
        scope: &str,
        query: &Query,
        f: &mut dyn FnMut(),
    ) -> Result<Vec<RegistryEntry>, RegistryError>;

    /// Returns the names that a process is registered under, sorted and deduplicated.
    fn held_by(&self, process: ProcessId) -> Vec<Key>;

    /// Sets a registry-wide value and returns the previous one.
    ///
    /// # Errors
    ///
    /// Returns `LimitReached` or `Unavailable`.
    fn put_meta(&self, field: Label, value: Value) -> Answer<Result<Option<Value>, RegistryError>>;

    /// Returns a registry-wide value, or `None` if it is absent. Null is a value, not
    /// absence.
    fn meta(&self, field: &str) -> Option<Value>;

    /// Deletes a registry-wide value and returns it.
    ///
    /// # Errors
    ///
    /// Returns `Unavailable` if the backend cannot accept changes.
    fn delete_meta(&self, field: &str) -> Answer<Result<Option<Value>, RegistryError>>;

    /// Unregisters all local processes with
    /// [`Cause::NodeGone`](crate::registry::Cause::NodeGone) and rejects new registrations.
    /// Returns the number of removed registrations.
    ///
    /// # Errors
    ///
    /// Returns `Unsupported` if the backend is node-local, or `Unavailable`.
    fn hand_over(&self) -> Answer<Result<usize, RegistryError>> {
        Answer::Now(Err(RegistryError::Unsupported {
            operation: "hand_over".into(),
            why: "the backend is node-local, so no other node can take over the names".into(),
        }))
    }

    /// Removes all entries of an exited local process before returning, and reports them as
    /// one batch per partition. Called once per process, before its links, monitors and
    /// supervisor are notified.
    fn process_exited(&self, process: ProcessId);

    /// Measures and returns the current health.
    fn health(&self) -> BackendHealth;

    /// Returns the current size statistics.
    fn stats(&self) -> BackendStats;

    /// Returns inconsistencies between redundant data, such as tables and their indexes.
    /// The result is empty unless there is a bug.
    fn audit(&self) -> Vec<Label>;

    /// Exports the state that another backend on this node needs to replace this one.
    /// Called while changes are blocked and none is in flight, except those whose
    /// [`Answer`] was dropped before completion.
    ///
    /// # Errors
    ///
    /// Returns `Unavailable` if the backend cannot determine its contents with certainty.
    fn export(&self) -> Result<BackendSnapshot, RegistryError>;

    /// Returns the backend's [`PrepareTakeover`] implementation if it must prepare before
    /// replacing another backend. The value is constant.
    fn claimant(&self) -> Option<&dyn PrepareTakeover> {
        None
    }

    /// Returns the operations for a switch of the cluster, which only built-in backends have.
    #[doc(hidden)]
    fn standby(&self) -> Option<&dyn Standby> {
        None
    }

    /// Loads the state exported by another backend. Called on an empty backend while
    /// changes are blocked; for a [`PrepareTakeover`], after it has claimed the names.
    /// Produces no notifications, because the same entries are visible before and after.
    /// They should keep their revisions, by which watchers identify them.
    ///
    /// # Errors
    ///
    /// Returns `Unavailable` or `LimitReached`. The backend is then not used.
    fn import(&self, snapshot: BackendSnapshot) -> Result<(), RegistryError>;

    /// Stops the backend permanently and releases its external resources. The host receives
    /// no notifications after this returns. Reads still return the last state, because some
    /// may be in flight. Called after another backend has imported the state, just before
    /// it takes over, and on a [`PrepareTakeover`] whose takeover is aborted.
    fn retire(&self);

    /// Frees as much of the registrations' memory as possible. Called after
    /// [`retire`](Self::retire), once another backend is active; a concurrent reader
    /// detects the switch and retries on the new backend. The backend's handle may outlive
    /// this call.
    fn forget(&self) {}
}

/// A reference-counted [`Host`].
pub type SharedHost = Arc<dyn Host>;
