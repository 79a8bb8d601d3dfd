//! The components that a request uses, and the requests that only read.

use std::time::Duration;

use super::connection::Connection;
use super::failure::{Failure, FailureKind};
use super::protocol::{Child, NodeReport, Response};
use crate::cluster::{ChildError, ChildLocation, Cluster, ClusterChild, StateReport};
use crate::coordination::{CoordinatorOptions, Overview, Selection};
use crate::label::Label;
use crate::registry::Registry;
use crate::runtime::{Clock as _, Identity as _, Timestamp};
use crate::status::{Queues, Sources};
#[cfg(feature = "raft")]
use crate::store::RaftStore;
use crate::store::{Change, Class, Consistency, EngineKind, KeyRange, Read, Revision, Store};
use crate::sync::yield_now;
use crate::types::NodeId;

/// The longest timeout of a request.
const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The maximum number of entries in one response, and their size after which no more are added.
const PAGE_LEN_MAX: usize = 1_000;
const PAGE_BYTES: usize = 1 << 20;

/// The maximum number of sessions, and of queue entries of each kind of lock, that are listed.
const QUEUE_ENTRIES_MAX: usize = 100_000;

/// The maximum number of children that are listed.
pub(super) const CHILDREN_MAX: usize = 100_000;

const ETCD_BACKUP: &str = "use `etcdctl snapshot save`";

/// The handler of one request.
pub(super) struct Handler<'a> {
    pub(super) sources: &'a Sources,
    pub(super) timeout: Duration,
    deadline: Timestamp,
    consistency: Consistency,
}

impl<'a> Handler<'a> {
    pub(super) fn new(sources: &'a Sources, timeout: Duration, consistency: Consistency) -> Self {
        let timeout = timeout.min(TIMEOUT_MAX);
        Self {
            sources,
            timeout,
            deadline: sources.node.runtime().now() + timeout,
            consistency,
        }
    }

    /// Returns the time until the request's timeout.
    pub(super) fn remaining(&self) -> Duration {
        self.deadline.since(self.sources.node.runtime().now())
    }

    /// Returns the error for a component that this node lacks, or has not started yet.
    fn missing(&self, component: &str, is_configured: bool) -> Failure {
        if is_configured && self.sources.application.get().is_none() {
            FailureKind::Unavailable
                .because("the node is still starting: `status` shows what it is waiting for")
        } else {
            FailureKind::Refused.because(format!("this node has no {component}"))
        }
    }

    /// Returns the store. A Raft store serves local reads while the node still waits for a quorum.
    pub(super) fn store(&self) -> Result<Store, Failure> {
        let own = |store: &Store| store.in_class(Class::System).within(self.timeout);
        #[cfg(feature = "raft")]
        if let Some(raft) = self.sources.raft.get() {
            return Ok(own(&raft.store()));
        }
        match self.sources.coordinator.get() {
            Some(coordinator) => Ok(own(coordinator.store())),
            None => Err(self.missing("store", self.sources.settings.store)),
        }
    }

