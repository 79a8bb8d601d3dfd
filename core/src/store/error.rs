//! Error types, one per kind of operation.
//!
//! They distinguish three cases: the request is invalid ([`Invalid`]), it was definitely
//! not applied ([`Unavailable`] or a specific error), or its outcome is unknown
//! ([`Unknown`]).

use std::time::Duration;

use super::bytes::Key;
use super::entry::Revision;
use super::lease::LeaseId;
use crate::process::impl_into_exit_reason;
use crate::runtime::NodeId;

/// The request is malformed or exceeds a limit. It had no effect and is not retryable.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Invalid {
    /// A key was empty.
    #[error("a key must not be empty")]
    EmptyKey,
    /// A key is too long.
    #[error("a key has {len} bytes, but the limit `key_len_max` is {len_max}")]
    KeyTooLong {
        /// The key length, in bytes.
        len: usize,
        /// The limit, in bytes.
        len_max: usize,
    },
    /// A value is too long.
    #[error("the value of {} has {len} bytes, but the limit `value_len_max` is {len_max}", .key.escape_ascii())]
    ValueTooLong {
        /// The key.
        key: Key,
        /// The length of the value, in bytes.
        len: usize,
        /// The limit, in bytes.
        len_max: usize,
    },
    /// A transaction has too many comparisons or operations.
    #[error(
        "a transaction has {len} comparisons or operations in one list, but the limit \
         `transaction_len_max` is {len_max}"
    )]
    TransactionTooLong {
        /// The length of the longest list.
        len: usize,
        /// The limit.
        len_max: usize,
    },
    /// The total size of a transaction's keys and values exceeds the limit.
    #[error(
        "the keys and values of a transaction have {bytes} bytes, but the limit \
         `transaction_bytes_max` is {bytes_max}"
    )]
    TransactionTooLarge {
        /// The total size, in bytes.
        bytes: usize,
        /// The limit, in bytes.
        bytes_max: usize,
    },
    /// One branch of a transaction modifies a key twice.
    #[error("a transaction changes {} twice: change each key once", .key.escape_ascii())]
    ChangedTwice {
        /// The key.
        key: Key,
    },
    /// A read in a transaction specifies a revision.
    #[error(
        "a transaction cannot read at revision {revision}: read the newest revision, or outside of \
         the transaction"
    )]
    PastInTransaction {
        /// The requested revision.
        revision: Revision,
    },
    /// The requested lease ID is invalid.
    #[error("invalid lease ID {}: use one from 1 to {}", .lease.0, LeaseId::MAX.0)]
    LeaseId {
        /// The requested ID.
        lease: LeaseId,
    },
    /// A time to live is zero or too long.
    #[error("invalid lease TTL {ttl:?}: it must be greater than zero and at most {ttl_max:?}")]
    Ttl {
        /// The requested time to live.
        ttl: Duration,
        /// The limit.
        ttl_max: Duration,
    },
    /// A read that precedes a change in a transaction has more entries than one response can hold.
    #[error(
        "a transaction reads too much before a change to return all of it: give the read a limit \
         of at most {len_max}, and process the range in batches"
    )]
    ReadTooLong {
        /// [`Limits::read_len_max`](super::Limits::read_len_max).
        len_max: usize,
    },
}

/// The store did not accept the request. It was not and will not be applied.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Unavailable {
    /// The store is not running on this node: it has not started, was stopped, or is
    /// restarting. Retry once it is running.
    #[error("the store is not running on this node")]
    NotRunning,
    /// The node is not the leader. Retry, if possible at the leader.
    #[error("{node} is not the leader{}", leader_hint(.leader.as_ref()))]
    NotLeader {
        /// The node that handled the request.
        node: NodeId,
        /// The leader known to that node, if any.
        leader: Option<NodeId>,
    },
    /// This node has too many requests in flight. Retry when some have completed.
    #[error("this node has reached its limit of {limit} requests in flight: try again later")]
    TooManyInFlight {
        /// The limit.
        limit: usize,
    },
    /// The request timed out. It was not sent or has no side effects, so it is safe to
    /// retry.
    #[error("the store request timed out after {limit:?}")]
    TimedOut {
        /// The timeout.
        limit: Duration,
    },
    /// No etcd endpoint accepted the request before the timeout. Retry when one is
    /// reachable.
    #[error("no endpoint accepted the request within {limit:?}; last error: {reason}")]
    Unreachable {
        /// The timeout.
        limit: Duration,
        /// The error of the last endpoint.
        reason: String,
    },
    /// The store is corrupt, cannot use its disk, or denied the request. Not retryable.
    #[error("the store failed: {reason}")]
    Failed {
        /// A description of the cause.
        reason: String,
    },
    /// The store's revision went backwards, so it would issue fencing tokens again. Not
    /// retryable: every later request through this store fails with the same error.
    #[error(
        "the store's revision went back from {seen} to {current}, so fencing tokens would repeat: \
         restore etcd with --bump-revision and --mark-compacted, then restart this node"
    )]
    #[non_exhaustive]
    Restored {
        /// A revision that the store had reached.
        seen: Revision,
        /// The lower revision that it returned afterwards.
        current: Revision,
    },
}

