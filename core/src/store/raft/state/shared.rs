//! State shared by a store's processes on one node: the state machine and its waiters.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::task::{Poll, Waker};

use super::divergence::{Halt, StateHashes};
use crate::runtime::{NodeId, StoreMembers, Timestamp};
use crate::store::lease_clock::LeaseClock;
use crate::store::machine::{LeaseChange, Machine};
use crate::store::raft::adapter::{Batch, LogId, Membership, Meta, Reply, Weight, discard};
use crate::store::watchers::Watchers;
use crate::store::{Limits, Revision, Unavailable};
use crate::sync::Mutex;

/// A task that waits until the entry at `index` is applied.
struct Waiter {
    index: u64,
    waker: Waker,
}

/// The state of one node.
pub(crate) struct ReplicaState {
    pub(crate) machine: Machine,
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: Membership,
    /// The nodes of `membership`, for the layers outside the store.
    pub(crate) members: Arc<StoreMembers>,
    /// The deadlines of leases, only at the leader.
    pub(crate) clock: Option<LeaseClock>,
    /// The term in which `clock` was started.
    pub(crate) clock_term: u64,
    pub(crate) watchers: Watchers,
    /// Whether a run of the store is serving requests.
    pub(crate) open: bool,
    /// Whether this node was removed from the cluster and therefore receives no changes.
    pub(crate) removed: bool,
    /// Whether this node is about to stop, so that other nodes must not count on its vote.
    pub(crate) is_departing: bool,
    pub(crate) hashes: StateHashes,
    /// The reason why this node has stopped serving.
    pub(crate) halted: Option<Halt>,
    /// The waiters by number.
    waiting: BTreeMap<u64, Waiter>,
    last_waiter: u64,
    /// The task that waits for deadlines to change.
    pub(crate) expiry_waker: Option<Waker>,
}

impl ReplicaState {
    fn new(limits: Limits) -> Self {
        Self {
            machine: Machine::new(limits),
            applied: None,
            membership: Membership::default(),
            members: Arc::default(),
            clock: None,
            clock_term: 0,
            watchers: Watchers::default(),
            open: false,
            removed: false,
            is_departing: false,
            hashes: StateHashes::default(),
            halted: None,
            waiting: BTreeMap::new(),
            last_waiter: 0,
            expiry_waker: None,
        }
    }

    /// Returns a copy of the state machine, which is cheap, and its position in the log.
    pub(crate) fn checkpoint(&self) -> (Meta, Machine) {
        let meta = Meta {
            last_log_id: self.applied,
            last_membership: self.membership.clone(),
            snapshot_id: self.applied.map_or_else(String::new, |at| at.to_string()),
        };
        (meta, self.machine.clone())
    }

    /// Fails if this node has stopped serving because its state is wrong.
    pub(crate) fn check_halted(&self) -> Result<(), Unavailable> {
        if let Some(reason) = self.halted.as_ref().map(ToString::to_string) {
            return Err(Unavailable::Failed { reason });
        }
        Ok(())
    }

    /// Fails if this node was removed from the cluster.
    pub(crate) fn check_member(&self) -> Result<(), Unavailable> {
        if self.removed {
            return Err(Self::removal_error());
        }
        Ok(())
    }

    /// Returns the error of a request on a node that was removed.
    pub(crate) fn removal_error() -> Unavailable {
        let reason = "this node was removed from the cluster: stop it".to_owned();
        Unavailable::Failed { reason }
    }

    fn set_membership(&mut self, membership: Membership) {
        let nodes = membership.nodes().map(|(node, _)| NodeId(*node));
        let index = membership.log_id().map_or(0, |at| at.index);
        self.members.set(nodes.collect(), index);
        self.membership = membership;
    }

    /// Stops serving. Returns the tasks to wake.
    fn halt(&mut self, halt: Halt) -> Vec<Waker> {
        self.halted.get_or_insert(halt);
        self.watchers.wake_all()
    }

    /// Records that the entry `at` is applied. Returns the tasks to wake.
    fn advance(&mut self, at: LogId) -> Vec<Waker> {
        self.applied = Some(at);
        let mut woken = self.wake_applied();
        let is_consistent = self.hashes.applied(at.index, self.machine.state_hash());
        if !is_consistent {
            woken.extend(self.halt(Halt::Diverged { index: at.index }));
        }
        woken
    }

    /// Records the effects of an entry that began at revision `before`. Returns the tasks to
    /// wake.
    fn changed(
        &mut self,
        at: LogId,
        before: Revision,
        leases: &[LeaseChange],
        now: Timestamp,
    ) -> Vec<Waker> {
        let mut woken = Vec::new();
        if !leases.is_empty()
            && let Some(clock) = &mut self.clock
        {
            clock.apply_changes(leases, now);
            woken.extend(self.expiry_waker.take());
        }
        woken.extend(self.watchers.advance(&self.machine, before));
        woken.extend(self.advance(at));
        woken
    }

