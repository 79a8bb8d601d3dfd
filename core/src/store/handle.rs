//! The handle of a store.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tracing::Instrument as _;

use super::budgets::{Budgets, Class, Demand};
use super::bytes::{Key, Value};
use super::check;
use super::engine::{Engine, EngineKind, Pending, Usage};
use super::entry::{Entry, Revision};
use super::error::{
    CompactError, LeaseError, ReadError, TransactError, Unavailable, Unknown, WatchError,
};
use super::evidence::{Call, attest_outage, describe_reading, describe_transacted};
use super::injected;
use super::lease::{Granted, LeaseId, LeaseInfo, Revoked};
use super::limits::Limits;
use super::outage::{self, OutageDetector, StoreError};
use super::paging::{self, Pages};
use super::permit::Permit;
use super::prefixed::Prefixed;
use super::range::KeyRange;
use super::read::{Consistency, Read, Reading};
use super::reserve::Reserve;
use super::splitting::Split;
use super::transaction::{Done, Operation, Transacted, Transaction};
use super::watch::{Watch, WatchFrom};
use crate::process::Node;
use crate::runtime::audit::{CoordinationEvidence, Evidence};
use crate::runtime::{AnyRuntime, BoxFuture, Observer as _, Timestamp};
use crate::telemetry::spans;

/// A key-value store with etcd's operations: linearizable reads and transactions, leases and
/// watches. Cheap to clone.
///
/// Code that uses it is independent of the engine. Every operation completes within the
/// handle's [timeout](Self::within).
///
/// # Cancel safety
///
/// See [`Engine`] for the guarantees of all operations. A request that is no longer polled counts
/// against `in_flight_max` until its future is dropped, even after its timeout.
///
/// # Examples
///
/// ```
/// use steadfast::System;
///
/// #[tokio::main]
/// async fn main() -> Result<(), Box<dyn std::error::Error>> {
///     let system = System::builder().store().start().await?;
///
///     let store = system.store()?;
///     let revision = store.put("config/mode", "fast").await?;
///     let entry = store.get("config/mode").await?.ok_or("the key is missing")?;
///     assert_eq!(entry.value.to_string(), "fast");
///     assert_eq!(entry.mod_revision, revision);
///
///     system.stop().await?;
///     Ok(())
/// }
/// ```
#[derive(Clone)]
pub struct Store {
    engine: Arc<dyn Engine>,
    /// Receives the requests. It is `engine`, or in a simulation a wrapper that also injects errors.
    requests: Arc<dyn Engine>,
    limit: Duration,
    outages: Option<Arc<OutageDetector>>,
    class: Class,
    /// The node that reports refused requests.
    node: Option<Node>,
}

impl Store {
    /// The default operation timeout.
    pub const LIMIT: Duration = Duration::from_secs(5);

    /// Creates a handle to an engine, with the default timeout.
    #[must_use]
    pub fn new(engine: Arc<dyn Engine>) -> Self {
        Self {
            requests: injected::wrap(&engine),
            engine,
            limit: Self::LIMIT,
            outages: None,
            class: Class::Application,
            node: None,
        }
    }

    /// Returns a handle to the same store with a different operation timeout.
    #[must_use]
    pub fn within(&self, limit: Duration) -> Self {
        Self {
            limit,
            ..self.clone()
        }
    }

    /// Returns a handle to the same store that uses the permits of `class`.
    pub(crate) fn in_class(&self, class: Class) -> Self {
        self.clone().into_class(class)
    }

    pub(crate) fn into_class(self, class: Class) -> Self {
        Self { class, ..self }
    }

    /// Returns a handle that reports exhausted budgets as incidents of `node`.
    pub(crate) fn reporting_to(mut self, node: &Node) -> Self {
        self.node = Some(node.clone());
        self
    }

    /// Returns a handle to the keys under `prefix`, which it adds and removes.
    pub(crate) fn prefixed(self, prefix: &str) -> Self {
        if prefix.is_empty() {
            return self;
        }
        self.wrapped(|engine| Arc::new(Prefixed::new(engine, prefix)))
    }

