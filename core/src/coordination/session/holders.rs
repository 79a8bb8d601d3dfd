//! The processes that hold a lock or a leadership.
//!
//! The move of a guard cannot be observed. A process therefore counts as a holder from its first use
//! of a guard until that guard is dropped, released or adopted by another process.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::process::Node;
use crate::sync::{Mutex, Notify};
use crate::types::ProcessId;

/// The number of uses below which those of exited processes are not searched for.
const PRUNE_MIN: usize = 16;

/// One of the guards of a hold. Only a leadership can have several.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct GuardId(u64);

impl GuardId {
    const FIRST: Self = Self(0);
    const LAST: Self = Self(u64::MAX);
}

#[derive(Default)]
struct State {
    uses: BTreeSet<(ProcessId, GuardId)>,
    /// The number of uses that the last pruning has left.
    live_len: usize,
    next_guard: GuardId,
    /// Whether any code has checked or awaited the loss, and may thus react to it.
    is_observed: bool,
    /// Whether the hold is lost. No process becomes a holder afterwards.
    is_lost: bool,
}

/// The holders of one hold.
#[derive(Default)]
pub(crate) struct Holders {
    state: Mutex<State>,
    removed: Notify,
}

impl Holders {
    /// Adds the process that is about to create the first guard, so that a loss on another thread
    /// cannot miss it.
    pub(super) fn add_acquirer(&self, process: ProcessId) {
        self.state.lock().uses.insert((process, GuardId::FIRST));
    }

    /// Records the loss. Returns the holders, and whether they may react to it on their own.
    pub(super) fn lose(&self) -> (BTreeSet<ProcessId>, bool) {
        let mut state = self.state.lock();
        state.is_lost = true;
        let processes = state.uses.iter().map(|(process, _)| *process);
        (processes.collect(), state.is_observed)
    }

    /// Records that a process holds none of the guards any longer.
    pub(super) fn remove(&self, process: ProcessId) {
        self.remove_uses(|user, _| user == process);
    }

    /// Waits until a process holds none of the guards.
    pub(super) fn released_by(&self, process: ProcessId) -> impl Future<Output = ()> {
        self.removed.until(move || {
            let own = (process, GuardId::FIRST)..=(process, GuardId::LAST);
            self.state.lock().uses.range(own).next().is_none()
        })
    }

    /// Waits until no process holds a guard.
    pub(super) fn released(&self) -> impl Future<Output = ()> {
        self.removed.until(|| self.state.lock().uses.is_empty())
    }

    fn remove_uses(&self, is_removed: impl Fn(ProcessId, GuardId) -> bool) {
        let mut state = self.state.lock();
        state
            .uses
            .retain(|(process, guard)| !is_removed(*process, *guard));
        drop(state);
        self.removed.notify_all();
    }
}

/// The part of a guard that records the processes that use it. Dropping it ends their hold.
pub(crate) struct Usage {
    node: Node,
    holders: Arc<Holders>,
    guard: GuardId,
}

impl Usage {
    /// Adds a guard, which the calling process holds.
    pub(crate) fn new(node: &Node, holders: &Arc<Holders>) -> Self {
        let mut state = holders.state.lock();
        let guard = state.next_guard;
        state.next_guard = GuardId(guard.0 + 1);
        drop(state);
        let usage = Self {
            node: node.clone(),
            holders: holders.clone(),
            guard,
        };
        usage.record();
        usage
    }

    /// Records that the calling process uses the guard.
    pub(crate) fn record(&self) {
        let Some(process) = self.node.current_process() else {
            return;
        };
        let mut state = self.holders.state.lock();
        if state.is_lost {
            return;
        }
        state.uses.insert((process, self.guard));
        // Any number of short-lived processes may share a guard. The doubling keeps this cheap.
        if state.uses.len() > PRUNE_MIN.max(state.live_len * 2) {
            state.uses.retain(|(user, _)| self.node.is_alive(*user));
            state.live_len = state.uses.len();
        }
    }

    /// Like [`record`](Self::record), for a call that reports a loss to its caller.
    pub(crate) fn record_check(&self) {
        self.holders.state.lock().is_observed = true;
        self.record();
    }

    /// Makes the calling process, if there is one, the only holder of the guard.
    pub(crate) fn adopt(&self) {
        self.record();
        let caller = self.node.current_process();
        (self.holders).remove_uses(|user, guard| guard == self.guard && Some(user) != caller);
    }

    /// Records that the calling process no longer relies on the guard.
    pub(crate) fn leave(&self) {
        let caller = self.node.current_process();
        (self.holders).remove_uses(|user, guard| guard == self.guard && Some(user) == caller);
    }

    /// Records that no process relies on the guard any longer.
    pub(crate) fn release(&self) {
        self.holders.remove_uses(|_, guard| guard == self.guard);
    }
}

impl Clone for Usage {
    fn clone(&self) -> Self {
        self.record();
        Self::new(&self.node, &self.holders)
    }
}

impl Drop for Usage {
    fn drop(&mut self) {
        self.release();
    }
}
