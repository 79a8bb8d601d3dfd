//! Errors of acquiring and releasing, shared by locks, elections and barriers.

use std::time::Duration;

use crate::process::impl_into_exit_reason;
use crate::store::{ReadError, TransactError};
use crate::types::{LossCause, SessionEnd};

/// A request was not granted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum QueueError {
    /// A non-blocking request would have to wait.
    #[error("taken")]
    Taken { ahead: u64 },
    /// The request timed out.
    #[error("not granted within {within:?}")]
    TimedOut { within: Duration },
    /// The session has ended.
    #[error("session {0}")]
    Session(SessionEnd),
    /// The queue entry was deleted from the store.
    #[error("place removed")]
    Removed,
    /// Other requests use a different capacity.
    #[error("queued requests use a capacity of {found}")]
    Capacity { found: u64 },
    /// The queue is too long to be read.
    #[error("more than {limit} requests queued")]
    TooLong { limit: usize },
    /// The coordinator has reached its limit of requests.
    #[error("limit of {limit} requests reached")]
    TooMany { limit: usize },
    /// The store did not accept the request.
    #[error(transparent)]
    Transact(TransactError),
    /// The queue could not be read.
    #[error(transparent)]
    Read(ReadError),
}

/// A lock, leadership or barrier was not released cleanly. In every case, it is no longer
/// held.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReleaseError {
    /// It was already released. No effect; a retry returns the same error.
    #[error("already released")]
    NotHeld,
    /// It had been lost and may have another holder. Work done since the loss was not
    /// protected. A retry returns the same error.
    #[error("lost before it was released")]
    Lost {
        /// The cause of the loss.
        #[source]
        cause: LossCause,
    },
    /// The session ended before the store acknowledged the release. Others can acquire it
    /// immediately or once the lease expires. A retry returns `NotHeld`.
    #[error("the session ended ({end}) before the store confirmed the release")]
    SessionEnded {
        /// The reason why the session ended.
        end: SessionEnd,
    },
    /// The store did not acknowledge the release in time. It is retried in the background
    /// and takes effect at the latest when the session ends. Calling again returns
    /// `NotHeld`.
    #[error("the store did not confirm the release in time")]
    Unconfirmed(#[source] TransactError),
}

impl_into_exit_reason!(ReleaseError);
