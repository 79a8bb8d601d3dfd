//! A node's view of the cluster's children and hosts, as its processes share it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use super::closing::Limits;
use super::exit::Problem;
use super::listing::{ChildLocation, ClusterChild};
use super::record::{self, Record};
use super::removals::Ticket;
use super::view::{PendingChanges, REQUESTS_MAX, View};
use crate::cluster::error::Rejection;
use crate::coordination::Coordinator;
use crate::label::Label;
use crate::process::{Loss, Node};
use crate::registry::Validate as _;
use crate::runtime::audit::{ClusterEvidence, Concern, Evidence};
use crate::runtime::{AnyRuntime, Identity as _, NodeId};
use crate::store::{
    Class, LeaseId, Reserve, Revision, Store, TransactError, Transacted, Transaction,
};
use crate::sync::{Mutex, Notify, Semaphore};
use crate::types::Key;

/// The number of records per read.
pub(super) const PAGE: usize = 512;
/// The number of states that are read at a time, far below a store's limit on requests in flight.
const LOADS_MAX: usize = 128;
/// The number of reads after a conflict up to which a batch includes them in its first attempt.
const EAGER_READS_MAX: usize = 16;
/// The delay before a failed request to the store is repeated.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(200);
/// The time for the view to catch up after a transaction has lost a race.
const CONFLICT_DELAY: Duration = Duration::from_millis(20);

/// Returns the number of conditional writes that fit into a transaction, besides the comparisons of
/// a host's key and of the reserve.
pub(crate) fn batch_len_max(store: &Store) -> usize {
    store.limits().transaction_len_max.saturating_sub(2).max(1)
}

/// Runs a batch of conditional writes whose failure branch only reads.
///
/// Those reads are over a third of the bytes that every replica logs, and conflicts are rare. A large
/// batch is therefore sent without them, and repeated with them if a comparison has failed.
pub(crate) async fn transact_batch(
    runtime: &AnyRuntime,
    store: &Store,
    reserve: Option<Reserve>,
    batch: Transaction,
) -> Result<Transacted, TransactError> {
    let transact = |transaction| async move {
        match reserve {
            Some(reserve) => store.transact_with_reserve(reserve, transaction).await,
            None => store.transact(transaction).await,
        }
    };
    if batch.failure.len() > runtime.threshold("cluster.batch.reads", EAGER_READS_MAX) {
        let writes = Transaction::when(batch.compares.clone()).then(batch.success.clone());
        let done = transact(writes).await?;
        if done.succeeded {
            return Ok(done);
        }
    }
    transact(batch).await
}

#[derive(Debug, thiserror::Error)]
#[error("the cluster child {0} {1}")]
struct ChildProblem(Key, Problem);

/// A guard during which the view collects the changes for a host.
pub(super) struct Hosting<'a>(&'a Directory);

impl Drop for Hosting<'_> {
    fn drop(&mut self) {
        self.0.change(|view| {
            view.changed = None;
            view.closing.set_host(false);
        });
    }
}

/// A guard during which the view keeps the deletions of a child's record.
pub(super) struct AwaitedRemoval<'a> {
    directory: &'a Directory,
    pub(super) ticket: Ticket,
}

impl Drop for AwaitedRemoval<'_> {
    fn drop(&mut self) {
        self.directory.view.lock().removals.close(&self.ticket);
    }
}

/// The cluster's children as seen by one node.
pub(crate) struct Directory {
    pub(super) coordinator: Coordinator,
    store: Store,
    /// The types that this node can run.
    pub(super) type_names: BTreeSet<Label>,
    pub(super) limits: Limits,
    pub(super) view: Mutex<View>,
    /// Notified when the view changes.
    pub(super) changed: Notify,
    /// Notified when a sender adds to [`View::activations`].
    pub(super) requested: Notify,
    /// Notified when a view with alarms changes.
    pub(super) alarmed: Notify,
    /// Bounds the reads of actors' states.
    pub(crate) loads: Semaphore,
    /// Bounds the reads that confirm unchanged checkpoints, which must not delay those.
    pub(crate) confirmations: Semaphore,
}

