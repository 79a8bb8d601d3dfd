//! The process that writes the states of one type of actors in batches.
//!
//! A write to the system's store is fenced twice. It requires the record under which its instance
//! runs, which changes before the next one starts, and it requires the revision of the state that
//! the instance knows, so that an attempt that arrives late cannot replace a later state.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;

use super::checkpoint::{CallTimeout, Checkpoint, Database};
use crate::cluster::{Fence, batch_len_max, transact_batch};
use crate::label::Label;
use crate::process::reply::{ReplySender, reply};
use crate::process::{Address, Context, DurableMailbox, ExitReason, FullPolicy};
use crate::runtime::{AnyRuntime, BoxFuture, Observer, timeout};
use crate::store::{
    self, Compare, Entry, Operation, Reserve, Revision, Store, TransactError, Transaction, Value,
};
use crate::supervision::ChildSpec;
use crate::sync::{Semaphore, first, join};
use crate::types::{ErrorCause, FencingToken};

const QUEUED_MAX: usize = 4_096;
/// The number of saves in a batch. In the system's store, they are eight concurrent transactions.
const BATCH_LEN_MAX: usize = 504;
/// The number of those for the database.
const ROWS_MAX: usize = 126;
/// The size of a batch's values at which no more are added.
const BATCH_BYTES: usize = 256 << 10;
/// The time after which the next batch no longer waits for one in the database.
const SLOW: Duration = Duration::from_secs(1);
/// The number of concurrent loads from the database, and of saves outside a batch.
const CALLS_MAX: usize = 128;

const ROOT: &str = "steadfast-actors/";

/// Returns the prefix of a type's states in the system's store.
pub(super) fn prefix(actor_type: &str) -> String {
    format!("{ROOT}{actor_type}/")
}

/// One attempt to write a key of the system's store.
pub(super) struct Put {
    pub(super) store: Store,
    pub(super) key: store::Key,
    pub(super) fence: Fence,
    pub(super) replaces: Revision,
    /// `None` deletes the key.
    pub(super) value: Option<Value>,
    /// The change of the actor's alarm, in the same transaction.
    pub(super) alarm: Option<Box<Operation>>,
    pub(super) reserve: Option<Reserve>,
}

pub(super) enum Save {
    Store(Put),
    Database(Checkpoint),
}

#[derive(Clone, strum_macros::IntoStaticStr)]
pub(super) enum Outcome {
    /// Contains the key's new revision.
    Saved(Revision),
    /// A comparison of the batch failed. Contains the key's revision and the actor's record.
    Conflict(Revision, Option<Entry>),
    /// The store is full, or the write exceeds one of its limits.
    Rejected(Label),
    /// It may still take effect.
    Failed(Label),
    /// Like `Failed`, but another member of the batch may be the cause.
    BatchFailed,
}

type Request = (Save, ReplySender<Outcome>);

pub(super) struct Saver {
    pub(super) actor_type: Label,
    pub(super) database: Option<Arc<dyn Database>>,
    call_timeout: CallTimeout,
    loads: Semaphore,
    single_saves: Semaphore,
    requests: Address<Request>,
}

impl Saver {
    /// Returns a handle, and the spec of its process.
    pub(super) fn new(
        actor_type: &'static str,
        database: Option<Arc<dyn Database>>,
    ) -> (Arc<Self>, ChildSpec) {
        // The actor of a dropped save reports it.
        let mailbox =
            Arc::new(DurableMailbox::new(QUEUED_MAX, FullPolicy::Wait).on_undelivered(drop));
        let saver = Arc::new(Self {
            actor_type: actor_type.into(),
            database,
            call_timeout: CallTimeout::default(),
            loads: Semaphore::new(CALLS_MAX),
            single_saves: Semaphore::new(CALLS_MAX),
            requests: mailbox.address(),
        });
        let own = saver.clone();
        let body = move |context| own.clone().run(context, mailbox.clone());
        (
            saver,
            ChildSpec::worker(format!("checkpoints-{actor_type}"), body),
        )
    }

    pub(super) fn store_key(&self, key: &str) -> store::Key {
        (prefix(&self.actor_type) + key).into()
    }

