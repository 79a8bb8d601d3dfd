//! The changes to actors' records that an operator's repair needs.
//!
//! A [`Hold`] is one write that uses only what all hosts already understand. It counts a start,
//! which ends the fence of the running instance and makes its host kill it. It keeps the owner and
//! recalls the actor, so the owner releases it only after that exit. It lists all hosts as unable
//! to decode the state, so none claims it. A host that joins may still do so, which fences the
//! holder like any earlier instance.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use super::alarms::Alarm;
use super::directory::{Directory, batch_len_max};
use super::listing::ClusterChild;
use super::record::{self, Record, StoredRecord};
use super::requests::{Requests, revived};
use super::states::{Fence, Survey};
use super::view::View;
use crate::cluster::deadline::Deadline;
use crate::cluster::error::ChildError;
use crate::cluster::handle::Cluster;
use crate::label::Label;
use crate::runtime::{Identity as _, NodeId};
use crate::store::{
    Compare, Done, KeyRange, Operand, Operation, Relation, Reserve, Revision, Transaction,
};
use crate::types::{FencingToken, Key};

#[derive(Debug, thiserror::Error)]
pub(crate) enum RetireError {
    #[error("{0} still has this type: deploy a release without it first")]
    InUse(NodeId),
    #[error("{0} is handing over its children, and may have this type: try again afterwards")]
    Leaving(NodeId),
    #[error("a node has a later release, and may have this type: use that node")]
    UnknownHost,
    #[error("{0} is not an actor, and its record is its state: use `child stop`")]
    NotAnActor(Key),
    #[error(transparent)]
    Store(#[from] ChildError),
}

/// The right to load and store an actor's state in place of an instance.
pub(crate) struct Hold {
    key: Key,
    stored: StoredRecord,
    /// Whether the actor had a record.
    pub(crate) was_active: bool,
    /// Whether an instance that was requested to stop has lost work.
    pub(crate) has_lost_work: bool,
}

impl Hold {
    /// Ends the fence of the running instance, and keeps the next one from starting.
    pub(crate) async fn acquire(
        directory: &Directory,
        key: &Key,
        limit: Duration,
    ) -> Result<Self, ChildError> {
        let requests = Requests::new(directory, limit);
        loop {
            let found = requests.read(key).await?;
            if let Some(hold) = Self::replace(directory, &requests, key, found).await? {
                return Ok(hold);
            }
        }
    }

    /// Like [`acquire`](Self::acquire), but first lets a running instance handle its messages and
    /// stop. The caller must enforce the timeout, because other messages can activate the actor again
    /// each time.
    pub(crate) async fn acquire_after_stop(
        cluster: &Cluster,
        directory: &Directory,
        key: &Key,
        limit: Duration,
    ) -> Result<Self, ChildError> {
        let requests = Requests::new(directory, limit);
        loop {
            let found = requests.read(key).await?;
            if let Some(stored) = &found
                && is_running(directory, stored).await
            {
                // A hung instance is killed in time for the caller to learn of the loss.
                let stopped = cluster.stop_child(&key.scope, &key.name, limit / 2).await;
                if let Err(ChildError::WorkLost(_)) = stopped {
                    // The next instance may hang in the same reminder.
                    let mut hold = Self::acquire(directory, key, limit).await?;
                    hold.has_lost_work = true;
                    return Ok(hold);
                }
                stopped?;
            } else if let Some(hold) = Self::replace(directory, &requests, key, found).await? {
                return Ok(hold);
            }
        }
    }

    /// Returns `None` if the record has changed since it was read.
    async fn replace(
        directory: &Directory,
        requests: &Requests<'_>,
        key: &Key,
        found: Option<StoredRecord>,
    ) -> Result<Option<Self>, ChildError> {
        let was_active = found.is_some();
        let mut stored = found.unwrap_or_else(|| StoredRecord {
            record: Record::new(Vec::new().into()),
            created: Revision::NONE,
            modified: Revision::NONE,
        });
        let mut record = revived(&stored);
        record.starts += 1;
        record.extension.is_recalled = record.owner.is_some();
        record.extension.was_interrupted = record.may_be_interrupted();
        record.extension.refused = directory.view.lock().hosts.leases().collect();
        record.extension.problem = Some("its state is being repaired".into());
        let Some(revision) = requests.replace(key, &stored, Some(&record)).await? else {
            return Ok(None);
        };
        stored.record = record;
        stored.modified = revision;
        if !was_active {
            stored.created = revision;
        }
        Ok(Some(Self {
            key: key.clone(),
            stored,
            was_active,
            has_lost_work: false,
        }))
    }

