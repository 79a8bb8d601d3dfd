//! A database of the user's own for the states of cluster actors.

use std::future::poll_fn;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::task::Poll;
use std::time::Duration;

use super::error::ActorResult;
use crate::cluster::ChildError;
use crate::cluster::truncated;
use crate::label::Label;
use crate::runtime::{AnyRuntime, BoxFuture, Clock as _, Timestamp, panic_text, timeout};
use crate::sync::Mutex;
use crate::types::{ErrorCause, FencingToken};

/// The timeout of a load or save, and the time for which a checkpoint is retried.
pub(super) const LIMIT: Duration = Duration::from_secs(10);

/// A state for a [`CheckpointStore`] to save.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Checkpoint {
    /// The actor's key.
    pub key: Label,
    /// The token of the instance.
    pub token: FencingToken,
    /// A number that increases with each attempt of the instance to save. A conversion repeats the
    /// row's number, which can be 0.
    pub sequence: u64,
    /// The encoded state, or `None` if it is deleted.
    pub state: Option<Vec<u8>>,
}

impl Checkpoint {
    /// Creates a row for [`CheckpointStore::list`].
    pub fn new(
        key: impl Into<Label>,
        token: FencingToken,
        sequence: u64,
        state: Option<Vec<u8>>,
    ) -> Self {
        Self {
            key: key.into(),
            token,
            sequence,
            state,
        }
    }
}

/// A database for the states of one type of [cluster actors](super::ClusterActor).
///
/// Keep a row with a token, a sequence number and a state for each key, also after the state is
/// deleted. The two numbers keep out the writes of stale instances, and writes that arrive late.
/// Calls may be concurrent. Each has 10 seconds. A load or save has longer while earlier ones keep
/// succeeding, so that it can wait for their connection. After a failed save, each of its
/// checkpoints is retried on its own. A failed load fails the actor.
///
/// # Writing an implementation
///
/// - Each method must commit before it returns.
/// - Run each statement on its own. If a node vanishes inside a transaction, its row locks block
///   the actors' next instances, unless the database has a limit such as PostgreSQL's
///   `idle_in_transaction_session_timeout`.
/// - Size the pool for your database. For each type, a node runs up to 128 loads and about as many
///   saves at a time. Use at least two connections: a call that waits for a locked row keeps its
///   connection until it times out, and the calls that are queued behind it time out too.
/// - A slow database prolongs a stop, which continues for as long as saves keep succeeding.
/// - A key can contain a NUL character, which PostgreSQL's `TEXT` columns reject.
/// - A conversion calls `load` for each outdated row of an inactive actor, so that no delayed write
///   restores its layout.
///
/// # Examples
///
/// This one keeps its rows in memory. The manual page `docs/actor-states.md` links to one for
/// PostgreSQL.
///
/// ```
/// use std::collections::BTreeMap;
/// use std::sync::Mutex;
///
/// use steadfast::actor::{ActorResult, Checkpoint, CheckpointStore};
/// use steadfast::coordination::FencingToken;
/// use steadfast::store::Revision;
///
/// #[derive(Default)]
/// struct Table(Mutex<BTreeMap<String, Checkpoint>>);
///
/// impl CheckpointStore for Table {
///     async fn load(&self, key: &str, token: FencingToken) -> ActorResult<Option<Vec<u8>>> {
///         let mut rows = self.0.lock().unwrap();
///         let row = rows.entry(key.into()).or_insert(Checkpoint::new(key, token, 0, None));
///         if token < row.token {
///             return Err("the instance is stale".into());
///         } else if token > row.token {
///             row.token = token;
///             row.sequence = 0;
///         }
///         Ok(row.state.clone())
///     }
///
///     async fn save(&self, checkpoints: &[Checkpoint]) -> ActorResult {
///         let mut rows = self.0.lock().unwrap();
///         for new in checkpoints {
///             let row = rows.get_mut(&*new.key).ok_or("the key was never loaded")?;
///             if (new.token, new.sequence) < (row.token, row.sequence) {
///                 return Err("the checkpoint is stale".into());
///             }
///             *row = new.clone();
///         }
///         Ok(())
///     }
/// }
///
/// #[tokio::main]
/// async fn main() -> ActorResult {
///     let table = Table::default();
///     let first = FencingToken(Revision(1));
///     table.load("alice", first).await?;
///     table.save(&[Checkpoint::new("alice", first, 1, Some(vec![7]))]).await?;
///
///     // Once the next instance has loaded the state, the first can no longer change it.
///     assert_eq!(table.load("alice", FencingToken(Revision(2))).await?, Some(vec![7]));
///     assert!(table.save(&[Checkpoint::new("alice", first, 2, None)]).await.is_err());
///     Ok(())
/// }
/// ```
pub trait CheckpointStore: Send + Sync + 'static {
    /// Returns the key's state, if it has one. In the same transaction, if `token` exceeds the row's,
    /// sets the row's token to it and its sequence number to 0, and creates the row if necessary.
    /// Returns an error if `token` is less than the row's.
    fn load(
        &self,
        key: &str,
        token: FencingToken,
    ) -> impl Future<Output = ActorResult<Option<Vec<u8>>>> + Send;

    /// Durably writes each checkpoint whose `(token, sequence)` is not less than its row's. Returns
    /// an error if any is not written. The batch need not be atomic.
    fn save(&self, checkpoints: &[Checkpoint]) -> impl Future<Output = ActorResult> + Send;

    /// Returns up to `limit` rows whose keys follow `after`, ordered by key, without changing them.
    /// `after` is empty at first. Running actors do not need it. It is used by
    /// [`check_states`](crate::cluster::Cluster::check_states),
    /// [`convert_states`](crate::cluster::Cluster::convert_states), and the commands `actor list`
    /// and `actor show` of `steadfastctl`.
    fn list(
        &self,
        _after: &str,
        _limit: usize,
    ) -> impl Future<Output = ActorResult<Vec<Checkpoint>>> + Send {
        async { Err(ChildError::ListUnsupported.into()) }
    }
}

