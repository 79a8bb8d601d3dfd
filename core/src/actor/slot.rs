//! The place where one instance of a cluster actor keeps its state.
//!
//! In the system's store, the key is `steadfast-actors/TYPE/KEY`, and an empty value marks a deleted
//! state.
//!
//! A type with a database stays in the store while a host lacks that database. After that, a load
//! moves the state in four steps, any of which the next load can resume: it marks the type as
//! external, puts [`MOVING`] before the value, copies the value, and deletes the key. A node without
//! the database refuses a marked value and, once the type is external, a missing one.
//!
//! The slot also keeps the actor's [`Alarm`] no later than the first reminder of any value that may be
//! stored. In the system's store, both change in one transaction. With a database, the alarm is
//! advanced before the row is written, and delayed or deleted afterwards.

use std::sync::Arc;
use std::time::Duration;

use super::checkpoint::{Checkpoint, LIMIT};
use super::reminders::Reminders;
use super::saver::{Outcome, Put, Save, Saver};
use crate::cluster::{Alarm, AlarmTime, Deployment, Directory, Fence};
use crate::failure::Severity;
use crate::label::Label;
use crate::runtime::{Clock as _, Observer as _, timeout};
use crate::store::{
    self, Consistency, EngineKind, Entry, KeyRange, Operation, Read, ReadError, Reading, Reserve,
    Revision, TransactError, Transaction, Value,
};
use crate::supervision::Backoff;
use crate::sync::Semaphore;
use crate::types::{FencingToken, Key};

/// A first byte that is no version of the state format.
pub(super) const MOVING: u8 = 0;
/// The time for which the last save of an instance is retried.
const FINAL_LIMIT: Duration = Duration::from_secs(3_600);
const RETRY_DELAY_MAX: Duration = Duration::from_millis(200);
const SAVE_BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(1), RETRY_DELAY_MAX);
/// The factor by which the delay is longer after a rejection. A full store still writes each attempt
/// to its log.
const REJECTED_FACTOR: u32 = 5;
/// The time after which a rejected save is retried although this node's replica, which may lag,
/// shows no room for it.
const REJECTED_DELAY_MAX: Duration = Duration::from_secs(20);
/// The conflicts that a save retries at once, whatever its deadline. A cancelled save, a change of
/// the actor's record and another member of the batch can each cause one in a healthy store.
const ROUTINE_CONFLICTS: u32 = 3;
const SAVE_IS_FENCED: &str = "steadfast.actor.save_is_fenced";

/// The importance of a save.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    /// The actor can do without it, and handles no message meanwhile.
    Optional,
    Checkpoint,
    /// It takes the reserve that the final save would need, while the actor can still stay.
    BeforeHandover,
    /// The instance has stopped, so its state is lost without it.
    Final,
}

