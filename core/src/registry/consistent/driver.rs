//! The driver: maintains the store session, consumes the watch and executes changes. All
//! waiting in this backend happens here.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use super::encoding::encoded;
use super::job::Pending;
use super::plan::awaited;
use super::shared_view::Shared;
use super::view::Role;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, ExitReason, ends_a_process};
use crate::runtime::{AnyRuntime, Clock};
use crate::store::{
    self, Compare, KeepAlive, KeyRange, LeaseEnd, Operation, Read, Revision, Store, Transaction,
    Watch,
};
use crate::sync::{Either, either};

/// Startup timeout of the driver.
pub(super) const START_LIMIT: Duration = Duration::from_secs(5);

/// Timeout for closing the session.
const CLOSE_LIMIT: Duration = Duration::from_secs(1);

/// Maximum number of deletions per transaction.
const DELETED_AT_ONCE: usize = 64;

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
        let asked = context.exit_requested();
        match either(either(asked, retired), driver.serve()).await {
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
            let keep = self.session().await;
            let work = either(self.follow(), self.perform());
            let end = match either(keep.run(), work).await {
                Either::Left(end) => end,
                Either::Right(Either::Left(never) | Either::Right(never)) => match never {},
            };
            let lost = self.shared.step(|view| {
                let entries = view.own();
                let lost = (view.role == Role::Active).then_some(entries);
                // Changes queued under an expired session cannot succeed.
                view.queue.clear();
                (lost, view.session_lost())
            });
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
        let before = self.shared.lock().renewed.clone();
        let keep = match before {
            Some(before) => before.resume(clock()),
            None => loop {
                let ttl = self.shared.config.ttl;
                match KeepAlive::grant(&self.store, clock(), ttl).await {
                    Ok(keep) => break keep,
                    Err(error) => self.report_silence(error.to_string()),
                }
                self.pause().await;
            },
        };
        let handle = keep.handle();
        self.shared.update(|view| {
            view.session = Some(handle.lease());
            view.renewed = Some(handle);
        });
        keep
    }

    /// Closes the session, which releases all names of this node.
    async fn close(&self) {
        let session = self.shared.step(|view| {
            view.driven = false;
            view.queue.clear();
            let session = view.session;
            let mut outcome = view.session_lost();
            // This is a requested shutdown: the caller that stops the registry decides what
            // happens to the holders.
            outcome.exits.clear();
            (session, outcome)
        });
        if let Some(lease) = session {
            // If revocation fails, the lease expires on its own.
            drop(self.store.within(CLOSE_LIMIT).revoke(lease).await);
        }
    }

    /// Watches all keys of the registry, and resynchronizes whenever the watch ends.
    async fn follow(&self) -> Infallible {
        loop {
            let why = match self.read_all().await {
                Ok(mut watch) => {
                    self.context.ready();
                    loop {
                        match watch.next().await {
                            Ok(changes) => self.take(&changes),
                            Err(error) => break error.to_string(),
                        }
                    }
                }
                Err(why) => why,
            };
            self.report_silence(why);
            self.pause().await;
        }
    }

    fn take(&self, changes: &store::Changes) {
        let admits = |process| self.shared.host.admits(process);
        self.shared.step(|view| ((), view.apply(changes, &admits)));
    }

    /// Reads all keys at one revision and starts a watch from there.
    async fn read_all(&self) -> Result<Watch, String> {
        let range = self.shared.lock().naming.all();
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
            let outcome = view.resync(&all, revision, &admits);
            view.driven = true;
            view.silent = None;
            ((), outcome)
        });
        Ok(watch)
    }

    /// Executes pending work sequentially.
    async fn perform(&self) -> Infallible {
        loop {
            match poll_fn(|task| self.poll_work(task.waker())).await {
                Work::Delete(deletions) => self.delete(deletions).await,
                Work::Inherit(field, transaction) => {
                    let answer = self.store.transact(transaction).await;
                    if answer.is_err() {
                        self.pause().await;
                        continue;
                    }
                    self.reached(awaited(&answer)).await;
                    self.shared.update(|view| {
                        view.inherited.remove(&field);
                    });
                }
                Work::Change(transaction, pending) => {
                    let answer = self.store.transact(transaction).await;
                    self.reached(awaited(&answer)).await;
                    let registry = self.shared.host.registry().clone();
                    self.shared
                        .step(|view| ((), view.conclude(&registry, pending, answer)));
                }
            }
        }
    }

    /// Returns the next work item. Deletions come first, so that the name of an exited
    /// process is free before it is requested again. Inherited values follow, then callers'
    /// changes in FIFO order.
    fn poll_work(&self, waker: &Waker) -> Poll<Work> {
        let mut view = self.shared.lock();
        if view.driven {
            if !view.deletions.is_empty() {
                let deletions = view.deletions.iter().take(DELETED_AT_ONCE);
                let deletions = deletions.map(|(place, create)| (place.clone(), *create));
                return Poll::Ready(Work::Delete(deletions.collect()));
            }
            if view.role == Role::Active
                && let Some((field, value)) = view.inherited.first_key_value()
            {
                let place = view.naming.field(field);
                let put = Operation::put(place.clone(), encoded(value));
                let transaction = Transaction::when([Compare::missing(place)]).then([put]);
                return Poll::Ready(Work::Inherit(field.clone(), transaction));
            }
            let admits = |process| self.shared.host.admits(process);
            while let Some(job) = view.queue.pop_front() {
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
        while let Some(some) = all.pop() {
            let compares = some.iter();
            let compares =
                compares.map(|(place, create)| Compare::create_revision(place.clone(), *create));
            let deletes = some.iter();
            let deletes = deletes.map(|(place, _)| Operation::delete(place.clone()));
            let transaction = Transaction::when(compares).then(deletes);
            let answer = self.store.transact(transaction).await;
            match &answer {
                // The deletions stay queued and are retried.
                Err(_) => self.pause().await,
                Ok(done) if done.succeeded => self.reached(done.revision).await,
                Ok(_) => {
                    if some.len() > 1 {
                        all.extend(some.into_iter().map(|one| vec![one]));
                        continue;
                    }
                }
            }
            if answer.is_ok() {
                self.shared.update(|view| {
                    for (place, create) in &some {
                        if view.deletions.get(place) == Some(create) {
                            view.deletions.remove(place);
                        }
                    }
                });
            }
        }
    }

    /// Waits until the view has applied the store's changes up to `revision`.
    async fn reached(&self, revision: Revision) {
        self.shared.until(|view| view.applied >= revision).await;
    }

    async fn pause(&self) {
        let pause = self.shared.config.retry;
        self.context.runtime().sleep(pause).await;
    }

    /// Reports that the store is unavailable, once per outage.
    fn report_silence(&self, why: String) {
        let why = Label::from(why);
        let first = self
            .shared
            .update(|view| view.silent.replace(why.clone()).is_none());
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

ends_a_process!(ConsistencyError);
