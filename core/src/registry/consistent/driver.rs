//! The driver: maintains the store session, consumes the watch and executes changes. All
//! waiting in this backend happens here.
//!
//! It is the node's only writer, and builds the view from the watch. A caller's next read
//! reflects the result of its previous request. Callers do not write to the store themselves,
//! because nothing would then complete a cancelled request.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use super::encoding::encoded;
use super::job::{Job, Pending};
use super::plan::{TransactResult, guarded};
use super::shared::Shared;
use super::view::Role;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, ExitReason, impl_into_exit_reason};
use crate::runtime::{AnyRuntime, Clock};
use crate::store::{
    self, Compare, KeepAlive, KeyRange, LeaseEnd, Operation, Read, Revision, Store, Transaction,
    Watch,
};
use crate::sync::{Either, either};

/// Startup timeout of the driver.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for closing the session.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of deletions per transaction.
const DELETE_BATCH: usize = 64;

/// The next request to the store.
enum Work {
    /// Keys to delete, each with its creation revision.
    Delete(Vec<(store::Key, Revision)>),
    /// A registry-wide value of the previous backend, to be written if absent.
    Inherit(Label, Transaction),
    /// A change requested by a caller.
    Change(Transaction, Pending),
}

struct Driver<'a> {
    context: &'a Context,
    shared: &'a Shared,
    store: Store,
}

