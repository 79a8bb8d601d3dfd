//! The in-memory engine: the state machine behind a lock.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use super::store::LocalOptions;
use crate::runtime::{AnyRuntime, Clock, Observer as _, Timestamp};
use crate::store::budgets::Budgets;
use crate::store::clock::AnyClock;
use crate::store::lease_clock::LeaseClock;
use crate::store::machine::{Applied, Command, Machine, Refusal, Response};
use crate::store::readiness::Readiness;
use crate::store::reserve::Occupancy;
use crate::store::watchers::Watchers;
use crate::store::{
    Changes, CompactError, Engine, Granted, LeaseError, LeaseId, LeaseInfo, Limits, Pending, Read,
    ReadError, Reading, Revision, Revoked, TransactError, Transacted, Transaction, Unavailable,
    Watch, WatchError, WatchFrom, WatchSource, response,
};
use crate::sync::Mutex;

/// The maximum number of leases expired in one step.
const EXPIRED_AT_ONCE_MAX: usize = 256;

struct State {
    machine: Machine,
    clock: LeaseClock,
    watchers: Watchers,
    open: bool,
    /// The driver's waker, notified when deadlines change.
    driver: Option<Waker>,
}

/// The driver's next action.
pub(super) enum NextAction {
    /// Expire the leases that are due.
    Due,
    /// Sleep until this deadline.
    Until(Timestamp),
    /// Wait: there are no leases.
    Idle,
}

/// The engine.
pub(super) struct LocalEngine {
    /// Distinguishes the stores of one program. Only ever compared.
    id: u64,
    clock: AnyRuntime,
    options: LocalOptions,
    budgets: Budgets,
    pub(super) readiness: Readiness,
    state: Arc<Mutex<State>>,
}

impl LocalEngine {
    pub(super) fn new(clock: AnyRuntime, options: LocalOptions) -> Self {
        static CREATED: AtomicU64 = AtomicU64::new(0);
        let machine = Machine::new(options.limits.clone());
        Self {
            id: CREATED.fetch_add(1, Ordering::Relaxed),
            budgets: Budgets::new(
                AnyClock::new(clock.clone()),
                usize::MAX,
                options.watches_max,
            ),
            clock,
            options,
            readiness: Readiness::default(),
            state: Arc::new(Mutex::new(State {
                machine,
                clock: LeaseClock::default(),
                watchers: Watchers::default(),
                open: false,
                driver: None,
            })),
        }
    }

    /// Starts serving and resets all leases to their full TTL. Does nothing if already
    /// serving.
    pub(super) fn open(&self) {
        let now = self.clock.now();
        {
            let mut state = self.state.lock();
            if !state.open {
                state.open = true;
                state.clock = LeaseClock::restarted(&state.machine, now);
            }
        }
        self.readiness.open();
    }

    /// Stops serving.
    pub(super) fn close(&self) {
        self.readiness.end();
        let woken = {
            let mut state = self.state.lock();
            state.open = false;
            state.watchers.wake_all()
        };
        for waker in woken {
            waker.wake();
        }
    }

    /// Returns the driver's next action and registers `waker` to be woken when it changes.
    pub(super) fn next_action(&self, waker: &Waker) -> NextAction {
        let now = self.clock.now();
        let mut state = self.state.lock();
        state.driver = Some(waker.clone());
        match state.clock.next_deadline() {
            Some(deadline) if deadline <= now => NextAction::Due,
            Some(deadline) => NextAction::Until(deadline),
            None => NextAction::Idle,
        }
    }

    /// Expires the leases that are due.
    pub(super) fn expire(&self) {
        let now = self.clock.now();
        let count_max = self.clock.threshold("store.expiries", EXPIRED_AT_ONCE_MAX);
        let (leases, grants) = {
            let state = self.state.lock();
            let due = state.clock.due(now, count_max);
            (due, state.machine.grants())
        };
        // Due leases cannot be renewed.
        drop(self.apply(Command::Expire { leases, grants }));
    }

