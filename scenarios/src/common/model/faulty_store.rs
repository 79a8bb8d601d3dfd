//! An in-memory store that injects faults on demand.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use steadfast::coordination::{Coordinator, CoordinatorOptions};
use steadfast::process::Node;
use steadfast::store::{
    Changes, CompactError, Engine, Granted, KeyRange, LeaseError, LeaseId, LeaseInfo, Limits,
    LocalOptions, LocalStore, Pending, Read, ReadError, Reading, Revision, Revoked, Store,
    TransactError, Transacted, Transaction, Unavailable, Unknown, Watch, WatchError, WatchFrom,
    WatchSource,
};
use steadfast_sim::World;

use super::harness::{Checked, expect_matches, ms};
use crate::common::{Mutex, Rng};

/// Limit on requests during one outage. Reaching it indicates a retry loop without backoff.
const REJECTED_MAX: u32 = 100;

/// The first and the longest backoff of a coordination call, as in `steadfast::coordination::retry`.
/// It doubles with each failed request of the call, and a successful one does not reset it.
const BACKOFF_MIN: Duration = ms(10);
const BACKOFF_MAX: Duration = ms(500);

/// A fault of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// Requests are rejected for a short time.
    Outage,
    /// A transaction is applied, but its response is lost.
    LostAnswer,
    /// A transaction times out, and is applied much later.
    LateRequest,
    /// A transaction fails as it would on an etcd cluster that is over its quota.
    Full {
        /// Whether the transaction takes effect.
        is_applied: bool,
    },
    /// A transaction is delayed by this duration.
    Slow(Duration),
    /// The response to a transaction whose conditions do not hold is delayed by this duration.
    SlowConflict(Duration),
    /// One request is rejected.
    Rejected,
    /// The whole history is compacted before a request arrives.
    Compaction,
    /// The delayed transactions are applied just before a request arrives.
    Overtaken,
}

#[derive(Debug, Default)]
struct State {
    /// The next faults, each with the number of requests that succeed before it.
    next: VecDeque<(Fault, u64)>,
    occurred: Vec<Fault>,
    /// Number of random sequences so far. Each has its own stream.
    sequences: u64,
    /// A fault that applies to every request.
    always: Option<Fault>,
    /// Number of times that all open watches were broken.
    breaks: u64,
    are_watches_stalled: bool,
    /// Wakers of the tasks that have polled a watch since the last break.
    watchers: Vec<Waker>,
    down_until: Duration,
    rejected: u32,
    /// The backoff of a call that has had every failed request since the last reset, and the time
    /// when it ends. No call backs off for longer.
    backoff: Duration,
    backoff_until: Duration,
    late: Vec<Transaction>,
    /// The delayed transactions whose conditions held when they arrived.
    succeeded_late: Vec<Transaction>,
}

impl State {
    fn record_failure(&mut self, now: Duration) {
        self.backoff = (self.backoff * 2).clamp(BACKOFF_MIN, BACKOFF_MAX);
        self.backoff_until = now + self.backoff;
    }
}

/// A store whose faults, unlike the simulator's `StoreErrors`, occur when its user chooses.
#[derive(Debug)]
pub struct FaultyStore {
    world: World,
    /// The underlying store, which never fails.
    pub inner: Store,
    state: Arc<Mutex<State>>,
}

impl FaultyStore {
    /// Starts a store with a short history.
    pub(crate) fn new(world: &World, node: &Node) -> Checked<Arc<Self>> {
        Self::with_limits(world, node, Limits::default().history_len_max(12))
    }

    /// Starts a store with the given limits.
    ///
    /// # Errors
    ///
    /// Fails if the node cannot start the store's process.
    pub fn with_limits(world: &World, node: &Node, limits: Limits) -> Checked<Arc<Self>> {
        let options = LocalOptions::default().limits(limits);
        Ok(Arc::new(Self {
            world: world.clone(),
            inner: LocalStore::start(node, "store", options)?,
            state: Arc::default(),
        }))
    }

    /// Starts a store, and a coordinator over it.
    pub(crate) async fn start(world: &World, node: &Node) -> Checked<(Arc<Self>, Coordinator)> {
        let this = Self::new(world, node)?;
        // Low enough to detect a leaked request slot.
        let options = CoordinatorOptions::default().requests_max(12);
        let coordinator =
            Coordinator::start(node, "coordination", Store::new(this.clone()), options);
        Ok((this, coordinator.await?))
    }

