//! The messages to a subscriber, and their bounded queue with its overflow handling.

use std::collections::{BTreeMap, VecDeque};
use std::task::Waker;

use super::filter::Filter;
use crate::label::Label;
use crate::registry::data::{Query, RegistryChange, RegistryEntry};
use crate::sync::{Mutex, register_waker};

/// The registrations that match one filter of a subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// The scope of the filter.
    pub scope: Label,
    /// The query of the filter.
    pub query: Query,
    /// The registrations, sorted by name, process and revision.
    pub entries: Vec<RegistryEntry>,
}

/// A message to a subscriber.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// The registrations that match a filter when it is added. Every later change follows,
    /// and none already reflected in the snapshot is repeated.
    Snapshot(Snapshot),
    /// A non-empty, ordered batch of changes. Each change is delivered once, even if it
    /// matches several filters.
    ///
    /// An update is delivered if the entry matches a filter before or after it. Treat an
    /// update whose entry stops matching as a removal.
    Changes(Vec<RegistryChange>),
    /// The subscriber lagged and its queue was dropped. The snapshot supersedes all earlier
    /// notices for its filter. One is delivered for each filter of the subscription.
    Resync {
        /// The current matches of the filter.
        snapshot: Snapshot,
        /// Number of missed batches. Reported with the first snapshot, and 0 for the other
        /// filters.
        missed: u64,
    },
}

/// The index of a filter within a subscription: a bit position in [`FilterMask`].
pub(crate) type Slot = u32;

/// A bitmask of the filters that a change matches.
type FilterMask = u64;

/// Maximum number of filters per subscription.
pub(crate) const FILTERS_MAX: usize = FilterMask::BITS as usize;

enum Item {
    Snapshot {
        slot: Slot,
        kind: SnapshotKind,
        snapshot: Snapshot,
    },
    Changes(Vec<(FilterMask, RegistryChange)>),
}

enum SnapshotKind {
    Initial,
    Resync,
}

struct FilterState {
    filter: Filter,
    /// False from an overflow until the resync snapshot.
    live: bool,
}

#[derive(Default)]
struct State {
    filters: BTreeMap<Slot, FilterState>,
    items: VecDeque<Item>,
    /// Number of changes in `items`.
    queued: usize,
    /// Number of batches dropped since the last resync.
    missed: u64,
    /// Number of earlier batches that the next [`Notice::Resync`] reports. It is not stored in
    /// the queued resync, which an overflow or the removal of its filter can drop.
    unreported: u64,
    waker: Option<Waker>,
    closed: bool,
}

/// The queue of one subscription.
pub(crate) struct Queue {
    /// Increases in the order in which subscriptions were created.
    pub(crate) id: u64,
    capacity: usize,
    state: Mutex<State>,
}

/// The result of polling a queue.
pub(crate) enum Polled {
    Notice(Notice),
    /// This filter needs a new snapshot.
    Stale(Slot, Filter),
    /// The queue is empty, and the waker was registered.
    Pending,
    /// The queue is empty and closed.
    Closed,
}

impl Queue {
    pub(crate) fn new(id: u64, capacity: usize) -> Self {
        Self {
            id,
            capacity,
            state: Mutex::default(),
        }
    }

    /// Returns a free slot for a filter, unless the filter is already present.
    pub(crate) fn find_slot(&self, filter: &Filter) -> SlotSearch {
        let state = self.state.lock();
        let mut known = state.filters.iter();
        if known.any(|(_, entry)| entry.filter == *filter) {
            return SlotSearch::Existing;
        }
        let free = (0..FilterMask::BITS).find(|slot| !state.filters.contains_key(slot));
        free.map_or(SlotSearch::Full, SlotSearch::Free)
    }

    /// Adds a filter or reactivates a stale one, and queues a placeholder snapshot ahead of
    /// all later changes. Must be called while matching entries cannot change. For a stale
    /// filter, returns the number of missed batches.
    pub(crate) fn begin_snapshot(&self, slot: Slot, filter: &Filter) -> Option<u64> {
        let mut state = self.state.lock();
        let snapshot = Snapshot {
            scope: filter.scope.clone(),
            query: filter.query.clone(),
            entries: Vec::new(),
        };
        let stale = state.filters.insert(
            slot,
            FilterState {
                filter: filter.clone(),
                live: true,
            },
        );
        let missed = stale.map(|_| std::mem::take(&mut state.missed));
        state.unreported += missed.unwrap_or(0);
        let kind = match missed {
            None => SnapshotKind::Initial,
            Some(_) => SnapshotKind::Resync,
        };
        state.items.push_back(Item::Snapshot {
            slot,
            kind,
            snapshot,
        });
        missed
    }

    /// Fills in the snapshot queued by [`begin_snapshot`](Self::begin_snapshot). It cannot
    /// have been consumed, because the subscriber is the caller. If an overflow has dropped
    /// it, the filter is resynchronized later.
    pub(crate) fn fill_snapshot(&self, slot: Slot, entries: Vec<RegistryEntry>) {
        let mut state = self.state.lock();
        let placeholder = state.items.iter_mut().rev().find_map(|item| match item {
            Item::Snapshot {
                slot: of, snapshot, ..
            } => (*of == slot).then_some(snapshot),
            Item::Changes(_) => None,
        });
        if let Some(snapshot) = placeholder {
            snapshot.entries = entries;
        }
    }

