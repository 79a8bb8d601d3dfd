//! Barrier errors.

use std::time::Duration;

use crate::coordination::queue::QueueError;
use crate::label::Label;
use crate::process::impl_into_exit_reason;
use crate::store::{ReadError, TransactError};
use crate::types::SessionEnd;

/// A barrier operation failed. The caller stops being a participant, immediately or shortly
/// after.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BarrierError {
    /// The barrier is already held, possibly by the same session. No effect; retry after it
    /// is released.
    #[error("{barrier} is already held")]
    AlreadyHeld {
        /// The barrier.
        barrier: Label,
    },
    /// The barrier was not released in time, in which case a retry may succeed; or not all
    /// participants of a double barrier left in time, and this one left without them.
    #[error("waiting for {barrier} timed out after {within:?}")]
    TimedOut {
        /// The barrier.
        barrier: Label,
        /// The timeout.
        within: Duration,
    },
    /// Not all participants arrived in time. A retry may succeed.
    #[error("{barrier} had {arrived} of {expected} participants after {within:?}")]
    Incomplete {
        /// The barrier.
        barrier: Label,
        /// The timeout.
        within: Duration,
        /// The last known number of other participants present.
        arrived: u64,
        /// The number of participants.
        expected: u64,
    },
    /// All participants are already inside. Retry after they have left.
    #[error("{barrier} already has all {expected} participants")]
    TooMany {
        /// The barrier.
        barrier: Label,
        /// The number of participants.
        expected: u64,
    },
    /// The participants present expect a different count. No effect; retry after they are
    /// gone.
    #[error("{barrier} expects {found} participants, not {expected}")]
    Mismatch {
        /// The barrier.
        barrier: Label,
        /// The number that this participant expects.
        expected: u64,
        /// The number that the others expect.
        found: u64,
    },
    /// The participant count is zero or too large. Not retryable.
    #[error("{barrier} cannot have {expected} participants, only 1 to {expected_max}")]
    Count {
        /// The barrier.
        barrier: Label,
        /// The requested count.
        expected: u64,
        /// The limit.
        expected_max: u64,
    },
    /// The barrier was reset. A retry enters a new generation.
    #[error("{barrier} was reset")]
    Reset {
        /// The barrier.
        barrier: Label,
    },
    /// The session has ended. Retry with a new session.
    #[error("the session ended ({end}) while using {barrier}")]
    SessionEnded {
        /// The barrier.
        barrier: Label,
        /// The reason why the session ended.
        end: SessionEnd,
    },
    /// The participant's key was deleted from the store. A retry may succeed.
    #[error("the key of a participant of {barrier} was deleted from the store")]
    Removed {
        /// The barrier.
        barrier: Label,
    },
    /// The barrier's keys contain malformed data or are too many to read. Retry after
    /// deleting them.
    #[error("the stored state of {barrier} is corrupt")]
    Corrupt {
        /// The barrier.
        barrier: Label,
    },
    /// The coordinator has reached its request
    /// [limit](super::super::CoordinatorOptions::requests_max). Retry after some requests
    /// have completed.
    #[error("the coordinator has reached its limit of {limit} requests")]
    TooManyRequests {
        /// The limit.
        limit: usize,
    },
    /// The store rejected a write, or its outcome is unknown. Retryability depends on the
    /// source.
    #[error("the store did not confirm a change of {barrier}")]
    Refused {
        /// The barrier.
        barrier: Label,
        /// The store error.
        source: TransactError,
    },
    /// The barrier could not be read. Retryability depends on the source.
    #[error("{barrier} could not be read")]
    Unreadable {
        /// The barrier.
        barrier: Label,
        /// The store error.
        source: ReadError,
    },
}

impl BarrierError {
    pub(super) fn from_queue(error: QueueError, barrier: Label) -> Self {
        match error {
            // A barrier has one holder, so these all mean that it is held.
            QueueError::Taken { .. } | QueueError::TooLong { .. } | QueueError::Capacity { .. } => {
                Self::AlreadyHeld { barrier }
            }
            QueueError::TimedOut { within } => Self::TimedOut { barrier, within },
            QueueError::Session(end) => Self::SessionEnded { barrier, end },
            QueueError::Removed => Self::Removed { barrier },
            QueueError::TooMany { limit } => Self::TooManyRequests { limit },
            QueueError::Transact(source) => Self::Refused { barrier, source },
            QueueError::Read(source) => Self::Unreadable { barrier, source },
        }
    }
}

impl_into_exit_reason!(BarrierError);
