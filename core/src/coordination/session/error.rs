//! Session errors.

use std::time::Duration;

use crate::process::impl_into_exit_reason;
use crate::store::{LeaseError, TransactError};
use crate::supervision::StartChildError;

/// A session could not be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SessionError {
    /// The TTL is zero or shorter than the delay. Not retryable.
    #[error("a time to live of {ttl:?} with a delay of {delay:?} is invalid")]
    Options {
        /// The time to live.
        ttl: Duration,
        /// The delay.
        delay: Duration,
    },
    /// The coordinator has not started, has stopped, or is restarting. Retry once it is
    /// running.
    #[error("the coordinator is not running")]
    NotRunning,
    /// Granting the lease failed. Retryability depends on the source. After an unknown
    /// outcome, an unrenewed lease may exist until it expires.
    #[error("failed to grant the session's lease")]
    Lease(#[from] LeaseError),
    /// The lease was granted, but writing the session's key failed. Retryability depends on
    /// the source.
    #[error("failed to write the session's key")]
    Key(#[from] TransactError),
    /// The process that renews the session failed to start. Retryability depends on the
    /// source.
    #[error("failed to start the session's process")]
    Process(#[from] StartChildError),
}

/// The store did not acknowledge that a session was closed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CloseError {
    /// The store did not respond before the lease expired. The session has ended, and
    /// everything held under it is freed once the lease also expires on the store's clock.
    /// A retry returns the same error.
    #[error("the store did not confirm the end of the session")]
    Unconfirmed(#[source] LeaseError),
}

impl_into_exit_reason!(SessionError, CloseError);
