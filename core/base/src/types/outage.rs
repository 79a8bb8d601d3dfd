//! The causes of an exit that a supervisor waits out, instead of counting it as a crash.

use std::error::Error;

use super::coordination::{LossCause, SessionEnd};

/// A cause of an exit that lies outside the process.
///
/// An error declares one as its [`source`](Error::source). Unlike the error's own type, that is still
/// visible behind a transparent wrapper, a `Box` or an `anyhow::Error`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Outage {
    /// The process has received the exit signal for a lost name.
    #[error("the process has lost its name")]
    NameLost,
    /// The process has received the exit signal for a lost lock or leadership.
    #[error("the process has lost its lock")]
    LockLost,
    /// An operation has failed because its lock or leadership was lost.
    #[error("the process has lost its lock")]
    LockNotHeld,
    /// A registration has failed for a reason outside this node.
    #[error("the name is unavailable for now")]
    NameUnavailable,
    /// The registry has refused a request. The error does not show whether the reason lies outside
    /// this node, so this counts as a crash unless the exit turns it into `NameUnavailable`.
    #[error("a later request may succeed")]
    Refusal,
}

impl Outage {
    /// Returns the outage that one element of an error chain stands for.
    pub(super) fn of(error: &(dyn Error + 'static)) -> Option<Self> {
        match error.downcast_ref::<LossCause>() {
            Some(
                LossCause::Removed | LossCause::Session(SessionEnd::Lapsed | SessionEnd::Gone),
            ) => Some(Self::LockNotHeld),
            // The use of a guard whose session the program has ended is a bug.
            Some(LossCause::Session(SessionEnd::Closed | SessionEnd::Orphaned)) => None,
            None => error.downcast_ref::<Self>().copied(),
        }
    }
}
