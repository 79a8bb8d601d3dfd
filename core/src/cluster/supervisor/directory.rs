//! A node's view of the cluster's children and hosts, and the process that updates it.

use std::any::TypeId;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use serde::Serialize;

use super::child::ChildType;
use super::record::{self, HostRecord, Phase, Record};
use crate::cluster::error::{ChildError, Rejection};
use crate::coordination::Coordinator;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::Context;
use crate::runtime::audit::{ClusterEvidence, Evidence};
use crate::runtime::{Identity as _, NodeId, Observer as _};
use crate::store::{
    Change, Entry, KeyRange, LeaseId, Read, ReadError, Revision, Store, Value, WatchError,
};
use crate::sync::Mutex;
use crate::types::{Key, Member};

/// The number of records per read.
const PAGE: usize = 512;
/// The number of children up to which each state of the view is attested.
const ATTESTED_MAX: usize = 64;
/// The delay before a failed request to the store is repeated.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A cluster child, as listed by [`Cluster::children`](crate::cluster::Cluster::children).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterChild {
    /// The name of its type.
    pub child_type: Label,
    /// Its name.
    pub name: Label,
    /// The node that runs it, if any.
    pub location: ChildLocation,
    /// The number of restarts that count against its limit.
    pub restarts: u32,
}

/// The location of a cluster child.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChildLocation {
    /// This node holds the lease under which the child runs.
    Node(NodeId),
    /// The child is waiting for a node to start it.
    Pending,
    /// The child exceeded its restart limit. Contains its last failure.
    GivenUp(Label),
}

/// A record and its revisions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StoredRecord {
    pub(super) record: Record,
    pub(super) created: Revision,
    pub(super) modified: Revision,
}

/// The changes that this node's host has yet to consider.
#[derive(Default)]
pub(super) struct PendingChanges {
    pub(super) children: BTreeSet<Key>,
    /// Whether the hosts changed, which affects every child.
    pub(super) hosts: bool,
    pub(super) waker: Option<Waker>,
}

/// The supervisor's keys at one revision of the store.
#[derive(Default)]
pub(crate) struct View {
    pub(super) children: BTreeMap<Key, StoredRecord>,
    /// A host with an unreadable record still owns its children.
    pub(super) hosts: BTreeMap<LeaseId, Option<HostRecord>>,
    /// The last revision that was applied, unless the view is not loaded.
    pub(super) revision: Option<Revision>,
    /// `None` while this node is not a host.
    pub(super) changed: Option<PendingChanges>,
}

impl View {
    fn location(&self, record: &Record) -> ChildLocation {
        let host = record.owner.and_then(|it| self.hosts.get(&it)?.as_ref());
        match (&record.phase, host) {
            (Phase::GivenUp(reason), _) => ChildLocation::GivenUp(reason.clone()),
            (_, Some(host)) => ChildLocation::Node(host.node),
            (_, None) => ChildLocation::Pending,
        }
    }

    pub(crate) fn list(&self) -> Vec<ClusterChild> {
        let children = self.children.iter().map(|(key, stored)| ClusterChild {
            child_type: key.scope.clone(),
            name: key.name.clone(),
            location: self.location(&stored.record),
            restarts: stored.record.restarts,
        });
        children.collect()
    }

    /// Applies a put, or a deletion if there is no entry. Returns the child that was put.
    fn apply(&mut self, key: &[u8], entry: Option<&Entry>) -> Option<(Key, StoredRecord)> {
        if let Some(lease) = record::parse_host_key(key) {
            match entry {
                Some(entry) => self.hosts.insert(lease, record::decode(&entry.value)),
                None => self.hosts.remove(&lease),
            };
            self.changed.as_mut()?.hosts = true;
            return None;
        }
        let key = record::parse_child_key(key)?;
        if let Some(changed) = &mut self.changed {
            changed.children.insert(key.clone());
        }
        let Some(entry) = entry else {
            self.children.remove(&key);
            return None;
        };
        let stored = StoredRecord {
            record: Record::read(&entry.value),
            created: entry.create_revision,
            modified: entry.mod_revision,
        };
        self.children.insert(key.clone(), stored.clone());
        Some((key, stored))
    }
}

