//! Election errors.

use std::time::Duration;

use crate::coordination::queue::QueueError;
use crate::label::Label;
use crate::process::impl_into_exit_reason;
use crate::store::{ReadError, TransactError};
use crate::types::{LossCause, SessionEnd};

/// An election operation failed. A failed candidacy is withdrawn, immediately or in the
/// background.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ElectionError {
    /// The election has no leader. Retry after one is elected.
    #[error("{election} has no leader")]
    NoLeader {
        /// The election.
        election: Label,
    },
    /// The session is not, or is no longer, the leader. No effect; campaign again.
    #[error("the session is not the leader of {election}")]
    NotLeader {
        /// The election.
        election: Label,
        /// The cause, if the leadership was lost.
        #[source]
        cause: Option<LossCause>,
    },
    /// The session is already a candidate. No effect; retry after that campaign has
    /// finished.
    #[error("the session is already a candidate of {election}")]
    AlreadyCampaigning {
        /// The election.
        election: Label,
    },
    /// The candidate was not elected in time. A retry starts at the end of the queue.
    #[error("not elected in {election} within {within:?}")]
    TimedOut {
        /// The election.
        election: Label,
        /// The timeout.
        within: Duration,
    },
    /// The session has ended. Retry with a new session.
    #[error("the session ended ({end}) during {election}")]
    SessionEnded {
        /// The election.
        election: Label,
        /// The reason why the session ended.
        end: SessionEnd,
    },
    /// The candidate's key was deleted from the store. A retry may succeed.
    #[error("the candidacy in {election} was deleted from the store")]
    Removed {
        /// The election.
        election: Label,
    },
    /// There are too many candidates to read. Retry when there are fewer.
    #[error("{election} has more than {limit} candidates")]
    LineTooLong {
        /// The election.
        election: Label,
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
    /// The store rejected a write, or its outcome is unknown. Retryability depends on the
    /// source.
    #[error("the store did not confirm a change of {election}")]
    Refused {
        /// The election.
        election: Label,
        /// The store error.
        source: TransactError,
    },
    /// The candidates could not be read. Retryability depends on the source.
    #[error("the candidates of {election} could not be read")]
    Unreadable {
        /// The election.
        election: Label,
        /// The store error.
        source: ReadError,
    },
}

impl ElectionError {
    pub(super) fn from_queue(error: QueueError, election: Label) -> Self {
        match error {
            QueueError::TimedOut { within } => Self::TimedOut { election, within },
            QueueError::Session(end) => Self::SessionEnded { election, end },
            // `Taken` and `Capacity` cannot occur: candidates always wait, and there is one
            // leader.
            QueueError::Removed | QueueError::Taken { .. } | QueueError::Capacity { .. } => {
                Self::Removed { election }
            }
            QueueError::TooLong { limit } => Self::LineTooLong { election, limit },
            QueueError::TooMany { limit } => Self::TooManyRequests { limit },
            QueueError::Transact(source) => Self::Refused { election, source },
            QueueError::Read(source) => Self::Unreadable { election, source },
        }
    }
}

impl_into_exit_reason!(ElectionError);
