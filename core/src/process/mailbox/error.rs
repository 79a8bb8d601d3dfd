//! Mailbox errors.

use std::fmt;
use std::time::Duration;

use crate::label::Label;

use crate::process::ExitReason;

/// An error sending a message. Contains the undelivered message.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DeliveryError<M> {
    /// The mailbox is full, or stayed full until the timeout. It is unchanged. Retry once
    /// the receiver has freed capacity.
    #[error("the mailbox is full")]
    Full(M),
    /// The mailbox was closed, or its receiver was dropped. Retrying will not help.
    #[error("the mailbox is closed")]
    Closed(M),
}

impl<M> DeliveryError<M> {
    /// Returns the undelivered message.
    pub fn into_message(self) -> M {
        match self {
            Self::Full(message) | Self::Closed(message) => message,
        }
    }
}

// Implemented manually so that messages need not be `Debug`.
impl<M> fmt::Debug for DeliveryError<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Full(_) => "Full(..)",
            Self::Closed(_) => "Closed(..)",
        })
    }
}

impl<M: 'static> From<DeliveryError<M>> for ExitReason {
    fn from(error: DeliveryError<M>) -> Self {
        Self::error(&error)
    }
}

/// An error calling a process through its mailbox.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallError<M> {
    /// The mailbox was full (until the timeout, if its policy is to wait). Contains the
    /// message. A retry may succeed.
    #[error("the mailbox is full")]
    Full(M),
    /// The mailbox was closed, or its receiver was dropped. Contains the message. Retrying
    /// will not help.
    #[error("the mailbox is closed")]
    Closed(M),
    /// The message was delivered, but the reply timed out. The message may still be
    /// handled, in which case its reply is dropped.
    #[error("call timed out after {limit:?}")]
    TimedOut {
        /// The timeout.
        limit: Duration,
    },
    /// The message was delivered and then dropped without a reply: the receiver exited, the
    /// mailbox policy discarded it, or the receiver did not reply. A retry may succeed.
    #[error("the message was dropped without a reply")]
    Unanswered,
}

impl<M> From<DeliveryError<M>> for CallError<M> {
    fn from(error: DeliveryError<M>) -> Self {
        match error {
            DeliveryError::Full(message) => Self::Full(message),
            DeliveryError::Closed(message) => Self::Closed(message),
        }
    }
}

// Implemented manually so that messages need not be `Debug`.
impl<M> fmt::Debug for CallError<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Full(_) => f.write_str("Full(..)"),
            Self::Closed(_) => f.write_str("Closed(..)"),
            Self::TimedOut { limit } => f.debug_struct("TimedOut").field("limit", limit).finish(),
            Self::Unanswered => f.write_str("Unanswered"),
        }
    }
}

impl<M: 'static> From<CallError<M>> for ExitReason {
    fn from(error: CallError<M>) -> Self {
        Self::error(&error)
    }
}

/// An error lending a durable mailbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LendError {
    /// Another process is borrowing the mailbox. The call had no effect. Retry after that
    /// process has exited.
    #[error("the mailbox is already lent to another process")]
    AlreadyLent,
}

impl From<LendError> for ExitReason {
    fn from(error: LendError) -> Self {
        Self::error(&error)
    }
}

/// The incident for accepted messages that their receiver drops. Contains its path and their number.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unhandled {
    #[error(
        "`{0}` stopped without handling {1} messages that it had accepted: keep them across a \
         restart in a `DurableMailbox`, and for a stop, trap exits and empty the mailbox after `close`"
    )]
    Worker(Label, usize),
    #[error("the actor {0} exited without handling {1} messages that it had accepted")]
    Actor(Label, usize),
}
