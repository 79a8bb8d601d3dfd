//! Lock errors.

use std::time::Duration;

use crate::coordination::queue::QueueError;
use crate::label::Label;
use crate::process::impl_into_exit_reason;
use crate::store::{ReadError, TransactError};
use crate::types::{LockKind, SessionEnd};

/// A lock could not be acquired. Nothing is held, and the request is withdrawn, immediately
/// or in the background.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LockError {
    /// A non-blocking request found other holders or waiters. Retry after they are gone.
    #[error("{lock} is locked")]
    Locked {
        /// The lock.
        lock: Label,
        /// A lower bound on the number of holders and waiters.
        ahead: u64,
    },
    /// The lock was not granted in time. A retry starts at the end of the queue.
    #[error("{lock} was not acquired within {within:?}")]
    TimedOut {
        /// The lock.
        lock: Label,
        /// The timeout.
        within: Duration,
    },
    /// The session already holds or is waiting for the lock, and locks are not reentrant.
    /// Retry after that request has ended.
    #[error("the session already holds or waits for {lock} ({held})")]
    WouldDeadlock {
        /// The lock.
        lock: Label,
        /// The kind of lock that the session holds or is waiting for.
        held: LockKind,
    },
    /// The session holds a read lock and requested the write lock; two such sessions would
    /// deadlock. Retry after releasing the read lock.
    #[error("the session cannot upgrade its read lock of {lock}")]
    NoUpgrade {
        /// The lock.
        lock: Label,
    },
    /// The session has ended. Retry with a new session.
    #[error("the session ended ({end}) before {lock} was acquired")]
    SessionEnded {
        /// The lock.
        lock: Label,
        /// The reason why the session ended.
        end: SessionEnd,
    },
    /// The request's key was deleted from the store. A retry may succeed.
    #[error("the request for {lock} was deleted from the store")]
    Removed {
        /// The lock.
        lock: Label,
    },
    /// The semaphore's holders or waiters use a different capacity. Retry after they are
    /// gone.
    #[error("{lock} is in use with a capacity of {found}, not {capacity}")]
    Capacity {
        /// The lock.
        lock: Label,
        /// The capacity of this request.
        capacity: u64,
        /// The capacity that the others use.
        found: u64,
    },
    /// The number of requested permits is zero or exceeds the capacity. Not retryable.
    #[error("cannot acquire {permits} of the {capacity} permits of {lock}")]
    Permits {
        /// The lock.
        lock: Label,
        /// The number of requested permits.
        permits: u64,
        /// The capacity.
        capacity: u64,
    },
    /// The request names no locks or too many. Not retryable.
    #[error("cannot acquire {count} locks at once: request 1 to {count_max}")]
    Count {
        /// The number of distinct names.
        count: usize,
        /// The limit.
        count_max: usize,
    },
    /// The queue is too long to read. Retry when it is shorter.
    #[error("more than {limit} requests are in the queue of {lock}")]
    LineTooLong {
        /// The lock.
        lock: Label,
        /// The limit.
        limit: usize,
    },
    /// The coordinator has reached its request
    /// [limit](super::super::CoordinatorOptions::requests_max). Retry after some requests
    /// have completed.
    #[error("the coordinator has reached its limit of {limit} requests")]
    TooManyRequests {
        /// The limit.
        limit: usize,
    },
    /// The store did not accept the request. Retryability depends on the source.
    #[error("the store did not accept the request for {lock}")]
    Refused {
        /// The lock.
        lock: Label,
        /// The store error.
        source: TransactError,
    },
    /// The queue could not be read. Retryability depends on the source.
    #[error("the queue of {lock} could not be read")]
    Unreadable {
        /// The lock.
        lock: Label,
        /// The store error.
        source: ReadError,
    },
}

impl LockError {
    pub(super) fn from_queue(error: QueueError, lock: Label, capacity: u64) -> Self {
        match error {
            QueueError::Taken { ahead } => Self::Locked { lock, ahead },
            QueueError::TimedOut { within } => Self::TimedOut { lock, within },
            QueueError::Session(end) => Self::SessionEnded { lock, end },
            QueueError::Removed => Self::Removed { lock },
            QueueError::Capacity { found } => Self::Capacity {
                lock,
                capacity,
                found,
            },
            QueueError::TooLong { limit } => Self::LineTooLong { lock, limit },
            QueueError::TooMany { limit } => Self::TooManyRequests { limit },
            QueueError::Transact(source) => Self::Refused { lock, source },
            QueueError::Read(source) => Self::Unreadable { lock, source },
        }
    }
}

impl_into_exit_reason!(LockError);
