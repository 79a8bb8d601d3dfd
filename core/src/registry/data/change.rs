//! Registry changes, as delivered to subscriptions.

use super::entry::RegistryEntry;
use super::metadata::Metadata;
use crate::event::RegistryEvent;
use crate::label::Label;

pub use crate::types::{Cause, Rule};

/// A change to the registrations visible on a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RegistryChange {
    /// A process was registered under a name, or joined a group.
    Registered(RegistryEntry),
    /// A holder's metadata was replaced.
    Updated {
        /// The updated registration.
        entry: RegistryEntry,
        /// The previous metadata. A filtered subscription can use it to detect that the
        /// entry stopped matching.
        before: Metadata,
    },
    /// A registration was removed.
    Unregistered {
        /// The last state of the registration.
        entry: RegistryEntry,
        /// The cause of the removal.
        cause: Cause,
    },
}

impl RegistryChange {
    /// Returns the event that a host emits for this change.
    #[must_use]
    pub fn fact(&self, registry: &Label) -> RegistryEvent {
        let registry = registry.clone();
        let entry = self.entry();
        let key = entry.key.clone();
        let process = entry.process;
        let revision = entry.revision;
        let metadata = entry.metadata.clone();
        match self {
            Self::Registered(_) => RegistryEvent::NameRegistered {
                registry,
                key,
                process,
                metadata,
                revision,
            },
            Self::Updated { .. } => RegistryEvent::NameUpdated {
                registry,
                key,
                process,
                metadata,
                revision,
            },
            Self::Unregistered { cause, .. } => RegistryEvent::NameUnregistered {
                registry,
                key,
                process,
                revision,
                cause: cause.clone(),
            },
        }
    }

    /// Consumes the change and returns its [`entry`](Self::entry).
    pub(crate) fn into_entry(self) -> RegistryEntry {
        match self {
            Self::Registered(entry)
            | Self::Updated { entry, .. }
            | Self::Unregistered { entry, .. } => entry,
        }
    }

    /// Returns the affected registration: its new state, or its last state if it was
    /// removed.
    #[must_use]
    pub const fn entry(&self) -> &RegistryEntry {
        match self {
            Self::Registered(entry)
            | Self::Updated { entry, .. }
            | Self::Unregistered { entry, .. } => entry,
        }
    }
}