    fn serving(&self) -> Result<MutexGuard<'_, State>, Unavailable> {
        let state = self.state.lock();
        if state.open {
            Ok(state)
        } else {
            Err(Unavailable::NotRunning)
        }
    }

    /// Applies a command and wakes the affected watchers and the driver.
    fn apply(&self, command: Command) -> Result<Result<Response, Refusal>, Unavailable> {
        let now = self.clock.now();
        let (response, woken) = {
            let mut state = self.serving()?;
            let state = &mut *state;
            let deadline = state.clock.next_deadline();
            let quota = state.machine.limits().bytes_max;
            // A reserve raises the quota for this command only.
            if let Some(raised) = state.machine.occupancy().raised_quota(&command) {
                state.machine.set_quota(raised);
            }
            let Applied {
                answer: response,
                before,
                leases,
            } = state.machine.apply(command.into());
            state.machine.set_quota(quota);
            state.clock.apply_changes(&leases, now);
            let mut woken = state.watchers.advance(&state.machine, before);
            if state.clock.next_deadline() != deadline {
                woken.extend(state.driver.take());
            }
            (response, woken)
        };
        for waker in woken {
            waker.wake();
        }
        Ok(response)
    }

    fn begin_watch(&self, from: WatchFrom) -> Result<Watch, WatchError> {
        let mut state = self.serving()?;
        let state_ref = &mut *state;
        let number = state_ref
            .watchers
            .begin(&state_ref.machine, from.range, from.revision)?;
        Ok(Watch::new(LocalWatch {
            state: self.state.clone(),
            number,
        }))
    }

    fn renew(&self, lease: LeaseId) -> Result<Duration, LeaseError> {
        let now = self.clock.now();
        let (renewed, woken) = {
            let mut state = self.serving()?;
            let renewed = state.clock.renew(lease, now);
            (renewed, state.driver.take())
        };
        if let Some(driver) = woken {
            driver.wake();
        }
        renewed.ok_or(LeaseError::NotFound { lease })
    }

    fn lease_info(&self, lease: LeaseId) -> Result<LeaseInfo, LeaseError> {
        let now = self.clock.now();
        let state = self.serving()?;
        let ttl = state.machine.lease_ttl(lease);
        let ttl = ttl.ok_or(LeaseError::NotFound { lease })?;
        Ok(LeaseInfo {
            lease,
            ttl,
            remaining: state.clock.remaining(lease, now).unwrap_or_default(),
            keys: state.machine.lease_keys(lease).cloned().collect(),
        })
    }
}

impl Engine for LocalEngine {
    fn stored_bytes(&self) -> Option<usize> {
        Some(self.state.lock().machine.bytes())
    }

    fn occupancy(&self) -> Option<Occupancy> {
        Some(self.state.lock().machine.occupancy())
    }

    fn leases_before(&self, lease: Option<LeaseId>) -> Option<usize> {
        self.state.lock().machine.leases_before(lease)
    }

    fn audited(&self) -> Option<(&AnyRuntime, Option<u128>)> {
        let id = Some(self.id.into());
        self.clock.is_audited().then_some((&self.clock, id))
    }

    fn budgets(&self) -> Option<&Budgets> {
        Some(&self.budgets)
    }

    fn kind(&self) -> &'static str {
        "local"
    }

    fn limits(&self) -> &Limits {
        &self.options.limits
    }

    fn read(&self, read: Read, limit: Duration) -> Pending<'_, Reading, ReadError> {
        Box::pin(async move {
            self.readiness.opened(&self.clock, limit).await?;
            self.serving()?.machine.read(&read)
        })
    }

    fn transact(
        &self,
        transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        Box::pin(async move {
            self.readiness.opened(&self.clock, limit).await?;
            response::transacted(self.apply(Command::Transact(transaction))?)
        })
    }

    fn grant(
        &self,
        lease: Option<LeaseId>,
        ttl: Duration,
        limit: Duration,
    ) -> Pending<'_, Granted, LeaseError> {
        Box::pin(async move {
            self.readiness.opened(&self.clock, limit).await?;
            response::granted(self.apply(Command::Grant { lease, ttl })?)
        })
    }

    fn keep_alive(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Duration, LeaseError> {
        Box::pin(async move {
            self.readiness.opened(&self.clock, limit).await?;
            self.renew(lease)
        })
    }

    fn revoke(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Revoked, LeaseError> {
        Box::pin(async move {
            self.readiness.opened(&self.clock, limit).await?;
            response::revoked(self.apply(Command::Revoke(lease))?)
        })
    }

    fn lease(&self, lease: LeaseId, limit: Duration) -> Pending<'_, LeaseInfo, LeaseError> {
        Box::pin(async move {
            self.readiness.opened(&self.clock, limit).await?;
            self.lease_info(lease)
        })
    }

    fn leases(&self, limit: Duration) -> Pending<'_, Vec<LeaseId>, ReadError> {
        Box::pin(async move {
            self.readiness.opened(&self.clock, limit).await?;
            let state = self.serving()?;
            Ok(state.machine.leases().map(|(lease, _)| lease).collect())
        })
    }

    fn watch(&self, from: WatchFrom, limit: Duration) -> Pending<'_, Watch, WatchError> {
        Box::pin(async move {
            self.readiness.opened(&self.clock, limit).await?;
            self.begin_watch(from)
        })
    }

    fn compact(&self, revision: Revision, limit: Duration) -> Pending<'_, (), CompactError> {
        Box::pin(async move {
            self.readiness.opened(&self.clock, limit).await?;
            response::compacted(self.apply(Command::Compact(revision))?)
        })
    }
}

impl fmt::Debug for LocalEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalEngine")
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}

/// A watch on the local state machine.
struct LocalWatch {
    state: Arc<Mutex<State>>,
    number: u64,
}

impl WatchSource for LocalWatch {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Changes, WatchError>> {
        let mut state = self.state.lock();
        let state = &mut *state;
        if !state.open {
            return Poll::Ready(Err(Unavailable::NotRunning.into()));
        }
        state
            .watchers
            .poll_next(&state.machine, self.number, context.waker())
    }

    fn position(&self) -> Revision {
        let state = self.state.lock();
        // The watcher is registered for the lifetime of `self`.
        state.watchers.position(self.number).unwrap_or_default()
    }
}

impl Drop for LocalWatch {
    fn drop(&mut self) {
        self.state.lock().watchers.end(self.number);
    }
}
