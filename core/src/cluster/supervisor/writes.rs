//! A host's batched compare-and-set transactions.

use std::collections::BTreeMap;
use std::task::Waker;
use std::time::Duration;

use super::directory::RETRY_DELAY;
use super::record::{self, Record};
use crate::cluster::jobs::Jobs;
use crate::failure::Severity;
use crate::process::Node;
use crate::runtime::Timestamp;
use crate::store::{Compare, LeaseId, Operation, Revision, Store, TransactError, Transaction};
use crate::types::Key;

const IN_FLIGHT_MAX: usize = 8;
/// The size of a batch's values at which it is sent.
const BATCH_LEN: usize = 128 << 10;
/// The time for the view to catch up after a transaction has lost a race.
const CONFLICT_DELAY: Duration = Duration::from_millis(20);

#[derive(Debug, thiserror::Error)]
#[error("cannot update the records of cluster children; retrying")]
struct WriteFailed(#[source] TransactError);

/// The result of a transaction, with a revision that the view must reach.
enum Outcome {
    Written(Revision),
    /// A comparison failed, so a key has changed since the view that the batch was planned from.
    Conflict(Revision),
    Failed(TransactError),
}

#[derive(Default)]
struct Batch {
    keys: Vec<(Key, Revision)>,
    compares: Vec<Compare>,
    operations: Vec<Operation>,
    len: usize,
}

pub(super) struct Writes {
    store: Store,
    lease: LeaseId,
    batch: Batch,
    in_flight: Jobs<(Vec<(Key, Revision)>, Outcome)>,
    sent: u64,
    /// The revision that each written record replaces, until the view has caught up.
    replaced: BTreeMap<Key, Revision>,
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
            replaced: BTreeMap::new(),
            seen: Revision::NONE,
            unseen: Vec::new(),
            is_failing: false,
        }
    }

    pub(super) fn has_room(&self) -> bool {
        self.in_flight.len() < IN_FLIGHT_MAX
    }

    /// Returns `true` if the view reflects every write.
    pub(super) fn is_idle(&self) -> bool {
        self.replaced.is_empty()
    }

    /// Returns the time since which the view has been behind a confirmed change, if it is.
    pub(super) fn lagging_since(&mut self, view: Option<Revision>) -> Option<Timestamp> {
        self.unseen.retain(|(revision, _)| Some(*revision) > view);
        self.unseen.first().map(|(_, since)| *since)
    }

    /// Returns `true` if a write is replacing this revision of the record.
    pub(super) fn is_pending(&mut self, key: &Key, revision: Revision) -> bool {
        let is_pending = self.replaced.get(key) == Some(&revision);
        if !is_pending {
            self.replaced.remove(key);
        }
        is_pending
    }

    /// Replaces or deletes a record, provided that it still has this revision and the host
    /// still has its lease.
    pub(super) fn write(&mut self, key: &Key, revision: Revision, record: Option<&Record>) {
        let (stored, batch) = (record::child_key(key), &mut self.batch);
        self.replaced.insert(key.clone(), revision);
        batch.keys.push((key.clone(), revision));
        batch
            .compares
            .push(Compare::mod_revision(&stored, revision));
        batch.len += record.map_or(0, |record| record.state.len());
        batch.operations.push(match record {
            Some(record) => Operation::put(stored, record::encode(record)),
            None => Operation::delete(stored),
        });
        // One comparison is reserved for the host's key.
        if batch.keys.len() + 1 >= self.store.limits().transaction_len_max || batch.len >= BATCH_LEN
        {
            self.flush();
        }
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
        let (store, mut batch) = (self.store.clone(), std::mem::take(&mut self.batch));
        let host = Compare::exists(record::host_key(self.lease));
        batch.compares.push(host);
        let seen = self.seen;
        let transact = async move {
            let transaction = Transaction::when(batch.compares).then(batch.operations);
            let outcome = match store.transact(transaction).await {
                Ok(done) if done.succeeded => Outcome::Written(done.revision),
                Ok(_) => Outcome::Conflict(seen.next()),
                Err(error) => Outcome::Failed(error),
            };
            (batch.keys, outcome)
        };
        self.sent += 1;
        self.in_flight.insert(self.sent, Box::pin(transact));
    }

    /// Returns the children whose writes may have failed, each with the delay before it is
    /// reconsidered. A write that takes effect late is harmless, because hosts act only on
    /// the records in their view.
    pub(super) fn poll(
        &mut self,
        node: &Node,
        now: Timestamp,
        task: &Waker,
    ) -> Vec<(Key, Duration)> {
        let mut failed = Vec::new();
        while let Some((_, (mut keys, outcome))) = self.in_flight.next(task) {
            let has_failed = matches!(outcome, Outcome::Failed(_));
            let was_failing = std::mem::replace(&mut self.is_failing, has_failed);
            let delay = match outcome {
                Outcome::Written(revision) => {
                    self.unseen.push((revision, now));
                    // A new record may be deleted again before the host has seen it.
                    keys.retain(|(_, revision)| *revision == Revision::NONE);
                    RETRY_DELAY
                }
                Outcome::Conflict(revision) => {
                    self.unseen.push((revision, now));
                    CONFLICT_DELAY
                }
                Outcome::Failed(_) if was_failing => RETRY_DELAY,
                Outcome::Failed(error) => {
                    node.failure(WriteFailed(error)).report(Severity::Warning);
                    RETRY_DELAY
                }
            };
            for (key, revision) in keys {
                if self.replaced.get(&key) == Some(&revision) {
                    self.replaced.remove(&key);
                    failed.push((key, delay));
                }
            }
        }
        failed
    }
}
