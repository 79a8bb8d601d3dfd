//! A host's compare-and-set transactions: batches of records, and its own key.
//!
//! Each requires that the host's key exists, so none takes effect after the end of its lease.

use std::task::{Context, Poll, Waker};
use std::time::Duration;

use super::directory::{Directory, batch_len_max, transact_batch};
use super::mail::INLINE_LEN_MAX;
use super::record::{self, HostRecord, StoredRecord};
use super::slot::{Input, Interruption, MailChange, Write, WriteOutcome};
use super::view::Snapshot;
use crate::cluster::jobs::Jobs;
use crate::failure::Severity;
use crate::runtime::{BoxFuture, Clock as _, Identity as _, Observer as _, Timestamp};
use crate::store::{
    Compare, LeaseId, Operation, Reserve, Revision, TransactError, Transacted, Transaction,
};
use crate::types::Key;

const IN_FLIGHT_MAX: usize = 8;
/// The size of a batch's values at which it is sent.
const BATCH_LEN: usize = 128 << 10;
/// The factor by which the delay is longer after a final state was rejected. A full store still
/// writes each attempt to its log.
const REJECTED_FACTOR: u32 = 10;

#[derive(Debug, thiserror::Error)]
#[error("cannot update the records of cluster children; retrying")]
struct WriteFailed(#[source] TransactError);

/// Returns the space that a write may use beyond the quota.
fn reserve_of(write: &Write) -> Option<Reserve> {
    match &write.record {
        Some(_) if write.adds_mail => None,
        Some(record) if write.is_exit && !record.state.is_empty() => Some(Reserve::States),
        Some(_) | None => Some(Reserve::Records),
    }
}

/// Replaces the mail of a write by a reference if it exceeds `inline_len_max`. Returns the change of
/// the mail's key, if the record in `over` refers to other mail.
fn separate_mail(write: &mut Write, over: &Snapshot, inline_len_max: usize) -> Option<MailChange> {
    let record = write.record.as_mut();
    match record.and_then(|record| record.extension.mail.as_mut()) {
        Some(mail) if mail.is_reference() => None,
        Some(mail) if mail.encoded_len() > inline_len_max => {
            let separated = std::mem::replace(mail, mail.reference());
            (over.reference.as_ref() != Some(mail))
                .then(|| MailChange::Put(record::encode_mail(&separated)))
        }
        Some(_) | None => over.has_mail_key.then_some(MailChange::Delete),
    }
}

/// The host's key is gone, so its lease has ended.
pub(super) struct Fenced;

type Outcome = Result<Transacted, TransactError>;

/// The host's key in the store.
struct Offer {
    revision: Revision,
    /// `None` while a write of it is in doubt.
    record: Option<HostRecord>,
    writing: Option<HostWrite>,
}

/// A write of the host's key.
struct HostWrite {
    record: HostRecord,
    outcome: BoxFuture<'static, Outcome>,
}

pub(super) struct Writes<'a> {
    directory: &'a Directory,
    lease: LeaseId,
    offer: Offer,
    batch: Vec<(Key, Write)>,
    /// The size of the batch's states and mail.
    batch_len: usize,
    in_flight: Jobs<(Vec<(Key, Write)>, Outcome)>,
    in_flight_max: usize,
    /// The number of batches sent, which serves as the key of the next one in `in_flight`.
    sent: u64,
    /// Whether the last transaction returned an error.
    is_failing: bool,
}

impl<'a> Writes<'a> {
    /// Creates the writes of a host whose key has this revision and record.
    pub(super) fn new(
        directory: &'a Directory,
        lease: LeaseId,
        revision: Revision,
        record: HostRecord,
    ) -> Self {
        Self {
            directory,
            lease,
            offer: Offer {
                revision,
                record: Some(record),
                writing: None,
            },
            batch: Vec::new(),
            batch_len: 0,
            in_flight: Jobs::new(),
            in_flight_max: directory
                .runtime()
                .threshold("cluster.host.writes", IN_FLIGHT_MAX),
            sent: 0,
            is_failing: false,
        }
    }

    pub(super) fn has_room(&self) -> bool {
        self.in_flight.len() < self.in_flight_max
    }

    /// Returns `true` if further writes would wait or fail.
    pub(super) fn is_congested(&self) -> bool {
        !self.has_room() || self.is_failing && self.in_flight.len() > 0
    }

    /// Returns the revision of the host's key, if that is known to accept no child types.
    pub(super) fn withdrawn_at(&self) -> Option<Revision> {
        let record = self.offer.record.as_ref()?;
        record.child_types.is_empty().then_some(self.offer.revision)
    }

