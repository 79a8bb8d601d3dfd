//! The bounds on a node's concurrent requests and watches.
//!
//! Each [`Class`] of handle has permits of its own, so no class can crowd out another.

use std::fmt;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use super::clock::AnyClock;
use super::error::{Unavailable, WatchError};
use super::permit::{Permit, Permits};
use super::transaction::{Operation, Transaction};
use crate::runtime::{AnyRuntime, Clock, Timestamp, timeout};

/// The smallest number of concurrent renewals and queries of leases. A low limit on requests must
/// not make leases expire.
const LEASE_CALLS_MIN: usize = 512;

/// The limit on requests, divided by this, is the number of further deletions and revocations.
const REQUESTS_PER_RELEASE: usize = 4;

const CLASSES: usize = 3;

/// The party whose permits a handle uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    /// The application's direct requests.
    Application,
    /// The requests for the application's sessions, locks and cluster children. Their number
    /// depends on the application.
    Coordination,
    /// The cluster's host, the registry and the operator, which bound their requests themselves.
    System,
}

impl Class {
    /// Returns the number of leases in the whole store at which this party's grants are refused, if
    /// that is below the store's own limit. The rest is reserved for the parties after it.
    pub(super) fn leases_max(self, of_store: usize) -> Option<usize> {
        let reserved = match self {
            Self::Application => of_store / 10,
            Self::Coordination => of_store / 100,
            Self::System => 0,
        };
        (reserved > 0).then_some(of_store - reserved)
    }
}

/// The way in which a request counts towards the limit on requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Demand {
    Ordinary,
    /// It can only free something, such as a lock, so it may exceed the limit.
    Release,
    /// It has another bound, or is not sent anywhere.
    Exempt,
}

impl Demand {
    pub(super) fn of(transaction: &Transaction) -> Self {
        let mut operations = transaction.success.iter().chain(&transaction.failure);
        let is_put = |operation: &Operation| matches!(operation, Operation::Put { .. });
        let is_delete = |operation: &Operation| matches!(operation, Operation::Delete(_));
        if !operations.clone().any(is_put) && operations.any(is_delete) {
            Self::Release
        } else {
            Self::Ordinary
        }
    }
}

#[derive(Default)]
struct ClassPermits {
    requests: Permits,
    lease_calls: Permits,
    watches: Permits,
}

/// The permits of one engine.
pub struct Budgets {
    /// A `RaftStore` is unwind safe, and a panic cannot leave a clock inconsistent.
    clock: AssertUnwindSafe<AnyClock>,
    requests_max: usize,
    watches_max: usize,
    classes: [ClassPermits; CLASSES],
}

impl Budgets {
    pub(super) fn new(clock: AnyClock, requests_max: usize, watches_max: usize) -> Self {
        Self {
            clock: AssertUnwindSafe(clock),
            requests_max,
            watches_max,
            classes: Default::default(),
        }
    }

    /// Returns an upper bound on the concurrent requests of all classes, which is at least that of
    /// the default options.
    #[cfg(feature = "raft")]
    pub(super) fn in_flight_max(&self) -> usize {
        let limit = self.requests_max.max(LEASE_CALLS_MIN);
        let per_class = with_releases(limit).saturating_add(limit);
        per_class.saturating_mul(CLASSES)
    }

    pub(super) fn now(&self) -> Timestamp {
        self.clock.now()
    }

    pub(super) fn admit(
        &self,
        class: Class,
        demand: Demand,
        simulator: Option<&AnyRuntime>,
    ) -> Result<Option<Permit>, Unavailable> {
        let limit = lowered(
            simulator,
            "steadfast.limit.store_requests",
            self.requests_max,
        );
        let held_max = match demand {
            Demand::Ordinary => limit,
            Demand::Release => with_releases(limit),
            Demand::Exempt => return Ok(None),
        };
        let permit = self.classes[class as usize].requests.try_acquire(held_max);
        permit
            .map(Some)
            .ok_or(Unavailable::TooManyInFlight { limit })
    }

    pub(super) fn admit_watch(
        &self,
        class: Class,
        simulator: Option<&AnyRuntime>,
    ) -> Result<Permit, WatchError> {
        let limit = lowered(simulator, "steadfast.limit.store_watches", self.watches_max);
        let permit = self.classes[class as usize].watches.try_acquire(limit);
        permit.ok_or(WatchError::TooMany { limit })
    }

    /// Waits for a permit to renew or query a lease. Also returns the rest of the timeout.
    pub(super) async fn admit_lease_call(
        &self,
        class: Class,
        limit: Duration,
    ) -> Result<(Permit, Duration), Unavailable> {
        let permits = &self.classes[class as usize].lease_calls;
        let held_max = self.requests_max.max(LEASE_CALLS_MIN);
        if let Some(permit) = permits.try_acquire(held_max) {
            return Ok((permit, limit));
        }
        let deadline = self.clock.now() + limit;
        let permit = timeout(&*self.clock, limit, permits.acquire(held_max)).await;
        let remaining = deadline.since(self.clock.now());
        match permit {
            Ok(permit) if !remaining.is_zero() => Ok((permit, remaining)),
            Ok(_) | Err(_) => Err(Unavailable::TimedOut { limit }),
        }
    }
}

fn lowered(simulator: Option<&AnyRuntime>, name: &'static str, usual: usize) -> usize {
    simulator.map_or(usual, |runtime| runtime.budget(name, usual))
}

const fn with_releases(requests_max: usize) -> usize {
    requests_max.saturating_add(requests_max.div_ceil(REQUESTS_PER_RELEASE))
}

impl fmt::Debug for Budgets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Budgets").finish_non_exhaustive()
    }
}
