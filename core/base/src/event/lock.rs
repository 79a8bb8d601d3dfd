//! Lock events.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::types::{FencingToken, LeaseId, LockKind, LossCause};

/// A state change of a lock request or a held lock.
///
/// `lock` is the lock's name, `kind` is the lock type and the amount requested, and
/// `session` is the requester. A lock is held from `Granted` until `Released` or `Lost`.
/// Its queue entry is gone by `Removed` at the latest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockEvent {
    /// A session requested a lock.
    Requested {
        /// The lock.
        lock: Label,
        /// The kind of lock requested.
        kind: LockKind,
        /// The requesting session.
        session: LeaseId,
    },
    /// The request entered the queue.
    Queued {
        /// The lock.
        lock: Label,
        /// The kind of lock requested.
        kind: LockKind,
        /// The requesting session.
        session: LeaseId,
        /// The token that a grant will have.
        token: FencingToken,
        /// The number of entries ahead of it.
        ahead: u64,
    },
    /// The lock was granted.
    Granted {
        /// The lock.
        lock: Label,
        /// The kind of lock held.
        kind: LockKind,
        /// The holder's session.
        session: LeaseId,
        /// The fencing token.
        token: FencingToken,
        /// The time from request to grant.
        waited: Duration,
        /// The last observed queue length, including this entry.
        queue: u64,
    },
    /// The request failed.
    Refused {
        /// The lock.
        lock: Label,
        /// The kind of lock requested.
        kind: LockKind,
        /// The requesting session.
        session: LeaseId,
        /// The reason.
        why: Label,
    },
    /// The request or the held lock is being withdrawn in the background. Its entry may
    /// briefly remain in the queue.
    Withdrawn {
        /// The lock.
        lock: Label,
        /// The kind of lock requested.
        kind: LockKind,
        /// The requesting session.
        session: LeaseId,
        /// The token, if a queue entry is known to exist.
        token: Option<FencingToken>,
    },
    /// A write lock was downgraded to a read lock.
    Downgraded {
        /// The lock.
        lock: Label,
        /// The kind of lock held after the downgrade.
        kind: LockKind,
        /// The holder's session.
        session: LeaseId,
        /// The token, which is unchanged.
        token: FencingToken,
    },
    /// The holder received a request to release the lock.
    RevocationRequested {
        /// The lock.
        lock: Label,
        /// The kind of lock held.
        kind: LockKind,
        /// The holder's session.
        session: LeaseId,
        /// The fencing token.
        token: FencingToken,
    },
    /// The holder released the lock. Emitted before the request to remove its queue entry
    /// is sent to the store.
    Released {
        /// The lock.
        lock: Label,
        /// The kind of lock held.
        kind: LockKind,
        /// The former holder.
        session: LeaseId,
        /// The fencing token.
        token: FencingToken,
        /// The time for which the lock was held.
        held: Duration,
    },
    /// The holder lost the lock without releasing it.
    Lost {
        /// The lock.
        lock: Label,
        /// The kind of lock held.
        kind: LockKind,
        /// The former holder.
        session: LeaseId,
        /// The fencing token.
        token: FencingToken,
        /// The time for which the lock was held.
        held: Duration,
        /// The reason.
        cause: LossCause,
    },
    /// The store confirmed the removal of the queue entry.
    Removed {
        /// The lock.
        lock: Label,
        /// The session that owned the entry.
        session: LeaseId,
        /// The token, if it was known.
        token: Option<FencingToken>,
    },
}
