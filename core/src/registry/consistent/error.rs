//! Errors between a registry and its store that are not tied to a caller's request.

use crate::label::Label;
use crate::process::ends_a_process;
use crate::store::LeaseEnd;

/// A store problem reported to the operator. The registry keeps running.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConsistencyError {
    /// The store is unavailable. Changes are rejected, reads return the last known state,
    /// and the driver retries. Reported once per outage.
    #[error("the store of registry {registry} is unavailable: {why}")]
    StoreSilent {
        /// The registry.
        registry: Label,
        /// The error from the store or its handle.
        why: Label,
    },
    /// This node's store session ended, and its processes lost their names. A new session
    /// is opened, but the names are not re-registered.
    #[error("the session of {registry} has ended ({end:?}); {entries} names were lost")]
    SessionLost {
        /// The registry.
        registry: Label,
        /// Number of lost names.
        entries: usize,
        /// The reason the session ended.
        end: LeaseEnd,
    },
}

ends_a_process!(ConsistencyError);
