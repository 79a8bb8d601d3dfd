//! Continuous lease renewal.

use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use super::error::{LeaseError, Unavailable};
use super::handle::Store;
use super::lease::LeaseId;
use super::renewal::{LeaseEnd, LeaseState, Renewal, Step, margin};
use crate::runtime::{AnyRuntime, Clock, Timestamp};
use crate::sync::Mutex;

struct Shared {
    state: LeaseState,
    /// The schedule as of the last acknowledged renewal.
    renewal: Renewal,
    wakers: Vec<Waker>,
}

#[derive(Clone)]
struct LeaseCell(Arc<Mutex<Shared>>);

impl LeaseCell {
    fn state(&self) -> LeaseState {
        self.0.lock().state
    }

    /// Extends the deadline of a valid lease.
    fn extend(&self, renewal: Renewal) {
        let mut shared = self.0.lock();
        if let LeaseState::Valid { .. } = shared.state {
            let until = renewal.until();
            shared.state = LeaseState::Valid { until };
            shared.renewal = renewal;
        }
    }

    /// Marks the lease as ended. Returns the reason given to the first call.
    fn end(&self, end: LeaseEnd) -> LeaseEnd {
        let (end, wakers) = {
            let mut shared = self.0.lock();
            match shared.state {
                LeaseState::Ended(first) => (first, Vec::new()),
                LeaseState::Valid { .. } => {
                    shared.state = LeaseState::Ended(end);
                    (end, std::mem::take(&mut shared.wakers))
                }
            }
        };
        for waker in wakers {
            waker.wake();
        }
        end
    }

    fn poll_ended(&self, waker: &Waker) -> Poll<LeaseEnd> {
        let mut shared = self.0.lock();
        if let LeaseState::Ended(end) = shared.state {
            return Poll::Ready(end);
        }
        if !shared.wakers.iter().any(|known| known.will_wake(waker)) {
            shared.wakers.push(waker.clone());
        }
        Poll::Pending
    }
}

/// A handle for inspecting and closing a lease that a [`KeepAlive`] renews. Cheap to clone.
#[derive(Clone)]
pub struct LeaseHandle {
    store: Store,
    lease: LeaseId,
    cell: LeaseCell,
}

impl LeaseHandle {
    /// Returns the lease ID.
    #[must_use]
    pub const fn lease(&self) -> LeaseId {
        self.lease
    }

    /// Returns the time until which the lease is valid, or the reason why it ended.
    #[must_use]
    pub fn state(&self) -> LeaseState {
        self.cell.state()
    }

    /// Returns `true` if the lease is guaranteed to be valid at `now` on the holder's
    /// clock.
    #[must_use]
    pub fn is_valid_at(&self, now: Timestamp) -> bool {
        match self.state() {
            LeaseState::Valid { until } => now < until,
            LeaseState::Ended(_) => false,
        }
    }

