//! The stored state of one instance of a cluster actor.
//!
//! A stored value is a version byte followed by the state's postcard encoding. In the system's
//! store, its key is `steadfast-actors/TYPE/KEY`, and an empty value marks a deleted state.

use std::error::Error;
use std::time::Duration;

use super::definition::ActorResult;
use super::saver::{Outcome, Save, Saver};
use crate::cluster::StartArgs;
use crate::label::Label;
use crate::runtime::{AnyRuntime, BoxFuture, Clock as _, Observer as _, timeout};
use crate::store::{LeaseId, Revision, Store, Value};
use crate::types::FencingToken;

const VERSION: u8 = 1;
/// The timeout of a load, and the time for which a checkpoint is retried.
const LIMIT: Duration = Duration::from_secs(10);
/// The time for which the last save of an instance is retried.
const FINAL_LIMIT: Duration = Duration::from_secs(3_600);
const RETRY_DELAY_MAX: Duration = Duration::from_millis(200);

/// A state for a [`CheckpointStore`] to save.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Checkpoint {
    /// The actor's key.
    pub key: Label,
    /// The token of the instance.
    pub token: FencingToken,
    /// The number of this save among those of the instance, from 1.
    pub sequence: u64,
    /// The encoded state, or `None` if it is deleted.
    pub state: Option<Vec<u8>>,
}

/// A database for the states of one type of [cluster actors](super::ClusterActor).
///
/// Keep a row with a token, a sequence number and a state for each key, also after the state is
/// deleted. The two numbers keep out the writes of stale instances, and writes that arrive late.
/// Each method has 10 seconds. A save is retried after an error, and a failed load fails the actor.
pub trait CheckpointStore: Send + Sync + 'static {
    /// Returns the key's state, if it has one. In the same transaction, if `token` exceeds the row's,
    /// sets the row's token to it and its sequence number to 0, and creates the row if necessary.
    fn load(
        &self,
        key: &str,
        token: FencingToken,
    ) -> impl Future<Output = ActorResult<Option<Vec<u8>>>> + Send;

    /// Durably writes each checkpoint whose `(token, sequence)` is not less than its row's. Returns
    /// an error if any is not written. The batch need not be atomic.
    fn save(&self, checkpoints: &[Checkpoint]) -> impl Future<Output = ActorResult> + Send;
}

/// A [`CheckpointStore`] with its type erased.
pub(super) trait Database: Send + Sync {
    fn load<'a>(
        &'a self,
        key: &'a str,
        token: FencingToken,
    ) -> BoxFuture<'a, ActorResult<Option<Vec<u8>>>>;

    fn save<'a>(&'a self, checkpoints: &'a [Checkpoint]) -> BoxFuture<'a, ActorResult>;
}

impl<D: CheckpointStore> Database for D {
    fn load<'a>(
        &'a self,
        key: &'a str,
        token: FencingToken,
    ) -> BoxFuture<'a, ActorResult<Option<Vec<u8>>>> {
        Box::pin(CheckpointStore::load(self, key, token))
    }

    fn save<'a>(&'a self, checkpoints: &'a [Checkpoint]) -> BoxFuture<'a, ActorResult> {
        Box::pin(async { CheckpointStore::save(self, checkpoints).await })
    }
}

/// The importance of a save.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    /// The actor can do without it, and handles no message meanwhile.
    Optional,
    Checkpoint,
    /// The instance has stopped, so its state is lost without it.
    Final,
}

