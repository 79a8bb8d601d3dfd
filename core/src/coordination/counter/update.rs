//! One counter update, retried until its outcome is known.

use std::sync::atomic::Ordering;

use super::change::{Change, Snapshot};
use super::error::CounterError;
use super::record::Record;
use crate::coordination::client::{StoreClient, first_entry};
use crate::coordination::retry::RetryBudget;
use crate::event::{CoordinationEvent, CounterEvent};
use crate::label::Label;
use crate::runtime::{Entropy as _, timeout};
use crate::store::{
    Change as StoreChange, Changes, Compare, Entry, Key, KeyRange, Operation, Revision,
    TransactError, Transaction, Unknown,
};

const UPDATING: &str = "changing a counter";

/// An operation that took effect.
pub(super) struct Applied {
    /// The previous value, if any.
    pub(super) from: Option<i64>,
    pub(super) value: i64,
    pub(super) revision: Revision,
}

/// The definite outcome of a compare-and-swap.
enum Swap {
    Done(Revision),
    /// The swap had no effect because of a concurrent update.
    Conflict(Snapshot),
}

/// An update in progress. Emits an event if dropped while its outcome is unknown.
pub(super) struct Update<'a> {
    client: &'a StoreClient,
    counter: &'a Label,
    key: &'a Key,
    change: Change,
    update_id: u128,
    budget: RetryBudget<'a>,
    /// The amount that may have been added, while the outcome is unknown.
    in_doubt: Option<i64>,
}

impl<'a> Update<'a> {
    pub(super) fn new(
        client: &'a StoreClient,
        counter: &'a Label,
        key: &'a Key,
        change: Change,
        budget: RetryBudget<'a>,
    ) -> Self {
        let number = client.counter_updates.fetch_add(1, Ordering::Relaxed);
        let label = format!("{} change {number}", client.name);
        let mut random = client.runtime().stream(&label);
        let high = random.next_u64();
        let low = random.next_u64();
        Self {
            client,
            counter,
            key,
            change,
            update_id: u128::from(high) << 64 | u128::from(low),
            budget,
            in_doubt: None,
        }
    }

    /// Runs the read and compare-and-swap loop.
    pub(super) async fn run(&mut self) -> Result<Applied, CounterError> {
        let counter = self.counter.clone();
        let reading = self.budget.read("reading a counter", self.key).await;
        let reading = reading.map_err(|source| CounterError::Unreadable { counter, source });
        let mut found = Snapshot::from(reading?);
        loop {
            let (from, value) = self.change.apply(self.counter, &found)?;
            let by = value.saturating_sub(from.unwrap_or(0));
            found = match self.swap(&found, value, by).await? {
                Swap::Done(revision) => {
                    return Ok(Applied {
                        from,
                        value,
                        revision,
                    });
                }
                Swap::Conflict(now) => now,
            };
            if self.budget.remaining().is_zero() {
                return Err(CounterError::TimedOut {
                    counter: self.counter.clone(),
                    within: self.budget.within(),
                });
            }
        }
    }

    /// Swaps in `value` if the key is unchanged since `found`. An attempt with an unknown
    /// outcome is retried verbatim: at most one copy can succeed, because each changes the
    /// compared revision.
    async fn swap(&mut self, found: &Snapshot, value: i64, by: i64) -> Result<Swap, CounterError> {
        let transaction = self.transaction(found, value);
        let mut unknown = None;
        loop {
            // In doubt until the response arrives, even if the future is dropped meanwhile.
            let before = self.in_doubt.replace(by);
            let error = match self.budget.store().transact(transaction.clone()).await {
                Ok(done) if done.succeeded => {
                    self.in_doubt = None;
                    return Ok(Swap::Done(done.revision));
                }
                Ok(done) => {
                    let now = Snapshot {
                        revision: done.revision,
                        entry: first_entry(&done),
                    };
                    return self.resolve_conflict(found, now, unknown).await;
                }
                Err(error) => error,
            };
            match &error {
                TransactError::Unknown(cause) => unknown = Some(cause.clone()),
                TransactError::Invalid(_)
                | TransactError::Unavailable(_)
                | TransactError::LeaseNotFound { .. }
                | TransactError::Full { .. } => self.in_doubt = before,
            }
            if !self.budget.should_retry(UPDATING, &error).await {
                let counter = self.counter.clone();
                // A rejection of the last attempt does not show that an earlier one had no effect.
                return Err(match unknown {
                    Some(source) => CounterError::Unknown { counter, source },
                    None => CounterError::Refused {
                        counter,
                        source: error,
                    },
                });
            }
        }
    }

    fn transaction(&self, found: &Snapshot, value: i64) -> Transaction {
        let update_id = self.update_id;
        let unchanged = match &found.entry {
            Some(entry) => Compare::mod_revision(self.key, entry.mod_revision),
            None => Compare::missing(self.key),
        };
        let record = Record { value, update_id }.encode();
        Transaction::when([unchanged])
            .then([Operation::put(self.key, record)])
            .otherwise([Operation::read(self.key)])
    }

    /// Handles a failed comparison, which an earlier attempt with an unknown outcome may
    /// have caused.
    async fn resolve_conflict(
        &mut self,
        found: &Snapshot,
        now: Snapshot,
        unknown: Option<Unknown>,
    ) -> Result<Swap, CounterError> {
        let own_revision = |entry: &Entry| {
            let record = Record::decode(&entry.value)?;
            (record.update_id == self.update_id).then_some(entry.mod_revision)
        };
        let mut applied_at = None;
        if let Some(source) = unknown {
            applied_at = now.entry.as_ref().and_then(own_revision);
            if applied_at.is_none() {
                // An earlier attempt can only have been the first change after `found`.
                let Some(first) = self.first_change(found.revision).await else {
                    let counter = self.counter.clone();
                    return Err(CounterError::Unknown { counter, source });
                };
                let put = first.changes.iter().find_map(|change| match change {
                    StoreChange::Put { entry, .. } => Some(entry),
                    StoreChange::Deleted { .. } => None,
                });
                applied_at = put.and_then(own_revision);
            }
        }
        self.in_doubt = None;
        Ok(applied_at.map_or(Swap::Conflict(now), Swap::Done))
    }

    /// Returns the first change after a revision, or `None` if it is compacted or the watch
    /// fails or times out.
    async fn first_change(&self, after: Revision) -> Option<Changes> {
        let store = self.budget.store();
        let range = KeyRange::key(self.key);
        let watching = async { store.watch_from(range, after.next()).await?.next().await };
        let changes = timeout(self.client.runtime(), self.budget.remaining(), watching).await;
        // After any error, the outcome remains unknown.
        changes.ok()?.ok()
    }
}

impl Drop for Update<'_> {
    fn drop(&mut self) {
        if let Some(by) = self.in_doubt {
            let counter = self.counter.clone();
            let unknown = CounterEvent::Unknown { counter, by };
            self.client.emit(CoordinationEvent::Counter(unknown));
        }
    }
}