    /// Returns a token between those of all earlier and all later instances, and the fence. Waits
    /// until the view includes the writes of the earlier ones.
    pub(crate) async fn credentials(&self, directory: &Directory) -> (FencingToken, Fence) {
        let revision = self.stored.modified;
        directory.catch_up(revision).await;
        let fence = Fence::of_instance(&self.key, &self.stored);
        (FencingToken(revision), fence)
    }

    /// Lets the next instance start, unless the hold has already ended.
    pub(crate) async fn release(
        &self,
        directory: &Directory,
        limit: Duration,
    ) -> Result<(), ChildError> {
        let requests = Requests::new(directory, limit);
        while let Some(stored) = requests.read(&self.key).await?
            && stored.start() == self.stored.start()
        {
            let mut record = stored.record.clone();
            record.extension.refused.clear();
            record.extension.problem = None;
            let record = self.was_active.then_some(&record);
            let written = requests.replace(&self.key, &stored, record).await?;
            if written.is_some() {
                break;
            }
        }
        Ok(())
    }

    /// Waits until the instance that was running has exited, or its host has lost its lease.
    pub(crate) async fn vacated(&self, directory: &Directory) {
        let Some(owner) = self.stored.record.owner else {
            return;
        };
        // A second hold also counts a start, but keeps the recall.
        let is_recalled = |stored: &StoredRecord| {
            stored.record.owner == Some(owner) && stored.record.extension.is_recalled
        };
        let is_vacated = |view: &View| {
            !view.hosts.is_alive(owner)
                || !view.records.watched.get(&self.key).is_some_and(is_recalled)
        };
        directory.until(is_vacated).await;
    }
}

/// Returns `true` if a live host has the actor, unless it has stored sends. Those show that it cannot
/// start, and a stop would drop them.
async fn is_running(directory: &Directory, stored: &StoredRecord) -> bool {
    // Hosts that are older than the record may lack its owner.
    directory.catch_up(stored.modified).await;
    let is_alive = |owner| directory.view.lock().hosts.is_alive(owner);
    stored.record.extension.mail.is_none() && stored.record.owner.is_some_and(is_alive)
}

impl Cluster {
    pub(crate) fn survey_of(&self, actor_type: &Label) -> Option<&Survey> {
        self.0.child_types.get(actor_type)?.survey.as_ref()
    }

    /// Returns the directory once its view is loaded. The caller must enforce the timeout.
    pub(crate) async fn loaded_directory(&self) -> Result<Arc<Directory>, ChildError> {
        let directory = self.0.directory.clone().ok_or(ChildError::NoStore)?;
        directory.catch_up(Revision::NONE).await;
        Ok(directory)
    }
}

impl View {
    /// Returns the records of a type whose names follow `after`.
    fn records_of(
        &self,
        child_type: &Label,
        after: &str,
    ) -> impl Iterator<Item = (&Key, &StoredRecord)> {
        let start = Bound::Excluded(Key::new(child_type, after));
        let records = self.records.watched.range((start, Bound::Unbounded));
        records.take_while(move |(key, _)| key.scope == *child_type)
    }
}

impl Directory {
    pub(crate) fn describe(&self, key: &Key) -> Option<ClusterChild> {
        let view = self.view.lock();
        Some(view.describe(key, &view.records.watched.get(key)?.record))
    }

    /// Returns the first names of a type's records that follow `after`.
    pub(crate) fn names(&self, child_type: &Label, after: &str, limit: usize) -> Vec<Label> {
        let view = self.view.lock();
        let records = view.records_of(child_type, after).take(limit);
        records.map(|(key, _)| key.name.clone()).collect()
    }