    pub(super) fn store_key_len(&self, key: &str) -> usize {
        ROOT.len() + self.actor_type.len() + 1 + key.len()
    }

    /// Returns the state in a row of the database, which rejects all earlier tokens from then on.
    pub(super) async fn load(
        &self,
        runtime: &AnyRuntime,
        key: &str,
        token: FencingToken,
    ) -> Result<Option<Vec<u8>>, Label> {
        let _permit = self.loads.acquire().await;
        let load = self.database()?.load(key, token);
        self.call_timeout.run(runtime, load).await
    }

    /// Makes one attempt. Each batch ahead of it ends within a timeout.
    pub(super) async fn save(&self, save: Save) -> Outcome {
        let (sender, outcome) = reply();
        // A rejected request drops its sender.
        drop(self.requests.send((save, sender)).await);
        outcome
            .await
            .unwrap_or_else(|| Outcome::Failed("the node is stopping".into()))
    }

    /// Makes one attempt outside any batch, so that one row cannot fail others.
    pub(super) async fn save_alone(
        &self,
        runtime: &AnyRuntime,
        checkpoint: Checkpoint,
    ) -> Result<(), Label> {
        let save = async {
            let _permit = self.single_saves.acquire().await;
            self.database()?.save(&[checkpoint]).await
        };
        self.call_timeout.run(runtime, Box::pin(save)).await
    }

    fn database(&self) -> Result<&dyn Database, &'static str> {
        self.database
            .as_deref()
            .ok_or("the type has no `CheckpointStore`")
    }

    async fn run(
        self: Arc<Self>,
        context: Context,
        mailbox: Arc<DurableMailbox<Request>>,
    ) -> Result<(), ExitReason> {
        let runtime = context.runtime();
        let mut requests = mailbox.lend(&context)?;
        if runtime.fault_point("actor.saves.queue") {
            // This leaves room for one request instead of `QUEUED_MAX`.
            requests.limit_bytes(1, |_| 1);
        }
        // Writes to the database that have exceeded `SLOW`. They are polled during every later
        // wait.
        let mut slow = FuturesUnordered::new();
        while let Some(request) = first(requests.receive(), drive(&mut slow)).await {
            let len_max = runtime.threshold("actor.saves", BATCH_LEN_MAX);
            let queued = std::iter::from_fn(|| requests.try_receive());
            let mut puts = Vec::new();
            let mut rows = Vec::new();
            let mut bytes = 0;
            let bytes_max = runtime.tuned("actor.saves.bytes", BATCH_BYTES, 64);
            for (save, instance) in std::iter::once(request).chain(queued).take(len_max) {
                match save {
                    // The instance has been killed.
                    _ if !instance.is_awaited() => {}
                    Save::Store(put) => {
                        bytes += put.value.as_ref().map_or(0, |value| value.len());
                        puts.push((put, instance));
                    }
                    Save::Database(row) => {
                        bytes += row.state.as_ref().map_or(0, Vec::len);
                        rows.push((row, instance));
                    }
                }
                if bytes >= bytes_max || rows.len() == ROWS_MAX {
                    break;
                }
            }
            let to_database = async {
                if rows.is_empty() {
                    return None;
                }
                let mut write: BoxFuture<'_, ()> = Box::pin(self.write_to_database(runtime, rows));
                let limit = runtime.tuned("actor.saves.slow", SLOW, SLOW / 1_000);
                let is_slow = timeout(runtime, limit, &mut write).await.is_err();
                is_slow.then_some(write)
            };
            let writes = join(write_to_store(runtime, puts), to_database);
            let ((), unfinished) = first(writes, drive(&mut slow)).await;
            slow.extend(unfinished);
        }
        Ok(())
    }

    async fn write_to_database(
        &self,
        runtime: &AnyRuntime,
        batch: Vec<(Checkpoint, ReplySender<Outcome>)>,
    ) {
        let (rows, instances): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let save = Box::pin(async { self.database()?.save(&rows).await });
        let outcome = match self.call_timeout.run(runtime, save).await {
            Ok(()) => Outcome::Saved(Revision::NONE),
            Err(problem) if rows.len() == 1 => Outcome::Failed(problem),
            Err(_) => Outcome::BatchFailed,
        };
        for instance in instances {
            drop(instance.send(outcome.clone()));
        }
    }
}