impl Directory {
    pub(crate) fn new(
        coordinator: Coordinator,
        type_names: BTreeSet<Label>,
        limits: Limits,
    ) -> Arc<Self> {
        let runtime = coordinator.node().runtime();
        let loads_max = runtime.threshold("cluster.directory.loads", LOADS_MAX);
        Arc::new(Self {
            store: coordinator.store().in_class(Class::System),
            coordinator,
            type_names,
            limits,
            view: Mutex::default(),
            changed: Notify::default(),
            requested: Notify::default(),
            alarmed: Notify::default(),
            loads: Semaphore::new(loads_max),
            confirmations: Semaphore::new(loads_max),
        })
    }

    pub(super) fn retry_delay(&self) -> Duration {
        self.runtime()
            .interval("cluster.directory.retry", RETRY_DELAY)
    }

    pub(super) fn conflict_delay(&self) -> Duration {
        self.runtime()
            .interval("cluster.directory.conflict", CONFLICT_DELAY)
    }

    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    pub(crate) fn node(&self) -> &Node {
        self.coordinator.node()
    }

    pub(crate) fn runtime(&self) -> &AnyRuntime {
        self.coordinator.node().runtime()
    }

    /// Waits until the view satisfies a condition.
    pub(super) async fn until(&self, mut condition: impl FnMut(&View) -> bool) {
        self.changed.until(|| condition(&self.view.lock())).await;
    }

    /// Waits until the watch is loaded and has reached a revision, so that the caller's next message
    /// does not see an earlier record.
    pub(super) async fn catch_up(&self, revision: Revision) {
        let has_reached = |view: &View| view.records.revision >= Some(revision);
        self.until(has_reached).await;
    }