/// Runs the driver process.
pub(super) async fn run(context: Context, shared: Arc<Shared>, store: Store) -> ExitReason {
    let store = store.within(shared.config.answer_limit);
    let driver = Driver {
        context: &context,
        shared: &shared,
        store: store.clone(),
    };
    let reason = {
        let retired = shared.until(|view| view.role == Role::Retired);
        let exit_requested = context.exit_requested();
        match either(either(exit_requested, retired), Box::pin(driver.serve())).await {
            Either::Left(Either::Left(reason)) => Some(reason),
            Either::Left(Either::Right(())) => None,
            Either::Right(never) => match never {},
        }
    };
    driver.close().await;
    match reason {
        Some(reason) => reason,
        None => {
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
            let keep_alive = self.session().await;
            let work = either(self.watch_store(), self.execute_work());
            let end = match either(keep_alive.run(), work).await {
                Either::Left(end) => end,
                Either::Right(Either::Left(never) | Either::Right(never)) => match never {},
            };
            let (lost, jobs) = self.shared.step(|view| {
                let entries = view.own_count();
                let lost = (view.role == Role::Active).then_some(entries);
                // Changes queued under an expired session cannot succeed.
                let jobs = std::mem::take(&mut view.queue);
                ((lost, jobs), view.session_lost())
            });
            // The destructor of a job's handle may use the registry. Its caller must also have
            // received its exit signal before the request fails.
            drop(jobs);
            if let Some(entries) = lost {
                let registry = self.shared.host.registry().clone();
                let error = ConsistencyError::SessionLost {
                    registry,
                    entries,
                    end,
                };
                self.report(error);
            }
        }
    }

    /// Resumes the session of a crashed predecessor, or opens a new one.
    async fn session(&self) -> KeepAlive<AnyRuntime> {
        let clock = || self.context.runtime().clone();
        let before = self.shared.lock().lease_handle.clone();
        let keep_alive = match before {
            Some(before) => before.resume(clock()),
            None => loop {
                let ttl = self.shared.config.ttl;
                match KeepAlive::grant(&self.store, clock(), ttl).await {
                    Ok(keep_alive) => break keep_alive,
                    Err(error) => self.report_outage(error.to_string()),
                }
                self.wait_to_retry().await;
            },
        };
        let handle = keep_alive.handle();
        self.shared.update(|view| {
            view.session = Some(handle.lease());
            view.lease_handle = Some(handle);
        });
        keep_alive
    }

    /// Closes the session, which releases all names of this node.
    async fn close(&self) {
        let (session, jobs) = self.shared.step(|view| {
            view.driven = false;
            let jobs = std::mem::take(&mut view.queue);
            let session = view.session;
            let mut effects = view.session_lost();
            // This is a requested shutdown: the caller that stops the registry decides what
            // happens to the holders.
            effects.exits.clear();
            ((session, jobs), effects)
        });
        drop(jobs);
        if let Some(lease) = session {
            // If revocation fails, the lease expires on its own.
            drop(self.store.within(CLOSE_TIMEOUT).revoke(lease).await);
        }
    }

    /// Watches all keys of the registry, and resynchronizes whenever the watch ends.
    async fn watch_store(&self) -> Infallible {
        'resynchronize: loop {
            let why = match self.read_all().await {
                Ok(mut watch) => {
                    self.context.ready();
                    loop {
                        match watch.next().await {
                            Ok(changes) => self.apply(&changes),
                            // This is routine for a quiet range, and the store is available.
                            Err(store::WatchError::Compacted { .. }) => continue 'resynchronize,
                            Err(error) => break error.to_string(),
                        }
                    }
                }
                Err(why) => why,
            };
            self.report_outage(why);
            self.wait_to_retry().await;
        }
    }

    fn apply(&self, changes: &store::Changes) {
        let admits = |process| self.shared.host.admits(process);
        self.shared.step(|view| ((), view.apply(changes, &admits)));
    }

    /// Reads all keys at one revision and starts a watch from there.
    async fn read_all(&self) -> Result<Watch, String> {
        let range = self.shared.lock().layout.all();
        let page = self.store.limits().read_len_max;
        let read = Read::new(range.clone()).limit(page);
        let mut reading = self.store.read(read).await.map_err(|e| e.to_string())?;
        let revision = reading.revision;
        let mut all = BTreeMap::new();
        loop {
            let more = reading.more;
            let found = reading.entries.into_iter();
            let found = found.filter(|entry| range.contains(&entry.key));
            let before = all.len();
            all.extend(found.map(|entry| (entry.key.clone(), entry)));
            let last = all.last_key_value().map(|(key, _)| key.to_vec());
            let (true, Some(mut next)) = (more && all.len() > before, last) else {
                break;
            };
            next.push(0);
            let read = Read::new(KeyRange::since(next)).at(revision).limit(page);
            reading = self.store.read(read).await.map_err(|e| e.to_string())?;
        }
        let watch = self.store.watch_from(range, revision.next()).await;
        let watch = watch.map_err(|e| e.to_string())?;
        let admits = |process| self.shared.host.admits(process);
        self.shared.step(|view| {
            let effects = view.resync(&all, revision, &admits);
            view.driven = true;
            view.outage = None;
            ((), effects)
        });
        Ok(watch)
    }

    /// Executes pending work sequentially.
    async fn execute_work(&self) -> Infallible {
        loop {
            match poll_fn(|task| self.poll_work(task.waker())).await {
                Work::Delete(deletions) => self.delete(deletions).await,
                Work::Inherit(field, transaction) => {
                    if self.transact(transaction, &[]).await.is_err() {
                        self.wait_to_retry().await;
                        continue;
                    }
                    self.shared.update(|view| {
                        // Unless the watch has delivered the field, it was deleted before a resync.
                        if view.inherited.remove(&field).is_some() {
                            view.fields.remove(&field);
                        }
                    });
                }
                Work::Change(transaction, pending) => {
                    let result = self.transact(transaction, &pending.store_keys()).await;
                    let admits = |process| self.shared.host.admits(process);
                    let registry = self.shared.host.registry().clone();
                    self.shared
                        .step(|view| ((), view.complete(&registry, pending, result, &admits)));
                }
            }
        }
    }

    /// Returns the next work item. Deletions come first, so that the name of an exited
    /// process is free before it is requested again. Inherited values follow, then callers'
    /// changes in FIFO order.
    fn poll_work(&self, waker: &Waker) -> Poll<Work> {
        // Declared first, so that the handles of cancelled and rejected jobs outlive the lock.
        let mut handles = Vec::new();
        let mut view = self.shared.lock();
        if view.driven {
            if !view.deletions.is_empty() {
                let runtime = self.context.runtime();
                let batch_len = runtime.threshold("registry.deletions", DELETE_BATCH);
                let deletions = view.deletions.iter().take(batch_len);
                let deletions = deletions.map(|(store_key, create)| (store_key.clone(), *create));
                return Poll::Ready(Work::Delete(deletions.collect()));
            }
            if view.role == Role::Active
                && let Some((field, value)) = view.inherited.first_key_value()
            {
                let store_key = view.layout.field(field);
                let put = Operation::put(store_key.clone(), encoded(value));
                let transaction = Transaction::when([Compare::missing(store_key)]).then([put]);
                return Poll::Ready(Work::Inherit(field.clone(), transaction));
            }
            let admits = |process| self.shared.host.admits(process);
            while let Some(job) = view.queue.pop_front() {
                if let Job::Register { rows, .. } = &job {
                    handles.extend(rows.iter().filter_map(|row| row.handle.clone()));
                }
                if !job.is_awaited() {
                    continue;
                }
                if let Some((transaction, pending)) = view.plan(job, &admits) {
                    return Poll::Ready(Work::Change(transaction, pending));
                }
            }
        }
        view.waker = Some(waker.clone());
        Poll::Pending
    }

    /// Deletes the keys whose creation revision is unchanged: in one transaction if all
    /// are, otherwise individually.
    async fn delete(&self, deletions: Vec<(store::Key, Revision)>) {
        let mut all = vec![deletions];
        while let Some(batch) = all.pop() {
            let compares = batch.iter();
            let compares = compares
                .map(|(store_key, create)| Compare::create_revision(store_key.clone(), *create));
            let store_keys = Vec::from_iter(batch.iter().map(|(store_key, _)| store_key.clone()));
            let deletes = store_keys.iter().cloned().map(Operation::delete);
            let result = if batch.len() == 1 {
                self.transact(guarded(compares.collect(), deletes), &store_keys)
                    .await
            } else {
                self.transact(Transaction::when(compares).then(deletes), &[])
                    .await
            };
            match &result {
                // The deletions stay queued and are retried.
                Err(_) => self.wait_to_retry().await,
                Ok(done) if !done.succeeded && batch.len() > 1 => {
                    all.extend(batch.into_iter().map(|one| vec![one]));
                    continue;
                }
                Ok(_) => {}
            }
            if result.is_ok() {
                self.shared.update(|view| {
                    for (store_key, create) in &batch {
                        if view.deletions.get(store_key) == Some(create) {
                            view.deletions.remove(store_key);
                        }
                    }
                });
            }
        }
    }

    /// Runs a transaction that is [`guarded`] by these keys, and waits until the view reflects it.
    async fn transact(
        &self,
        transaction: Transaction,
        store_keys: &[store::Key],
    ) -> TransactResult {
        let done = self.store.transact(transaction).await?;
        self.shared
            .until(|view| view.reflects(&done, store_keys))
            .await;
        Ok(done)
    }

    async fn wait_to_retry(&self) {
        let pause = self.shared.config.retry;
        self.context.runtime().sleep(pause).await;
    }

    /// Reports that the store is unavailable, once per outage.
    fn report_outage(&self, why: String) {
        let why = Label::from(why);
        let first = self
            .shared
            .update(|view| view.outage.replace(why.clone()).is_none());
        if first {
            let registry = self.shared.host.registry().clone();
            self.report(ConsistencyError::StoreSilent { registry, why });
        }
    }

    fn report(&self, error: ConsistencyError) {
        self.context.node().failure(error).report(Severity::Warning);
    }
}

impl Drop for Driver<'_> {
    fn drop(&mut self) {
        self.shared.lock().driven = false;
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
