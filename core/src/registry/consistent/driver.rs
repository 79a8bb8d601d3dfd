//! The driver: renews the session, consumes the watch and sends the writer's transactions. All
//! waiting in this backend happens here.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;

use super::shared::Shared;
use super::state::{Link, Role, State, Stepped};
use super::writer::{Input, Room};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, ExitReason, impl_into_exit_reason};
use crate::registry::backend::Host as _;
use crate::runtime::{Clock, timeout};
use crate::store::{
    EngineKind, KeepAlive, LeaseEnd, LeaseError, Read, Store, TransactError, Transaction, Watch,
    WatchError,
};
use crate::sync::{Either, either, first};

/// Startup timeout of the driver.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for each of the last deletions and the revocation of the leases.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The number of keys that fill a lease, and the maximum number of a session's leases on etcd.
/// Beyond their product, the leases grow evenly.
const LEASE_KEYS: usize = 200;
const LEASES_MAX: usize = 64;

/// The end of a session, and the number of names lost with it if the writer has detected it.
type Ended = (LeaseEnd, Option<usize>);

struct Driver<'a> {
    context: &'a Context,
    shared: &'a Shared,
    store: Store,
}

/// Runs the driver process.
pub(super) async fn run(context: Context, shared: Arc<Shared>, store: Store) -> ExitReason {
    let driver = Driver {
        context: &context,
        shared: &shared,
        store: store.within(shared.config.answer_limit),
    };
    let retired = shared.until(|state| state.role == Role::Retired);
    let stopped = either(context.exit_requested(), retired);
    let Either::Left(stopped) = either(stopped, Box::pin(driver.serve())).await;
    driver.close().await;
    match stopped {
        Either::Left(reason) => reason,
        Either::Right(()) => {
            // The current or the next backend switch stops this driver.
            context.ready();
            context.exit_requested().await
        }
    }
}

