//! The closed set of errors shared by the facade and all backends.

use std::error::Error;
use std::time::Duration;

use steadfast_base::__private::Outage;

use super::key::{Key, Keys};
use super::metadata::Metadata;
use crate::label::Label;
use crate::process::{ProcessId, impl_into_exit_reason};

/// An error from a registry operation.
///
/// All backends return only these errors, which the conformance suite verifies. The operation had
/// no effect, unless it [may have happened](Self::may_have_happened).
#[derive(Debug, Clone, PartialEq, Eq, strum_macros::Display)]
pub enum RegistryError {
    /// Another process holds the name. Retryable once the name is released.
    #[strum(to_string = "{key} is held by {holder}")]
    AlreadyRegistered {
        /// The name.
        key: Key,
        /// The current holder.
        holder: ProcessId,
    },
    /// The name is not registered. Retryable once it is.
    #[strum(to_string = "{key} is not registered")]
    NotRegistered {
        /// The name.
        key: Key,
    },
    /// The process is not a member of the group. Retryable once it has joined.
    #[strum(to_string = "{process} is not a member of {key}")]
    NotJoined {
        /// The group.
        key: Key,
        /// The process.
        process: ProcessId,
    },
    /// The process has exited or is exiting. Not retryable.
    #[strum(to_string = "{process} has exited or is exiting")]
    NoProcess {
        /// The process.
        process: ProcessId,
    },
    /// The process is on another node. Only that node can register it or access its handle,
    /// so retry there.
    #[strum(to_string = "{process} is not on this node")]
    NotLocal {
        /// The process.
        process: ProcessId,
    },
    /// In owner-only mode, the caller is not the holder. Not retryable.
    #[strum(to_string = "{key} belongs to {holder}, not to {asked_by}")]
    NotOwner {
        /// The name.
        key: Key,
        /// The current holder.
        holder: ProcessId,
        /// The caller, displayed as `nobody` if unspecified.
        asked_by: Caller,
    },
    /// The metadata or the holder differs from what the caller expected. Read the entry
    /// again before retrying.
    #[strum(to_string = "{key} has changed: its metadata is {actual}")]
    Changed {
        /// The name.
        key: Key,
        /// The current metadata.
        actual: Metadata,
    },
    /// The scope does not exist. Retryable once it is opened.
    #[strum(to_string = "there is no scope {scope:?}")]
    UnknownScope {
        /// The scope.
        scope: Label,
    },
    /// The scope already exists with the other key kind. Not retryable.
    #[strum(to_string = "scope {scope:?} exists with {keys} keys")]
    ScopeExists {
        /// The scope.
        scope: Label,
        /// The key kind of the existing scope.
        keys: Keys,
    },
    /// The scope or the name violates a constraint of [`Key`]. Not retryable.
    #[strum(to_string = "invalid key {text:?}: {why}")]
    InvalidKey {
        /// The invalid scope or name, truncated.
        text: Label,
        /// The violated constraint.
        why: Label,
    },
    /// The metadata exceeds a limit of [`Metadata`]. Not retryable.
    #[strum(to_string = "invalid metadata: {why}")]
    InvalidMetadata {
        /// The violated limit.
        why: Label,
    },
    /// The query is invalid. Not retryable.
    #[strum(to_string = "invalid query: {why}")]
    InvalidQuery {
        /// The reason.
        why: Label,
    },
    /// The registration has no handle of the requested type. Not retryable.
    #[strum(to_string = "{key} has no handle of type {wanted}")]
    NoHandle {
        /// The name.
        key: Key,
        /// The requested type.
        wanted: Label,
    },
    /// The operation is not supported for this scope or backend. Not retryable.
    #[strum(to_string = "{operation} is not supported: {why}")]
    Unsupported {
        /// The requested operation.
        operation: Label,
        /// The reason it is not supported.
        why: Label,
    },
    /// The update function panicked. Retryable if the cause was transient.
    #[strum(to_string = "the update of {key} panicked: {text}")]
    UpdatePanicked {
        /// The name.
        key: Key,
        /// The panic message.
        text: Label,
    },
    /// A limit was reached. Retryable once capacity is available.
    #[strum(to_string = "{what} has reached its limit of {limit}")]
    LimitReached {
        /// The exhausted resource.
        what: Label,
        /// The limit.
        limit: usize,
    },
    /// The backend is temporarily unavailable, for example because it has no quorum. A retry
    /// may succeed.
    #[strum(to_string = "the registry is unavailable: {why}")]
    Unavailable {
        /// The reason.
        why: Label,
    },
    /// The operation timed out, or its session ended before the store responded. The change
    /// [may have happened](Self::may_have_happened).
    #[strum(to_string = "registry operation timed out after {limit:?}")]
    DeadlineExceeded {
        /// The timeout that elapsed.
        limit: Duration,
    },
}

impl Error for RegistryError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        let is_refusal = matches!(
            self,
            Self::AlreadyRegistered { .. }
                | Self::Unavailable { .. }
                | Self::DeadlineExceeded { .. }
        );
        is_refusal.then_some(&Outage::Refusal)
    }
}

impl_into_exit_reason!(RegistryError);

impl RegistryError {
    /// Returns `true` if the outcome of the change is unknown, and `false` if it had no effect.
    ///
    /// With the built-in backends, a lookup on the same node then shows the final outcome of a new
    /// registration or a removal. Another change, including a batch that also registers a held
    /// name again, may still take effect, but not after a later one has succeeded.
    #[must_use]
    pub const fn may_have_happened(&self) -> bool {
        matches!(self, Self::DeadlineExceeded { .. })
    }

    pub(crate) fn unavailable(why: impl Into<Label>) -> Self {
        Self::Unavailable { why: why.into() }
    }

    pub(crate) fn limit_reached(what: impl Into<Label>, limit: usize) -> Self {
        let what = what.into();
        Self::LimitReached { what, limit }
    }
}

/// The process that requested an operation, if known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Caller(pub Option<ProcessId>);

impl std::fmt::Display for Caller {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            Some(process) => process.fmt(f),
            None => f.write_str("nobody"),
        }
    }
}
