//! The process that writes the states of one type of actors in batches.
//!
//! A write to the system's store is fenced twice. It requires the key of the instance's host, which
//! exists until another node may start the actor, and it requires the revision that the instance
//! knows, so that an attempt that arrives late cannot replace a later state.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use super::checkpoint::{Checkpoint, Database};
use crate::cluster::{batch_len_max, host_key, truncated};
use crate::collections::SortedMap;
use crate::label::Label;
use crate::process::reply::{ReplySender, reply};
use crate::process::{Address, Context, DurableMailbox, ExitReason, FullPolicy};
use crate::runtime::{Clock as _, Timestamp, panic_text, timeout};
use crate::store::{
    self, Compare, LeaseId, Operation, Revision, Store, TransactError, Transaction, Unknown, Value,
};
use crate::supervision::ChildSpec;
use crate::types::{ErrorCause, FencingToken};

const QUEUED_MAX: usize = 4_096;
/// The size of a batch's values at which no more are added.
const BATCH_BYTES: usize = 256 << 10;
/// The time after which a write that has failed is assumed never to arrive.
const LATE_MAX: Duration = Duration::from_secs(3_600);
const DATABASE_LIMIT: Duration = Duration::from_secs(10);

/// One attempt to store a state.
pub(super) struct Save {
    pub(super) store: Store,
    pub(super) key: Label,
    pub(super) token: FencingToken,
    pub(super) lease: LeaseId,
    pub(super) sequence: u64,
    pub(super) replaces: Revision,
    /// `None` deletes the state.
    pub(super) value: Option<Value>,
    /// Whether it may use the store's reserve.
    pub(super) is_final: bool,
}

#[derive(Clone)]
pub(super) enum Outcome {
    /// Contains the key's new revision.
    Saved(Revision),
    /// A comparison of the batch failed. Contains the key's current revision.
    Conflict(Revision),
    Full(Label),
    /// It may still take effect.
    Failed(Label),
}

/// The keys whose creation has failed and may still take effect, with the time of the attempt.
type IndeterminateKeys = SortedMap<Label, Timestamp>;

type Request = (Save, ReplySender<Outcome>);

#[derive(Clone)]
pub(super) struct Saver {
    actor_type: &'static str,
    pub(super) database: Option<Arc<dyn Database>>,
    requests: Address<Request>,
}

impl Saver {
    /// Returns a handle, and the spec of its process.
    pub(super) fn new(
        actor_type: &'static str,
        database: Option<Arc<dyn Database>>,
    ) -> (Self, ChildSpec) {
        let mailbox = Arc::new(DurableMailbox::new(QUEUED_MAX, FullPolicy::Wait));
        let saver = Self {
            actor_type,
            database,
            requests: mailbox.address(),
        };
        let own = saver.clone();
        let body = move |context| own.clone().run(context, mailbox.clone());
        (
            saver,
            ChildSpec::worker(format!("checkpoints-{actor_type}"), body),
        )
    }

