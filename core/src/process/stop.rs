//! The state of a node's stop, and the losses that decide its result.

use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::runtime::BoxFuture;
use crate::sync::Mutex;
use crate::types::ProcessId;

/// The work that a node has lost since it began to stop.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Losses {
    /// The cluster children whose final state was not stored.
    pub(crate) states: usize,
    /// The accepted messages that were not handled.
    pub(crate) messages: usize,
    /// The processes that failed or were killed before they had finished stopping.
    pub(crate) processes: usize,
}

/// The steps of a stop that do not follow the supervision trees.
pub(crate) trait StopHook: Send + Sync {
    /// Runs before a top-level process is stopped. It must bound its own duration.
    fn before_stop(&self, root: ProcessId, limit: Duration) -> BoxFuture<'_, ()>;
}

#[derive(Default)]
struct State {
    limit: Option<Duration>,
    /// Whether the node itself stops, as opposed to a system whose start has failed.
    is_permanent: bool,
    losses: Losses,
    is_final: bool,
    hook: Option<Weak<dyn StopHook>>,
    extensions: usize,
    /// Whether an extension has ended since the last timeout.
    was_extended: bool,
}

/// The stop of one node.
#[derive(Default)]
pub(crate) struct Stop(Arc<Mutex<State>>);

impl Stop {
    pub(crate) fn set_hook(&self, hook: Weak<dyn StopHook>) {
        self.0.lock().hook = Some(hook);
    }

    /// Starts to count losses, and returns the hook.
    pub(super) fn begin(&self, limit: Duration) -> Option<Arc<dyn StopHook>> {
        let mut state = self.0.lock();
        state.was_extended &= state.limit.is_some();
        state.limit = Some(limit);
        state.is_permanent = true;
        state.hook.as_ref()?.upgrade()
    }

    /// Begins a stop that ends when the guard is dropped, unless the node stops meanwhile.
    pub(super) fn begin_rollback(&self, limit: Duration) -> Rollback<'_> {
        let mut state = self.0.lock();
        state.was_extended &= state.limit.is_some();
        state.limit.get_or_insert(limit);
        Rollback(self)
    }

    /// Returns the timeout of each step, if the stop has begun.
    pub(crate) fn limit(&self) -> Option<Duration> {
        self.0.lock().limit
    }

    /// Returns `true` once the supervision trees are stopping, so that they restart no process.
    pub(crate) fn is_final(&self) -> bool {
        self.0.lock().is_final
    }

    pub(super) fn set_final(&self) {
        self.0.lock().is_final = true;
    }

    /// Adds to the losses, if the stop has begun. The caller reports their cause.
    pub(crate) fn count(&self, add: impl FnOnce(&mut Losses)) {
        let mut state = self.0.lock();
        if state.limit.is_some() {
            add(&mut state.losses);
        }
    }

    pub(crate) fn losses(&self) -> Losses {
        self.0.lock().losses
    }

    /// Suspends the timeout of the current step, for work that bounds its own duration.
    pub(crate) fn extend(&self) -> StopExtension {
        self.0.lock().extensions += 1;
        StopExtension(self.0.clone())
    }

    /// Returns `true` if a timeout that has just elapsed starts again.
    pub(super) fn is_extended(&self) -> bool {
        let mut state = self.0.lock();
        std::mem::take(&mut state.was_extended) || state.extensions > 0
    }
}

/// A guard that ends the stop of a system whose start has failed.
pub(super) struct Rollback<'a>(&'a Stop);

impl Drop for Rollback<'_> {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        if !state.is_permanent {
            state.limit = None;
            state.losses = Losses::default();
            state.is_final = false;
        }
    }
}

/// A guard that keeps a stopping node from killing its top-level processes.
pub(crate) struct StopExtension(Arc<Mutex<State>>);

impl Drop for StopExtension {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.extensions -= 1;
        state.was_extended = true;
    }
}