    /// Adds a write, which replaces the record in `over`.
    pub(super) fn write(&mut self, key: Key, mut write: Write, over: &Snapshot) {
        let runtime = self.directory.runtime();
        // The record has changed since an unsent write of it, which could only fail its batch.
        if let Some(outdated) = self.batch.iter().position(|(other, _)| *other == key) {
            runtime.reached("steadfast.cluster.unsent_write_is_outdated");
            self.batch.remove(outdated);
        }
        let next = write.record.as_ref();
        if over.has_mail_key || next.is_some_and(|next| next.mail_len() > 0) {
            let inline_len_max = runtime.tuned("cluster.host.mail", INLINE_LEN_MAX, 0);
            write.mail = separate_mail(&mut write, over, inline_len_max);
        }
        // A batch leaves room only for the mark of one node.
        let own = runtime.node();
        let is_alone = write.interruption.is_some()
            || write.mail.is_some()
            || write.marks.iter().any(|node| *node != own);
        if is_alone {
            self.flush();
        }
        let record = write.record.as_ref();
        self.batch_len += record.map_or(0, |record| record.state.len() + record.mail_len());
        self.batch.push((key, write));
        let is_full = self.batch.len() >= batch_len_max(self.directory.store());
        let len_max = runtime.tuned("cluster.host.batch", BATCH_LEN, 0);
        if is_alone || is_full || self.batch_len >= len_max {
            self.flush();
        }
    }

    /// Sends a batch that is not full, unless half of the room is taken. It then grows until an earlier
    /// one returns, so that a trickle of exits does not congest the host and delay its next wave.
    pub(super) fn flush_unless_busy(&mut self) {
        if self.in_flight.len() < self.in_flight_max.div_ceil(2) {
            self.flush();
        }
    }

    /// Sends one transaction per reserve, so that no write uses that of another, or is rejected
    /// with one that has less.
    fn flush(&mut self) {
        self.batch_len = 0;
        while let Some((_, first)) = self.batch.first() {
            let reserve = reserve_of(first);
            let is_alike = |(_, write): &mut (Key, Write)| reserve_of(write) == reserve;
            let batch = self.batch.extract_if(.., is_alike).collect();
            self.send(batch, reserve);
        }
    }

    fn send(&mut self, batch: Vec<(Key, Write)>, reserve: Option<Reserve>) {
        let mut transaction = Transaction::default();
        for (key, write) in &batch {
            let mark = || record::interrupted_key(key);
            let change = write.interruption.map(|change| match change {
                Interruption::Mark => Operation::put(mark(), ""),
                Interruption::Clear => Operation::delete(mark()),
            });
            transaction.success.extend(change);
            let change = write.mail.as_ref().map(|change| match change {
                MailChange::Put(mail) => Operation::put(record::mail_key(key), mail),
                MailChange::Delete => Operation::delete(record::mail_key(key)),
            });
            transaction.success.extend(change);
            let key = record::child_key(key);
            let record = write.record.as_ref();
            // A delayed or repeated write must not undo a later change of the record.
            transaction
                .compares
                .push(Compare::mod_revision(&key, write.over));
            transaction.failure.push(Operation::read(&key));
            transaction.success.push(match record {
                Some(record) => Operation::put(key, record.encode()),
                None => Operation::delete(key),
            });
        }
        let host = record::host_key(self.lease);
        transaction.compares.push(Compare::exists(&host));
        transaction.failure.push(Operation::read(host));
        if let Some((key, write)) = batch.iter().find(|(_, write)| !write.marks.is_empty()) {
            let marks = write.marks.iter().map(|node| record::loss_mark(*node, key));
            transaction.success.extend(marks);
        }
        let store = self.directory.store().clone();
        let runtime = self.directory.runtime().clone();
        let transact = async move {
            let outcome = transact_batch(&runtime, &store, reserve, transaction).await;
            (batch, outcome)
        };
        self.sent += 1;
        self.in_flight.insert(self.sent, Box::pin(transact));
    }

    /// Returns the result of a transaction, unless it is in doubt. An outage is reported once.
    fn settle(&mut self, outcome: Outcome) -> Option<Transacted> {
        let was_failing = std::mem::replace(&mut self.is_failing, outcome.is_err());
        match outcome {
            Ok(done) => Some(done),
            Err(_) if was_failing => None,
            Err(error) => {
                let failure = self.directory.node().failure(WriteFailed(error));
                failure.report(Severity::Warning);
                None
            }
        }
    }

