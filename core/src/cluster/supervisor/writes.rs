//! A host's batched compare-and-set transactions.

use std::task::Waker;
use std::time::Duration;

use super::directory::RETRY_DELAY;
use super::record::{self, Record};
use super::view::StoredRecord;
use crate::cluster::jobs::Jobs;
use crate::collections::SortedMap;
use crate::failure::Severity;
use crate::process::Node;
use crate::runtime::{NodeId, Observer as _, Timestamp};
use crate::store::{
    Compare, LeaseId, Operation, Reserve, Revision, Store, TransactError, Transaction,
};
use crate::types::Key;

const IN_FLIGHT_MAX: usize = 8;
/// The size of a batch's values at which it is sent.
const BATCH_LEN: usize = 128 << 10;
/// The time for the view to catch up after a transaction has lost a race.
pub(super) const CONFLICT_DELAY: Duration = Duration::from_millis(20);

#[derive(Debug, thiserror::Error)]
#[error("cannot update the records of cluster children; retrying")]
struct WriteFailed(#[source] TransactError);

/// The result of a transaction, with a revision that the view must reach.
enum Outcome {
    Written(Revision),
    /// A comparison failed, so a key has changed since the view that the batch was planned from.
    /// Contains the current record of each key.
    Conflict(Revision, Vec<Option<StoredRecord>>),
    Failed(TransactError),
}

/// The result of the write of one record.
pub(super) enum Written {
    /// Contains whether it records the exit of an instance.
    Confirmed { settles: bool },
    /// It had no effect. Contains the current record.
    Conflict(Option<StoredRecord>),
    /// It may take effect late, which is harmless, because it is conditional.
    Failed,
}

/// Returns the number of conditional writes that fit into a transaction, besides the comparisons of
/// a host's key and of the reserve.
pub(crate) fn batch_len_max(store: &Store) -> usize {
    store.limits().transaction_len_max.saturating_sub(2).max(1)
}

struct Write {
    key: Key,
    /// The revision of the record that it replaces.
    replaces: Revision,
    settles: bool,
}

#[derive(Default)]
struct Batch {
    keys: Vec<Write>,
    compares: Vec<Compare>,
    operations: Vec<Operation>,
    len: usize,
    /// Whether it stores the state of an instance that has exited.
    has_states: bool,
    loss: Option<Operation>,
}

pub(super) struct Writes {
    store: Store,
    lease: LeaseId,
    batch: Batch,
    in_flight: Jobs<(Vec<Write>, Outcome)>,
    sent: u64,
    /// The number of records in flight.
    writing: usize,
    /// The revision that each written record replaces and whether that is confirmed, until the view
    /// has caught up.
    replaced: SortedMap<Key, (Revision, bool)>,
    /// The revision of the view before the current batch was planned.
    pub(super) seen: Revision,
    /// The confirmed changes that the view may not have reached, oldest first.
    unseen: Vec<(Revision, Timestamp)>,
    is_failing: bool,
}

impl Writes {
    pub(super) fn new(store: Store, lease: LeaseId) -> Self {
        Self {
            store,
            lease,
            batch: Batch::default(),
            in_flight: Jobs::new(),
            sent: 0,
            writing: 0,
            replaced: SortedMap::new(),
            seen: Revision::NONE,
            unseen: Vec::new(),
            is_failing: false,
        }
    }

    pub(super) fn has_room(&self) -> bool {
        self.in_flight.len() < IN_FLIGHT_MAX
    }

    /// Returns `true` if further writes would wait or fail.
    pub(super) fn is_congested(&self) -> bool {
        !self.has_room() || self.is_failing && !self.is_idle()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.writing == 0
    }

    /// Returns `true` if the view showed all writes at the last call of
    /// [`lagging_since`](Self::lagging_since).
    pub(super) fn are_all_seen(&self) -> bool {
        self.in_flight.len() == 0 && self.unseen.is_empty()
    }

    /// Returns the time since which the view has been behind a confirmed change, if it is.
    pub(super) fn lagging_since(&mut self) -> Option<Timestamp> {
        self.unseen.retain(|(revision, _)| *revision > self.seen);
        self.unseen.first().map(|(_, since)| *since)
    }

    /// Returns `true` if a write is replacing this revision of the record. A confirmed write counts
    /// if the caller can wait for the view to show it.
    pub(super) fn is_pending(&mut self, key: &Key, revision: Revision, can_wait: bool) -> bool {
        let is_pending = self
            .replaced
            .get(key)
            .is_some_and(|(replaced, is_confirmed)| {
                *replaced == revision && (can_wait || !is_confirmed)
            });
        if !is_pending {
            self.replaced.remove(key);
        }
        is_pending
    }

    /// Replaces or deletes a record, provided that it still has this revision and the host
    /// still has its lease. `settles` is `true` if the write records the exit of an instance.
    pub(super) fn write(
        &mut self,
        key: &Key,
        revision: Revision,
        record: Option<&Record>,
        settles: bool,
    ) {
        let stored = record::child_key(key);
        let batch = &mut self.batch;
        self.replaced.insert(key.clone(), (revision, false));
        self.writing += 1;
        batch.keys.push(Write {
            key: key.clone(),
            replaces: revision,
            settles,
        });
        batch
            .compares
            .push(Compare::mod_revision(&stored, revision));
        batch.has_states |= settles && record.is_some_and(|record| !record.state.is_empty());
        batch.len += record.map_or(0, |record| record.state.len());
        batch.operations.push(match record {
            Some(record) => Operation::put(stored, record.encode()),
            None => Operation::delete(stored),
        });
        if batch.keys.len() >= batch_len_max(&self.store) || batch.len >= BATCH_LEN {
            self.flush();
        }
    }

    /// Records, atomically with the next write, that a child of this node has lost work.
    pub(super) fn mark_loss(&mut self, node: NodeId, key: &Key) {
        self.batch.loss = Some(record::loss_mark(node, key));
    }

    /// Adds an operation that needs no retry if it fails.
    pub(super) fn send(&mut self, operation: Operation) {
        self.batch.operations.push(operation);
        self.flush();
    }

    pub(super) fn flush(&mut self) {
        if self.batch.operations.is_empty() {
            return;
        }
        let store = self.store.clone();
        let mut batch = std::mem::take(&mut self.batch);
        let host = Compare::exists(record::host_key(self.lease));
        batch.compares.push(host);
        batch.operations.extend(batch.loss.take());
        let reserve = if batch.has_states {
            Reserve::States
        } else {
            Reserve::Records
        };
        let seen = self.seen;
        let transact = async move {
            let keys = batch.keys.iter().map(|write| record::child_key(&write.key));
            let transaction = Transaction::when(batch.compares)
                .then(batch.operations)
                .otherwise(keys.map(Operation::read));
            let outcome = match store.transact_with_reserve(reserve, transaction).await {
                Ok(done) if done.succeeded => Outcome::Written(done.revision),
                Ok(done) => {
                    let entries = done.readings().map(|reading| reading.entries.first());
                    let records = entries.map(|entry| entry.map(StoredRecord::read));
                    Outcome::Conflict(seen.next(), records.collect())
                }
                Err(error) => Outcome::Failed(error),
            };
            (batch.keys, outcome)
        };
        self.sent += 1;
        self.in_flight.insert(self.sent, Box::pin(transact));
    }

    /// Returns the writes that have ended, each with the delay after which its child must be
    /// reconsidered even if the view does not change.
    pub(super) fn poll(
        &mut self,
        node: &Node,
        now: Timestamp,
        task: &Waker,
    ) -> Vec<(Key, Written, Option<Duration>)> {
        let mut ended = Vec::new();
        while let Some((_, (keys, outcome))) = self.in_flight.next(task) {
            self.writing -= keys.len();
            let has_failed = matches!(outcome, Outcome::Failed(_));
            let is_conflict = matches!(outcome, Outcome::Conflict(..));
            node.runtime()
                .sometimes("steadfast.cluster.host_write_conflicts", is_conflict);
            let was_failing = std::mem::replace(&mut self.is_failing, has_failed);
            let mut results = Vec::new();
            match outcome {
                Outcome::Written(revision) => {
                    self.unseen.push((revision, now));
                    results.extend(keys.iter().map(|write| Written::Confirmed {
                        settles: write.settles,
                    }));
                }
                Outcome::Conflict(revision, records) => {
                    self.unseen.push((revision, now));
                    results.extend(records.into_iter().map(Written::Conflict));
                }
                Outcome::Failed(_) if was_failing => {}
                Outcome::Failed(error) => {
                    node.failure(WriteFailed(error)).report(Severity::Warning);
                }
            }
            results.resize_with(keys.len(), || Written::Failed);
            for (
                Write {
                    key,
                    replaces: revision,
                    ..
                },
                written,
            ) in keys.into_iter().zip(results)
            {
                let delay = match written {
                    // A new record may be deleted again before the host has seen it.
                    Written::Confirmed { .. } => {
                        (revision == Revision::NONE).then_some(RETRY_DELAY)
                    }
                    Written::Conflict(_) => Some(CONFLICT_DELAY),
                    Written::Failed => Some(RETRY_DELAY),
                };
                if self.replaced.get(&key) == Some(&(revision, false)) {
                    match delay {
                        Some(_) => self.replaced.remove(&key),
                        None => self.replaced.insert(key.clone(), (revision, true)),
                    };
                    ended.push((key, written, delay));
                }
            }
        }
        ended
    }
}