    /// Returns the number of records of a type that no node has, and the revision of that fact.
    pub(crate) fn count_retired(
        &self,
        actor_type: &Label,
    ) -> Result<(usize, Revision), RetireError> {
        if self.type_names.contains(actor_type) {
            return Err(RetireError::InUse(self.runtime().node()));
        }
        let view = self.view.lock();
        for lease in view.hosts.leases() {
            let host = view.hosts.record(lease).ok_or(RetireError::UnknownHost)?;
            if host.child_types.is_empty() {
                return Err(RetireError::Leaving(host.node));
            } else if host.child_types.contains(actor_type) {
                return Err(RetireError::InUse(host.node));
            }
        }
        let mut count = 0;
        for (key, stored) in view.records_of(actor_type, "") {
            let owner = stored.record.owner;
            if let Some(host) = owner.and_then(|owner| view.hosts.record(owner)) {
                return Err(RetireError::InUse(host.node));
            } else if !stored.record.state.is_empty() {
                return Err(RetireError::NotAnActor(key.clone()));
            }
            count += 1;
        }
        Ok((count, view.watched_at()))
    }

    /// Marks the actors of a type that no node has, unless their last instance has handed over.
    async fn mark_interrupted(
        &self,
        actor_type: &Label,
        deadline: &Deadline<'_>,
    ) -> Result<(), ChildError> {
        let marks: Vec<_> = {
            let view = self.view.lock();
            let records = view.records_of(actor_type, "");
            // A repeated call continues where the last one has timed out.
            let interrupted = records.filter(|(key, stored)| {
                stored.record.may_be_interrupted() && !view.hosts.interrupted.contains(*key)
            });
            interrupted
                .map(|(key, _)| record::interrupted_key(key))
                .collect()
        };
        for batch in marks.chunks(batch_len_max(self.store())) {
            let puts = Transaction::of(batch.iter().map(|mark| Operation::put(mark, "")));
            let store = self.store().within(deadline.remaining());
            store.transact_with_reserve(Reserve::Records, puts).await?;
        }
        Ok(())
    }

    /// Deletes the records of a type that no node has, together with `states`. Returns the number
    /// of each.
    pub(crate) async fn retire(
        &self,
        actor_type: &Label,
        states: Option<KeyRange>,
        limit: Duration,
    ) -> Result<(usize, usize), RetireError> {
        let all = Key::new(actor_type, "");
        let records = KeyRange::prefix(record::child_key(&all));
        let keeps_states = states.is_none() || self.view.lock().external.contains(actor_type);
        let marks = (!keeps_states).then(|| KeyRange::prefix(record::interrupted_key(&all)));
        let alarms = (!keeps_states).then(|| KeyRange::prefix(Alarm::key(&all)));
        let mut deadline = Deadline::new(self.runtime(), limit);
        loop {
            let (_, seen) = self.count_retired(actor_type)?;
            let with_mail: Vec<_> = {
                let view = self.view.lock();
                let records = view.records_of(actor_type, "");
                let records = records.filter(|(_, stored)| stored.record.extension.mail.is_some());
                records
                    .map(|(key, stored)| (key.clone(), stored.record.clone()))
                    .collect()
            };
            if keeps_states {
                self.mark_interrupted(actor_type, &deadline).await?;
            }
            let unchanged =
                |range| Compare::new(range, Relation::Less, Operand::ModRevision(seen.next()));
            let checked = [KeyRange::prefix(record::HOSTS), records.clone()];
            let deleted = [
                Some(records.clone()),
                Some(KeyRange::prefix(record::mail_key(&all))),
                states.clone(),
                marks.clone(),
                alarms.clone(),
            ];
            let deleted = deleted.into_iter().flatten().map(Operation::Delete);
            let delete = Transaction::when(checked.map(unchanged)).then(deleted);
            let store = self.store().within(deadline.remaining());
            let done = store.transact_with_reserve(Reserve::Records, delete).await;
            // After an error, the deletion may have taken effect.
            if !done.as_ref().is_ok_and(|done| !done.succeeded) {
                for (key, record) in &with_mail {
                    self.report_mail(key, record);
                }
            }
            let done = done.map_err(ChildError::from)?;
            if done.succeeded {
                let count = |index: usize| match done.done.get(index) {
                    Some(Done::Deleted { count }) => *count,
                    _ => 0,
                };
                return Ok((count(0), count(2)));
            } else if !deadline.back_off().await {
                return Err(ChildError::TimedOut(limit).into());
            }
        }
    }
}