    /// Wraps the engine of this handle.
    pub(crate) fn wrapped(self, wrap: impl FnOnce(Arc<dyn Engine>) -> Arc<dyn Engine>) -> Self {
        let engine = wrap(self.engine);
        Self {
            requests: injected::wrap(&engine),
            engine,
            ..self
        }
    }

    /// Returns a handle whose clones record their errors for [`has_outage`](Self::has_outage).
    pub(crate) fn detecting_outages(mut self, clock: AnyRuntime) -> Self {
        self.outages = Some(Arc::new(OutageDetector::new(clock)));
        self
    }

    /// Returns `true` if the store is full, or has recently been full or unavailable for a request.
    pub(crate) fn has_outage(&self) -> bool {
        let is_full = |bytes| outage::is_full(bytes as u64, self.limits().bytes_max as u64);
        let outages = self.outages.as_deref();
        outages.is_some_and(OutageDetector::has_recent_error)
            || self.stored_bytes().is_some_and(is_full)
    }

    /// Returns the operation timeout.
    #[must_use]
    pub const fn limit(&self) -> Duration {
        self.limit
    }

    /// Returns the kind of engine: `local`, `raft` or `etcd`.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        self.engine.kind()
    }

    pub(crate) fn engine_kind(&self) -> EngineKind {
        match self.kind() {
            "local" => EngineKind::Local,
            "raft" => EngineKind::Raft,
            "etcd" => EngineKind::Etcd,
            _ => EngineKind::Other,
        }
    }

    /// Returns the limits that requests are checked against.
    #[must_use]
    pub fn limits(&self) -> &Limits {
        self.engine.limits()
    }

    /// Returns the total size of the live keys and values, if the engine reports it.
    pub(crate) fn stored_bytes(&self) -> Option<usize> {
        self.engine.stored_bytes()
    }

    /// Returns the quota, or the configured limit if the engine does not report one.
    pub(crate) fn quota(&self) -> usize {
        let reported = self.engine.occupancy();
        reported.map_or(self.limits().bytes_max, |used| used.quota)
    }

    /// Returns `true` if the engine reports that the quota is used up, or almost.
    pub(crate) fn is_full(&self) -> bool {
        let reported = self.engine.occupancy();
        reported.is_some_and(|used| outage::is_full(used.bytes as u64, used.quota as u64))
    }

    /// See [`Engine::lacks_reserve`].
    pub(crate) fn lacks_reserve(&self, len: usize) -> bool {
        self.requests.lacks_reserve(len)
    }

    /// See [`Engine::usage`].
    pub(crate) fn usage(&self) -> Option<Pending<'_, Usage, Unavailable>> {
        self.engine.usage(self.limit)
    }

    /// See [`Engine::member_versions`].
    pub(crate) fn member_versions(&self) -> Option<Pending<'_, Vec<String>, Unavailable>> {
        self.engine.member_versions()
    }

    /// See [`Engine::is_prefixed`].
    pub(crate) fn is_prefixed(&self) -> bool {
        self.engine.is_prefixed()
    }

    /// See [`Engine::check_restore`].
    pub(crate) async fn check_restore(&self, root: &str) -> Result<(), Unavailable> {
        let _permit = self.admit(Demand::Ordinary)?;
        self.engine.check_restore(root, self.limit).await
    }

    /// Returns the identity of the store's data, if it is audited and known.
    pub(crate) fn audited_id(&self) -> Option<u128> {
        self.engine.audited()?.1
    }

    /// Attests the deletions of a transaction without comparisons, which may take a lock
    /// from its holder.
    fn attest_deletions(&self, transaction: &Transaction) {
        let Some((runtime, _)) = self.engine.audited() else {
            return;
        };
        for operation in &transaction.success {
            if let (Operation::Delete(range), []) = (operation, &*transaction.compares) {
                let start = range.start().as_bytes().to_vec();
                let end = match range.single() {
                    Some(key) => Some([key.as_bytes(), &[0]].concat()),
                    None => range.end().map(|end| end.as_bytes().to_vec()),
                };
                let deleting = CoordinationEvidence::Deleting { start, end };
                runtime.audit(&Evidence::Coordination(deleting));
            }
        }
    }

    fn refuse<E: fmt::Display>(&self, budget: &'static str, error: E) -> E {
        match &self.node {
            Some(node) => node.refuse(budget, error),
            None => error,
        }
    }

    fn simulator(&self) -> Option<&AnyRuntime> {
        self.engine.audited().map(|(runtime, _)| runtime)
    }

    fn admit(&self, demand: Demand) -> Result<Option<Permit>, Unavailable> {
        let Some(budgets) = self.engine.budgets() else {
            return Ok(None);
        };
        let permit = budgets.admit(self.class, demand, self.simulator());
        permit.map_err(|error| self.refuse("store requests", error))
    }

    /// Waits for a permit to renew or query a lease. Also returns the rest of the timeout.
    async fn admit_lease_call(&self) -> Result<(Option<Permit>, Duration), Unavailable> {
        let Some(budgets) = self.engine.budgets() else {
            return Ok((None, self.limit));
        };
        let (permit, limit) = budgets.admit_lease_call(self.class, self.limit).await?;
        Ok((Some(permit), limit))
    }

    /// Sends a request to the engine, within a tracing span. Not `async`, so that the future does
    /// not contain the request.
    fn request<'a, T, E: StoreError + From<Unavailable>>(
        &self,
        operation: &'static str,
        demand: Demand,
        send: impl FnOnce() -> BoxFuture<'a, Result<T, E>>,
    ) -> impl Future<Output = Result<T, E>> {
        let span = || spans::store(operation, self.kind());
        let admitted = self.admit(demand);
        let sent = admitted.map(|permit| (send().instrument(span()), permit));
        async move {
            let response = match sent {
                Ok((sent, _permit)) => sent.await,
                Err(error) => Err(error.into()),
            };
            if let Err(error) = &response {
                if let Some(outages) = &self.outages {
                    outages.record(error);
                }
                if error.is_outage() {
                    attest_outage(&*self.engine, error);
                }
                if let Some(budget) = error.exhausted_budget() {
                    self.refuse(budget, error);
                }
            }
            response
        }
    }

    async fn open_watch(&self, from: WatchFrom) -> Result<Watch, WatchError> {
        check::range(self.limits(), &from.range)?;
        let send = || self.requests.watch(from, self.limit);
        let mut watch = self.request("watch", Demand::Ordinary, send).await?;
        let budgets = self.engine.budgets();
        let permit = budgets.map(|budgets| budgets.admit_watch(self.class, self.simulator()));
        let permit = permit.transpose();
        let permit = permit.map_err(|error| self.refuse("store watches", error))?;
        (watch.outages, watch.permit) = (self.outages.clone(), permit);
        Ok(watch)
    }

    /// Reads the entries of a range, at one revision. Only a [limit](Read::limit) truncates the
    /// result.
    ///
    /// # Errors
    ///
    /// Returns [`ReadError`] if the range is invalid, the store is unavailable, or the
    /// revision is compacted or in the future.
    pub async fn read(&self, read: Read) -> Result<Reading, ReadError> {
        check::range(self.limits(), &read.range)?;
        let call = Call::read(&*self.engine, &read);
        let result = if read.may_need_pages(self.limits()) {
            Box::pin(self.read_in_pages(read)).await
        } else {
            self.send_read(read, self.limit).await
        };
        if let Some(mut call) = call {
            call.set_result(&result, describe_reading);
        }
        result
    }

    fn send_read(
        &self,
        read: Read,
        limit: Duration,
    ) -> impl Future<Output = Result<Reading, ReadError>> {
        let demand = match (read.consistency, self.engine_kind()) {
            (Consistency::Local, EngineKind::Raft) => Demand::Exempt,
            _ => Demand::Ordinary,
        };
        self.request("read", demand, move || self.requests.read(read, limit))
    }

    async fn read_in_pages(&self, read: Read) -> Result<Reading, ReadError> {
        let pages = TimedPages::begin(self);
        let mut reading = self.send_read(read.clone(), self.limit).await?;
        if read.lacks_entries(&reading) {
            paging::complete_read(&pages, &read, &mut reading).await?;
        }
        Ok(reading)
    }

    /// Checks that the store serves reads. Unlike a user's read, this is absent from failure reports.
    pub(crate) async fn probe(&self) -> Result<(), ReadError> {
        let read = Read::new(KeyRange::key("system"));
        let send = || self.requests.read(read, self.limit);
        self.request("read", Demand::Ordinary, send).await.map(drop)
    }

    /// Reads all keys of a range at one revision, in pages. Also returns that revision.
    pub(crate) async fn read_all(
        &self,
        range: &KeyRange,
        page_len: usize,
    ) -> Result<(Vec<Entry>, Revision), ReadError> {
        let mut page = self.read(Read::new(range.clone()).limit(page_len)).await?;
        if page.more {
            self.read_rest(&mut page, range, page_len).await?;
        }
        Ok((page.entries, page.revision))
    }

    /// Appends the keys of a range that follow those of a reading, at its revision and in pages.
    pub(crate) async fn read_rest(
        &self,
        reading: &mut Reading,
        range: &KeyRange,
        page_len: usize,
    ) -> Result<(), ReadError> {
        while let Some(last) = reading.entries.last() {
            let read = Read::new(range.after(&last.key)).at(reading.revision);
            let mut page = self.read(read.limit(page_len)).await?;
            reading.entries.append(&mut page.entries);
            if !page.more {
                break;
            }
        }
        Ok(())
    }

    /// Returns `true` if both handles use one engine.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.engine, &other.engine)
    }

    /// Performs a linearizable read of one key.
    ///
    /// # Errors
    ///
    /// Returns [`ReadError`] if the key is invalid or the store is unavailable.
    pub async fn get(&self, key: impl Into<Key>) -> Result<Option<Entry>, ReadError> {
        let read = Read::new(KeyRange::key(key));
        self.read(read).await.map(Reading::into_first)
    }

    /// Runs a transaction: compares, then applies one of two lists of operations atomically.
    ///
    /// # Errors
    ///
    /// Returns [`TransactError`] if the transaction is rejected, the store is unavailable,
    /// or the outcome is unknown.
    pub async fn transact(&self, transaction: Transaction) -> Result<Transacted, TransactError> {
        check::transaction(self.limits(), &transaction)?;
        crate::process::gate::stored().await;
        self.attest_deletions(&transaction);
        let call = Call::transact(&*self.engine, &transaction);
        let result = if transaction.may_need_pages(self.limits()) {
            Box::pin(self.transact_in_pages(transaction)).await
        } else {
            self.send_transaction(transaction, self.limit).await
        };
        if let Some(mut call) = call {
            call.set_result(&result, describe_transacted);
        }
        result
    }

    fn send_transaction(
        &self,
        transaction: Transaction,
        limit: Duration,
    ) -> impl Future<Output = Result<Transacted, TransactError>> {
        let demand = Demand::of(&transaction);
        let send = move || self.requests.transact(transaction, limit);
        self.request("transact", demand, send)
    }

    async fn transact_in_pages(
        &self,
        transaction: Transaction,
    ) -> Result<Transacted, TransactError> {
        let pages = TimedPages::begin(self);
        // The other half of the timeout remains for the commit, whose outcome would be unknown.
        let hurried = self.within(self.limit / 2);
        let split = match self.engine_kind() {
            // etcd truncates no read of a transaction.
            EngineKind::Etcd => None,
            EngineKind::Local | EngineKind::Raft | EngineKind::Other => {
                Some(Split::new(&TimedPages::begin(&hurried), self.limits(), &transaction).await?)
            }
        };
        let sent = split
            .as_ref()
            .map_or(&transaction, |split| &split.transaction);
        let mut transacted = self
            .send_transaction(sent.clone(), pages.remaining())
            .await?;
        let completed = paging::complete_transaction(&pages, sent, &mut transacted).await;
        completed.map_err(|error| Unknown::Incomplete {
            reason: error.to_string(),
        })?;
        if let Some(split) = split {
            split.join(&transaction, &mut transacted);
        }
        Ok(transacted)
    }

    /// Like [`transact`](Self::transact), but uses the reserve if the store is full. The
    /// transaction must have room for one more comparison.
    pub(crate) async fn transact_with_reserve(
        &self,
        reserve: Reserve,
        transaction: Transaction,
    ) -> Result<Transacted, TransactError> {
        match self.transact(transaction.clone()).await {
            Err(TransactError::Full { .. }) => self.transact(reserve.request(transaction)).await,
            outcome => outcome,
        }
    }

    /// Puts a value without a lease. Returns the revision of the change.
    ///
    /// # Errors
    ///
    /// Returns [`TransactError`] if the put is rejected, the store is unavailable, or the
    /// outcome is unknown.
    pub async fn put(
        &self,
        key: impl Into<Key>,
        value: impl Into<Value>,
    ) -> Result<Revision, TransactError> {
        let transaction = Transaction::of([Operation::put(key, value)]);
        self.transact(transaction).await.map(|done| done.revision)
    }

    /// Deletes every key in a range. Returns the number of deleted keys.
    ///
    /// # Errors
    ///
    /// Returns [`TransactError`] if the range is invalid, the store is unavailable, or the
    /// outcome is unknown.
    pub async fn delete(&self, range: KeyRange) -> Result<usize, TransactError> {
        let transaction = Transaction::of([Operation::Delete(range)]);
        let transacted = self.transact(transaction).await?;
        let deleted = transacted.done.iter().map(|done| match done {
            Done::Deleted { count } => *count,
            Done::Put { .. } | Done::Read(_) => 0,
        });
        Ok(deleted.sum())
    }

    /// Grants a lease with the given time to live (TTL).
    ///
    /// # Errors
    ///
    /// Returns [`LeaseError`] if the TTL is invalid, there are too many leases, the store
    /// is unavailable, or the outcome is unknown.
    pub async fn grant(&self, ttl: Duration) -> Result<Granted, LeaseError> {
        self.grant_beyond(ttl, Duration::ZERO).await
    }

    /// Grants a lease with a TTL of `ttl + delay`. Only `ttl` is checked against the
    /// limits.
    pub(super) async fn grant_beyond(
        &self,
        ttl: Duration,
        delay: Duration,
    ) -> Result<Granted, LeaseError> {
        check::grant(self.limits(), None, ttl)?;
        self.send_grant(None, ttl.saturating_add(delay)).await
    }

    /// Grants a lease, unless only those remain that are reserved for another [`Class`]. The state
    /// machine cannot decide that: it must apply a grant as earlier releases do.
    async fn send_grant(
        &self,
        lease: Option<LeaseId>,
        ttl: Duration,
    ) -> Result<Granted, LeaseError> {
        let limit = self.class.leases_max(self.limits().leases_max);
        let send = || -> Pending<'_, Granted, LeaseError> {
            match limit.filter(|limit| self.engine.leases_before(lease) >= Some(*limit)) {
                Some(limit) => Box::pin(std::future::ready(Err(LeaseError::TooMany { limit }))),
                None => self.requests.grant(lease, ttl, self.limit),
            }
        };
        self.request("grant", Demand::Ordinary, send).await
    }

    /// Grants a lease with a caller-chosen ID, so that a grant with an unknown outcome can
    /// be retried.
    ///
    /// # Errors
    ///
    /// Returns [`LeaseError`] as `grant` does, and also if the ID is invalid or in use
    /// (`Exists`).
    pub async fn grant_as(&self, lease: LeaseId, ttl: Duration) -> Result<Granted, LeaseError> {
        check::grant(self.limits(), Some(lease), ttl)?;
        self.send_grant(Some(lease), ttl).await
    }

    /// Renews a lease once and returns its TTL. Use [`KeepAlive`](super::KeepAlive) to
    /// renew a lease continuously.
    ///
    /// # Errors
    ///
    /// Returns [`LeaseError`] if the lease has expired or was revoked (`NotFound`), the
    /// store is unavailable, or the outcome is unknown.
    pub async fn keep_alive(&self, lease: LeaseId) -> Result<Duration, LeaseError> {
        let (_permit, limit) = self.admit_lease_call().await?;
        let send = || self.requests.keep_alive(lease, limit);
        let result = self.request("keep_alive", Demand::Exempt, send).await;
        result.inspect_err(|error| Call::failed_renewal(&*self.engine, lease, error))
    }

    /// Revokes a lease and deletes its keys, in one revision.
    ///
    /// # Errors
    ///
    /// Returns [`LeaseError`] if the lease does not exist, the store is unavailable, or the
    /// outcome is unknown.
    pub async fn revoke(&self, lease: LeaseId) -> Result<Revoked, LeaseError> {
        crate::process::gate::stored().await;
        if let Some((runtime, _)) = self.engine.audited() {
            runtime.audit(&Evidence::Coordination(CoordinationEvidence::Revoking(
                lease,
            )));
        }
        let send = || self.requests.revoke(lease, self.limit);
        self.request("revoke", Demand::Release, send).await
    }

    /// Returns the remaining TTL and the keys of a lease.
    ///
    /// # Errors
    ///
    /// Returns [`LeaseError`] if the lease does not exist or the store does not respond.
    pub async fn lease(&self, lease: LeaseId) -> Result<LeaseInfo, LeaseError> {
        let (_permit, limit) = self.admit_lease_call().await?;
        let send = || self.requests.lease(lease, limit);
        self.request("lease", Demand::Exempt, send).await
    }

    /// Returns the IDs of all leases in ascending order.
    ///
    /// # Errors
    ///
    /// Returns [`ReadError`] if the store is unavailable.
    pub async fn leases(&self) -> Result<Vec<LeaseId>, ReadError> {
        let send = || self.requests.leases(self.limit);
        self.request("leases", Demand::Ordinary, send).await
    }

    /// Watches a range, starting with the next change.
    ///
    /// # Errors
    ///
    /// Returns [`WatchError`] if the range is invalid, the store is unavailable, or there
    /// are too many watches.
    pub async fn watch(&self, range: KeyRange) -> Result<Watch, WatchError> {
        let from = WatchFrom {
            range,
            revision: None,
        };
        self.open_watch(from).await
    }

    /// Watches a range, starting at a past or future revision. To continue after a read,
    /// start at the revision after that of the [`Reading`].
    ///
    /// # Errors
    ///
    /// Returns [`WatchError`] if the range is invalid, the revision is compacted, the store
    /// is unavailable, or there are too many watches.
    pub async fn watch_from(
        &self,
        range: KeyRange,
        revision: Revision,
    ) -> Result<Watch, WatchError> {
        let from = WatchFrom {
            range,
            revision: Some(revision),
        };
        self.open_watch(from).await
    }

    /// Compacts the history before a revision. The revision itself can still be read and watched.
    ///
    /// # Errors
    ///
    /// Returns [`CompactError`] if the revision is already compacted or in the future, the
    /// store is unavailable, or the outcome is unknown.
    pub async fn compact(&self, revision: Revision) -> Result<(), CompactError> {
        let send = || self.requests.compact(revision, self.limit);
        self.request("compact", Demand::Ordinary, send).await
    }
}

/// The further pages of a request, which share its timeout. On an engine without a clock, each
/// page has a timeout of its own.
struct TimedPages<'a> {
    store: &'a Store,
    began: Option<Timestamp>,
}

impl<'a> TimedPages<'a> {
    fn begin(store: &'a Store) -> Self {
        let began = store.engine.budgets().map(Budgets::now);
        Self { store, began }
    }

    fn remaining(&self) -> Duration {
        let times = self
            .store
            .engine
            .budgets()
            .map(Budgets::now)
            .zip(self.began);
        let elapsed = times.map_or(Duration::ZERO, |(now, began)| now.since(began));
        self.store.limit.saturating_sub(elapsed)
    }
}

impl Pages for TimedPages<'_> {
    async fn page(&self, read: Read) -> Result<Reading, ReadError> {
        let remaining = self.remaining();
        if remaining.is_zero() {
            let limit = self.store.limit;
            return Err(Unavailable::TimedOut { limit }.into());
        }
        self.store.send_read(read, remaining).await
    }
}

#[cfg(test)]
impl Store {
    pub(crate) fn engine(&self) -> &Arc<dyn Engine> {
        &self.engine
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store")
            .field("engine", &self.engine)
            .field("limit", &self.limit)
            .finish()
    }
}
