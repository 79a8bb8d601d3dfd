//! Requests and results of mutating backend operations.

use std::fmt;

use super::entry::{Handle, RegistryEntry};
use super::key::Key;
use super::metadata::Metadata;
use crate::label::Label;
use crate::process::{Address, ProcessId};

/// A request to register a process under a name, or in a group.
#[derive(Debug, Clone)]
pub struct Registration {
    /// The name.
    pub key: Key,
    /// The process to register. Must be local.
    pub process: ProcessId,
    /// The metadata of the registration.
    pub metadata: Metadata,
    /// A value for callers on this node.
    pub handle: Option<Handle>,
    /// The priority in a conflict after a network partition; the higher one wins. Defaults
    /// to 0. It is fixed by the first registration, and re-registering does not change it.
    pub priority: i32,
    /// The requesting process. In owner-only mode, this must be `process`.
    pub by: Option<ProcessId>,
}

impl Registration {
    /// Creates a request to register `process` on its own behalf.
    pub fn new(scope: impl Into<Label>, name: impl Into<Label>, process: ProcessId) -> Self {
        Self {
            key: Key::new(scope, name),
            process,
            metadata: Metadata::new(),
            handle: None,
            priority: 0,
            by: Some(process),
        }
    }

    /// Sets the metadata.
    #[must_use]
    pub fn metadata(mut self, metadata: Metadata) -> Self {
        self.metadata = metadata;
        self
    }

    /// Sets a mailbox address as the handle for local callers.
    #[must_use]
    pub fn address<M: Send + 'static>(mut self, address: &Address<M>) -> Self {
        self.handle = Some(Handle::new(address.clone()));
        self
    }

    /// Sets an arbitrary handle for local callers.
    #[must_use]
    pub fn handle(mut self, handle: Handle) -> Self {
        self.handle = Some(handle);
        self
    }

    /// Sets the priority in conflicts. The higher one wins.
    #[must_use]
    pub const fn priority(mut self, priority: i32) -> Self {
        self.priority = priority;
        self
    }

    /// Sets the requesting process, or `None` for an anonymous request.
    #[must_use]
    pub const fn by(mut self, by: Option<ProcessId>) -> Self {
        self.by = by;
        self
    }
}

/// The result of a registration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Registered {
    /// The resulting registration.
    pub entry: RegistryEntry,
    /// Whether the registration is new. Re-registering a held name replaces the metadata
    /// and handle and keeps the priority.
    pub fresh: bool,
}

/// A request to remove the registration of a name, or one membership in a group.
#[derive(Debug, Clone)]
pub struct Removal {
    /// The name.
    pub key: Key,
    /// The expected holder, or `None` for any holder of a unique name. Required for a
    /// group.
    pub process: Option<ProcessId>,
    /// The requesting process. In owner-only mode, this must be the holder.
    pub by: Option<ProcessId>,
}

impl Removal {
    /// Creates an anonymous request to unregister a name regardless of its holder.
    pub fn new(scope: impl Into<Label>, name: impl Into<Label>) -> Self {
        Self {
            key: Key::new(scope, name),
            process: None,
            by: None,
        }
    }

    /// Requires `process` to be the holder, and makes it the requesting process.
    #[must_use]
    pub const fn of(mut self, process: ProcessId) -> Self {
        self.process = Some(process);
        self.by = Some(process);
        self
    }

    /// Sets the requesting process, or `None` for an anonymous request.
    #[must_use]
    pub const fn by(mut self, by: Option<ProcessId>) -> Self {
        self.by = by;
        self
    }
}

/// A modification of metadata.
pub enum MetadataUpdate {
    /// Replaces the metadata.
    Replace(Metadata),
    /// Replaces the metadata with the second value if it equals the first.
    CompareAndSet(Metadata, Metadata),
    /// Replaces the metadata with the function's result. The function is called once while
    /// other changes are blocked, so it must be fast and must not use the registry.
    With(Box<dyn FnOnce(&Metadata) -> Metadata + Send>),
}

impl fmt::Debug for MetadataUpdate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replace(metadata) => f.debug_tuple("Replace").field(metadata).finish(),
            Self::CompareAndSet(from, to) => f
                .debug_tuple("CompareAndSet")
                .field(from)
                .field(to)
                .finish(),
            Self::With(_) => f.write_str("With(..)"),
        }
    }
}

/// A request to change the metadata of a unique name.
#[derive(Debug)]
pub struct Update {
    /// The name.
    pub key: Key,
    /// The expected holder, if any.
    pub process: Option<ProcessId>,
    /// The requesting process. In owner-only mode, this must be the holder.
    pub by: Option<ProcessId>,
    /// The change.
    pub revision: MetadataUpdate,
}

impl Update {
    /// Creates an anonymous request to update a name's metadata regardless of its holder.
    pub fn new(scope: impl Into<Label>, name: impl Into<Label>, revision: MetadataUpdate) -> Self {
        Self {
            key: Key::new(scope, name),
            process: None,
            by: None,
            revision,
        }
    }

    /// Like [`new`](Self::new), replacing the metadata.
    pub fn replace(scope: impl Into<Label>, name: impl Into<Label>, metadata: Metadata) -> Self {
        Self::new(scope, name, MetadataUpdate::Replace(metadata))
    }

    /// Like [`new`](Self::new), replacing the metadata only if it equals `expected`.
    pub fn compare_and_set(
        scope: impl Into<Label>,
        name: impl Into<Label>,
        expected: Metadata,
        metadata: Metadata,
    ) -> Self {
        Self::new(
            scope,
            name,
            MetadataUpdate::CompareAndSet(expected, metadata),
        )
    }

    /// Like [`new`](Self::new), computing the new metadata with `make`. The function must
    /// be fast and must not use the registry; see [`MetadataUpdate::With`].
    pub fn with(
        scope: impl Into<Label>,
        name: impl Into<Label>,
        make: impl FnOnce(&Metadata) -> Metadata + Send + 'static,
    ) -> Self {
        Self::new(scope, name, MetadataUpdate::With(Box::new(make)))
    }

    /// Requires `process` to be the holder, and makes it the requesting process.
    #[must_use]
    pub const fn of(mut self, process: ProcessId) -> Self {
        self.process = Some(process);
        self.by = Some(process);
        self
    }

    /// Sets the requesting process, or `None` for an anonymous request.
    #[must_use]
    pub const fn by(mut self, by: Option<ProcessId>) -> Self {
        self.by = by;
        self
    }
}

/// The result of an update.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Updated {
    /// The updated registration.
    pub entry: RegistryEntry,
    /// The previous metadata.
    pub before: Metadata,
}
