//! A node's view of the cluster's children and hosts, and the process that updates it.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use super::activation::{self, Activations};
use super::child::ChildType;
use super::placement::Hosts;
use super::record::{self, Phase};
use super::suspension::{self, Departure};
use super::view::{ChildLocation, ClusterChild, StoredRecord, View};
use crate::cluster::error::Rejection;
use crate::collections::SortedMap;
use crate::coordination::Coordinator;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, ExitReason, Node};
use crate::runtime::audit::{ClusterEvidence, Evidence};
use crate::runtime::{AnyRuntime, Clock as _, Identity as _, NodeId, Observer as _};
use crate::store::{Change, KeyRange, Read, ReadError, Revision, Store, Unavailable, WatchError};
use crate::sync::{Mutex, Notify, Semaphore, first, join};
use crate::types::{Key, Member};

/// The number of records per read.
pub(super) const PAGE: usize = 512;
/// The number of children up to which each state of the view is attested.
const ATTESTED_MAX: usize = 64;
/// The number of states that are read at a time, far below a store's limit on requests in flight.
const LOADS_MAX: usize = 128;
/// The delay before a failed request to the store is repeated.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug, thiserror::Error)]
enum DirectoryError {
    #[error("cannot read the cluster's children")]
    Read(#[from] ReadError),
    #[error("cannot watch the cluster's children")]
    Watch(#[from] WatchError),
    #[error("the cluster child {0} exceeded its restart limit and is given up: {1}")]
    GivenUp(Key, Label),
    #[error("the record of the cluster child {0} has an unknown format; upgrade this node")]
    Unreadable(Key),
}

/// The cluster's children as seen by one node.
pub(crate) struct Directory {
    pub(super) coordinator: Coordinator,
    /// The types that this node can run.
    pub(in crate::cluster) child_types: SortedMap<Label, ChildType>,
    pub(super) view: Mutex<View>,
    /// Notified when the view changes.
    pub(super) changed: Notify,
    pub(super) activations: Activations,
    /// Bounds the reads of actors' states.
    pub(crate) loads: Semaphore,
    /// Bounds the reads that confirm unchanged checkpoints, which must not delay those.
    pub(crate) confirmations: Semaphore,
}

impl Directory {
    pub(crate) fn new(coordinator: Coordinator, types: Vec<ChildType>) -> Arc<Self> {
        let types = types
            .into_iter()
            .map(|child_type| (child_type.name().clone(), child_type));
        Arc::new(Self {
            coordinator,
            child_types: types.collect(),
            view: Mutex::default(),
            changed: Notify::default(),
            activations: Activations::default(),
            loads: Semaphore::new(LOADS_MAX),
            confirmations: Semaphore::new(LOADS_MAX),
        })
    }

    pub(crate) fn store(&self) -> &Store {
        self.coordinator.store()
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

    /// Returns the node of a child. Given a waker, it creates a child that does not exist, and
    /// wakes the waker afterwards.
    pub(crate) fn locate(&self, key: &Key, creator: Option<&Waker>) -> Result<NodeId, Rejection> {
        let view = self.view.lock();
        let location = view
            .children
            .get(key)
            .map(|stored| view.location(&stored.record));
        drop(view);
        match (location, creator) {
            (Some(ChildLocation::Node(node)), _) => return Ok(node),
            (Some(ChildLocation::GivenUp(reason)), _) => return Err(Rejection::GivenUp(reason)),
            (None, Some(creator)) => self.activations.request(self.store(), key, creator)?,
            (None, None) => return Err(Rejection::NotFound(key.clone())),
            (Some(ChildLocation::Pending), _) => {}
        }
        let host = self.view.lock().want(key);
        host.into_iter().for_each(Waker::wake);
        Err(Rejection::NotFound(key.clone()))
    }

    /// See [`View::explain`].
    pub(crate) fn explain(&self, key: &Key, cause: Rejection) -> Rejection {
        self.view.lock().explain(key, cause)
    }

    pub(crate) fn list(&self) -> Vec<ClusterChild> {
        let view = self.view.lock();
        let children = view.children.iter();
        children
            .map(|(key, stored)| view.describe(key, &stored.record))
            .collect()
    }

    pub(crate) fn drained(&self) -> Vec<NodeId> {
        Vec::from_iter(self.view.lock().hosts.drained().iter().copied())
    }

    /// Returns the numbers of children that are pending and that are given up.
    pub(crate) fn count_not_running(&self) -> (usize, usize) {
        let view = self.view.lock();
        let mut pending = 0;
        let mut given_up = 0;
        for stored in view.children.values() {
            match view.location(&stored.record) {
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

    fn attest_view(&self, view: &View, is_loaded: bool) {
        if view.children.len() > ATTESTED_MAX {
            return;
        }
        let runtime = self.runtime();
        runtime.attest(|| {
            let children = view.children.iter();
            let children = children.map(|(key, stored)| (key.to_string(), stored.modified.0));
            let hosts = view
                .hosts
                .leases()
                .map(|lease| (format!("host {lease}"), 0));
            let contents = children.chain(hosts);
            Evidence::Cluster(ClusterEvidence::View {
                from: Member {
                    node: runtime.node(),
                    incarnation: runtime.incarnation(),
                },
                revision: view.revision.unwrap_or(Revision::NONE).0,
                is_loaded,
                contents: contents.map(|(name, at)| (name.into(), at)).collect(),
            })
        });
    }

    /// Changes the view atomically, and reports the children that cannot run.
    fn update(&self, is_load: bool, change: impl FnOnce(&mut View) -> Vec<(Key, StoredRecord)>) {
        let mut view = self.view.lock();
        let was_omitted = view.children.len() > ATTESTED_MAX;
        let put = change(&mut view);
        view.is_cut_off = false;
        self.attest_view(&view, is_load || was_omitted);
        let host = view.take_host_waker();
        drop(view);
        host.into_iter().for_each(Waker::wake);
        self.changed.notify_all();
        for (key, stored) in put {
            self.attest(&key, stored.modified, stored.record.phase == Phase::Active);
            let error = match stored.record.phase {
                Phase::Active | Phase::Stopping => continue,
                // Its host reports each failure, and all nodes report the first give-up.
                Phase::GivenUp(_) if stored.record.extension.retries > 0 => continue,
                Phase::GivenUp(reason) => DirectoryError::GivenUp(key.clone(), reason),
                Phase::Unreadable => DirectoryError::Unreadable(key.clone()),
            };
            self.runtime().attest_concern(&key);
            let failure = self.coordinator.node().failure(error);
            failure.report(Severity::Error);
        }
    }

    /// Replaces the view with the store's current contents, and returns their revision.
    async fn load(&self) -> Result<Revision, ReadError> {
        let all = KeyRange::prefix(record::ROOT);
        let runtime = self.runtime();
        let page_len = runtime.threshold("cluster.directory.page", PAGE);
        let mut page = self
            .store()
            .read(Read::new(all.clone()).limit(page_len))
            .await?;
        let revision = page.revision;
        let mut entries = Vec::new();
        loop {
            entries.append(&mut page.entries);
            let (true, Some(last)) = (page.more, entries.last()) else {
                break;
            };
            let read = Read::new(all.after(&last.key)).at(revision).limit(page_len);
            page = self.store().read(read).await?;
        }
        self.update(true, |view| {
            let before = std::mem::take(&mut view.children);
            runtime.sometimes("steadfast.cluster.view_is_reloaded", !before.is_empty());
            view.hosts = Hosts::default();
            view.is_suspended = false;
            view.revision = Some(revision);
            if let Some(changed) = &mut view.changed {
                changed.hosts = true;
                changed.children.extend(before.keys().cloned());
            }
            let put = entries
                .iter()
                .filter_map(|entry| view.apply(&entry.key, Some(entry)));
            put.filter(|(key, child)| before.get(key) != Some(child))
                .collect()
        });
        Ok(revision)
    }

    /// Clears [`View::is_cut_off`] once a new watch has lasted, because there may be no change that
    /// shows its recovery. Never returns.
    async fn detect_recovery<T>(&self) -> T {
        if self.view.lock().is_cut_off {
            self.runtime().sleep(RETRY_DELAY).await;
            self.view.lock().is_cut_off = false;
            self.changed.notify_all();
        }
        std::future::pending().await
    }

    /// Applies the store's changes from `next` on, after loading the view if that is `None`.
    async fn watch(&self, next: &mut Option<Revision>) -> Result<Infallible, DirectoryError> {
        let from = match *next {
            Some(revision) => revision,
            None => *next.insert(Revision(self.load().await?.0 + 1)),
        };
        let all = KeyRange::prefix(record::ROOT);
        let mut watch = self.store().watch_from(all, from).await?;
        loop {
            let changes = first(watch.next(), self.detect_recovery()).await?;
            *next = Some(Revision(changes.revision.0 + 1));
            self.update(false, |view| {
                view.revision = Some(changes.revision);
                let put = changes.changes.iter().filter_map(|change| match change {
                    Change::Put { entry, .. } => view.apply(&entry.key, Some(entry)),
                    Change::Deleted { key, .. } => view.apply(key, None),
                });
                put.collect()
            });
        }
    }
}

/// The body of the process that keeps the view up to date. It must trap exits.
pub(crate) async fn run_directory(
    context: Context,
    directory: Arc<Directory>,
    departure: Option<Departure>,
) -> ExitReason {
    let stop = async {
        let reason = context.exit_requested().await;
        if let Some(departure) = departure {
            suspension::keep_quorum(&directory, &departure).await;
        }
        reason
    };
    let work = async {
        let (never, _) = join(follow(&context, &directory), activation::run(&directory)).await;
        match never {}
    };
    first(Box::pin(stop), Box::pin(work)).await
}

async fn follow(context: &Context, directory: &Directory) -> Infallible {
    let mut next = None;
    let mut reported = None;
    loop {
        let Err(error) = directory.watch(&mut next).await;
        if let DirectoryError::Watch(WatchError::Unavailable(Unavailable::Failed { .. })) = error {
            directory.view.lock().is_cut_off = true;
            directory.changed.notify_all();
        }
        if matches!(error, DirectoryError::Watch(WatchError::Compacted { .. })) {
            next = None;
        } else if reported.replace(next) != Some(next) {
            // An outage is reported once.
            context.node().failure(error).report(Severity::Warning);
        }
        context.sleep(RETRY_DELAY).await;
    }
}