impl Urgency {
    const fn limit(self) -> Duration {
        match self {
            Self::Optional => RETRY_DELAY_MAX,
            Self::Checkpoint | Self::BeforeHandover => LIMIT,
            Self::Final => FINAL_LIMIT,
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum SlotError {
    #[error("cannot load the actor's state")]
    Read(#[from] ReadError),
    #[error("cannot load the actor's state: {0}")]
    Load(Label),
    #[error("cannot move the actor's state to its `CheckpointStore`")]
    Move(#[from] TransactError),
    #[error("cannot store the actor's state: {0}")]
    Save(Label),
    #[error("cannot store the actor's state: {0}")]
    Rejected(Label),
    #[error("cannot confirm that the actor's state is stored")]
    Confirm(#[source] ReadError),
    #[error("cannot store the actor's state, because a later instance has started")]
    Fenced,
    #[error("it is in a `CheckpointStore`, which this node lacks: add `ActorType::checkpoints`")]
    External,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "an actor has a state both in its `CheckpointStore` and in the system's store; it uses the \
     first, and the other is now under the key {0:?}"
)]
struct Superseded(String);

/// The destination of a write.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Destination {
    /// The key in the system's store. A move also saves there, to mark and then delete the value.
    Store,
    StoreAndAlarm(AlarmTime),
    Database,
    Alarm,
}

pub(super) struct Slot {
    saver: Arc<Saver>,
    directory: Arc<Directory>,
    key: Label,
    token: FencingToken,
    fence: Fence,
    is_in_database: bool,
    /// The number of attempts to save, which orders this instance's rows in the database. A retry has
    /// a new one, so that an attempt that arrives late cannot undo a conversion of the row.
    sequence: u64,
    /// The revision of the key in the system's store.
    revision: Revision,
    /// The size of that key and its value, which the next value frees.
    stored_len: usize,
    /// Whether an attempt to create the key has failed, and may still take effect.
    may_be_created: bool,
    /// The first reminder of all values that may be stored.
    first_due: AlarmTime,
    /// The stored alarm, or `None` if it is uncertain.
    alarm: Option<AlarmTime>,
    alarm_revision: Revision,
}

impl Slot {
    pub(super) const fn new(
        saver: Arc<Saver>,
        directory: Arc<Directory>,
        key: Label,
        token: FencingToken,
        fence: Fence,
    ) -> Self {
        Self {
            saver,
            directory,
            key,
            token,
            fence,
            is_in_database: false,
            sequence: 0,
            revision: Revision::NONE,
            stored_len: 0,
            may_be_created: false,
            first_due: AlarmTime::NEVER,
            alarm: None,
            alarm_revision: Revision::NONE,
        }
    }

    pub(super) const fn directory(&self) -> &Arc<Directory> {
        &self.directory
    }

    /// Returns the size limit of a value in the store, unless the type has a database.
    pub(super) fn value_len_max(&self) -> Option<usize> {
        let limits = self.directory.store().limits();
        (self.saver.database.is_none()).then_some(limits.value_len_max)
    }

    pub(super) fn actor(&self) -> Key {
        Key::new(&self.saver.actor_type, &self.key)
    }

    fn deployment(&self) -> Deployment {
        Deployment::of(&self.directory, &self.saver.actor_type)
    }

    /// Returns the stored state, if there is one.
    pub(super) async fn load(&mut self) -> Result<Option<Value>, SlotError> {
        let row = match &self.saver.database {
            Some(_) => Some(self.read_row().await?),
            None => None,
        };
        let value = self.read_key().await?;
        let deployment = self.deployment();
        let is_external = value
            .as_ref()
            .map_or(deployment.is_external, |value| value[0] == MOVING);
        let value = match row {
            // Without the database, this node would start from a missing or outdated state.
            None if is_external => Err(SlotError::External),
            None => Ok(value),
            // The state stays in the store, so that a host without the database can still run the
            // actor.
            Some(None) if !is_external && deployment.has_host_without_database => Ok(value),
            Some(row) => Box::pin(self.move_to_database(row, value, &deployment)).await,
        }?;
        self.first_due = Reminders::first_in(value.as_deref());
        // If a lagging view agrees by chance, the stored alarm is earlier, which is harmless.
        let alarm = self.directory.alarm(&self.actor());
        self.alarm = Some(alarm.time).filter(|time| *time == self.first_due);
        self.alarm_revision = alarm.revision;
        Ok(value)
    }

    /// Corrects an alarm that does not fit the loaded value, as after a crash between two writes. This
    /// node must have decoded the value, because one of an unknown format may have reminders.
    pub(super) async fn correct_alarm(&mut self) -> Result<(), SlotError> {
        self.advance_alarm(Urgency::Checkpoint).await?;
        self.delay_alarm().await;
        Ok(())
    }

    async fn advance_alarm(&mut self, urgency: Urgency) -> Result<(), SlotError> {
        if self.alarm.unwrap_or(AlarmTime::NEVER) > self.first_due {
            self.write_alarm(urgency).await?;
        }
        Ok(())
    }

    async fn delay_alarm(&mut self) {
        if self.alarm != Some(self.first_due) {
            // An early alarm only causes an activation, which tries again.
            drop(self.write_alarm(Urgency::Optional).await);
        }
    }

    async fn write_alarm(&mut self, urgency: Urgency) -> Result<(), SlotError> {
        // A failed or cancelled write may still take effect, so the stored alarm is unknown
        // meanwhile.
        self.alarm = None;
        Box::pin(self.write(Destination::Alarm, self.first_due.encode(), urgency)).await?;
        self.alarm = Some(self.first_due);
        Ok(())
    }

    /// Returns `true` unless the next instance is known to be unable to load the state.
    pub(super) async fn is_available(&self) -> bool {
        self.saver.database.is_none() || self.read_row().await.is_ok()
    }

    async fn read_row(&self) -> Result<Option<Value>, SlotError> {
        let runtime = self.directory.runtime();
        let row = self.saver.load(runtime, &self.key, self.token).await;
        Ok(row.map_err(SlotError::Load)?.map(Value::from))
    }

    /// Fails if a later instance may have started. It may then have changed the state.
    pub(super) async fn confirm(&mut self) -> Result<(), SlotError> {
        let runtime = self.directory.runtime();
        let read = self.read(&self.directory.confirmations, self.fence.key.clone());
        let record = timeout(runtime, LIMIT, read).await;
        let record = record.map_err(|elapsed| SlotError::Save(elapsed.to_string().into()))?;
        let record = record.map_err(SlotError::Confirm)?;
        let holds = self.fence.refresh(record.as_ref());
        runtime.sometimes("steadfast.actor.checkpoint_is_unchanged", holds);
        runtime.sometimes("steadfast.actor.confirmation_is_fenced", !holds);
        if !holds {
            return Err(SlotError::Fenced);
        }
        Ok(())
    }

    /// Reads a key linearizably, and retries while the store is unavailable.
    async fn read(&self, permits: &Semaphore, key: store::Key) -> Result<Option<Entry>, ReadError> {
        let runtime = self.directory.runtime();
        let _permit = permits.acquire().await;
        let deadline = runtime.now() + LIMIT;
        loop {
            match self.directory.store().get(&key).await {
                Err(ReadError::Unavailable(_)) if runtime.now() < deadline => {
                    let delay = runtime.interval("actor.loads.retry", RETRY_DELAY_MAX);
                    runtime.sleep(delay).await;
                }
                result => return result,
            }
        }
    }

    /// Reads the state from this node's Raft replica, which takes no message. Returns `None` if it must
    /// be read linearizably instead.
    ///
    /// The fences of all earlier instances have ended by the revision of the token, so a replica that
    /// has reached it has all their writes. etcd needs the linearizable read to detect a restore.
    async fn read_replica(&self, key: &store::Key) -> Option<Reading> {
        let store = self.directory.store();
        if store.engine_kind() != EngineKind::Raft {
            return None;
        }
        let read = Read::new(KeyRange::key(key)).consistency(Consistency::Local);
        // The linearizable read retries, and returns an error that lasts.
        let reading = store.read(read).await.ok()?;
        // A later instance may have moved the value, which must not be set aside as a second state.
        let must_move = self.saver.database.is_some() && !reading.entries.is_empty();
        (reading.revision >= self.token.0 && !must_move).then_some(reading)
    }

    async fn read_key(&mut self) -> Result<Option<Value>, ReadError> {
        let key = self.saver.store_key(&self.key);
        let entry = match self.read_replica(&key).await {
            Some(reading) => reading.into_first(),
            None => self.read(&self.directory.loads, key).await?,
        };
        self.revision = entry
            .as_ref()
            .map_or(Revision::NONE, |entry| entry.mod_revision);
        self.stored_len = self.len_of(entry.as_ref().map(|entry| &entry.value));
        Ok(entry
            .map(|entry| entry.value)
            .filter(|value| !value.is_empty()))
    }

    async fn move_to_database(
        &mut self,
        mut row: Option<Value>,
        value: Option<Value>,
        deployment: &Deployment,
    ) -> Result<Option<Value>, SlotError> {
        // The mark precedes the deletion of the key. Otherwise a node without the database would
        // take the actor for a new one.
        if !deployment.is_external {
            let _permit = self.directory.loads.acquire().await;
            Deployment::mark_external(&self.directory, &self.saver.actor_type).await?;
        }
        match (&row, value.as_deref()) {
            // There is no state to move, or an earlier load has already copied it.
            (_, None | Some([MOVING])) | (Some(_), Some([MOVING, ..])) => {}
            (Some(_), Some(state)) => self.set_aside(state).await?,
            (None, Some([MOVING, state @ ..] | state)) => {
                // The mark precedes the copy, so that a node without the database cannot continue
                // with a state of which the database has an older version.
                self.write(
                    Destination::Store,
                    Some([&[MOVING], state].concat().into()),
                    Urgency::Checkpoint,
                )
                .await?;
                row = Some(state.to_vec().into());
                self.write(Destination::Database, row.clone(), Urgency::Checkpoint)
                    .await?;
            }
        }
        if value.is_some() {
            self.write(Destination::Store, None, Urgency::Checkpoint)
                .await?;
        }
        self.is_in_database = true;
        Ok(row)
    }

    /// Keeps a state that release 0.1.3 has left behind when the type got its database.
    async fn set_aside(&self, state: &[u8]) -> Result<(), TransactError> {
        let _permit = self.directory.loads.acquire().await;
        let key = format!(
            "steadfast-superseded/{}/{}",
            self.saver.actor_type, self.key
        );
        let put = Transaction::of([Operation::put(key.as_str(), state.to_vec())]);
        self.directory
            .store()
            .transact_with_reserve(Reserve::Records, put)
            .await?;
        self.directory
            .node()
            .failure(Superseded(key))
            .report(Severity::Warning);
        Ok(())
    }

    /// Stores or deletes the state with its reminders.
    pub(super) async fn save(
        &mut self,
        value: Option<Value>,
        urgency: Urgency,
    ) -> Result<(), SlotError> {
        let due = Reminders::first_in(value.as_deref());
        // An attempt that fails or is cancelled may still take effect.
        self.first_due = self.first_due.min(due);
        if self.is_in_database {
            self.advance_alarm(urgency).await?;
            self.write(Destination::Database, value, urgency).await?;
        } else if self.alarm == Some(due) {
            self.write(Destination::Store, value, urgency).await?;
        } else {
            self.alarm = None;
            self.write(Destination::StoreAndAlarm(due), value, urgency)
                .await?;
            self.alarm = Some(due);
        }
        self.first_due = due;
        // The alarm is delayed only now, because the previous value may have had an earlier
        // reminder.
        self.delay_alarm().await;
        Ok(())
    }

    /// Returns the revision of the key that a write compares.
    const fn revision_of(&mut self, to: Destination) -> &mut Revision {
        match to {
            Destination::Alarm => &mut self.alarm_revision,
            Destination::Store | Destination::StoreAndAlarm(_) | Destination::Database => {
                &mut self.revision
            }
        }
    }

    /// Writes or deletes a value, and retries for as long as its urgency warrants.
    async fn write(
        &mut self,
        to: Destination,
        value: Option<Value>,
        urgency: Urgency,
    ) -> Result<(), SlotError> {
        let runtime = self.directory.runtime().clone();
        let deadline = runtime.now() + runtime.time_limit("steadfast.limit.save", urgency.limit());
        let mut delay = SAVE_BACKOFF.base;
        let mut is_retry = false;
        let mut conflicts = 0;
        loop {
            // If this future is dropped during the attempt, the key may still be created. The flag
            // is therefore set in advance, and restored once the outcome is known.
            let may_be_created = self.may_be_created;
            if value.is_some() && self.revision == Revision::NONE {
                self.may_be_created = true;
            }
            self.sequence += 1;
            let outcome = self.attempt(to, value.as_ref(), urgency, is_retry).await;
            runtime.mark("a checkpoint ends as", &outcome);
            self.may_be_created = may_be_created;
            is_retry = true;
            let is_conflict = matches!(outcome, Outcome::Conflict(..));
            runtime.sometimes("steadfast.actor.save_conflicts", is_conflict);
            let is_rejected = matches!(outcome, Outcome::Rejected(_));
            let problem = match outcome {
                Outcome::Saved(_) if to == Destination::Database => return Ok(()),
                Outcome::Saved(revision) => {
                    runtime.sometimes(SAVE_IS_FENCED, false);
                    *self.revision_of(to) = revision;
                    if to != Destination::Alarm {
                        self.stored_len = self.len_of(value.as_ref());
                    }
                    return Ok(());
                }
                Outcome::Conflict(revision, record) => {
                    // While an instance's fence holds, only its own attempts and a conversion write
                    // the key. An inactive actor may have run in between.
                    let is_known = self.fence.is_of_instance() || revision == self.revision;
                    if !is_known || !self.fence.refresh(record.as_ref()) {
                        runtime.sometimes(SAVE_IS_FENCED, true);
                        return Err(SlotError::Fenced);
                    }
                    *self.revision_of(to) = revision;
                    conflicts += 1;
                    if conflicts <= ROUTINE_CONFLICTS {
                        continue;
                    }
                    "the keys of its batch keep changing".into()
                }
                // The retry is outside any batch, so this does not repeat.
                Outcome::BatchFailed => continue,
                Outcome::Rejected(problem) if urgency != Urgency::Final => {
                    return Err(SlotError::Rejected(problem));
                }
                Outcome::Rejected(problem) => problem,
                Outcome::Failed(problem) => {
                    if self.revision == Revision::NONE {
                        // The attempt may still create the key, so a later deletion must leave an
                        // empty value.
                        self.may_be_created = true;
                    }
                    problem
                }
            };
            if runtime.now() >= deadline {
                return Err(SlotError::Save(problem));
            }
            let factor = if is_rejected { REJECTED_FACTOR } else { 1 };
            let pause = runtime.interval("actor.saves.retry", delay * factor);
            runtime.sleep(pause).await;
            delay = SAVE_BACKOFF.after(delay);
            if is_rejected {
                Box::pin(self.await_room(value.as_ref())).await;
            }
        }
    }

    /// Returns the number of bytes that a value takes of the store's quota.
    fn len_of(&self, value: Option<&Value>) -> usize {
        value.map_or(0, |value| self.saver.store_key_len(&self.key) + value.len())
    }

    /// Waits until a final save can fit, without a request to the store.
    async fn await_room(&self, value: Option<&Value>) {
        let runtime = self.directory.runtime();
        let growth = self.len_of(value).saturating_sub(self.stored_len);
        let deadline = runtime.now() + REJECTED_DELAY_MAX;
        while self.directory.store().lacks_reserve(growth) && runtime.now() < deadline {
            runtime.sleep(RETRY_DELAY_MAX).await;
        }
    }

    async fn attempt(
        &self,
        to: Destination,
        value: Option<&Value>,
        urgency: Urgency,
        is_retry: bool,
    ) -> Outcome {
        if to == Destination::Database {
            let state = value.map(|value| value.to_vec());
            let row = Checkpoint::new(&self.key, self.token, self.sequence, state);
            if !is_retry {
                return self.saver.save(Save::Database(row)).await;
            }
            let saved = Box::pin(self.saver.save_alone(self.directory.runtime(), row)).await;
            return saved.map_or_else(Outcome::Failed, |()| Outcome::Saved(Revision::NONE));
        }
        let mut put = Put {
            store: self.directory.store().clone(),
            key: self.saver.store_key(&self.key),
            fence: self.fence.clone(),
            replaces: self.revision,
            value: value.cloned(),
            alarm: None,
            reserve: matches!(urgency, Urgency::BeforeHandover | Urgency::Final)
                .then_some(Reserve::States),
        };
        if to == Destination::Alarm {
            put.key = Alarm::key(&self.actor());
            put.replaces = self.alarm_revision;
        } else if value.is_none() && self.may_be_created {
            // If the key were deleted, a late creation of it would succeed.
            put.value = Some(Vec::new().into());
        }
        if value.is_none_or(|value| to != Destination::Alarm && value.starts_with(&[MOVING])) {
            put.reserve = Some(Reserve::Records);
        }
        if let Destination::StoreAndAlarm(time) = to {
            let key = Alarm::key(&self.actor());
            put.alarm = Some(Box::new(match time.encode() {
                Some(value) => Operation::put(key, value),
                None => Operation::delete(key),
            }));
        }
        self.saver.save(Save::Store(put)).await
    }
}
