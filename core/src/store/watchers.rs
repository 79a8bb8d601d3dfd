//! The watches of a state machine, and their positions.
//!
//! A watch is a cursor into the store's bounded, shared history, not a queue. A watch that falls
//! behind that history fails with an explicit error.

use std::collections::BTreeMap;
use std::task::{Poll, Waker};

use super::entry::Revision;
use super::error::WatchError;
use super::machine::Machine;
use super::range::KeyRange;
use super::watch::Changes;
use crate::sync::register_waker;

struct Watcher {
    range: KeyRange,
    /// The next revision to be delivered.
    next: Revision,
    waker: Option<Waker>,
}

/// The watches of one state machine. A watch is a position in the shared, bounded history.
/// Per-watcher queues would need their own limits and a way to resynchronize.
#[derive(Default)]
pub(crate) struct Watchers {
    watchers: BTreeMap<u64, Watcher>,
    last_id: u64,
}

impl Watchers {
    /// Starts a watch, at the next revision if none is given.
    pub(super) fn begin(
        &mut self,
        machine: &Machine,
        range: KeyRange,
        revision: Option<Revision>,
    ) -> Result<u64, WatchError> {
        let next = revision.unwrap_or_else(|| machine.revision().next());
        if let Some(error) = compaction_error(machine, next) {
            return Err(error);
        }
        self.last_id += 1;
        let waker = None;
        self.watchers
            .insert(self.last_id, Watcher { range, next, waker });
        Ok(self.last_id)
    }

    pub(super) fn end(&mut self, watcher: u64) {
        self.watchers.remove(&watcher);
    }

    pub(super) fn position(&self, watcher: u64) -> Option<Revision> {
        self.watchers.get(&watcher).map(|watcher| watcher.next)
    }

    /// Returns a watcher's next changes. If there are none, registers `waker`.
    pub(super) fn poll_next(
        &mut self,
        machine: &Machine,
        watcher: u64,
        waker: &Waker,
    ) -> Poll<Result<Changes, WatchError>> {
        let Some(watcher) = self.watchers.get_mut(&watcher) else {
            return Poll::Pending;
        };
        if let Some(error) = compaction_error(machine, watcher.next) {
            return Poll::Ready(Err(error));
        }
        if let Some(changes) = machine.next_changes(&watcher.range, watcher.next) {
            watcher.next = changes.revision.next();
            return Poll::Ready(Ok(changes));
        }
        // The watcher is up to date, so compaction up to the current revision does not
        // affect it.
        watcher.next = watcher.next.max(machine.revision().next());
        register_waker(&mut watcher.waker, waker);
        Poll::Pending
    }

    /// Advances the watchers over the revisions applied after `before`. Returns the wakers
    /// of those with pending changes, oldest first.
    pub(super) fn advance(&mut self, machine: &Machine, before: Revision) -> Vec<Waker> {
        let mut woken = Vec::new();
        for watcher in self.watchers.values_mut() {
            // A watcher that missed compacted changes must keep its position.
            let mut revision = before.next().max(machine.compacted());
            while revision <= machine.revision() {
                if watcher.next == revision {
                    if machine.touches(&watcher.range, revision) {
                        break;
                    }
                    watcher.next = revision.next();
                }
                revision = revision.next();
            }
            if watcher.next <= machine.revision() {
                woken.extend(watcher.waker.take());
            }
        }
        woken
    }

    /// Takes the wakers of all watchers. Called when the state is replaced or the store
    /// stops.
    pub(super) fn wake_all(&mut self) -> Vec<Waker> {
        let watchers = self.watchers.values_mut();
        watchers
            .filter_map(|watcher| watcher.waker.take())
            .collect()
    }
}

fn compaction_error(machine: &Machine, next: Revision) -> Option<WatchError> {
    let compacted = machine.compacted();
    (next < compacted).then_some(WatchError::Compacted {
        requested: next,
        compacted,
    })
}