    /// Changes the view atomically, and wakes the host and all other waiters.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut View) -> T) -> T {
        let mut view = self.view.lock();
        let output = change(&mut view);
        let host = view
            .changed
            .as_mut()
            .and_then(|changed| changed.waker.take());
        let senders = view.activations.take_settled();
        drop(view);
        host.into_iter().chain(senders).for_each(Waker::wake);
        self.changed.notify_all();
        output
    }

    /// Begins to collect the changes for a host whose key has this revision.
    pub(super) fn begin_hosting(&self, lease: LeaseId, joined_at: Revision) -> Hosting<'_> {
        self.change(|view| {
            view.records.expect(joined_at);
            view.own_lease = Some(lease);
            view.closing.set_host(true);
            view.changed = Some(PendingChanges {
                hosts: true,
                ..PendingChanges::default()
            });
        });
        Hosting(self)
    }

    pub(super) fn await_removal(&self, child: &Key) -> AwaitedRemoval<'_> {
        AwaitedRemoval {
            directory: self,
            ticket: self.view.lock().removals.open(child),
        }
    }

    /// Records that this node's application has started.
    pub(crate) fn set_started(&self) {
        self.change(|view| view.has_started = true);
    }

    /// Returns the node of a child. Given a waker, it creates a child that does not exist, and
    /// wakes the waker afterwards.
    pub(crate) fn locate(&self, key: &Key, creator: Option<&Waker>) -> Result<NodeId, Rejection> {
        let mut view = self.view.lock();
        let location = view.newest_location(key);
        // An invalid name would fail a whole batch of fetches, or of the host's writes.
        if location.is_none()
            && let Err(invalid) = self.check_name(key)
        {
            return Err(creator.map_or_else(|| Rejection::NotFound(key.clone()), |_| invalid));
        }
        let is_pending = location
            .as_ref()
            .map_or(creator.is_some(), |at| *at == ChildLocation::Pending);
        let has_changed = view.request_fetch(key) | (is_pending && view.request_local_start(key));
        // The view must stay locked, so that the request does not follow the creation of the record.
        let creator = creator.filter(|_| location.is_none());
        if let Some(creator) = creator {
            self.request_activation(&mut view, key, creator);
        }
        drop(view);
        if has_changed {
            self.change(|_| ());
        }
        if creator.is_some() {
            self.requested.notify_all();
        }
        match location {
            Some(ChildLocation::Node(node)) => Ok(node),
            Some(ChildLocation::GivenUp(reason)) => Err(Rejection::GivenUp(reason)),
            None | Some(ChildLocation::Pending) => Err(Rejection::NotFound(key.clone())),
        }
    }

    /// Requests the creation of an actor's record; see `activation.rs`.
    fn request_activation(&self, view: &mut View, key: &Key, task: &Waker) {
        let runtime = self.runtime();
        let requests_max = runtime.tuned("cluster.directory.requests", REQUESTS_MAX, 2);
        let requests = view.activations.requests();
        if requests.len() < requests_max || requests.contains_key(key) {
            view.request_activation(key, Some(task));
        }
    }

    /// Returns `true` if the senders to an actor wait for `activation.rs`. They are woken when the
    /// record appears. On a stopping node, its host may create the actor instead.
    pub(crate) fn awaits_activation(&self, actor: &Key) -> bool {
        let view = self.view.lock();
        view.records.get(actor).is_none() && !view.closing.takes_requests()
    }

    fn check_name(&self, key: &Key) -> Result<(), Rejection> {
        let invalid = |problem: String| Rejection::InvalidName(problem.into());
        key.check().map_err(|error| invalid(error.to_string()))?;
        let len = record::child_key(key).len();
        let len_max = self.store().limits().key_len_max;
        if len > len_max {
            let problem =
                format!("its key in the store has {len} bytes, but the limit is {len_max}");
            return Err(invalid(problem));
        }
        Ok(())
    }

    /// See [`View::explain`].
    pub(crate) fn explain(&self, key: &Key, cause: Rejection) -> Rejection {
        let has_type = self.type_names.contains(&key.scope);
        self.view.lock().explain(key, cause, has_type)
    }

    /// Returns `true` if a name is that of a child, which a suspension has made reject a message.
    pub(crate) fn is_suspended_child(&self, key: &Key, cause: &Rejection) -> bool {
        let view = self.view.lock();
        view.records.get(key).is_some() && view.is_due_to_suspension(cause)
    }

    pub(crate) fn list(&self) -> Vec<ClusterChild> {
        let view = self.view.lock();
        let children = view.records.watched.iter();
        children
            .map(|(key, stored)| view.describe(key, &stored.record))
            .collect()
    }

    pub(crate) fn drained(&self) -> Vec<NodeId> {
        Vec::from_iter(self.view.lock().hosts.drained())
    }

    /// Returns the numbers of children that are pending and that are given up.
    pub(crate) fn count_not_running(&self) -> (usize, usize) {
        let view = self.view.lock();
        let mut pending = 0;
        let mut given_up = 0;
        for stored in view.records.watched.values() {
            match view.watched_location(&stored.record) {
                ChildLocation::Node(_) => {}
                ChildLocation::Pending => pending += 1,
                ChildLocation::GivenUp(_) => given_up += 1,
            }
        }
        (pending, given_up)
    }

    pub(crate) fn is_isolated(&self) -> bool {
        self.view.lock().hosts.is_isolated(self.runtime().node())
    }

    pub(super) fn report(&self, key: &Key, problem: Problem) {
        let severity = problem.severity();
        let failure = self.node().failure(ChildProblem(key.clone(), problem));
        failure
            .about([Concern::Child(key.clone())])
            .report(severity);
    }

    /// Reports the mail of a record that is deleted while it has no live owner.
    pub(super) fn report_mail(&self, key: &Key, record: &Record) {
        let Some(mail) = &record.extension.mail else {
            return;
        };
        if record.owner.is_some() {
            return self.report(key, Problem::MailInDoubt(mail.count()));
        }
        self.node()
            .lose(Concern::Child(key.clone()), Loss::messages(mail.count()));
        self.report(key, Problem::MailLost(mail.count()));
    }

    /// Attests whether the child must be running, as of a revision of its record.
    pub(super) fn attest(&self, key: &Key, revision: Revision, is_wanted: bool) {
        self.runtime().attest(|| {
            Evidence::Cluster(ClusterEvidence::ChildWanted {
                child: key.clone(),
                revision: revision.0,
                is_wanted,
            })
        });
    }
}
