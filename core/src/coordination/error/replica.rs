//! Errors of replicated values.

use crate::label::Label;
use crate::process::ends_a_process;

/// A vector clock could not be incremented. It is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum VectorClockError {
    /// The participant's count is at its maximum of 2⁶⁴ - 1. Not retryable; other
    /// participants are unaffected.
    #[error("the count of {participant} has reached its maximum")]
    Overflow {
        /// The participant.
        participant: Label,
    },
}

/// A PN-counter could not be changed. It is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PnCounterError {
    /// The sum of the participant's increments, or of its decrements, would exceed 2⁶⁴ - 1.
    /// Not retryable; other participants are unaffected.
    #[error("{participant} cannot add {by}: its total would exceed 64 bits")]
    Overflow {
        /// The participant.
        participant: Label,
        /// The amount to add.
        by: i64,
    },
}

ends_a_process!(VectorClockError, PnCounterError);