    pub(super) fn store_key(&self, key: &str) -> store::Key {
        format!("steadfast-actors/{}/{key}", self.actor_type).into()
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

    async fn run(
        self,
        context: Context,
        mailbox: Arc<DurableMailbox<Request>>,
    ) -> Result<(), ExitReason> {
        let mut requests = mailbox.lend(&context)?;
        let mut indeterminate = IndeterminateKeys::new();
        while let Some(first) = requests.receive().await {
            let len_max = batch_len_max(&first.0.store);
            let len_max = context.runtime().threshold("actor.saves", len_max);
            let mut batch = Vec::new();
            let mut bytes = 0;
            let mut next = Some(first);
            while let Some(request) = next.take() {
                bytes += request.0.value.as_ref().map_or(0, |value| value.len());
                batch.push(request);
                if batch.len() < len_max && bytes < BATCH_BYTES {
                    next = requests.try_receive();
                }
            }
            // This leaves only instances of the current lease, and one request for each key.
            batch.retain(|(_, instance)| instance.is_awaited());
            let (last, others) = batch.into_iter().partition(|(save, _)| save.is_final);
            for batch in [last, others] {
                self.write(&context, batch, &mut indeterminate).await;
            }
        }
        Ok(())
    }

    async fn write(
        &self,
        context: &Context,
        batch: Vec<Request>,
        indeterminate: &mut IndeterminateKeys,
    ) {
        if batch.is_empty() {
            return;
        }
        let (mut saves, instances): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let outcomes = match &self.database {
            Some(database) => {
                vec![write_to_database(context, &**database, &saves).await; saves.len()]
            }
            None => {
                self.write_to_store(context, &mut saves, indeterminate)
                    .await
            }
        };
        for (instance, outcome) in instances.into_iter().zip(outcomes) {
            // The instance may have been killed.
            drop(instance.send(outcome));
        }
    }

    async fn write_to_store(
        &self,
        context: &Context,
        saves: &mut [Save],
        indeterminate: &mut IndeterminateKeys,
    ) -> Vec<Outcome> {
        for save in saves.iter_mut() {
            if indeterminate.contains_key(&save.key) {
                // If the key were deleted, a late creation of it would succeed.
                save.value.get_or_insert_with(|| Vec::new().into());
            }
        }
        let mut outcomes = self.transact(saves).await;
        if let [Outcome::Full(_), _, ..] = outcomes[..] {
            // Those that need no space must succeed.
            outcomes.clear();
            for save in saves.chunks(1) {
                outcomes.append(&mut self.transact(save).await);
            }
        }
        let now = context.runtime().now();
        if let Some(Outcome::Failed(_)) = outcomes.first() {
            indeterminate.retain(|_, failed_at| now.since(*failed_at) < LATE_MAX);
        }
        for (save, outcome) in saves.iter().zip(&outcomes) {
            if save.replaces == Revision::NONE && matches!(outcome, Outcome::Failed(_)) {
                indeterminate.insert(save.key.clone(), now);
            }
        }
        outcomes
    }

    /// Writes the states in one transaction.
    async fn transact(&self, saves: &[Save]) -> Vec<Outcome> {
        let Some(first) = saves.first() else {
            return Vec::new();
        };
        let mut transaction = Transaction::when([Compare::exists(host_key(first.lease))]);
        for save in saves {
            let key = self.store_key(&save.key);
            transaction
                .compares
                .push(Compare::mod_revision(&key, save.replaces));
            transaction.success.push(match &save.value {
                Some(value) => Operation::put(&key, value),
                None => Operation::delete(&key),
            });
            transaction.failure.push(Operation::read(key));
        }
        let done = if first.is_final {
            first
                .store
                .transact_with_reserve(store::Reserve::States, transaction)
                .await
        } else {
            first.store.transact(transaction).await
        };
        match done {
            Ok(done) if done.succeeded => {
                let revision = |save: &Save| {
                    save.value
                        .as_ref()
                        .map_or(Revision::NONE, |_| done.revision)
                };
                saves.iter().map(revision).map(Outcome::Saved).collect()
            }
            Ok(done) => {
                let entries = done.readings().map(|reading| reading.entries.first());
                let revisions =
                    entries.map(|entry| entry.map_or(Revision::NONE, |entry| entry.mod_revision));
                revisions.map(Outcome::Conflict).collect()
            }
            Err(error) => {
                let problem = ErrorCause::new(&error).to_string().into();
                let is_full = matches!(
                    error,
                    TransactError::Full { .. } | TransactError::Unknown(Unknown::Full { .. })
                );
                let outcome = if is_full {
                    Outcome::Full(problem)
                } else {
                    Outcome::Failed(problem)
                };
                vec![outcome; saves.len()]
            }
        }
    }
}

async fn write_to_database(context: &Context, database: &dyn Database, saves: &[Save]) -> Outcome {
    let checkpoints = saves.iter().map(|save| Checkpoint {
        key: save.key.clone(),
        token: save.token,
        sequence: save.sequence,
        state: save.value.as_deref().map(<[u8]>::to_vec),
    });
    let checkpoints = Vec::from_iter(checkpoints);
    let mut write = database.save(&checkpoints);
    // A panic must fail the saves, and not use up the restarts of a system component.
    let write = poll_fn(|task| {
        let polled = catch_unwind(AssertUnwindSafe(|| write.as_mut().poll(task)));
        polled.unwrap_or_else(|panic| {
            Poll::Ready(Err(format!("panic: {}", panic_text(&*panic)).into()))
        })
    });
    match timeout(context.runtime(), DATABASE_LIMIT, write).await {
        Ok(Ok(())) => Outcome::Saved(Revision::NONE),
        Ok(Err(error)) => Outcome::Failed(truncated(&ErrorCause::new(&*error).to_string())),
        Err(elapsed) => Outcome::Failed(elapsed.to_string().into()),
    }
}
