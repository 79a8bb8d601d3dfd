//! Counter errors.

use std::time::Duration;

use crate::label::Label;
use crate::process::impl_into_exit_reason;
use crate::store::{ReadError, TransactError, Unknown};

/// A counter operation failed. It had no effect, unless the error is
/// [`Unknown`](CounterError::Unknown).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CounterError {
    /// The sum does not fit in an `i64`. A retry may succeed after the value has changed.
    #[error("{counter} is {value}, and adding {by} would overflow")]
    Overflow {
        /// The counter.
        counter: Label,
        /// The current value.
        value: i64,
        /// The amount to add.
        by: i64,
    },
    /// The stored value is not a counter record of this version. Retry after
    /// [replacing](super::super::Counter::store) it.
    #[error("{counter} does not hold a number: {content}")]
    Corrupt {
        /// The counter.
        counter: Label,
        /// The stored value, truncated.
        content: Label,
    },
    /// The counter does not have the expected value. A retry with `found` may succeed.
    #[error("{counter} is {found}, not {expected}")]
    Unexpected {
        /// The counter.
        counter: Label,
        /// The expected value.
        expected: i64,
        /// The actual value.
        found: i64,
    },
    /// The update timed out because of contention. A retry may succeed.
    #[error("updating {counter} timed out after {within:?} because of concurrent updates")]
    TimedOut {
        /// The counter.
        counter: Label,
        /// The timeout.
        within: Duration,
    },
    /// The store rejected the update permanently or until the timeout. Retryability depends
    /// on the source.
    #[error("the store rejected an update of {counter}")]
    Refused {
        /// The counter.
        counter: Label,
        /// The store error.
        source: TransactError,
    },
    /// Reading the counter timed out or failed permanently. Retryability depends on the
    /// source.
    #[error("{counter} could not be read")]
    Unreadable {
        /// The counter.
        counter: Label,
        /// The store error.
        source: ReadError,
    },
    /// The outcome is unknown: the update may have been applied, or may still be, at most
    /// once. A retry may apply it a second time.
    #[error("the outcome of updating {counter} is unknown")]
    Unknown {
        /// The counter.
        counter: Label,
        /// The store error.
        source: Unknown,
    },
}

impl_into_exit_reason!(CounterError);
