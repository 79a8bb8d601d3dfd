//! The trait for requests to an etcd cluster.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::store::engine::Usage;
use crate::store::{
    Changes, Granted, KeyRange, LeaseId, LeaseInfo, Read, Reading, Revision, Transacted,
    Transaction,
};

/// The future of a member's response.
pub type Call<'a, T> = Pin<Box<dyn Future<Output = Result<T, WireError>> + Send + 'a>>;

/// Sends requests to the members of an etcd cluster. Endpoints are numbered from 0.
///
/// Each call is one request to one member. It is retried only if the member rejects the
/// auth token. The caller enforces timeouts by dropping the future.
pub trait Wire: Send + Sync + fmt::Debug {
    /// Returns the number of endpoints. Must be constant and nonzero.
    fn endpoints(&self) -> usize;

    /// Reads the entries of a range. May fail with [`WireRefusal::Compacted`] or
    /// [`WireRefusal::Future`].
    fn range(&self, endpoint: usize, read: Read) -> Call<'_, Reading>;

    /// Runs a transaction. May fail with [`WireRefusal::LeaseNotFound`] or
    /// [`WireRefusal::Full`].
    fn txn(&self, endpoint: usize, transaction: Transaction) -> Call<'_, Transacted>;

    /// Grants a lease with a TTL in whole seconds. May fail with
    /// [`WireRefusal::LeaseExists`] or [`WireRefusal::Full`].
    fn lease_grant(
        &self,
        endpoint: usize,
        lease: Option<LeaseId>,
        ttl: Duration,
    ) -> Call<'_, Granted>;

    /// Renews a lease once. May fail with [`WireRefusal::LeaseNotFound`].
    fn lease_keep_alive(&self, endpoint: usize, lease: LeaseId) -> Call<'_, Duration>;

    /// Revokes a lease and returns the resulting store revision. May fail with
    /// [`WireRefusal::LeaseNotFound`], and always does for lease 0, which cannot exist. The
    /// member has then applied every previously acknowledged write.
    fn lease_revoke(&self, endpoint: usize, lease: LeaseId) -> Call<'_, Revision>;

    /// Returns the remaining TTL and the keys of a lease. May fail with
    /// [`WireRefusal::LeaseNotFound`].
    fn lease_time_to_live(&self, endpoint: usize, lease: LeaseId) -> Call<'_, LeaseInfo>;

    /// Returns the leases in the member's local state, in any order.
    fn lease_leases(&self, endpoint: usize) -> Call<'_, Vec<LeaseId>>;

    /// Starts a watch at a revision. Completes when the member has accepted it.
    fn watch(
        &self,
        endpoint: usize,
        range: KeyRange,
        from: Revision,
    ) -> Call<'_, Box<dyn WireWatch>>;

    /// Compacts the history before a revision. May fail with [`WireRefusal::Compacted`] or
    /// [`WireRefusal::Future`].
    fn compact(&self, endpoint: usize, revision: Revision) -> Call<'_, ()>;

    /// Returns a request for the size of the member's database, if it has one.
    #[doc(hidden)]
    fn usage(&self, _endpoint: usize) -> Option<Call<'_, Usage>> {
        None
    }

    /// Returns a request for the version of the member's release, if it has one.
    #[doc(hidden)]
    fn version(&self, _endpoint: usize) -> Option<Call<'_, String>> {
        None
    }

    /// Makes the calls that wait for a login to the member fail with [`WireError::NotTaken`] when
    /// they are next polled. The login continues. Returns `true` if one is in progress.
    #[doc(hidden)]
    fn release_login_waiters(&self, _endpoint: usize) -> bool {
        false
    }
}

/// A watch on one connection. It must detect a dead connection within a bounded time, and then
/// return [`WireError::Lost`].
pub trait WireWatch: Send {
    /// Polls for the next event. The watch terminates after an error or
    /// [`WireEvent::Compacted`].
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<WireEvent, WireError>>;
}

/// An event of a watch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WireEvent {
    /// Changes of whole revisions, in ascending order.
    Changes(Vec<Changes>),
    /// All changes up to this revision were delivered: a reconnected watch can start after it.
    Progress(Revision),
    /// The next changes have been compacted. Carries the oldest revision that can be
    /// watched.
    Compacted(Revision),
}

/// A request to a member failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum WireError {
    /// The member was unreachable or declined the request, and will not apply it. Another
    /// member may accept it.
    #[error("the request was not accepted: {reason}")]
    NotTaken {
        /// A description of the cause.
        reason: String,
    },
    /// The response was lost. The member may have applied the request.
    #[error("the response was lost: {reason}")]
    Lost {
        /// A description of the cause.
        reason: String,
    },
    /// The cluster rejected the request; every member would do the same.
    #[error(transparent)]
    Refused(#[from] WireRefusal),
}

/// The reason why a cluster rejected a request. The request had no effect, unless the
/// reason is [`Full`](Self::Full).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum WireRefusal {
    /// The request refers to a lease that does not exist.
    #[error("the lease does not exist")]
    LeaseNotFound,
    /// A lease with the requested ID exists.
    #[error("the lease already exists")]
    LeaseExists,
    /// The revision is compacted.
    #[error("the revision is compacted")]
    Compacted,
    /// The revision does not exist yet.
    #[error("the revision does not exist yet")]
    Future,
    /// The cluster is over its quota. The request either was applied or never will be.
    #[error("the store is full")]
    Full,
    /// Any other reason, such as missing permissions.
    #[error("{reason}")]
    Other {
        /// The cluster's error message.
        reason: String,
    },
}