impl Unavailable {
    /// Returns `true` if a retry may succeed.
    pub(crate) const fn is_retryable(&self) -> bool {
        match self {
            Self::NotRunning
            | Self::NotLeader { .. }
            | Self::TooManyInFlight { .. }
            | Self::TimedOut { .. }
            | Self::Unreachable { .. } => true,
            Self::Failed { .. } | Self::Restored { .. } => false,
        }
    }
}

fn leader_hint(leader: Option<&NodeId>) -> String {
    leader.map_or_else(
        || " and no leader is known: try again when one is elected".to_owned(),
        |leader| format!(": try {leader}"),
    )
}

/// The request was sent, but its outcome is unknown: it may have been applied, or may still
/// be. Read to determine the outcome, or use idempotent requests.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Unknown {
    /// No response arrived before the timeout.
    #[error("the outcome is unknown: no response within {limit:?}")]
    TimedOut {
        /// The timeout.
        limit: Duration,
    },
    /// The connection was lost.
    #[error("the outcome is unknown: the connection was lost: {reason}")]
    ConnectionLost {
        /// A description of the cause.
        reason: String,
    },
    /// The leader changed before the outcome was known.
    #[error("the outcome is unknown: the leader changed")]
    LeaderChanged,
    /// The store stopped before the outcome was known.
    #[error("the outcome is unknown: the store stopped")]
    Stopped,
    /// The store evicted this node's session, and with it the record of whether an earlier
    /// attempt was applied.
    #[error("the outcome is unknown: the store evicted the client session")]
    Forgotten,
    /// The store is full and did not report whether it applied the request. If it did not,
    /// it never will.
    #[error("the outcome is unknown: the store is out of space: {reason}")]
    Full {
        /// The store's error and how to free space.
        reason: String,
    },
    /// The store's revision went backwards, so its response was discarded. Later requests fail
    /// with [`Unavailable::Restored`].
    #[error("the outcome is unknown: the store's revision went back, as after a restore")]
    Restored,
    /// The transaction was applied, but one of its reads has more entries than
    /// [`Limits::read_len_max`](super::Limits::read_len_max), and fetching the rest failed.
    #[error(
        "the transaction was applied, but fetching the rest of a long read failed: {reason}; give \
         the read a limit"
    )]
    Incomplete {
        /// The error of the read.
        reason: String,
    },
}

impl Unknown {
    /// Returns `true` if the request can no longer be applied, so that a read reveals its
    /// outcome.
    pub(crate) const fn is_settled(&self) -> bool {
        match self {
            Self::Full { .. } => true,
            Self::TimedOut { .. }
            | Self::ConnectionLost { .. }
            | Self::LeaderChanged
            | Self::Stopped
            | Self::Forgotten
            | Self::Restored
            | Self::Incomplete { .. } => false,
        }
    }
}

/// A read failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The request is invalid.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The store is unavailable.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// The requested revision has been compacted. Not retryable, unless the read has requested no
    /// revision: that of its first page was then compacted before the last page was read.
    #[error("revision {requested} is compacted: the oldest that can be read is {compacted}")]
    Compacted {
        /// The requested revision.
        requested: Revision,
        /// The oldest revision that can be read.
        compacted: Revision,
    },
    /// The requested revision does not exist yet. A later retry may succeed.
    #[error("revision {requested} does not exist yet: the newest is {current}")]
    Future {
        /// The requested revision.
        requested: Revision,
        /// The newest revision.
        current: Revision,
    },
}

