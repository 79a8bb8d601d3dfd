//! Queueing errors, shared by locks, elections and barriers.

use std::time::Duration;

use crate::store::{ReadError, TransactError};
use crate::types::SessionEnd;

/// A request was not granted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(in crate::coordination) enum QueueError {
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
