//! An engine that adds the simulator's errors to those of another engine.
//!
//! Each is one that an engine may return at any time, so every caller must handle it.

use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use super::reserve::Reserve;
use super::{
    Changes, CompactError, Engine, Granted, LeaseError, LeaseId, LeaseInfo, Limits, Operation,
    Pending, Read, ReadError, Reading, Revision, Revoked, TransactError, Transacted, Transaction,
    Unavailable, Unknown, Watch, WatchError, WatchFrom, WatchSource,
};
use crate::runtime::{AnyRuntime, BoxFuture, Clock as _, Entropy as _, Observer as _, Timestamp};
use crate::sync::{Mutex, join};

const REASON: &str = "injected by the simulator";
/// The number of transactions that are held back at a time.
const LATE_MAX: usize = 16;
/// The times for which one is held back at least. It arrives with the next request after that.
const LATE_DELAYS_MS: [u64; 6] = [0, 10, 100, 300, 1_000, 2_500];
/// The time by which a watch lags, each time that its fault point fires.
const LAG: Duration = Duration::from_millis(250);

fn unreachable(limit: Duration) -> Unavailable {
    let reason = REASON.to_owned();
    Unavailable::Unreachable { limit, reason }
}

fn connection_lost() -> Unknown {
    let reason = REASON.to_owned();
    Unknown::ConnectionLost { reason }
}

fn fail<'a, T, E: Send + 'a>(error: impl Into<E>) -> Pending<'a, T, E> {
    let error = error.into();
    Box::pin(async { Err(error) })
}

/// Returns the engine to which requests for `inner` are sent. Outside a simulation, that is `inner`.
pub(super) fn wrap(inner: &Arc<dyn Engine>) -> Arc<dyn Engine> {
    let Some((runtime, _)) = inner.audited() else {
        return inner.clone();
    };
    Arc::new(Injected {
        runtime: runtime.clone(),
        inner: inner.clone(),
        late: Mutex::default(),
    })
}

struct Injected {
    inner: Arc<dyn Engine>,
    runtime: AnyRuntime,
    /// The transactions that have failed with an unknown outcome, and have yet to reach the engine.
    /// Each has the time from which it may.
    late: Mutex<Vec<(Timestamp, Transaction)>>,
}

impl Injected {
    /// Sends a request unless the store is to be unavailable, together with a late write.
    fn request<'a, T: Send + 'a, E: From<Unavailable> + Send + 'a>(
        &'a self,
        limit: Duration,
        send: impl FnOnce() -> Pending<'a, T, E>,
    ) -> Pending<'a, T, E> {
        if self.runtime.fault_point("store.error.unavailable") {
            // The outage loses the late write too.
            drop(self.take_late_write());
            return fail(unreachable(limit));
        }
        let sent = send();
        let Some(write) = self.take_late_write() else {
            return sent;
        };
        // The caller of the late write has already received an error.
        let late = async move { drop(self.inner.transact(write, limit).await) };
        Box::pin(async { join(sent, late).await.0 })
    }

    /// Like [`request`](Self::request), but may also lose the request or its response.
    fn write<'a, T: Send + 'a, E: From<Unavailable> + From<Unknown> + Send + 'a>(
        &'a self,
        limit: Duration,
        send: impl FnOnce() -> Pending<'a, T, E>,
    ) -> Pending<'a, T, E> {
        let sent = self.request(limit, || {
            if self.runtime.fault_point("store.error.lost") {
                return fail(connection_lost());
            }
            send()
        });
        Box::pin(async {
            let response = sent.await?;
            if self.runtime.fault_point("store.error.unknown") {
                return Err(connection_lost().into());
            }
            Ok(response)
        })
    }

    /// Returns `true` if the quota, and any reserve, has been lowered below the store's size.
    fn is_full(&self, reserve: Option<Reserve>) -> bool {
        reserve != Some(Reserve::Records)
            && self.runtime.fault_point("steadfast.limit.quota")
            && (reserve.is_none() || self.runtime.fault_point("steadfast.limit.reserve"))
    }

    /// Rejects a transaction with a put in either branch, as a full etcd does. The other engines
    /// accept some of these.
    fn check_growth(&self, write: &Transaction) -> Result<(), TransactError> {
        let is_put = |operation: &Operation| matches!(operation, Operation::Put { .. });
        let has_put = write.success.iter().chain(&write.failure).any(is_put);
        if has_put && self.is_full(Reserve::of(write)) {
            let bytes_max = self.inner.occupancy().map_or(0, |used| used.bytes);
            let bytes = bytes_max + 1;
            return Err(TransactError::Full { bytes, bytes_max });
        }
        Ok(())
    }

    /// Returns `true` if the transaction is held back instead of being sent.
    fn hold_back(&self, write: &Transaction) -> bool {
        if self.late.lock().len() >= LATE_MAX || !self.runtime.fault_point("store.error.late") {
            return false;
        }
        let now = self.runtime.now();
        let label = format!("store: late write at {}", now.0);
        let mut entropy = self.runtime.stream(&label);
        let index = entropy.below(LATE_DELAYS_MS.len() as u64);
        let due_at = now + Duration::from_millis(LATE_DELAYS_MS[index as usize]);
        self.late.lock().push((due_at, write.clone()));
        true
    }

    /// Removes the oldest transaction that is due.
    fn take_late_write(&self) -> Option<Transaction> {
        let mut late = self.late.lock();
        let is_due = |(due_at, _): &(Timestamp, _)| *due_at <= self.runtime.now();
        let index = late.iter().position(is_due)?;
        Some(late.remove(index).1)
    }
}