    fn has_applied(&self, index: u64) -> bool {
        self.applied.is_some_and(|applied| applied.index >= index)
    }

    /// Removes the waiters whose entry is applied, or all if the store has stopped.
    fn wake_applied(&mut self) -> Vec<Waker> {
        let applied = self.applied.map(|applied| applied.index);
        let is_ready = |_: &u64, waiter: &mut Waiter| !self.open || applied >= Some(waiter.index);
        let ready = self.waiting.extract_if(.., is_ready);
        ready.map(|(_, waiter)| waiter.waker).collect()
    }
}

/// The shared state.
#[derive(Clone)]
pub(crate) struct SharedState(Arc<Mutex<ReplicaState>>);

impl SharedState {
    pub(crate) fn new(limits: Limits) -> Self {
        Self(Arc::new(Mutex::new(ReplicaState::new(limits))))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, ReplicaState> {
        self.0.lock()
    }

    /// Applies the proposals of an entry, and wakes the tasks that wait for it.
    pub(crate) fn apply(&self, at: LogId, batch: Batch, now: Timestamp) -> Reply {
        let (reply, woken) = {
            let mut state = self.lock();
            let before = state.machine.revision();
            let (reply, leases) = batch.apply(at, &mut state.machine);
            (reply, state.changed(at, before, &leases, now))
        };
        woken.into_iter().for_each(Waker::wake);
        reply
    }

    /// Replaces the state machine with a copy to which the entry `at` has been applied.
    pub(crate) fn apply_copy(
        &self,
        at: LogId,
        machine: Machine,
        leases: &[LeaseChange],
        now: Timestamp,
    ) {
        let (before, woken) = {
            let mut state = self.lock();
            let before = std::mem::replace(&mut state.machine, machine);
            let woken = state.changed(at, before.revision(), leases, now);
            (before, woken)
        };
        woken.into_iter().for_each(Waker::wake);
        discard(before, Weight(u64::MAX));
    }

    /// Stops serving.
    pub(crate) fn halt(&self, halt: Halt) {
        let woken = self.lock().halt(halt);
        woken.into_iter().for_each(Waker::wake);
    }

    /// Applies an entry without proposals.
    pub(crate) fn apply_other(&self, at: LogId, membership: Option<Membership>) -> Reply {
        let woken = {
            let mut state = self.lock();
            if let Some(membership) = membership {
                state.set_membership(membership);
            }
            state.advance(at)
        };
        woken.into_iter().for_each(Waker::wake);
        Reply(Vec::new())
    }

    /// Replaces the state.
    pub(crate) fn install(&self, machine: Machine, applied: Option<LogId>, members: Membership) {
        let (before, woken) = {
            let mut state = self.lock();
            let before = std::mem::replace(&mut state.machine, machine);
            state.applied = applied;
            state.set_membership(members);
            state.clock = None;
            state.hashes = StateHashes::default();
            let mut woken = state.watchers.wake_all();
            woken.extend(applied.map(|at| state.advance(at)).unwrap_or_default());
            woken.extend(state.expiry_waker.take());
            (before, woken)
        };
        woken.into_iter().for_each(Waker::wake);
        let weight = Weight(before.snapshot_len() as u64);
        discard(before, weight);
    }

    /// Starts or stops serving.
    pub(crate) fn set_open(&self, open: bool) {
        let woken = {
            let mut state = self.lock();
            state.open = open;
            state.clock = None;
            let mut woken = state.watchers.wake_all();
            woken.extend(state.wake_applied());
            woken
        };
        woken.into_iter().for_each(Waker::wake);
    }

    /// Records whether this node was removed from the cluster, which terminates its
    /// watches. Returns `true` if that is a change.
    pub(crate) fn set_removed(&self, removed: bool) -> bool {
        let woken = {
            let mut state = self.lock();
            if state.removed == removed {
                return false;
            }
            state.removed = removed;
            state.members.set_removed(removed);
            state.watchers.wake_all()
        };
        woken.into_iter().for_each(Waker::wake);
        true
    }

    /// Waits until the entry at `index` is applied locally. Returns `false` if the store
    /// stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub(crate) async fn applied(&self, index: u64) -> bool {
        let mut wait = Wait {
            shared: self,
            number: None,
        };
        std::future::poll_fn(|context| {
            let mut state = self.lock();
            if !state.open {
                return Poll::Ready(false);
            }
            if state.has_applied(index) {
                return Poll::Ready(true);
            }
            let number = *wait.number.get_or_insert_with(|| {
                state.last_waiter += 1;
                state.last_waiter
            });
            let waker = context.waker().clone();
            state.waiting.insert(number, Waiter { index, waker });
            Poll::Pending
        })
        .await
    }
}

/// A guard that removes the waiter of a cancelled wait.
struct Wait<'a> {
    shared: &'a SharedState,
    number: Option<u64>,
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        if let Some(number) = self.number {
            self.shared.lock().waiting.remove(&number);
        }
    }
}
