//! The errors of control requests, classified by what the operator can conclude.

use std::error::Error;

use serde::{Deserialize, Serialize};

use crate::actor::RepairError;
use crate::cluster::{ChildError, RetireError};
use crate::registry::SwitchError;
#[cfg(feature = "raft")]
use crate::store::{ChangeMembersError, TransferError};
use crate::store::{LeaseError, ReadError, TransactError, Unavailable, WatchError};
use crate::types::ErrorCause;

/// A request has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// The class of the error.
    pub kind: FailureKind,
    /// The cause and, if there is one, the remedy.
    pub message: String,
}

/// The class of a [`Failure`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum FailureKind {
    /// The request is invalid. It had no effect.
    Invalid,
    /// The key, lock, child or node does not exist.
    NotFound,
    /// The request is unsafe, or not supported by this node. It had no effect.
    Refused,
    /// The node or the store cannot serve the request now. It had no effect.
    Unavailable,
    /// The change may have been applied, or may still be.
    Unknown,
    /// Any other error.
    #[serde(other)]
    Failed,
}

impl FailureKind {
    /// Returns a failure of this class.
    pub fn because(self, message: impl Into<String>) -> Failure {
        Failure {
            kind: self,
            message: message.into(),
        }
    }

    /// Returns a failure of this class that describes an error and its causes.
    pub fn of(self, error: &(dyn Error + 'static)) -> Failure {
        self.because(ErrorCause::new(error).to_string())
    }
}

pub(super) fn no_leader() -> Failure {
    FailureKind::Unavailable
        .because("the store has no leader: check with `status` that it has a quorum")
}

impl From<Unavailable> for Failure {
    fn from(error: Unavailable) -> Self {
        if let Unavailable::NotLeader { leader: None, .. } = error {
            return no_leader();
        }
        let hint = if matches!(error, Unavailable::TimedOut { .. }) {
            ": check with `status` that the store has a quorum"
        } else {
            ""
        };
        FailureKind::Unavailable.because(format!("{error}{hint}"))
    }
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Unavailable(error) => error.into(),
            ReadError::Invalid(_) => FailureKind::Invalid.of(&error),
            ReadError::Compacted { .. } | ReadError::Future { .. } => {
                FailureKind::Failed.of(&error)
            }
        }
    }
}

impl From<WatchError> for Failure {
    fn from(error: WatchError) -> Self {
        if let WatchError::Unavailable(error) = error {
            return error.into();
        }
        FailureKind::Failed.of(&error)
    }
}

impl From<TransactError> for Failure {
    fn from(error: TransactError) -> Self {
        match error {
            TransactError::Unavailable(error) => error.into(),
            TransactError::Invalid(_) => FailureKind::Invalid.of(&error),
            TransactError::Unknown(_) => FailureKind::Unknown.of(&error),
            TransactError::LeaseNotFound { .. } | TransactError::Full { .. } => {
                FailureKind::Failed.of(&error)
            }
        }
    }
}

impl From<LeaseError> for Failure {
    fn from(error: LeaseError) -> Self {
        match error {
            LeaseError::Unavailable(error) => error.into(),
            LeaseError::Unknown(_) => FailureKind::Unknown.of(&error),
            LeaseError::NotFound { .. } => FailureKind::NotFound.of(&error),
            LeaseError::Invalid(_) | LeaseError::Exists { .. } | LeaseError::TooMany { .. } => {
                FailureKind::Failed.of(&error)
            }
        }
    }
}

impl From<ChildError> for Failure {
    fn from(error: ChildError) -> Self {
        let kind = match error {
            ChildError::Read(error) => return error.into(),
            ChildError::Write(error) => return error.into(),
            ChildError::NotFound(_) | ChildError::UnknownType(_) => FailureKind::NotFound,
            ChildError::Invalid(_) => FailureKind::Invalid,
            ChildError::NoStore | ChildError::UnavailableNode(_) => FailureKind::Refused,
            ChildError::TimedOut(_) => FailureKind::Unknown,
            ChildError::AlreadyStarted(_)
            | ChildError::NoOtherNode(_)
            | ChildError::HandoverFailed(_)
            | ChildError::StoreFull(_)
            | ChildError::WorkLost(_)
            | ChildError::CannotStart { .. }
            | ChildError::States(_)
            | ChildError::ListUnsupported
            | ChildError::BeingRemoved(_)
            | ChildError::Undrained(_) => FailureKind::Failed,
        };
        kind.of(&error)
    }
}

impl From<RepairError> for Failure {
    fn from(error: RepairError) -> Self {
        let kind = match error {
            RepairError::Store(error) => return error.into(),
            RepairError::ForeignType(_) | RepairError::External => FailureKind::Refused,
            RepairError::Rejected(_) => FailureKind::Invalid,
            RepairError::Load(_) => FailureKind::Failed,
            RepairError::NoReminder(_) | RepairError::NothingToRetry => FailureKind::NotFound,
            RepairError::Save(_) => FailureKind::Unknown,
        };
        kind.of(&error)
    }
}

impl From<SwitchError> for Failure {
    fn from(error: SwitchError) -> Self {
        let kind = if matches!(error, SwitchError::Unconfirmed { .. }) {
            FailureKind::Unknown
        } else if matches!(error, SwitchError::Busy { .. } | SwitchError::Undone { .. }) {
            FailureKind::Unavailable
        } else {
            FailureKind::Refused
        };
        kind.of(&error)
    }
}

impl From<RetireError> for Failure {
    fn from(error: RetireError) -> Self {
        if let RetireError::Store(error) = error {
            return error.into();
        }
        FailureKind::Refused.of(&error)
    }
}

#[cfg(feature = "raft")]
impl From<ChangeMembersError> for Failure {
    fn from(error: ChangeMembersError) -> Self {
        match error {
            ChangeMembersError::Unavailable(error) => error.into(),
            ChangeMembersError::Refused { .. } => FailureKind::Refused.of(&error),
            ChangeMembersError::HandoverFailed { .. } => FailureKind::Failed.of(&error),
            ChangeMembersError::Unknown(_) | ChangeMembersError::Unfinished { .. } => {
                FailureKind::Unknown.of(&error)
            }
        }
    }
}

#[cfg(feature = "raft")]
impl From<TransferError> for Failure {
    fn from(error: TransferError) -> Self {
        match error {
            TransferError::Unavailable(error) => error.into(),
            TransferError::NoVoter { .. } => FailureKind::Refused.of(&error),
            TransferError::UnderWay { .. } => FailureKind::Unavailable.of(&error),
            TransferError::TimedOut { .. } => FailureKind::Unknown.of(&error),
        }
    }
}