#[derive(Debug, thiserror::Error)]
enum DirectoryError {
    #[error("cannot read the cluster's children")]
    Read(#[from] ReadError),
    #[error("cannot watch the cluster's children")]
    Watch(#[from] WatchError),
    #[error("the cluster child {0} exceeded its restart limit and is not restarted: {1}")]
    GivenUp(Key, Label),
    #[error("the record of the cluster child {0} has an unknown format; upgrade this node")]
    Unreadable(Key),
}

/// The cluster's children as seen by one node.
pub(crate) struct Directory {
    pub(super) coordinator: Coordinator,
    /// The types that this node can run.
    pub(super) child_types: BTreeMap<Label, ChildType>,
    pub(crate) view: Mutex<View>,
}

impl Directory {
    pub(crate) fn new(coordinator: Coordinator, types: Vec<ChildType>) -> Arc<Self> {
        let types = types.into_iter().map(|it| (it.name().clone(), it));
        Arc::new(Self {
            coordinator,
            child_types: types.collect(),
            view: Mutex::default(),
        })
    }

    pub(super) fn store(&self) -> &Store {
        self.coordinator.store()
    }

    /// Returns the node of a child and the revision of its record.
    pub(crate) fn locate(&self, key: &Key) -> Result<(NodeId, Revision), Rejection> {
        let view = self.view.lock();
        let stored = view.children.get(key);
        match stored.map(|it| (view.location(&it.record), it.modified)) {
            Some((ChildLocation::Node(node), revision)) => Ok((node, revision)),
            Some((ChildLocation::GivenUp(reason), _)) => Err(Rejection::GivenUp(reason)),
            Some((ChildLocation::Pending, _)) | None => Err(Rejection::NotFound(key.clone())),
        }
    }

    /// Validates a new child and encodes its state.
    pub(crate) fn initial_state<S: Serialize + 'static>(
        &self,
        key: &Key,
        state: &S,
    ) -> Result<Value, ChildError> {
        let invalid = |problem: String| ChildError::Invalid(problem.into());
        key.check().map_err(|error| invalid(error.to_string()))?;
        if let Some((id, expected)) = self.child_types.get(&key.scope).map(|it| it.state_type)
            && id != TypeId::of::<S>()
        {
            let (name, actual) = (&key.scope, std::any::type_name::<S>());
            let problem = format!("the state of {name:?} has the type {expected}, not {actual}");
            return Err(invalid(problem));
        }
        record::encode_state(state).map_err(ChildError::Invalid)
    }

    /// Attests whether the child must be running, as of a revision of its record.
    pub(super) fn attest(&self, key: &Key, revision: Revision, is_wanted: bool) {
        self.coordinator.node().runtime().attest(|| {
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
        let runtime = self.coordinator.node().runtime();
        runtime.attest(|| {
            let children = view.children.iter();
            let children = children.map(|(key, stored)| (key.to_string(), stored.modified.0));
            let hosts = view.hosts.keys().map(|lease| (format!("host {lease}"), 0));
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
        let put = change(&mut view);
        self.attest_view(&view, is_load);
        let host = view.changed.as_mut().and_then(|it| it.waker.take());
        drop(view);
        host.into_iter().for_each(Waker::wake);
        for (key, stored) in put {
            self.attest(&key, stored.modified, stored.record.phase == Phase::Active);
            let error = match stored.record.phase {
                Phase::Active | Phase::Stopping => continue,
                Phase::GivenUp(reason) => DirectoryError::GivenUp(key, reason),
                Phase::Unreadable => DirectoryError::Unreadable(key),
            };
            let failure = self.coordinator.node().failure(error);
            failure.report(Severity::Error);
        }
    }

    /// Replaces the view with the store's current contents, and returns their revision.
    async fn load(&self) -> Result<Revision, ReadError> {
        let all = KeyRange::prefix(record::ROOT);
        let runtime = self.coordinator.node().runtime();
        let page_len = runtime.threshold("cluster.directory.page", PAGE);
        let mut page = self
            .store()
            .read(Read::new(all.clone()).limit(page_len))
            .await?;
        let (revision, mut entries) = (page.revision, Vec::new());
        loop {
            entries.append(&mut page.entries);
            let (true, Some(last), Some(end)) = (page.more, entries.last(), all.end()) else {
                break;
            };
            let rest = KeyRange::between([last.key.as_bytes(), &[0]].concat(), end);
            let read = Read::new(rest).at(revision).limit(page_len);
            page = self.store().read(read).await?;
        }
        self.update(true, |view| {
            let before = std::mem::take(&mut view.children);
            runtime.sometimes("steadfast.cluster.view_is_reloaded", !before.is_empty());
            view.hosts.clear();
            view.revision = Some(revision);
            if let Some(changed) = &mut view.changed {
                changed.hosts = true;
                changed.children.extend(before.keys().cloned());
            }
            let put = entries
                .iter()
                .filter_map(|it| view.apply(&it.key, Some(it)));
            put.filter(|(key, it)| before.get(key) != Some(it))
                .collect()
        });
        Ok(revision)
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
            let changes = watch.next().await?;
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

/// The body of the process that keeps the view up to date.
pub(crate) async fn run_directory(context: Context, directory: Arc<Directory>) {
    let (mut next, mut reported) = (None, None);
    loop {
        let Err(error) = directory.watch(&mut next).await;
        if matches!(error, DirectoryError::Watch(WatchError::Compacted { .. })) {
            next = None;
        } else if reported.replace(next) != Some(next) {
            // An outage is reported once.
            context.node().failure(error).report(Severity::Warning);
        }
        context.sleep(RETRY_DELAY).await;
    }
}
