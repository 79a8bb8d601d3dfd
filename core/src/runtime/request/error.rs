//! Request errors.

use std::time::Duration;

use super::envelope::HEADER_LEN;
use crate::runtime::{NodeId, SendError};
use crate::types::ExitReason;

/// An error making a request. Unless stated otherwise, the peer may or may not have handled
/// it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// No response arrived within the timeout. A retry may succeed.
    #[error("request to {peer} timed out after {limit:?}")]
    TimedOut {
        /// The peer.
        peer: NodeId,
        /// The timeout.
        limit: Duration,
    },
    /// The network reports the peer as down or unknown. Retry once it has recovered.
    #[error("no connection to {peer}")]
    NoConnection {
        /// The peer.
        peer: NodeId,
    },
    /// The peer received the request and declined it. Whether a retry can succeed depends
    /// on the application protocol.
    #[error("{peer} declined the request")]
    Declined {
        /// The peer.
        peer: NodeId,
    },
    /// Too many requests are in flight, so this one was not sent. Retry after one
    /// completes.
    #[error("too many requests in flight (limit {limit})")]
    TooManyInFlight {
        /// The maximum number of requests in flight.
        limit: usize,
    },
    /// The send queue towards the peer is full; the request was not sent. A later
    /// retry may help.
    #[error("the send queue towards {peer} is full")]
    QueueFull {
        /// The peer.
        peer: NodeId,
    },
    /// The payload is too long; the request was not sent. A retry cannot help.
    #[error("a request of {len} bytes is over the limit of {len_max}")]
    TooLong {
        /// The length of the payload, in bytes.
        len: usize,
        /// The limit, in bytes.
        len_max: usize,
    },
    /// The requesting node's runtime is shutting down. The request may have been sent before
    /// that. Retrying will not help.
    #[error("the runtime of {node} is shutting down")]
    Closed {
        /// The requesting node.
        node: NodeId,
    },
}

impl From<SendError> for RequestError {
    fn from(error: SendError) -> Self {
        match error {
            SendError::Unreachable { peer } => Self::NoConnection { peer },
            SendError::QueueFull { peer } => Self::QueueFull { peer },
            // Exclude the header, which is not part of the caller's payload.
            SendError::TooLong { len, len_max } => Self::TooLong {
                len: len.saturating_sub(HEADER_LEN),
                len_max: len_max.saturating_sub(HEADER_LEN),
            },
            SendError::Closed { node } => Self::Closed { node },
        }
    }
}

impl From<RequestError> for ExitReason {
    fn from(error: RequestError) -> Self {
        Self::error(&error)
    }
}
