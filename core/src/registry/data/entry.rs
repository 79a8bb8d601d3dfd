//! A registration as returned to readers.

use std::any::Any;
use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, Weak};

use super::key::Key;
use super::metadata::Metadata;
use crate::process::ProcessId;

/// A value that a process registers for callers on its own node, usually the
/// [`Address`](crate::process::Address) of its mailbox. Never leaves the node.
#[derive(Clone)]
pub struct Handle(Arc<dyn Any + Send + Sync>);

impl Handle {
    /// Wraps a value.
    pub fn new<T: Any + Send + Sync>(value: T) -> Self {
        Self(Arc::new(value))
    }

    /// Returns the value if it is of type `T`.
    #[must_use]
    pub fn get<T: Any + Send + Sync>(&self) -> Option<&T> {
        self.0.downcast_ref()
    }
}

impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Handle(..)")
    }
}

/// A registration: a name, the process that holds it, and its metadata.
///
/// An entry is a snapshot: the holder may have exited since it was read. Cheap to clone,
/// because clones share one allocation. Its fields are those of [`EntryParts`].
#[derive(Clone, PartialEq, Eq)]
pub struct RegistryEntry(Arc<EntryParts>);

/// The fields of an [`RegistryEntry`].
#[derive(Debug, Clone)]
pub struct EntryParts {
    /// The scope and the name.
    pub key: Key,
    /// The holder.
    pub process: ProcessId,
    /// The metadata of the registration.
    pub metadata: Metadata,
    /// The node-local sequence number of the last change to the entry. It distinguishes
    /// registrations of the same process under the same name. Later changes have higher
    /// revisions, except that the registrations of a joining node are numbered one by one
    /// but become visible together.
    pub revision: u64,
    /// The priority used to resolve conflicts between nodes over a unique name.
    pub priority: i32,
    /// The value that the holder registered for local callers.
    pub handle: Option<Handle>,
}

impl PartialEq for EntryParts {
    /// Ignores handles, which do not implement equality.
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
            && self.process == other.process
            && self.metadata == other.metadata
            && self.revision == other.revision
            && self.priority == other.priority
    }
}

impl Eq for EntryParts {}

impl From<EntryParts> for RegistryEntry {
    fn from(parts: EntryParts) -> Self {
        Self(Arc::new(parts))
    }
}

impl Deref for RegistryEntry {
    type Target = EntryParts;

    fn deref(&self) -> &EntryParts {
        &self.0
    }
}

impl fmt::Debug for RegistryEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl RegistryEntry {
    /// Returns a weak reference to the entry.
    pub(crate) fn downgrade(&self) -> WeakEntry {
        WeakEntry(Arc::downgrade(&self.0))
    }
}

/// A weak reference to an entry.
#[derive(Clone)]
pub(crate) struct WeakEntry(Weak<EntryParts>);

impl WeakEntry {
    /// Returns the entry if it has not been dropped.
    #[inline(always)]
    pub(crate) fn upgrade(&self) -> Option<RegistryEntry> {
        self.0.upgrade().map(RegistryEntry)
    }
}