impl Driver<'_> {
    /// Serves requests, opening a new session whenever one ends.
    async fn serve(&self) -> Infallible {
        loop {
            let renewal = Box::pin(self.renew(self.session().await));
            let (end, lost) = first(renewal, first(Box::pin(self.watch()), self.write())).await;
            // A restarted driver must not resume the leases of a session that has ended.
            self.shared.leases.lock().clear();
            let entries = self.step(Input::Closed).ended.or(lost).unwrap_or(0);
            if self.shared.host.is_open() {
                let registry = self.shared.host.registry().clone();
                self.report(ConsistencyError::SessionLost {
                    registry,
                    entries,
                    end,
                });
            }
        }
    }

    fn step(&self, input: Input) -> Stepped {
        self.context
            .runtime()
            .mark("the registry's writer takes", &input);
        self.shared.update(|state| state.step(input))
    }

    /// Resumes the session of a crashed predecessor, or opens a new one.
    async fn session(&self) -> Vec<KeepAlive> {
        let clock = || self.context.runtime().clone();
        let before = std::mem::take(&mut *self.shared.leases.lock());
        let resumed = before.iter().map(|lease| self.open(lease.resume(clock())));
        let mut keep_alives = Vec::from_iter(resumed);
        while keep_alives.is_empty() {
            match self.add_lease().await {
                Ok(keep_alive) => keep_alives.push(keep_alive),
                Err(error) => {
                    self.wait_for_store(format!("no session could be opened ({error})"))
                        .await;
                }
            }
        }
        keep_alives
    }

    async fn add_lease(&self) -> Result<KeepAlive, LeaseError> {
        let clock = self.context.runtime().clone();
        // As for a lock, the delay covers a clock that is up to 9% slower than the store's.
        let ttl = self.shared.config.ttl;
        let keep_alive = KeepAlive::grant_beyond(&self.store, clock, ttl, ttl / 10).await?;
        Ok(self.open(keep_alive))
    }

    /// Makes a lease known to the writer, and to a restarted driver.
    fn open(&self, keep_alive: KeepAlive) -> KeepAlive {
        let lease = keep_alive.handle().lease();
        self.shared.leases.lock().push(keep_alive.handle());
        self.shared
            .update(|state| state.step(Input::Opened(lease, state.layout.session(lease))));
        keep_alive
    }

    /// Renews the session's leases until one of them ends.
    async fn renew(&self, keep_alives: Vec<KeepAlive>) -> Ended {
        let mut renewals = FuturesUnordered::from_iter(keep_alives.into_iter().map(KeepAlive::run));
        loop {
            match either(renewals.select_next_some(), self.further_lease()).await {
                Either::Left(end) => return (end, None),
                Either::Right(keep_alive) => renewals.push(keep_alive.run()),
            }
        }
    }

    /// Adds a lease to a session on etcd, once all of its leases are half filled, so that the
    /// writer has it in time.
    async fn further_lease(&self) -> KeepAlive {
        if self.store.engine_kind() != EngineKind::Etcd {
            return std::future::pending().await;
        }
        let leases_max = LEASES_MAX.min(self.store.limits().transaction_len_max / 2);
        let is_needed = |State { writer, .. }: &State| {
            (1..leases_max).contains(&writer.lease_count())
                && writer.has_filled_leases(LEASE_KEYS / 2)
        };
        loop {
            self.shared.until(is_needed).await;
            // The writer continues with the filled leases, and reports the store's errors.
            if let Ok(keep_alive) = self.add_lease().await {
                return keep_alive;
            }
            self.context.runtime().sleep(self.shared.config.retry).await;
        }
    }

    /// Closes the session, which releases all names of this node.
    async fn close(&self) {
        // Other nodes receive the cause of a removal only with its deletion.
        let flushed = self
            .shared
            .until(|state| state.role == Role::Retired || !state.writer.is_behind());
        // Discarded: the end of the lease deletes the rest.
        let _flushed = timeout(
            self.context.runtime(),
            CLOSE_TIMEOUT,
            either(flushed, self.write()),
        )
        .await;
        // The names are hidden before the revocation, which lets other nodes acquire them.
        self.shared.update(|state| {
            state.link = Link::Stopped;
            state.step(Input::Closed);
            state.reject_all();
            // The caller that stops the registry decides what happens to the holders.
            state.view.out.exits.clear();
        });
        let handles = std::mem::take(&mut *self.shared.leases.lock());
        let store = self.store.within(CLOSE_TIMEOUT);
        // If revocation fails, the lease expires on its own.
        drop(join_all(handles.iter().map(|handle| store.revoke(handle.lease()))).await);
    }

    /// Watches all keys of the registry, and reloads them whenever the watch ends or stalls.
    async fn watch(&self) -> Ended {
        loop {
            match self.load_and_watch().await {
                Ok(Some(lost)) => return (LeaseEnd::Gone, Some(lost)),
                Ok(None) => {}
                Err(why) => self.wait_for_store(why).await,
            }
        }
    }

    /// Returns the number of lost names if the session has ended.
    async fn load_and_watch(&self) -> Result<Option<usize>, String> {
        let range = self.shared.lock().layout.all();
        let page_len = self.store.limits().read_len_max;
        let loaded = self.store.read_all(&range, page_len).await;
        let (entries, revision) = loaded.map_err(|error| error.to_string())?;
        if let Some(lost) = self.step(Input::Loaded(entries, revision)).ended {
            return Ok(Some(lost));
        }
        let followed = async {
            // The watch starts right after the read, so that no change in between is missed.
            let watch = self.store.watch_from(range, revision.next()).await?;
            self.shared.update(|state| {
                if state.link != Link::Lagging {
                    state.link = Link::Up;
                }
            });
            self.context.ready();
            self.follow(watch).await
        };
        match followed.await {
            // This is routine for a quiet range, and the store is available.
            Err(WatchError::Compacted { .. }) => Ok(None),
            result => result.map_err(|error| error.to_string()),
        }
    }

    async fn follow(&self, mut watch: Watch) -> Result<Option<usize>, WatchError> {
        loop {
            let Either::Left(changes) = either(watch.next(), self.stalled()).await else {
                self.shared.lock().link = Link::Lagging;
                return Ok(None);
            };
            let changes = changes?;
            let stepped = self.shared.update(|state| {
                state.link = Link::Up;
                state.step(Input::Watched(changes))
            });
            if stepped.ended.is_some() {
                return Ok(stepped.ended);
            }
        }
    }

    /// Returns if the sessions' records have a change that the watch does not deliver. The leader
    /// serves reads even if this node's replica has stalled.
    async fn stalled(&self) {
        let (runtime, config) = (self.context.runtime(), &self.shared.config);
        loop {
            runtime.sleep(config.ttl).await;
            let range = self.shared.lock().layout.sessions();
            // An outage ends the session, which is reported.
            let Ok(reading) = self.store.read(Read::new(range.clone())).await else {
                continue;
            };
            let mut state = self.shared.lock();
            let mirror = &state.writer.mirror;
            let mut revisions = reading.entries.iter().map(|entry| entry.mod_revision);
            if reading.count != mirror.keys_in(&range).count()
                || revisions.any(|revision| revision > mirror.watched)
            {
                break;
            }
            state.link = Link::Up;
        }
        runtime.sleep(config.answer_limit).await;
    }

    /// Sends transactions. Gives the session up if names that no process holds may have been in the
    /// store for a TTL without any progress, so that the lease removes them. A full store
    /// does not count: it accepts deletions, and would grant no new session.
    async fn write(&self) -> Ended {
        let (runtime, config) = (self.context.runtime(), &self.shared.config);
        let mut stalled_since = None;
        loop {
            let next = |state: &mut State| {
                stalled_since.take_if(|_| !state.writer.is_behind());
                self.next_transaction(state)
            };
            let transaction = self.shared.wait_for(next).await;
            let since = *stalled_since.get_or_insert(runtime.now());
            let response = self.store.transact(transaction).await;
            if let Ok(done) = &response {
                // Only the watch has the cause of another node's removal.
                let watched = self
                    .shared
                    .until(|state| !state.writer.overtakes_watch(done));
                timeout(runtime, config.retry, watched).await.unwrap_or(());
            }
            let has_failed = response.is_err();
            let is_full = response.as_ref().is_err_and(TransactError::is_full);
            let stepped = self.step(Input::Response(response));
            if stepped.ended.is_some() {
                return (LeaseEnd::Gone, stepped.ended);
            } else if stepped.has_progressed {
                stalled_since = None;
            } else if has_failed {
                if is_full {
                    stalled_since = None;
                } else if self.shared.lock().writer.is_behind()
                    && runtime.now().since(since) >= config.ttl
                {
                    return (LeaseEnd::Orphaned, None);
                }
                runtime.sleep(config.retry).await;
            }
        }
    }

    fn next_transaction(&self, state: &mut State) -> Option<Transaction> {
        let limits = self.store.limits();
        if state.link != Link::Stopped {
            state.advance(limits);
        }
        // A transaction may write the record of each lease.
        let writes = limits
            .transaction_len_max
            .saturating_sub(state.writer.lease_count());
        let runtime = self.context.runtime();
        let room = Room {
            // The two writes of a registry-wide value must share a transaction.
            writes: runtime.tuned("registry.writes", writes, 2).max(2),
            bytes: limits.transaction_bytes_max / 2,
            lease_keys: LEASE_KEYS,
        };
        state.step(Input::Send(room)).transaction
    }

    /// Reports that the store is unavailable, once per outage, and waits before a retry.
    async fn wait_for_store(&self, why: String) {
        let why = Label::from(why);
        let before = self.shared.update(|state| {
            state.reject_queued(&why);
            std::mem::replace(&mut state.link, Link::Down(why.clone()))
        });
        if !matches!(before, Link::Down(_)) {
            let registry = self.shared.host.registry().clone();
            self.report(ConsistencyError::StoreSilent { registry, why });
        }
        self.context.runtime().sleep(self.shared.config.retry).await;
    }

    fn report(&self, error: ConsistencyError) {
        self.context.node().failure(error).report(Severity::Warning);
    }
}

impl Drop for Driver<'_> {
    fn drop(&mut self) {
        let mut state = self.shared.lock();
        // The next driver must not report the same outage again.
        if !matches!(state.link, Link::Down(_)) {
            state.link = Link::Stopped;
        }
    }
}

/// A store problem reported to the operator. The registry keeps running.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConsistencyError {
    /// The store is unavailable. Changes are rejected, reads return the last known state,
    /// and the driver retries. Reported once per outage.
    #[error("the store of registry {registry} is unavailable: {why}")]
    StoreSilent {
        /// The registry.
        registry: Label,
        /// The error from the store or its handle.
        why: Label,
    },
    /// This node's store session ended, and its processes lost their names. A new session
    /// is opened, but the names are not re-registered.
    #[error("the session of {registry} has ended ({end:?}); {entries} names were lost")]
    SessionLost {
        /// The registry.
        registry: Label,
        /// Number of lost names.
        entries: usize,
        /// The reason the session ended.
        end: LeaseEnd,
    },
}

impl_into_exit_reason!(ConsistencyError);