    pub(super) fn cluster(&self) -> Result<&'a Cluster, Failure> {
        let cluster = self.sources.cluster.get();
        cluster.ok_or_else(|| self.missing("messaging: use a node that runs children", true))
    }

    pub(super) fn registry(&self) -> Result<&'a Registry, Failure> {
        let registry = self.sources.registry.get();
        registry.ok_or_else(|| self.missing("registry", self.sources.settings.registry))
    }

    /// Returns the Raft store. `with_etcd` is the remedy if the store is etcd.
    #[cfg(feature = "raft")]
    pub(super) fn raft(&self, with_etcd: &str) -> Result<&'a RaftStore, Failure> {
        let raft = self.sources.raft.get();
        raft.ok_or_else(|| self.without_raft(with_etcd))
    }

    pub(super) fn without_raft(&self, with_etcd: &str) -> Failure {
        match self.store().map(|store| store.engine_kind()) {
            Ok(EngineKind::Etcd) => {
                FailureKind::Refused.because(format!("this node's store is etcd: {with_etcd}"))
            }
            Ok(_) => FailureKind::Refused.because("this node's store is not replicated with Raft"),
            Err(failure) => failure,
        }
    }

    pub(super) async fn status(&self) -> Response {
        let cluster_id = None;
        #[cfg(feature = "raft")]
        let cluster_id = cluster_id.or_else(|| {
            let id = self.sources.raft.get()?.status()?.cluster?;
            Some(id.to_string())
        });
        let drained = self.sources.cluster.get().map(Cluster::drained);
        Response::Status(Box::new(NodeReport {
            status: self.sources.status().await,
            cluster_id,
            drained: drained.unwrap_or_default(),
        }))
    }

    pub(super) async fn read(
        &self,
        range: KeyRange,
        revision: Option<Revision>,
        limit: usize,
    ) -> Result<Response, Failure> {
        let read = Read::new(range)
            .limit(limit.min(PAGE_LEN_MAX))
            .consistency(self.consistency);
        let read = revision.into_iter().fold(read, Read::at);
        let mut reading = self.store()?.read(read).await?;
        let mut bytes = 0;
        let last = reading.entries.iter().position(|entry| {
            bytes += entry.key.len() + entry.value.len();
            bytes >= PAGE_BYTES
        });
        if let Some(last) = last {
            reading.more |= last + 1 < reading.entries.len();
            reading.entries.truncate(last + 1);
        }
        Ok(Response::Entries(reading))
    }

    pub(super) async fn watch(
        &self,
        range: KeyRange,
        revision: Option<Revision>,
        connection: &mut Connection,
    ) -> Result<Response, Failure> {
        let store = self.store()?;
        let mut watch = match revision {
            Some(revision) => store.watch_from(range, revision).await?,
            None => store.watch(range).await?,
        };
        connection.send(&Response::Watching).await?;
        loop {
            let changes = connection.while_open(watch.next()).await??;
            for change in changes.changes {
                let (key, value) = match change {
                    Change::Put { entry, .. } => (entry.key, Some(entry.value)),
                    Change::Deleted { key, .. } => (key, None),
                };
                let changed = Response::Changed {
                    revision: changes.revision,
                    key,
                    value,
                };
                connection.send(&changed).await?;
                // The store runs on the same thread.
                yield_now().await;
            }
        }
    }

    /// Returns the locks and elections with a name, or all of them.
    pub(super) async fn read_queues(
        &self,
        name: Option<&Label>,
        consistency: Consistency,
    ) -> Result<Queues, Failure> {
        let selection = Selection {
            name,
            len_max: QUEUE_ENTRIES_MAX,
            consistency,
        };
        let overview = Overview::select(&self.store()?, &root(), selection).await?;
        Ok(Queues::from_overview(overview, usize::MAX))
    }

    pub(super) async fn queues(&self, name: Option<&Label>) -> Result<Response, Failure> {
        let queues = self.read_queues(name, self.consistency).await?;
        Ok(Response::Queues {
            locks: queues.locks,
            elections: queues.elections,
            is_truncated: queues.more,
        })
    }

    pub(super) fn children(
        &self,
        child_type: Option<&Label>,
        node: Option<NodeId>,
        text: &str,
        limit: usize,
    ) -> Result<Response, Failure> {
        let mut children = self.cluster()?.children();
        let is_full_name = |child: &ClusterChild| {
            let rest = text.strip_prefix(&*child.child_type);
            rest.and_then(|rest| rest.strip_prefix(['/', ':'])) == Some(&*child.name)
        };
        children.retain(|child| {
            child_type.is_none_or(|child_type| child.child_type == *child_type)
                && node.is_none_or(|node| child.location == ChildLocation::Node(node))
                && (child.name.contains(text) || is_full_name(child))
        });
        children.sort_by_key(|child| matches!(child.location, ChildLocation::Node(_)));
        let total = children.len();
        let listed = children.into_iter().take(limit.min(CHILDREN_MAX));
        let children = listed.map(describe).collect();
        Ok(Response::Children { children, total })
    }

    pub(super) async fn find_child(
        &self,
        child_type: &Label,
        name: &Label,
    ) -> Result<ClusterChild, Failure> {
        let cluster = self.cluster()?;
        match cluster.find_child(child_type, name, self.timeout).await {
            Ok(Some(child)) => Ok(child),
            Ok(None) => Err(FailureKind::NotFound.because(format!(
                "{child_type}/{name} is neither a child nor an active actor; an inactive actor \
                 starts with its next message, and `actor list` shows those"
            ))),
            Err(error @ ChildError::TimedOut(_)) => Err(FailureKind::Unavailable.of(&error)),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) async fn child(
        &self,
        child_type: &Label,
        name: &Label,
    ) -> Result<Response, Failure> {
        let children = vec![describe(self.find_child(child_type, name).await?)];
        Ok(Response::Children { children, total: 1 })
    }

    /// Checks or converts the states of one type of actors, or of all.
    pub(super) async fn states(
        &self,
        actor_type: Option<Label>,
        converts: bool,
    ) -> Result<Vec<(Label, StateReport)>, Failure> {
        let cluster = self.cluster()?;
        let types = actor_type.map_or_else(|| cluster.actor_types(), |name| vec![name]);
        if types.is_empty() {
            return Err(self.missing("actor types: use a node that runs actors", false));
        }
        // The manual drains a canary, whose release the other nodes may be unable to read.
        let node = self.sources.node.runtime().node();
        if converts && cluster.drained().contains(&node) {
            return Err(FailureKind::Refused.because(format!(
                "{node} is drained, and may have another release than the nodes that run the \
                 actors: convert the states on one of those, or undrain it"
            )));
        }
        let mut reports = Vec::new();
        for name in types {
            let report = cluster.survey(&name, converts, self.remaining()).await;
            let named = |failure: Failure| failure.kind.because(format!("{name}: {failure}"));
            let report =
                match report {
                    Err(ChildError::TimedOut(_)) if !converts => Err(FailureKind::Unavailable
                        .because("the check has timed out: raise --timeout")),
                    report => report.map_err(Failure::from),
                };
            let report = report.map_err(named)?;
            reports.push((name, report));
        }
        Ok(reports)
    }

    #[cfg(feature = "raft")]
    pub(super) async fn backup(&self, connection: &mut Connection) -> Result<Response, Failure> {
        let backup = self.raft(ETCD_BACKUP)?.backup(self.timeout).await?;
        super::backup::send(backup, connection).await
    }

    #[cfg(not(feature = "raft"))]
    #[expect(clippy::unused_async, reason = "it awaits if the feature is enabled")]
    pub(super) async fn backup(&self, _: &mut Connection) -> Result<Response, Failure> {
        Err(self.without_raft(ETCD_BACKUP))
    }
}

/// Returns the prefix of the keys of a system's coordinator, which may not have started yet.
pub(super) fn root() -> Label {
    CoordinatorOptions::default().root
}

pub(super) fn describe(child: ClusterChild) -> Child {
    let (node, given_up) = match child.location {
        ChildLocation::Node(node) => (Some(node), None),
        ChildLocation::Pending => (None, None),
        ChildLocation::GivenUp(reason) => (None, Some(reason)),
    };
    Child {
        child_type: child.child_type,
        name: child.name,
        node,
        restarts: child.restarts,
        given_up,
        problem: child.problem,
    }
}
