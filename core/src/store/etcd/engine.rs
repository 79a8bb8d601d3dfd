//! Endpoint selection and retries.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;

use super::probes::Probes;
use super::revisions::Revisions;
use super::store::EtcdOptions;
use super::wire::{Call, Wire, WireError, WireRefusal};
use crate::runtime::{Clock, Elapsed, Timestamp, timeout};
use crate::store::budgets::Budgets;
use crate::store::clock::AnyClock;
use crate::store::{KeyRange, Read, Revision, Unavailable, Unknown};

/// The cause of a failed or indeterminate request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum RequestFailure {
    Unavailable(Unavailable),
    Unknown(Unknown),
    Refused(WireRefusal),
}

impl From<Unavailable> for RequestFailure {
    fn from(unavailable: Unavailable) -> Self {
        Self::Unavailable(unavailable)
    }
}

/// Converts a rejection that has no specific error variant.
pub(super) fn refusal_error(refusal: &WireRefusal) -> Unavailable {
    let reason = refusal.to_string();
    Unavailable::Failed { reason }
}

/// Returns `true` if the user lacks the permission for a request.
pub(crate) fn is_denial(error: &Unavailable) -> bool {
    matches!(error, Unavailable::Failed { reason } if reason.contains(": permission denied"))
}

/// Returns the error for a cluster over its quota. The outcome is unknown because a member
/// that detects the condition while applying a request applies it and still returns an
/// error.
pub(super) fn quota_exceeded() -> Unknown {
    Unknown::Full {
        reason:
            "etcd is over its quota and rejects all writes except deletes until its history is \
                 compacted, every member defragmented and the alarm NOSPACE disarmed"
                .to_owned(),
    }
}

/// Returns the error for a request that no endpoint accepted in time.
pub(super) fn timeout_error(limit: Duration, last: Option<String>) -> Unavailable {
    match last {
        Some(reason) => Unavailable::Unreachable { limit, reason },
        None => Unavailable::TimedOut { limit },
    }
}

/// Awaits a call to `endpoint` for at most `limit`. A call that is then still waiting for a login
/// was not sent, and returns an error that names the login. So do the other calls that wait for
/// it, which then follow this one to the next endpoint.
pub(super) async fn attempt<T>(
    clock: &AnyClock,
    wire: &dyn Wire,
    endpoint: usize,
    limit: Duration,
    mut call: Call<'_, T>,
) -> Result<Result<T, WireError>, Elapsed> {
    match timeout(clock, limit, &mut call).await {
        Err(elapsed) if wire.release_login_waiters(endpoint) => call.now_or_never().ok_or(elapsed),
        result => result,
    }
}

/// The current endpoint. All requests use it until it fails.
#[derive(Debug, Default)]
pub(super) struct Endpoints(AtomicUsize);

impl Endpoints {
    pub(super) fn current(&self, wire: &dyn Wire) -> usize {
        self.0.load(Ordering::Acquire) % wire.endpoints().max(1)
    }

    /// Fails over to the next endpoint, unless another request already did.
    pub(super) fn fail_over(&self, endpoint: usize, wire: &dyn Wire) {
        let next = (endpoint + 1) % wire.endpoints().max(1);
        let exchanged =
            self.0
                .compare_exchange(endpoint, next, Ordering::AcqRel, Ordering::Acquire);
        match exchanged {
            // An error means that another request has already failed over.
            Ok(_) | Err(_) => {}
        }
    }
}

/// The retry policy of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retry {
    /// Safe to retry: the request is read-only or idempotent.
    Always,
    /// Not safe to retry: if the response is lost, the outcome is unknown.
    IfUnsent,
}

/// The engine. Does not cache keys.
pub(super) struct EtcdEngine {
    pub(super) clock: AnyClock,
    pub(super) wire: Arc<dyn Wire>,
    pub(super) options: EtcdOptions,
    pub(super) endpoints: Arc<Endpoints>,
    pub(super) revisions: Arc<Revisions>,
    /// Whether the cluster holds a record of the restore that was detected.
    pub(super) is_restore_recorded: AtomicBool,
    pub(super) probes: Arc<Probes>,
    pub(super) budgets: Budgets,
}