/// Polls the writes, and never returns.
async fn drive<T>(writes: &mut FuturesUnordered<BoxFuture<'_, ()>>) -> T {
    while writes.next().await.is_some() {}
    pending().await
}

async fn write_to_store(runtime: &AnyRuntime, batch: Vec<(Put, ReplySender<Outcome>)>) {
    let (puts, instances): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
    let Some(first) = puts.first() else { return };
    // Each write has two comparisons, and at most two operations.
    let len_max = (batch_len_max(&first.store) / 2).max(1);
    let outcomes = join_all(
        puts.chunks(len_max)
            .map(|batch| transact_or_split(runtime, batch)),
    )
    .await;
    for (instance, outcome) in instances.into_iter().zip(outcomes.into_iter().flatten()) {
        drop(instance.send(outcome));
    }
}

/// Writes a batch, and repeats the writes that failed only because of another member.
async fn transact_or_split(runtime: &AnyRuntime, puts: &[Put]) -> Vec<Outcome> {
    let puts = Vec::from_iter(puts);
    let mut outcomes = transact(runtime, &puts).await;
    // The others must not wait for a later batch, which may have stale members again. In a
    // drain, each actor's record changes once after its start.
    let is_blameless = |put: &Put, outcome: &Outcome| {
        matches!(outcome, Outcome::Conflict(revision, record)
            if *revision == put.replaces && put.fence.is_current(record.as_ref()))
    };
    let members = puts.iter().zip(&mut outcomes);
    let (blameless, slots): (Vec<&Put>, Vec<_>) = members
        .filter(|(put, outcome)| is_blameless(put, outcome))
        .unzip();
    if !blameless.is_empty() {
        for (slot, outcome) in slots.into_iter().zip(transact(runtime, &blameless).await) {
            *slot = outcome;
        }
        return outcomes;
    }
    // The limit may be exceeded by one member or only by their sum, so each is tried alone.
    if let [Outcome::Rejected(_), _, ..] = outcomes[..] {
        outcomes.clear();
        for put in puts.chunks(1) {
            outcomes.append(&mut transact(runtime, put).await);
        }
    }
    outcomes
}

/// Writes at least one key in one transaction.
async fn transact(runtime: &AnyRuntime, puts: &[&Put]) -> Vec<Outcome> {
    let mut transaction = Transaction::default();
    for put in puts {
        let unchanged = Compare::mod_revision(&put.key, put.replaces);
        transaction
            .compares
            .extend([unchanged, put.fence.compare()]);
        transaction.success.push(match &put.value {
            Some(value) => Operation::put(&put.key, value),
            None => Operation::delete(&put.key),
        });
        transaction.success.extend(put.alarm.as_deref().cloned());
        transaction
            .failure
            .extend([&put.key, &put.fence.key].map(Operation::read));
    }
    let store = &puts[0].store;
    // A batch may use only a reserve to which every member is entitled. `None` is the least.
    let reserve = puts.iter().map(|put| put.reserve).min().flatten();
    match transact_batch(runtime, store, reserve, transaction).await {
        Ok(done) if done.succeeded => {
            let revision =
                |put: &&Put| put.value.as_ref().map_or(Revision::NONE, |_| done.revision);
            puts.iter().map(revision).map(Outcome::Saved).collect()
        }
        Ok(done) => {
            // Each member has two readings: its key, and then its record.
            let mut entries = done.readings().map(|reading| reading.entries.first());
            let conflict = || {
                let (stored, record) = (entries.next()?, entries.next()?);
                let revision = stored.map_or(Revision::NONE, |entry| entry.mod_revision);
                Some(Outcome::Conflict(revision, record.cloned()))
            };
            std::iter::from_fn(conflict).collect()
        }
        Err(error) => {
            let problem = ErrorCause::new(&error).to_string().into();
            let is_rejected = error.is_full() || matches!(error, TransactError::Invalid(_));
            let outcome = if is_rejected {
                Outcome::Rejected(problem)
            } else {
                Outcome::Failed(problem)
            };
            vec![outcome; puts.len()]
        }
    }
}