    /// Schedules a random fault for one of the next requests, with probability 0.7. Up to two more
    /// follow it, and so hit the requests that recover from it.
    ///
    /// A new call backs off for at most 310 ms in total: three times during an outage, and once for
    /// each other fault. An older call may take longer, so wait for it with [`Self::settle`].
    pub(crate) fn arm_random_fault(&self, rng: &mut Rng) {
        use Fault::{Compaction, LateRequest, LostAnswer, Outage, Overtaken, Rejected};
        let fault = rng.one_of(&[Outage, LostAnswer, LateRequest]);
        let first = rng
            .chance(0.7)
            .then_some((fault, rng.one_of(&[0, 0, 1, 2])));
        let mut state = self.state.lock();
        state.sequences += 1;
        let label = format!("fault sequence {}", state.sequences);
        let rng = &mut Rng::new(self.world.plan().seed, &label);
        state.next = first.into_iter().collect();
        let count = first.map_or(0, |_| rng.between(0, 2));
        for _ in 0..count {
            let fault = rng.one_of(&[Rejected, LostAnswer, LateRequest, Compaction, Overtaken]);
            state.next.push_back((fault, rng.one_of(&[0, 0, 0, 1])));
        }
        if count > 0 && rng.chance(0.2) {
            state.next.rotate_left(1);
        }
    }

    pub(crate) fn fail_next(&self, fault: Fault) {
        self.state.lock().next = [(fault, 0)].into();
    }

    /// Applies a fault to all requests until the store is healed. Such an outage also
    /// affects lease renewals.
    pub fn fail_always(&self, fault: Fault) {
        self.state.lock().always = Some(fault);
    }

    /// Fails all open watches.
    pub(crate) fn break_watches(&self) {
        let mut state = self.state.lock();
        state.breaks += 1;
        state.watchers.drain(..).for_each(Waker::wake);
    }

    /// Withholds the changes of all watches, or delivers them again. Requests still succeed.
    pub fn stall_watches(&self, is_stalled: bool) {
        let mut state = self.state.lock();
        state.are_watches_stalled = is_stalled;
        state.watchers.drain(..).for_each(Waker::wake);
    }

    /// Ends all faults of requests.
    ///
    /// # Errors
    ///
    /// Fails if a client has retried without backoff.
    pub fn heal(&self) -> Checked {
        let mut state = self.state.lock();
        state.next.clear();
        state.occurred.clear();
        (state.always, state.down_until) = (None, Duration::ZERO);
        expect_matches!(
            "requests during an outage",
            std::mem::take(&mut state.rejected),
            ..REJECTED_MAX
        )
    }

    /// Waits for `time`, which starts again when the backoff from a failed request must have ended.
    /// Calls `poll` after each tenth of it, and finally heals the store.
    pub(crate) async fn settle(&self, time: Duration, mut poll: impl FnMut()) -> Checked {
        let start = self.world.time();
        while self.world.time() < start.max(self.state.lock().backoff_until) + time {
            self.world.sleep(time / 10).await;
            poll();
        }
        self.heal()
    }

    /// Resets the backoff that [`Self::settle`] allows for. No call may be pending.
    pub(crate) fn reset_backoff(&self) {
        self.state.lock().backoff = Duration::ZERO;
    }

    /// Returns the scheduled faults and slow conflicts that have occurred since the store was last healed.
    #[must_use]
    pub fn occurred(&self) -> Vec<Fault> {
        self.state.lock().occurred.clone()
    }

    /// Returns whether a transaction is delayed.
    #[must_use]
    pub fn has_late(&self) -> bool {
        !self.state.lock().late.is_empty()
    }

    /// Returns the latest of the transactions that are delayed.
    pub(crate) fn last_late(&self) -> Option<Transaction> {
        self.state.lock().late.last().cloned()
    }

    /// Returns whether a delayed transaction has arrived, and its conditions held.
    pub(crate) fn has_succeeded_late(&self, transaction: &Transaction) -> bool {
        self.state.lock().succeeded_late.contains(transaction)
    }

    /// Applies the delayed transactions.
    pub async fn deliver_late(&self) {
        let late = std::mem::take(&mut self.state.lock().late);
        for transaction in late {
            let result = self.inner.transact(transaction.clone()).await;
            if result.is_ok_and(|done| done.succeeded) {
                self.state.lock().succeeded_late.push(transaction);
            }
        }
    }

    /// Applies the faults that precede a request, and returns the one that remains.
    async fn admit(&self) -> Result<Option<Fault>, Unavailable> {
        let fault = self.next_fault()?;
        if fault == Some(Fault::Compaction) {
            compact_all(&self.inner).await;
        } else if fault == Some(Fault::Overtaken) {
            self.deliver_late().await;
        }
        Ok(fault)
    }

    /// Returns the fault for the next request, or an error if that is rejected.
    fn next_fault(&self) -> Result<Option<Fault>, Unavailable> {
        let mut state = self.state.lock();
        let mut fault = state.always;
        match state.next.front_mut() {
            Some((_, before @ 1..)) => *before -= 1,
            Some(_) => {
                fault = state.next.pop_front().map(|(fault, _)| fault);
                state.occurred.extend(fault);
            }
            None => {}
        }
        if let Some(fault) = fault {
            self.world.note(format!("store fault {fault:?}"));
            if matches!(fault, Fault::Outage) {
                state.down_until = self.world.time() + ms(60);
            }
        }
        let is_down = self.world.time() < state.down_until;
        if (is_down || fault == Some(Fault::Rejected)) && state.rejected < REJECTED_MAX {
            state.rejected += 1;
            state.record_failure(self.world.time());
            return Err(Unavailable::NotRunning);
        }
        Ok(fault)
    }
}