#[derive(Debug, thiserror::Error)]
enum CheckpointError {
    #[error("cannot load the actor's state")]
    Load(#[source] Box<dyn Error + Send + Sync>),
    #[error("cannot store the actor's state: {0}")]
    Save(Label),
}

/// One instance's view of its stored state.
pub(super) struct StoredState {
    store: Store,
    key: Label,
    token: FencingToken,
    lease: LeaseId,
    sequence: u64,
    /// The revision of the key in the system's store.
    revision: Revision,
    /// The value that the next instance would start with, if that is known.
    value: Option<Value>,
}

fn versioned(state: &[u8]) -> Value {
    [&[VERSION], state].concat().into()
}

impl StoredState {
    pub(super) async fn load(
        saver: &Saver,
        runtime: &AnyRuntime,
        args: &StartArgs,
    ) -> ActorResult<Self> {
        let store = args.cluster.store().ok_or("cluster actors need a store")?;
        let load = async {
            let Some(database) = &saver.database else {
                let entry = store.get(saver.store_key(&args.name)).await?;
                let revision = entry
                    .as_ref()
                    .map_or(Revision::NONE, |entry| entry.mod_revision);
                return Ok((
                    revision,
                    entry
                        .map(|entry| entry.value)
                        .filter(|value| !value.is_empty()),
                ));
            };
            let value = database.load(&args.name, args.token).await?;
            ActorResult::Ok((Revision::NONE, value.map(Value::from)))
        };
        let loaded = timeout(runtime, LIMIT, load).await;
        let loaded = loaded.unwrap_or_else(|elapsed| Err(elapsed.into()));
        let (revision, value) = loaded.map_err(CheckpointError::Load)?;
        Ok(Self {
            store: store.clone(),
            key: args.name.clone(),
            token: args.token,
            lease: args.lease,
            sequence: 0,
            revision,
            value,
        })
    }

    /// Returns the encoded state, if there is one.
    pub(super) fn state(&self) -> Option<Result<&[u8], Label>> {
        let state = self.value.as_ref()?.strip_prefix(&[VERSION]);
        Some(state.ok_or_else(|| "it has an unknown format".into()))
    }

    /// Records that a missing state is equivalent to this one, which then need not be stored.
    pub(super) fn assume(&mut self, state: &[u8]) {
        self.value = Some(versioned(state));
    }

    pub(super) fn matches(&self, state: &[u8]) -> bool {
        self.state() == Some(Ok(state))
    }

    /// Stores or deletes the state, and retries for as long as its urgency warrants.
    pub(super) async fn save(
        &mut self,
        saver: &Saver,
        runtime: &AnyRuntime,
        state: Option<Value>,
        urgency: Urgency,
    ) -> ActorResult {
        let value = state.as_deref().map(versioned);
        // An attempt that fails may still take effect.
        self.value = None;
        self.sequence += 1;
        let deadline = runtime.now()
            + match urgency {
                Urgency::Optional => RETRY_DELAY_MAX,
                Urgency::Checkpoint => LIMIT,
                Urgency::Final => FINAL_LIMIT,
            };
        let mut delay = Duration::from_millis(1);
        loop {
            let save = Save {
                store: self.store.clone(),
                key: self.key.clone(),
                token: self.token,
                lease: self.lease,
                sequence: self.sequence,
                replaces: self.revision,
                value: value.clone(),
                is_final: urgency == Urgency::Final,
            };
            let outcome = saver.save(save).await;
            let is_conflict = matches!(outcome, Outcome::Conflict(_));
            runtime.sometimes("steadfast.actor.save_conflicts", is_conflict);
            let problem = match outcome {
                Outcome::Saved(revision) => {
                    self.revision = revision;
                    self.value = value;
                    return Ok(());
                }
                // While this instance runs and its lease exists, no later instance does. The key
                // has thus been written by an earlier attempt or instance, if at all.
                Outcome::Conflict(revision) => {
                    self.revision = revision;
                    "the key has changed, or this node has lost its lease".into()
                }
                Outcome::Full(problem) if urgency != Urgency::Final => {
                    return Err(CheckpointError::Save(problem).into());
                }
                Outcome::Full(problem) | Outcome::Failed(problem) => problem,
            };
            if runtime.now() >= deadline {
                return Err(CheckpointError::Save(problem).into());
            }
            runtime.sleep(delay).await;
            delay = (delay * 2).min(RETRY_DELAY_MAX);
        }
    }
}
