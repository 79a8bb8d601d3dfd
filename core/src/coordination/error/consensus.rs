//! Consensus errors.

use std::time::Duration;

use crate::label::Label;
use crate::process::ends_a_process;
use crate::store::{ReadError, TransactError};

/// The decision could not be determined. If one exists, it is final, and a later call
/// returns it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConsensusError {
    /// The store rejected the proposal. The value was not chosen. Retryability depends on
    /// the source.
    #[error("the proposal in {instance} was aborted")]
    Aborted {
        /// The instance.
        instance: Label,
        /// The store error.
        source: TransactError,
    },
    /// The store did not respond in time. Retrying is safe, even with the same value,
    /// because an instance is decided only once.
    #[error(
        "the proposal in {instance} timed out after {waited:?}; the value {}",
        if *.pending { "may have been chosen" } else { "was not chosen" }
    )]
    TimedOut {
        /// The instance.
        instance: Label,
        /// The time that the proposer waited.
        waited: Duration,
        /// Whether the value may have been chosen, or may yet be. If `false`, it definitely
        /// will not be.
        pending: bool,
        /// The last store error.
        source: TransactError,
    },
    /// Reading the decision timed out or failed permanently. Retryability depends on the
    /// source.
    #[error("the decision of {instance} could not be read")]
    Unreadable {
        /// The instance.
        instance: Label,
        /// The store error.
        source: ReadError,
    },
}

impl ConsensusError {
    pub(in crate::coordination) const fn is_timeout(&self) -> bool {
        match self {
            Self::TimedOut { .. } => true,
            Self::Aborted { .. } | Self::Unreadable { .. } => false,
        }
    }
}

ends_a_process!(ConsensusError);