/// A [`CheckpointStore`] with its type erased.
pub(super) trait Database: Send + Sync {
    fn load<'a>(
        &'a self,
        key: &'a str,
        token: FencingToken,
    ) -> BoxFuture<'a, ActorResult<Option<Vec<u8>>>>;

    fn save<'a>(&'a self, checkpoints: &'a [Checkpoint]) -> BoxFuture<'a, ActorResult>;

    fn list<'a>(
        &'a self,
        after: &'a str,
        limit: usize,
    ) -> BoxFuture<'a, ActorResult<Vec<Checkpoint>>>;
}

impl<D: CheckpointStore> Database for D {
    fn load<'a>(
        &'a self,
        key: &'a str,
        token: FencingToken,
    ) -> BoxFuture<'a, ActorResult<Option<Vec<u8>>>> {
        Box::pin(async move { CheckpointStore::load(self, key, token).await })
    }

    fn save<'a>(&'a self, checkpoints: &'a [Checkpoint]) -> BoxFuture<'a, ActorResult> {
        Box::pin(async { CheckpointStore::save(self, checkpoints).await })
    }

    fn list<'a>(
        &'a self,
        after: &'a str,
        limit: usize,
    ) -> BoxFuture<'a, ActorResult<Vec<Checkpoint>>> {
        Box::pin(async move { CheckpointStore::list(self, after, limit).await })
    }
}

/// The timeout of the concurrent calls of one database.
///
/// A call may wait for a connection that earlier calls are using. If that wait counted, a busy
/// database would fail whole batches, and their retries would only lengthen its queue. A call's time
/// therefore starts again if the last call to succeed was an earlier one. Only finitely many are.
#[derive(Default)]
pub(super) struct CallTimeout {
    /// The start and the end of the last successful call.
    last_success: Mutex<Option<Range<Timestamp>>>,
}

impl CallTimeout {
    /// Runs a call. A panic becomes an error, so that it does not use up the restarts of a system
    /// component.
    pub(super) async fn run<T>(
        &self,
        runtime: &AnyRuntime,
        mut call: BoxFuture<'_, ActorResult<T>>,
    ) -> Result<T, Label> {
        let mut call = poll_fn(|task| {
            let polled = catch_unwind(AssertUnwindSafe(|| call.as_mut().poll(task)));
            polled.unwrap_or_else(|panic| {
                Poll::Ready(Err(format!("panic: {}", panic_text(&*panic)).into()))
            })
        });
        let limit = runtime.time_limit("steadfast.limit.database", LIMIT);
        let started_at = runtime.now();
        let result = match timeout(runtime, limit, &mut call).await {
            Ok(result) => result,
            Err(elapsed) => loop {
                let Some(extension) = self.extension(started_at, limit, runtime.now()) else {
                    break Err(elapsed.into());
                };
                if let Ok(result) = timeout(runtime, extension, &mut call).await {
                    break result;
                }
            },
        };
        if result.is_ok() {
            *self.last_success.lock() = Some(started_at..runtime.now());
        }
        result.map_err(|error| truncated(&ErrorCause::new(&*error).to_string()))
    }

    /// Returns the time that a call has left because an earlier one has succeeded.
    fn extension(
        &self,
        started_at: Timestamp,
        limit: Duration,
        now: Timestamp,
    ) -> Option<Duration> {
        let last = self.last_success.lock().clone()?;
        let deadline = last.end + limit;
        (last.start <= started_at && now < deadline).then(|| deadline.since(now))
    }
}