    /// Removes a filter and the queued items that match only it.
    pub(crate) fn remove(&self, filter: &Filter) -> bool {
        let mut state = self.state.lock();
        let state = &mut *state;
        let mut filters = state.filters.iter();
        let Some((&removed, _)) = filters.find(|(_, entry)| entry.filter == *filter) else {
            return false;
        };
        state.filters.remove(&removed);
        for item in &mut state.items {
            if let Item::Changes(changes) = item {
                let before = changes.len();
                changes.retain_mut(|(mask, _)| {
                    *mask &= !(1 << removed);
                    *mask != 0
                });
                state.queued -= before - changes.len();
            }
        }
        state.items.retain(|item| match item {
            Item::Snapshot { slot, .. } => *slot != removed,
            Item::Changes(changes) => !changes.is_empty(),
        });
        true
    }

    pub(crate) fn filters(&self) -> Vec<Filter> {
        let state = self.state.lock();
        let filters = state.filters.values();
        filters.map(|entry| entry.filter.clone()).collect()
    }

    /// Queues the changes that match this subscriber's filters. Never waits.
    pub(crate) fn push(&self, changes: &[RegistryChange]) -> Option<Waker> {
        let mut state = self.state.lock();
        let mut is_missed = false;
        let mut batch = Vec::new();
        for change in changes {
            let mut mask: FilterMask = 0;
            let mut matches_stale = false;
            for (slot, entry) in &state.filters {
                if !entry.filter.matches_change(change) {
                    continue;
                }
                if entry.live {
                    mask |= 1 << *slot;
                } else {
                    matches_stale = true;
                }
            }
            if mask != 0 {
                batch.push((mask, change.clone()));
            } else if matches_stale {
                is_missed = true;
            }
        }
        if is_missed {
            state.missed += 1;
        }
        if state.closed || batch.is_empty() {
            return None;
        }
        if state.queued + batch.len() > self.capacity {
            state.overflow();
        } else {
            state.queued += batch.len();
            state.items.push_back(Item::Changes(batch));
        }
        state.waker.take()
    }

    /// Takes the next item, or registers the waker if there is none.
    pub(crate) fn take(&self, waker: &Waker) -> Polled {
        let mut state = self.state.lock();
        // Resync before delivering queued items, so that a busy filter cannot starve a
        // stale one.
        let mut filters = state.filters.iter();
        if let Some((slot, entry)) = filters.find(|(_, entry)| !entry.live)
            && !state.closed
        {
            return Polled::Stale(*slot, entry.filter.clone());
        }
        match state.items.pop_front() {
            Some(Item::Snapshot { kind, snapshot, .. }) => {
                return Polled::Notice(match kind {
                    SnapshotKind::Initial => Notice::Snapshot(snapshot),
                    SnapshotKind::Resync => Notice::Resync {
                        snapshot,
                        missed: std::mem::take(&mut state.unreported),
                    },
                });
            }
            Some(Item::Changes(changes)) => {
                state.queued -= changes.len();
                let changes = changes.into_iter().map(|(_, change)| change);
                return Polled::Notice(Notice::Changes(changes.collect()));
            }
            None => {}
        }
        if state.closed {
            return Polled::Closed;
        }
        register_waker(&mut state.waker, waker);
        Polled::Pending
    }

    /// Closes the queue. Queued items can still be taken.
    pub(crate) fn close(&self) -> Option<Waker> {
        let mut state = self.state.lock();
        state.closed = true;
        state.waker.take()
    }
}

/// The result of finding a slot for a filter.
pub(crate) enum SlotSearch {
    /// The filter is already present.
    Existing,
    /// This slot is free.
    Free(Slot),
    /// All [`FILTERS_MAX`] slots are in use.
    Full,
}

impl State {
    /// Drops the queued items and the batch that did not fit, and makes every filter stale.
    fn overflow(&mut self) {
        let batches = self.items.drain(..);
        let batches = batches.filter(|item| matches!(item, Item::Changes(_)));
        self.missed += 1 + batches.count() as u64;
        self.queued = 0;
        for entry in self.filters.values_mut() {
            entry.live = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::data::Metadata;
    use crate::registry::tests::mock_host::entry;

    #[test]
    fn resync_reports_the_missed_batches_of_a_dropped_resync() {
        let queue = Queue::new(0, 1);
        let filter = Filter::new("s".into(), Query::all()).unwrap();
        let change = RegistryChange::Registered(entry("a", Metadata::new()));
        queue.begin_snapshot(0, &filter);
        // The second overflow drops the first resync before the subscriber has taken it.
        for _ in 0..2 {
            queue.push(std::slice::from_ref(&change));
            queue.push(std::slice::from_ref(&change));
            assert!(matches!(queue.take(Waker::noop()), Polled::Stale(0, _)));
            assert_eq!(queue.begin_snapshot(0, &filter), Some(2));
        }
        assert!(matches!(
            queue.take(Waker::noop()),
            Polled::Notice(Notice::Resync { missed: 4, .. })
        ));
        assert!(matches!(queue.take(Waker::noop()), Polled::Pending));
    }
}
