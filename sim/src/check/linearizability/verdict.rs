//! The result of a check.

use std::fmt;

use steadfast_base::label::Label;

use super::bounds::Bound;
use super::witness::Witness;

/// Whether a history is linearizable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The history is linearizable.
    Linearizable,
    /// The history is not linearizable, as the witness shows.
    Illegal(Box<Witness>),
    /// The check was inconclusive. This is no evidence that the history is correct.
    Unknown(UnknownReason),
}

impl Verdict {
    /// Returns the name of the verdict.
    #[must_use]
    pub const fn word(&self) -> &'static str {
        match self {
            Self::Linearizable => "linearizable",
            Self::Illegal(_) => "not linearizable",
            Self::Unknown(_) => "unknown",
        }
    }
}

/// The reason that a check was inconclusive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnknownReason {
    /// The first inconclusive key.
    pub key: Label,
    /// Number of inconclusive keys.
    pub keys: usize,
    /// The limit that the search hit for the first such key.
    pub bound: Bound,
}

impl fmt::Display for UnknownReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.bound {
            Bound::Memory { bytes } => write!(f, "the bound of {} KiB of memory", bytes >> 10)?,
            Bound::Steps { steps } => write!(f, "the bound of {steps} steps")?,
        }
        f.write_str(" was hit")?;
        if !self.key.is_empty() {
            write!(f, " with key {:?}", self.key.as_str())?;
        }
        match self.keys {
            0 | 1 => Ok(()),
            keys => write!(f, ", the first of {keys}"),
        }
    }
}

/// A verdict with statistics about the history and the check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckResult {
    /// The verdict.
    pub verdict: Verdict,
    /// Number of keys.
    pub keys: usize,
    /// Number of operations.
    pub operations: usize,
    /// Number of operations that definitely did not take effect.
    pub failed: usize,
    /// Number of operations with an unknown outcome.
    pub unknown: usize,
    /// Total number of steps for all keys.
    pub steps: u64,
    /// Peak memory use for one key, in bytes.
    pub memory_bytes: usize,
}