impl fmt::Debug for Injected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl Engine for Injected {
    fn kind(&self) -> &'static str {
        self.inner.kind()
    }

    fn limits(&self) -> &Limits {
        self.inner.limits()
    }

    fn read(&self, read: Read, limit: Duration) -> Pending<'_, Reading, ReadError> {
        self.request(limit, || self.inner.read(read, limit))
    }

    fn transact(
        &self,
        transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        if self.hold_back(&transaction) {
            return fail(connection_lost());
        }
        self.write(limit, || match self.check_growth(&transaction) {
            Ok(()) => self.inner.transact(transaction, limit),
            Err(full) => fail(full),
        })
    }

    fn grant(
        &self,
        lease: Option<LeaseId>,
        ttl: Duration,
        limit: Duration,
    ) -> Pending<'_, Granted, LeaseError> {
        self.write(limit, || self.inner.grant(lease, ttl, limit))
    }

    fn keep_alive(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Duration, LeaseError> {
        self.write(limit, || self.inner.keep_alive(lease, limit))
    }

    fn revoke(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Revoked, LeaseError> {
        self.write(limit, || self.inner.revoke(lease, limit))
    }

    fn lease(&self, lease: LeaseId, limit: Duration) -> Pending<'_, LeaseInfo, LeaseError> {
        self.request(limit, || self.inner.lease(lease, limit))
    }

    fn leases(&self, limit: Duration) -> Pending<'_, Vec<LeaseId>, ReadError> {
        self.request(limit, || self.inner.leases(limit))
    }

    fn watch(&self, from: WatchFrom, limit: Duration) -> Pending<'_, Watch, WatchError> {
        let opened = self.request(limit, || self.inner.watch(from, limit));
        Box::pin(async move {
            let watch = opened.await?;
            Ok(Watch::new(FallibleWatch {
                position: watch.position(),
                watch,
                runtime: self.runtime.clone(),
                limit,
                lag: None,
                error: None,
            }))
        })
    }

    fn compact(&self, revision: Revision, limit: Duration) -> Pending<'_, (), CompactError> {
        self.write(limit, || self.inner.compact(revision, limit))
    }

    fn lacks_reserve(&self, len: usize) -> bool {
        self.is_full(Some(Reserve::States)) || self.inner.lacks_reserve(len)
    }
}

/// A watch that may lag, or fail instead of delivering a revision.
struct FallibleWatch {
    watch: Watch,
    runtime: AnyRuntime,
    limit: Duration,
    /// The position after the last delivered revision, at which a slow watch would still be.
    position: Revision,
    /// A revision that is held back, and the timer after which it is considered again.
    lag: Option<(Changes, BoxFuture<'static, ()>)>,
    error: Option<WatchError>,
}

impl FallibleWatch {
    fn poll_lagging(&mut self, context: &mut Context<'_>) -> Poll<Result<Changes, WatchError>> {
        loop {
            if let Some((_, timer)) = &mut self.lag {
                ready!(timer.as_mut().poll(context));
            }
            let changes = match self.lag.take() {
                Some((changes, _)) => changes,
                None => ready!(self.watch.poll_next(context))?,
            };
            if !self.runtime.fault_point("store.error.watch_lag") {
                return Poll::Ready(Ok(changes));
            }
            self.lag = Some((changes, Box::pin(self.runtime.sleep(LAG))));
        }
    }
}

impl WatchSource for FallibleWatch {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Changes, WatchError>> {
        if let Some(error) = &self.error {
            return Poll::Ready(Err(error.clone()));
        }
        let changes = ready!(self.poll_lagging(context))?;
        let is_behind = self.position < changes.revision;
        let error = if is_behind && self.runtime.fault_point("store.error.compacted") {
            WatchError::Compacted {
                requested: self.position,
                compacted: changes.revision,
            }
        } else if self.runtime.fault_point("store.error.watch_unavailable") {
            unreachable(self.limit).into()
        } else {
            self.position = self.watch.position();
            return Poll::Ready(Ok(changes));
        };
        Poll::Ready(Err(self.error.insert(error).clone()))
    }

    fn position(&self) -> Revision {
        if self.error.is_some() || self.lag.is_some() {
            self.position
        } else {
            self.watch.position()
        }
    }
}