/// Discards the whole history of a store.
pub(super) async fn compact_all(store: &Store) {
    if let Ok(reading) = store.read(Read::new(KeyRange::key("none"))).await {
        // Discarded: it fails only if nothing has changed since the last compaction.
        drop(store.compact(reading.revision).await);
    }
}

impl Engine for FaultyStore {
    fn kind(&self) -> &'static str {
        "faulty"
    }

    fn limits(&self) -> &Limits {
        self.inner.limits()
    }

    fn read(&self, read: Read, _: Duration) -> Pending<'_, Reading, ReadError> {
        Box::pin(async move {
            self.admit().await?;
            self.inner.read(read).await
        })
    }

    fn transact(
        &self,
        transaction: Transaction,
        _: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        Box::pin(async move {
            match self.admit().await? {
                None
                | Some(Fault::Outage | Fault::Rejected | Fault::Compaction | Fault::Overtaken) => {
                    return self.inner.transact(transaction).await;
                }
                Some(Fault::Slow(delay)) => {
                    self.world.sleep(delay).await;
                    return self.inner.transact(transaction).await;
                }
                Some(fault @ Fault::SlowConflict(delay)) => {
                    let done = self.inner.transact(transaction).await?;
                    if !done.succeeded {
                        self.state.lock().occurred.push(fault);
                        self.world.sleep(delay).await;
                    }
                    return Ok(done);
                }
                Some(Fault::Full { is_applied }) => {
                    if is_applied {
                        self.inner.transact(transaction).await?;
                    }
                    return Err(Unknown::Full {
                        reason: "over its quota".into(),
                    }
                    .into());
                }
                // Discarded: the loss of the response is the fault.
                Some(Fault::LostAnswer) => drop(self.inner.transact(transaction).await),
                Some(Fault::LateRequest) => self.state.lock().late.push(transaction),
            }
            self.state.lock().record_failure(self.world.time());
            Err(Unknown::LeaderChanged.into())
        })
    }

    fn grant(
        &self,
        lease: Option<LeaseId>,
        ttl: Duration,
        _: Duration,
    ) -> Pending<'_, Granted, LeaseError> {
        match lease {
            Some(lease) => Box::pin(self.inner.grant_as(lease, ttl)),
            None => Box::pin(self.inner.grant(ttl)),
        }
    }

    fn keep_alive(&self, lease: LeaseId, _: Duration) -> Pending<'_, Duration, LeaseError> {
        Box::pin(async move {
            if self.state.lock().always.is_some() {
                self.admit().await?;
            }
            self.inner.keep_alive(lease).await
        })
    }

    fn revoke(&self, lease: LeaseId, _: Duration) -> Pending<'_, Revoked, LeaseError> {
        Box::pin(async move {
            self.admit().await?;
            self.inner.revoke(lease).await
        })
    }

    fn lease(&self, lease: LeaseId, _: Duration) -> Pending<'_, LeaseInfo, LeaseError> {
        Box::pin(self.inner.lease(lease))
    }

    fn leases(&self, _: Duration) -> Pending<'_, Vec<LeaseId>, ReadError> {
        Box::pin(self.inner.leases())
    }

    fn watch(&self, from: WatchFrom, _: Duration) -> Pending<'_, Watch, WatchError> {
        Box::pin(async move {
            self.admit().await?;
            let inner = match from.revision {
                Some(revision) => self.inner.watch_from(from.range, revision).await?,
                None => self.inner.watch(from.range).await?,
            };
            let state = self.state.clone();
            let breaks = self.state.lock().breaks;
            Ok(Watch::new(FaultyWatch {
                inner,
                state,
                breaks,
            }))
        })
    }

    fn compact(&self, revision: Revision, _: Duration) -> Pending<'_, (), CompactError> {
        Box::pin(self.inner.compact(revision))
    }
}

struct FaultyWatch {
    inner: Watch,
    state: Arc<Mutex<State>>,
    breaks: u64,
}

impl WatchSource for FaultyWatch {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Changes, WatchError>> {
        let mut state = self.state.lock();
        if state.breaks > self.breaks {
            return Poll::Ready(Err(Unavailable::NotRunning.into()));
        }
        state.watchers.push(context.waker().clone());
        if state.are_watches_stalled {
            return Poll::Pending;
        }
        pin!(self.inner.next()).poll(context)
    }

    fn position(&self) -> Revision {
        self.inner.position()
    }
}
