//! Fencing tokens, kinds of locks, and why a session or a lock was lost.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Revision;

/// A fencing token: the revision of the store at which the request entered the queue. Each
/// grant of a lock has a higher token than all grants before it, on every node and across
/// restarts.
///
/// Pass the token to the resource that the lock protects, and have the resource reject
/// tokens lower than the highest it has seen. A holder that was paused beyond the end of
/// its session is then harmless, regardless of its clock.
///
/// Tokens increase for as long as the store's data exists. A replicated store preserves
/// this when some nodes lose their disks, and waits if too many do. Tokens restart only if
/// all data is lost, or if no node with data responds while the cluster is bootstrapped;
/// see `RaftStore::start`. The tokens of an in-memory store restart with its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FencingToken(pub Revision);

impl FencingToken {
    /// Returns the token as a number, to send to the protected resource.
    #[must_use]
    pub const fn get(self) -> u64 {
        self.0.0
    }
}

impl fmt::Display for FencingToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "token {}", self.0.0)
    }
}

/// The kind of a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LockKind {
    /// A mutex.
    Mutex,
    /// A read lock.
    Read,
    /// A write lock.
    Write,
    /// Permits of a semaphore.
    Semaphore {
        /// The number of permits requested.
        permits: u64,
        /// The total number of permits.
        capacity: u64,
    },
}

impl fmt::Display for LockKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mutex => f.write_str("mutex"),
            Self::Read => f.write_str("read"),
            Self::Write => f.write_str("write"),
            Self::Semaphore { permits, capacity } => write!(f, "{permits} of {capacity} permits"),
        }
    }
}

/// The reason a session ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum SessionEnd {
    /// No renewal was confirmed in time. The store may keep the lease slightly longer.
    Lapsed,
    /// The lease expired or was revoked in the store, or the store was restored to an earlier
    /// revision.
    Gone,
    /// The session was closed by its holder, or because the coordinator stopped.
    Closed,
    /// Renewal stopped, so the lease will expire. Caused by
    /// `Session::orphan`, or by killing the process that
    /// renews it.
    Orphaned,
}

impl fmt::Display for SessionEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Lapsed => "lapsed",
            Self::Gone => "gone",
            Self::Closed => "closed",
            Self::Orphaned => "orphaned",
        })
    }
}

/// The reason a lock or leadership was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LossCause {
    /// The session under which it was held ended.
    Session(SessionEnd),
    /// Its key was deleted from the store, or taken over by another session that resumed the
    /// leadership.
    Removed,
}

impl std::error::Error for LossCause {}

impl fmt::Display for LossCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Session(end) => write!(f, "session {end}"),
            Self::Removed => f.write_str("place removed"),
        }
    }
}
