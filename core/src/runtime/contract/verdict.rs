//! Case results and assertion macros.

use crate::runtime::{BindError, SendError, StorageError};

/// A violation of a guarantee.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what}")]
pub struct Broken {
    /// A description of the observed behavior.
    pub what: String,
}

/// Converts the unexpected failure of an operation that a case depends on.
impl From<BindError> for Broken {
    fn from(error: BindError) -> Self {
        Self::unexpected(&error)
    }
}

impl From<SendError> for Broken {
    fn from(error: SendError) -> Self {
        Self::unexpected(&error)
    }
}

impl From<StorageError> for Broken {
    fn from(error: StorageError) -> Self {
        Self::unexpected(&error)
    }
}

impl Broken {
    fn unexpected(error: &dyn std::error::Error) -> Self {
        let what = format!("an operation failed unexpectedly: {error}");
        Self { what }
    }
}

/// The result of a case.
pub(super) type Verdict = Result<(), Broken>;

/// Fails the case with the given message unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($what:tt)*) => {
        if !$condition {
            return Err($crate::runtime::contract::verdict::Broken { what: format!($($what)*) });
        }
    };
}

/// Fails the case unless both values are equal.
macro_rules! ensure_eq {
    ($seen:expr, $expected:expr, $what:literal) => {
        match (&$seen, &$expected) {
            (seen, expected) => ensure!(
                seen == expected,
                "{}: {seen:?} instead of {expected:?}",
                format_args!($what)
            ),
        }
    };
}

pub(super) use {ensure, ensure_eq};
