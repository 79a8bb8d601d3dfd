//! Tracks the last entry covered by a durable snapshot. The log may be purged only up to
//! there.

use std::sync::{Arc, Weak};

use crate::process::reply::{ReplySender, reply};
use crate::store::raft::adapter::LogId;
use crate::sync::Mutex;

/// The log's wait for a snapshot up to the entry at `index`.
struct Waiter {
    index: u64,
    sender: ReplySender<()>,
}

#[derive(Default)]
struct State {
    last: Option<LogId>,
    waiting: Option<Waiter>,
}

impl State {
    fn reaches(&self, index: u64) -> bool {
        self.last.is_some_and(|last| last.index >= index)
    }
}

/// The writer side, held by the code that saves snapshots. Once all clones are dropped, no
/// more snapshots are saved.
#[derive(Clone, Default)]
pub(crate) struct SnapshotProgress(Arc<Mutex<State>>);

impl SnapshotProgress {
    /// Records that a snapshot up to `to` is durable.
    pub(crate) fn advance(&self, to: LogId) {
        let reached = {
            let mut state = self.0.lock();
            if !state.reaches(to.index) {
                state.last = Some(to);
            }
            let waiting = state.waiting.as_ref();
            let is_reached = waiting.is_some_and(|waiter| state.reaches(waiter.index));
            state.waiting.take_if(|_| is_reached)
        };
        if let Some(waiter) = reached {
            // The log may have been dropped meanwhile.
            waiter.sender.send(()).unwrap_or(());
        }
    }

    pub(crate) fn subscribe(&self) -> SavedSnapshots {
        SavedSnapshots(Arc::downgrade(&self.0))
    }
}

/// The reader side, held by the log.
pub(crate) struct SavedSnapshots(Weak<Mutex<State>>);

impl SavedSnapshots {
    /// Returns the last entry in a durable snapshot.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.0.upgrade()?.lock().last
    }

    /// Waits for a snapshot up to `index`. Returns `false` if none will be saved.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub(crate) async fn wait_for(&self, index: u64) -> bool {
        let saved = {
            let Some(state) = self.0.upgrade() else {
                return false;
            };
            let mut state = state.lock();
            if state.reaches(index) {
                return true;
            }
            let (sender, saved) = reply();
            state.waiting = Some(Waiter { index, sender });
            saved
        };
        saved.await.is_some()
    }
}
