//! Correct and incorrect ways for a client to use the store's results.

use steadfast::store::Consistency;

/// The way in which a client interprets the store's results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientBehavior {
    /// Records each result as returned.
    Correct,
    /// Reads from the local replica and treats the result as current.
    ReadsLocally,
    /// Treats an indeterminate write as successful.
    TakesUnknownForDone,
    /// Treats an indeterminate write as failed without effect.
    TakesUnknownForFailed,
    /// Implements compare-and-set as a non-atomic read followed by a write.
    ComparesItself,
    /// Retries an indeterminate write and records only the second result.
    AsksAgain,
}

impl ClientBehavior {
    /// Returns the consistency level of the client's reads.
    pub(super) const fn consistency(self) -> Consistency {
        match self {
            Self::ReadsLocally => Consistency::Local,
            Self::Correct
            | Self::ComparesItself
            | Self::TakesUnknownForDone
            | Self::TakesUnknownForFailed
            | Self::AsksAgain => Consistency::Linearizable,
        }
    }
}