/// A transaction failed. It had no effect, unless the error is [`Unknown`]. A false
/// comparison is not an error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TransactError {
    /// The request is invalid.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The store did not accept the request. No effect.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// The outcome is unknown.
    #[error(transparent)]
    Unknown(#[from] Unknown),
    /// A put refers to a lease that does not exist. No effect; not retryable.
    #[error("{lease} does not exist")]
    LeaseNotFound {
        /// The lease.
        lease: LeaseId,
    },
    /// The store is full. No effect. Deletes still succeed; retry after deleting keys. Use
    /// [`is_full`](Self::is_full) to recognize a full etcd too.
    #[error(
        "the store is full: it would hold {bytes} bytes, but its quota is {bytes_max}; delete \
         keys, or raise `quota_bytes`"
    )]
    Full {
        /// The size after the transaction, in bytes.
        bytes: usize,
        /// The limit, in bytes.
        bytes_max: usize,
    },
}

impl TransactError {
    /// Returns `true` if the store is full, on any engine. Deletes still succeed. The transaction
    /// may have been applied if the error is [`Unknown`](Self::Unknown), as it is on etcd.
    #[must_use]
    pub const fn is_full(&self) -> bool {
        matches!(
            self,
            Self::Full { .. } | Self::Unknown(Unknown::Full { .. })
        )
    }

    /// Returns the cause and the remedy if the store [is full](Self::is_full), without the outcome.
    pub(crate) fn full_reason(&self) -> Option<String> {
        if let Self::Unknown(Unknown::Full { reason }) = self {
            return Some(format!("the store is full: {reason}"));
        }
        self.is_full().then(|| self.to_string())
    }
}

/// An operation on a lease failed. It had no effect, unless the error is [`Unknown`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LeaseError {
    /// The request is invalid.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The store did not accept the request. No effect.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// The outcome is unknown.
    #[error(transparent)]
    Unknown(#[from] Unknown),
    /// There is no such lease: it expired, was revoked, or never existed.
    #[error("{lease} does not exist")]
    NotFound {
        /// The lease.
        lease: LeaseId,
    },
    /// A lease with the requested ID exists. No effect. Retry after it has expired or been
    /// revoked.
    #[error("{lease} already exists")]
    Exists {
        /// The lease.
        lease: LeaseId,
    },
    /// The maximum number of leases is reached. No effect. Retry after some have expired or
    /// been revoked.
    #[error("the store has reached its limit of {limit} leases: try again after some have expired")]
    TooMany {
        /// The limit.
        limit: usize,
    },
}

/// A compaction failed. It had no effect, unless the error is [`Unknown`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CompactError {
    /// The store did not accept the request. No effect.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// The outcome is unknown.
    #[error(transparent)]
    Unknown(#[from] Unknown),
    /// The requested revision has already been compacted. No effect.
    #[error(
        "revision {requested} is already compacted: the oldest that can be read is {compacted}"
    )]
    Compacted {
        /// The requested revision.
        requested: Revision,
        /// The oldest revision that can be read.
        compacted: Revision,
    },
    /// The requested revision does not exist yet. No effect. A later retry may succeed.
    #[error("revision {requested} does not exist yet: the newest is {current}")]
    Future {
        /// The requested revision.
        requested: Revision,
        /// The newest revision.
        current: Revision,
    },
}

/// A watch failed to start or was terminated. All changes before its
/// [position](super::Watch::position) were delivered, and no later ones.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WatchError {
    /// The request is invalid.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The store stopped serving the watch. A new watch from
    /// [`Watch::position`](super::Watch::position) resumes without gaps or duplicates.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// The next changes have been compacted: the watch started too far back or fell behind.
    /// On etcd, it also fails if its next 1,000 revisions, with previous values, exceed 256 MiB.
    /// Read the range, then watch from the revision after that of the
    /// [`Reading`](super::Reading).
    #[error(
        "revision {requested} is compacted: the oldest that can be watched is {compacted}; read \
         the range again, and watch from there"
    )]
    Compacted {
        /// The next revision of the watch.
        requested: Revision,
        /// The oldest revision that can be watched.
        compacted: Revision,
    },
    /// This node has reached the maximum number of watches. Retry after dropping some.
    #[error("this node has reached its limit of {limit} watches: drop some and try again")]
    TooMany {
        /// The limit.
        limit: usize,
    },
}

impl_into_exit_reason!(
    ReadError,
    TransactError,
    LeaseError,
    CompactError,
    WatchError
);