    /// Updates the view from the completed batches, and returns the inputs for their slots.
    pub(super) fn poll(
        &mut self,
        now: Timestamp,
        task: &Waker,
    ) -> Result<Vec<(Key, Input)>, Fenced> {
        let mut inputs = Vec::new();
        while let Some((_, (batch, outcome))) = self.in_flight.next(task) {
            let is_full = matches!(outcome, Err(TransactError::Full { .. }));
            let done = self.settle(outcome);
            let outcome = match done {
                Some(_) => WriteOutcome::Known,
                None if is_full && batch[0].1.adds_mail => WriteOutcome::MailRejected,
                None => WriteOutcome::InDoubt,
            };
            let is_conflict = done.as_ref().is_some_and(|done| !done.succeeded);
            let runtime = self.directory.runtime();
            runtime.sometimes("steadfast.cluster.host_write_conflicts", is_conflict);
            let delay = if is_conflict {
                self.directory.conflict_delay()
            } else if is_full && outcome == WriteOutcome::InDoubt {
                self.directory.retry_delay() * REJECTED_FACTOR
            } else {
                self.directory.retry_delay()
            };
            inputs.extend(batch.iter().map(|(key, write)| {
                let input = Input::Written {
                    over: write.over,
                    outcome,
                    retry_at: now + delay,
                };
                (key.clone(), input)
            }));
            if let Some(done) = done {
                self.update_view(batch, &done)?;
            }
        }
        Ok(inputs)
    }

    /// Updates the view from a completed batch. One that has failed has read each of its records,
    /// and then the host's key.
    fn update_view(&self, batch: Vec<(Key, Write)>, done: &Transacted) -> Result<(), Fenced> {
        // A record that another host has taken must not pass for one that this host has released.
        let host = done.readings().last();
        if host.is_some_and(|host| host.entries.is_empty()) {
            return Err(Fenced);
        }
        let revision = done.revision;
        let mut found = done
            .readings()
            .map(|reading| reading.entries.first().map(StoredRecord::read));
        self.directory.change(|view| {
            for (key, write) in batch {
                let is_new = write.over == Revision::NONE;
                let written = write.record.map(|record| StoredRecord {
                    record,
                    created: if is_new { revision } else { write.created },
                    modified: revision,
                });
                view.merge_record(&key, revision, found.next().unwrap_or(written));
            }
        });
        Ok(())
    }

    /// Brings the host's key closer to `record`. Returns `true` if a write has been confirmed.
    ///
    /// The write compares the key's revision. Otherwise an earlier one could arrive late, and offer
    /// child types again after the host has withdrawn.
    pub(super) fn publish(
        &mut self,
        record: &HostRecord,
        task: &mut Context<'_>,
    ) -> Result<bool, Fenced> {
        let mut delay = Duration::ZERO;
        let mut is_confirmed = false;
        while self.offer.record.as_ref() != Some(record) {
            // The write of another record is abandoned, and may still take effect.
            let writing = self
                .offer
                .writing
                .take()
                .filter(|write| write.record == *record);
            let writing = writing.unwrap_or_else(|| HostWrite {
                record: record.clone(),
                outcome: self.put_host(record, delay),
            });
            // The key is unknown until the response, so an earlier withdrawal must no longer count.
            self.offer.record = None;
            let writing = self.offer.writing.insert(writing);
            let Poll::Ready(outcome) = writing.outcome.as_mut().poll(task) else {
                break;
            };
            self.offer.writing = None;
            delay = self.directory.retry_delay();
            let Some(done) = self.settle(outcome) else {
                continue;
            };
            // The transaction reads the key only if its comparison has failed.
            if let Some(found) = done.readings().next() {
                let entry = found.entries.first().ok_or(Fenced)?;
                self.offer.revision = entry.mod_revision;
                self.offer.record = HostRecord::read(&entry.value);
            } else {
                self.offer.revision = done.revision;
                self.offer.record = Some(record.clone());
            }
            let revision = self.offer.revision;
            self.directory.change(|view| view.records.expect(revision));
            delay = Duration::ZERO;
            is_confirmed = true;
        }
        Ok(is_confirmed)
    }

    fn put_host(&self, record: &HostRecord, delay: Duration) -> BoxFuture<'static, Outcome> {
        let key = record::host_key(self.lease);
        let put = Transaction::when([Compare::mod_revision(&key, self.offer.revision)])
            .then([record.publish(self.lease)])
            .otherwise([Operation::read(key)]);
        let store = self.directory.store().clone();
        let runtime = self.directory.runtime().clone();
        Box::pin(async move {
            if !delay.is_zero() {
                runtime.sleep(delay).await;
            }
            store.transact_with_reserve(Reserve::Records, put).await
        })
    }
}
