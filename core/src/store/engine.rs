//! The trait for storage engines.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use super::budgets::Budgets;
use super::entry::Revision;
use super::error::{CompactError, LeaseError, ReadError, TransactError, Unavailable, WatchError};
use super::lease::{Granted, LeaseId, LeaseInfo, Revoked};
use super::limits::Limits;
use super::read::{Read, Reading};
use super::reserve::{Occupancy, Reserve};
use super::transaction::{Transacted, Transaction};
use super::watch::{Watch, WatchFrom};
use crate::runtime::AnyRuntime;

/// The future returned by an engine operation.
pub type Pending<'a, T, E> = Pin<Box<dyn Future<Output = Result<T, E>> + Send + 'a>>;

/// The size of an external database, including its history.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Usage {
    pub(crate) bytes: u64,
    /// The quota, if the database reports it.
    pub(crate) quota: Option<u64>,
}

/// The built-in engine that [`Engine::kind`] names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EngineKind {
    Local,
    Raft,
    Etcd,
    Other,
}

/// The storage behind a [`Store`](super::Store): in memory, Raft, or etcd.
///
/// Applications use a `Store` and do not depend on the engine. All engines follow etcd v3
/// semantics and pass the same test suite, [`contract`](super::contract).
///
/// - **Linearizability.** Every transaction takes effect at one instant between its call
///   and its return. So does a read, unless it requests [weaker
///   consistency](super::Consistency).
/// - **Timeout.** Every call returns within `limit`, measured by the calling node's clock.
/// - **Outcome.** A write returns its result, an error that guarantees that it was not and
///   will not be applied, or [`Unknown`](super::Unknown). An engine may retry a call only
///   if it is applied at most once.
/// - **Leases** do not expire before their TTL has elapsed since the last acknowledged
///   renewal. Their keys are deleted in one revision. A leader change resets a lease to its
///   full TTL. If the old leader had not renewed it, it may continue from its remaining TTL.
/// - **Validation.** Requests are checked against the [`Limits`] before they reach the
///   engine.
///
/// # Cancel safety
///
/// Dropping the future of a read cancels it. If the future of a write is dropped, the write
/// may or may not be applied.
pub trait Engine: Send + Sync + fmt::Debug {
    /// Returns the kind of engine, such as `local`. Must be constant.
    fn kind(&self) -> &'static str;

    /// Returns the limits that requests are checked against. Must be constant.
    fn limits(&self) -> &Limits;

    /// Reads the entries of a range. An engine may stop after [`Limits::read_len_max`] entries and
    /// set [`Reading::more`], also in a transaction. The `Store` then reads the rest.
    fn read(&self, read: Read, limit: Duration) -> Pending<'_, Reading, ReadError>;

    /// Runs a transaction.
    fn transact(
        &self,
        transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError>;

    /// Grants a lease. The engine chooses the ID if none is given.
    fn grant(
        &self,
        lease: Option<LeaseId>,
        ttl: Duration,
        limit: Duration,
    ) -> Pending<'_, Granted, LeaseError>;

    /// Renews a lease to its full TTL, counted from an instant between call and return.
    /// Returns the TTL. Never revives an expired or revoked lease.
    fn keep_alive(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Duration, LeaseError>;

    /// Revokes a lease and deletes its keys, in one revision.
    fn revoke(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Revoked, LeaseError>;

    /// Returns the remaining TTL and the keys of a lease.
    fn lease(&self, lease: LeaseId, limit: Duration) -> Pending<'_, LeaseInfo, LeaseError>;

    /// Returns the IDs of all leases in ascending order.
    fn leases(&self, limit: Duration) -> Pending<'_, Vec<LeaseId>, ReadError>;

    /// Starts a watch.
    fn watch(&self, from: WatchFrom, limit: Duration) -> Pending<'_, Watch, WatchError>;

    /// Compacts the history before a revision. The revision itself can still be read and watched.
    fn compact(&self, revision: Revision, limit: Duration) -> Pending<'_, (), CompactError>;

    /// Fails if the store was restored to a revision before one that a node has seen. Nodes
    /// share such revisions through keys under `root`.
    #[doc(hidden)]
    fn check_restore(&self, _root: &str, _limit: Duration) -> Pending<'_, (), Unavailable> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Returns the bounds that handles apply to concurrent requests and watches.
    #[doc(hidden)]
    fn budgets(&self) -> Option<&Budgets> {
        None
    }

    /// Returns the total size of the live keys and values, if the engine holds them itself.
    #[doc(hidden)]
    fn stored_bytes(&self) -> Option<usize> {
        None
    }

    /// Returns the use of the quota, as this node knows it.
    #[doc(hidden)]
    fn occupancy(&self) -> Option<Occupancy> {
        Some(Occupancy {
            bytes: self.stored_bytes()?,
            coordination_bytes: 0,
            quota: self.limits().bytes_max,
        })
    }

    /// Returns `true` if this node knows that the quota and the reserve for final states have less
    /// than `len` bytes free.
    #[doc(hidden)]
    fn lacks_reserve(&self, len: usize) -> bool {
        self.occupancy()
            .is_some_and(|used| used.limit_with(Reserve::States).saturating_sub(used.bytes) < len)
    }

    /// Returns the number of leases that this node knows, if the engine limits them and a grant of
    /// `lease` would add one.
    #[doc(hidden)]
    fn leases_before(&self, _lease: Option<LeaseId>) -> Option<usize> {
        None
    }

    /// Returns a request for the size of the external database, if the engine has one. The request
    /// is sent when it is first polled.
    #[doc(hidden)]
    fn usage(&self, _limit: Duration) -> Option<Pending<'_, Usage, Unavailable>> {
        None
    }

    /// Returns a request for the versions of the external database's members that respond. It fails if
    /// none does or one denies it, and is sent when it is first polled.
    #[doc(hidden)]
    fn member_versions(&self) -> Option<Pending<'_, Vec<String>, Unavailable>> {
        None
    }

    /// Returns `true` if the engine adds a prefix to all keys.
    #[doc(hidden)]
    fn is_prefixed(&self) -> bool {
        false
    }

    /// Returns the engine's runtime if it is audited, and the identity of the data if it is
    /// known. Engines of one kind have the same identity exactly if they share their data.
    #[doc(hidden)]
    fn audited(&self) -> Option<(&AnyRuntime, Option<u128>)> {
        None
    }
}