    /// Waits until the lease is no longer valid.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn ended(&self) -> LeaseEnd {
        std::future::poll_fn(|context| self.cell.poll_ended(context.waker())).await
    }

    /// Stops renewal and revokes the lease, which deletes its keys immediately. Also
    /// succeeds if the lease no longer exists.
    ///
    /// # Errors
    ///
    /// Returns [`LeaseError`] if the revocation fails. Renewal stops regardless, so the
    /// lease expires after its TTL at the latest.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, renewal stops and the lease may or may not be revoked.
    pub async fn close(&self) -> Result<(), LeaseError> {
        self.cell.end(LeaseEnd::Closed);
        match self.store.revoke(self.lease).await {
            Ok(_) | Err(LeaseError::NotFound { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Stops renewal without revoking the lease, which then expires after its TTL.
    pub fn orphan(&self) {
        self.cell.end(LeaseEnd::Orphaned);
    }

    /// Resumes renewal after the lease's [`KeepAlive`] was dropped. Validity is not
    /// extended until the first renewal is acknowledged. This handle remains in the ended
    /// state.
    pub(crate) fn resume<C: Clock>(&self, clock: C) -> KeepAlive<C> {
        let renewal = self.cell.0.lock().renewal;
        KeepAlive::from_renewal(&self.store, clock, self.lease, renewal)
    }
}

impl fmt::Debug for LeaseHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LeaseHandle")
            .field("lease", &self.lease)
            .field("state", &self.state())
            .finish_non_exhaustive()
    }
}

/// Renews a lease while [`run`](Self::run) is polled, in a dedicated process or alongside
/// other work. Dropping it stops renewal, and the lease expires after its TTL.
#[must_use = "a lease is renewed only while `run` is polled"]
pub struct KeepAlive<C = AnyRuntime> {
    store: Store,
    clock: C,
    renewal: Renewal,
    handle: LeaseHandle,
}

impl<C: Clock> KeepAlive<C> {
    /// Grants a lease and returns a `KeepAlive` for it.
    ///
    /// # Errors
    ///
    /// Returns [`LeaseError`] if the grant fails. After [`Unknown`](LeaseError::Unknown), a
    /// lease may exist that is not being renewed.
    pub async fn grant(store: &Store, clock: C, ttl: Duration) -> Result<Self, LeaseError> {
        Self::grant_beyond(store, clock, ttl, Duration::ZERO).await
    }

    /// Like [`grant`](Self::grant), but the store keeps the lease `delay` longer than its
    /// holder relies on it. The limits apply only to `ttl`.
    pub(crate) async fn grant_beyond(
        store: &Store,
        clock: C,
        ttl: Duration,
        delay: Duration,
    ) -> Result<Self, LeaseError> {
        let sent_at = clock.now();
        let granted = store.grant_beyond(ttl, delay).await?;
        let renewal = Renewal::new(granted.ttl, margin(ttl, delay, granted.ttl), sent_at);
        Ok(Self::from_renewal(store, clock, granted.lease, renewal))
    }

    fn from_renewal(store: &Store, clock: C, lease: LeaseId, renewal: Renewal) -> Self {
        let until = renewal.until();
        let shared = Shared {
            state: LeaseState::Valid { until },
            renewal,
            wakers: Vec::new(),
        };
        let handle = LeaseHandle {
            store: store.clone(),
            lease,
            cell: LeaseCell(Arc::new(Mutex::new(shared))),
        };
        Self {
            store: store.clone(),
            clock,
            renewal,
            handle,
        }
    }

    /// Returns a handle to the lease.
    #[must_use]
    pub fn handle(&self) -> LeaseHandle {
        self.handle.clone()
    }

    /// Renews the lease until it ends. Returns the reason, which all handles also report.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future stops renewal; the lease expires after its TTL.
    pub async fn run(mut self) -> LeaseEnd {
        loop {
            if let LeaseState::Ended(end) = self.handle.state() {
                return end;
            }
            match self.renewal.step(self.clock.now()) {
                Step::Lapsed => return self.handle.cell.end(LeaseEnd::Lapsed),
                Step::WaitUntil(next) => {
                    let slept = self.clock.sleep_until(next);
                    // The loop checks whether the lease has ended.
                    self.unless_ended(slept).await.unwrap_or(());
                }
                Step::Renew(limit) => {
                    let sent_at = self.clock.now();
                    let store = self.store.within(limit);
                    let renewed = store.keep_alive(self.handle.lease);
                    match self.unless_ended(renewed).await {
                        None => {}
                        Some(Ok(ttl)) => {
                            self.renewal.renewed(ttl, sent_at);
                            self.handle.cell.extend(self.renewal);
                        }
                        Some(Err(
                            LeaseError::NotFound { .. }
                            | LeaseError::Unavailable(Unavailable::Restored { .. }),
                        )) => {
                            return self.handle.cell.end(LeaseEnd::Gone);
                        }
                        // Other errors may be transient; if they persist, the lease lapses.
                        Some(Err(_)) => self.renewal.failed(self.clock.now()),
                    }
                }
            }
        }
    }

    /// Returns the output of `work`, or `None` if the lease ends first.
    async fn unless_ended<F: Future>(&self, work: F) -> Option<F::Output> {
        let mut work = pin!(work);
        std::future::poll_fn(|context| {
            if self.handle.cell.poll_ended(context.waker()).is_ready() {
                return Poll::Ready(None);
            }
            work.as_mut().poll(context).map(Some)
        })
        .await
    }
}

impl<C> Drop for KeepAlive<C> {
    fn drop(&mut self) {
        self.handle.cell.end(LeaseEnd::Orphaned);
    }
}

impl<C> fmt::Debug for KeepAlive<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeepAlive")
            .field("handle", &self.handle)
            .finish_non_exhaustive()
    }
}