impl EtcdEngine {
    pub(super) fn new(clock: AnyClock, wire: Arc<dyn Wire>, mut options: EtcdOptions) -> Self {
        let ttl_max = &mut options.limits.lease_ttl_max;
        *ttl_max = EtcdOptions::TTL_MAX.min(*ttl_max);
        // Without a delay, requests that fail immediately would be retried in a busy loop.
        options.pause = options.pause.max(EtcdOptions::PAUSE_MIN);
        let revisions = Arc::<Revisions>::default();
        let probes = Probes::new(
            clock.clone(),
            wire.clone(),
            revisions.clone(),
            options.attempt,
        );
        Self {
            budgets: Budgets::new(clock.clone(), options.in_flight_max, options.watches_max),
            clock,
            wire,
            options,
            endpoints: Arc::default(),
            revisions,
            is_restore_recorded: AtomicBool::new(false),
            probes: Arc::new(probes),
        }
    }

    pub(super) fn deadline(&self, limit: Duration) -> Timestamp {
        self.clock.now() + limit
    }

    /// Like [`send_unchecked`](Self::send_unchecked), but fails once a restore has been
    /// detected, so that no revision of the restored cluster reaches the caller.
    pub(super) async fn send<'a, T>(
        &'a self,
        retry: Retry,
        deadline: Timestamp,
        limit: Duration,
        call: impl Fn(&'a dyn Wire, usize) -> Call<'a, T> + Send + Sync,
    ) -> Result<T, RequestFailure> {
        self.revisions.check()?;
        let response = self.send_unchecked(retry, deadline, limit, call).await?;
        match (self.revisions.check(), retry) {
            (Ok(()), _) => Ok(response),
            (Err(restored), Retry::Always) => Err(restored.into()),
            (Err(_), Retry::IfUnsent) => Err(RequestFailure::Unknown(Unknown::Restored)),
        }
    }

    /// Sends a request to each endpoint in turn until one responds.
    ///
    /// With [`Retry::IfUnsent`], retries only if the endpoint definitely did not accept the
    /// request.
    pub(super) async fn send_unchecked<'a, T>(
        &'a self,
        retry: Retry,
        deadline: Timestamp,
        limit: Duration,
        call: impl Fn(&'a dyn Wire, usize) -> Call<'a, T> + Send + Sync,
    ) -> Result<T, RequestFailure> {
        let mut last = None;
        loop {
            let remaining = deadline.since(self.clock.now());
            if remaining.is_zero() {
                return Err(timeout_error(limit, last).into());
            }
            let endpoint = self.endpoints.current(&*self.wire);
            let wait = match retry {
                Retry::Always => remaining.min(self.options.attempt),
                Retry::IfUnsent => remaining,
            };
            let call = call(&*self.wire, endpoint);
            let response = attempt(&self.clock, &*self.wire, endpoint, wait, call).await;
            let (unknown, reason) = match response {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(WireError::Refused(refusal))) => {
                    return Err(RequestFailure::Refused(refusal));
                }
                Ok(Err(WireError::NotTaken { reason })) => (None, reason),
                Ok(Err(WireError::Lost { reason })) => {
                    let unknown = Unknown::ConnectionLost {
                        reason: reason.clone(),
                    };
                    (Some(unknown), reason)
                }
                Err(elapsed) => (Some(Unknown::TimedOut { limit }), elapsed.to_string()),
            };
            self.endpoints.fail_over(endpoint, &*self.wire);
            if let (Retry::IfUnsent, Some(unknown)) = (retry, unknown) {
                return Err(RequestFailure::Unknown(unknown));
            }
            last = Some(reason);
            let remaining = deadline.since(self.clock.now());
            self.clock.sleep(remaining.min(self.options.pause)).await;
        }
    }

    /// Returns the current revision by a linearizable read. Requires only read permission
    /// on `range`.
    pub(super) async fn current(
        &self,
        range: &KeyRange,
        deadline: Timestamp,
        limit: Duration,
    ) -> Result<Revision, RequestFailure> {
        let read = Read::new(first_of(range));
        let reading = self.send(Retry::Always, deadline, limit, |wire, endpoint| {
            Box::pin(self.revisions.range(wire, endpoint, read.clone()))
        });
        Ok(reading.await?.revision)
    }
}

/// Returns the lowest key of a range, for requests that need an arbitrary key. The user may
/// lack permissions outside the range.
pub(super) fn first_of(range: &KeyRange) -> KeyRange {
    if range.start().is_empty() {
        KeyRange::key("\0")
    } else {
        KeyRange::key(range.start())
    }
}

impl fmt::Debug for EtcdEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EtcdEngine")
            .field("wire", &self.wire)
            .finish_non_exhaustive()
    }
}
