//! Construction of a replicated store, and the handle to the local member.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::label::Label;
use crate::process::{Context, ExitReason, Node, ProcessSpec, SpawnError};
use crate::runtime::{AnyRuntime, BoxFuture, NodeId, Runtime};
use crate::store::Store;
use crate::store::raft::adapter::Metrics;
use crate::store::raft::client::{DynRaftEngine, RaftEngine, leader_calls, removal};
use crate::store::raft::election::TransferError;
use crate::store::raft::identity::{Affiliation, ClusterId};
use crate::store::raft::lifecycle::process;
use crate::store::raft::membership::{ChangeMembersError, Edit};
use crate::store::raft::options::RaftOptions;
use crate::store::raft::quorum::changing_to;
use crate::store::raft::replica::health;
use crate::store::readiness::{Body, Restartable};
use crate::supervision::{Backoff, ChildSpec};

/// A handle to the local member of a Raft-replicated store. Cheap to clone.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use steadfast::process::Node;
/// use steadfast::runtime::NodeId;
/// use steadfast::runtime::tokio::TokioRuntime;
/// use steadfast::store::{RaftOptions, RaftStore};
///
/// #[tokio::main]
/// async fn main() -> Result<(), Box<dyn std::error::Error>> {
///     let data = tempfile::tempdir()?;
///     let runtime = TokioRuntime::builder(NodeId(1)).storage(data.path());
///     let node = Node::new(runtime.build()?);
///
///     // A cluster with one voter.
///     let raft = RaftStore::start(&node, "store", RaftOptions::new([NodeId(1)]))?;
///     raft.store().put("config/mode", "fast").await?;
///     let status = raft.status().ok_or("the store is not running")?;
///     assert_eq!(status.leader, Some(NodeId(1)));
///
///     assert!(node.stop(Duration::from_secs(5)).await);
///     Ok(())
/// }
/// ```
#[derive(Clone)]
pub struct RaftStore(Arc<dyn DynRaftEngine>);

/// The state of one node's member of a replicated store.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RaftStatus {
    /// The leader known to this node.
    pub leader: Option<NodeId>,
    /// The latest term known to this node. A term may have several successive leaders; the
    /// one with the higher node ID is the later one.
    pub term: u64,
    /// The voters known to this node. During a change, both the old and the new ones.
    pub voters: BTreeSet<NodeId>,
    /// The new voters while a voter change is in progress. Until it completes, decisions
    /// require majorities of both the old and the new voters. The leader completes the
    /// change as soon as both majorities respond; if it is stuck, bring the missing voters
    /// back online.
    pub changing_to: Option<BTreeSet<NodeId>>,
    /// The learners: members that replicate the log and do not vote.
    pub learners: BTreeSet<NodeId>,
    /// The last entry of this node's log.
    pub last_index: Option<u64>,
    /// The last applied entry.
    pub applied_index: Option<u64>,
    /// On the leader: the last entry that each other member is known to have; `None` if
    /// nothing is known yet. Empty elsewhere.
    pub replicated: BTreeMap<NodeId, Option<u64>>,
    /// The last entry in a snapshot.
    pub snapshot_index: Option<u64>,
    /// The last entry purged from the log because a snapshot covers it.
    pub purged_index: Option<u64>,
    /// The cluster ID, which is the same on all members. `None` until the cluster has
    /// committed its first entry, or while this node has no data.
    pub cluster: Option<ClusterId>,
    /// On the leader, whether a quorum has responded within two election timeouts. Elsewhere,
    /// whether this node has received a message from the leader in that time.
    pub has_quorum: bool,
    /// The number of further voters that the cluster can lose and still have a quorum. A voter
    /// counts if it has data and has responded to the leader within an election timeout.
    ///
    /// The leader always reports it. Elsewhere it is `None` without contact to the leader, and
    /// can be `None` while any of five or more voters is missing.
    pub fault_tolerance: Option<usize>,
    /// The total size of the live keys and values, in bytes.
    pub bytes: usize,
    /// The quota for `bytes`; see [`Limits::bytes_max`](crate::store::Limits::bytes_max).
    pub bytes_max: usize,
    /// The reason why this node does not take full part in its cluster: it is waiting for other
    /// voters or a snapshot, is repairing damaged files, was removed, or has stopped serving.
    pub problem: Option<String>,
}

impl RaftStore {
    /// The restart backoff of the supervised child. A full or failing disk rarely recovers
    /// immediately.
    const BACKOFF: Backoff = Backoff {
        base: Duration::from_millis(20),
        factor: 2.0,
        cap: Duration::from_secs(1),
        jitter: 0.5,
        reset_after: Duration::from_secs(5),
    };

    /// Starts this node's member without a supervisor. The store can be used immediately:
    /// requests wait, up to their timeouts, until the member is running and there is a
    /// leader.
    ///
    /// # Bootstrap
    ///
    /// Voters with empty disks bootstrap a cluster once all of them have responded that they have
    /// no data. Until then, [`RaftStatus::problem`] names the missing ones. To start without
    /// them, call [`bootstrap`](Self::bootstrap) on one node, and configure all nodes with
    /// [`RaftOptions::join`]. Such a node never bootstraps a cluster by itself.
    ///
    /// The first write of a new cluster waits, for at most ten election timeouts, until every
    /// voter that has responded has data and can therefore vote.
    ///
    /// # Lost disks
    ///
    /// A node that has lost its files receives a snapshot from the others before it votes
    /// again, so no acknowledged write is lost while a majority keeps its files. If too
    /// many nodes lose their files, the store reports this and waits for the nodes that
    /// have data instead of bootstrapping a new cluster. It bootstraps again only if no
    /// voter has data or any record of the cluster; the store is then empty, and fencing tokens
    /// restart.
    ///
    /// A node whose files are damaged is repaired in the same way, and never bootstraps.
    ///
    /// Nodes of different clusters do not exchange data. A node that was started on the
    /// directory of another cluster reports an incident.
    ///
    /// # Errors
    ///
    /// Returns [`SpawnError`] if the process cannot be started, in particular
    /// [`InvalidOption`](SpawnError::InvalidOption) if an option is invalid.
    pub fn start(
        node: &Node,
        name: impl Into<Label>,
        options: RaftOptions,
    ) -> Result<Self, SpawnError> {
        let engine = start(node, name.into(), options)?;
        Ok(Self(engine))
    }

    /// Returns the spec of a supervised child that runs this node's member, and a handle to
    /// it; see [`start`](Self::start). The handle remains valid across restarts, which use
    /// exponential backoff of up to one second; requests wait meanwhile. The child fails to
    /// start if an option is invalid.
    ///
    /// The response port stays bound while any handle exists, including a [`Store`]. Drop
    /// them before starting another member with the same port on this node.
    pub fn child_spec(
        runtime: &impl Runtime,
        id: impl Into<Label>,
        options: RaftOptions,
    ) -> (ChildSpec, Self) {
        let (engine, body) = restartable(AnyRuntime::new(runtime.clone()), options);
        let spec = ChildSpec::worker(id, body)
            .trap_exit(true)
            .system(true)
            .backoff(Self::BACKOFF)
            .acknowledged(engine.engine().options.start_limit);
        (spec, Self(engine))
    }

    pub(crate) fn engine(&self) -> &RaftEngine {
        self.0.engine()
    }

    /// Returns a handle to the key-value store served by this node.
    #[must_use]
    pub fn store(&self) -> Store {
        let store = Store::new(self.0.clone());
        match self.engine().replica() {
            Ok(replica) => store.reporting_to(&replica.node),
            Err(_) => store,
        }
    }

    /// Returns the status of this node's member, or `None` if it is not running.
    #[must_use]
    pub fn status(&self) -> Option<RaftStatus> {
        status(self.engine())
    }

    /// Adds a learner: a member that replicates the log but does not vote. Must be called
    /// on the leader.
    ///
    /// # Errors
    ///
    /// Returns [`ChangeMembersError`] if this node is not the leader, the change is
    /// rejected, or its outcome is unknown.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the learner may or may not be added.
    pub async fn add_learner(
        &self,
        node: NodeId,
        limit: Duration,
    ) -> Result<(), ChangeMembersError> {
        leader_calls::edit_members(self.engine(), Edit::AddLearner(node.0), limit).await
    }

    /// Removes a learner. The node must not be a voter. Must be called on the leader. Its cluster
    /// children move first, as for [`remove_node`](Self::remove_node).
    ///
    /// # Errors
    ///
    /// Returns [`ChangeMembersError`] if this node is not the leader, the change is
    /// rejected, or its outcome is unknown.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the learner may or may not be removed.
    pub async fn remove_learner(
        &self,
        node: NodeId,
        limit: Duration,
    ) -> Result<(), ChangeMembersError> {
        removal::remove_learner(self.engine(), node, limit).await
    }

    /// Replaces the set of voters. New voters must already be learners. Must be called on
    /// the leader. The other voters are removed, after their cluster children have moved as for
    /// [`remove_node`](Self::remove_node).
    ///
    /// During the change, decisions require majorities of both the old and the new voters.
    /// Once begun, the leader completes the change even after this call returns; calling it
    /// again with the same voters waits for completion. A leader that is not among the new
    /// voters transfers leadership to one of them, which completes the change. On that node, `Ok`
    /// means that its removal is committed; a concurrent request may have changed the others.
    ///
    /// An unfinished change is reverted by requesting the old voters. That is refused on a leader
    /// that is not one of them, with an error that names the nodes to transfer leadership to.
    /// `RaftStatus::changing_to` shows an unfinished change. A learner counts towards a quorum only
    /// once it has received the entry that promotes it.
    ///
    /// # Errors
    ///
    /// Returns [`ChangeMembersError`] if this node is not the leader, or the change is
    /// rejected or does not complete within `limit`.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the change may or may not be applied.
    pub async fn change_voters(
        &self,
        voters: impl IntoIterator<Item = NodeId>,
        limit: Duration,
    ) -> Result<(), ChangeMembersError> {
        let voters = voters.into_iter().map(|node| node.0).collect();
        removal::change_voters(self.engine(), voters, limit).await
    }

    /// Transfers leadership to another voter. Must be called on the leader. Succeeds
    /// immediately if `to` is the leader itself.
    ///
    /// Writes are delayed while the target catches up, and then for at most two election
    /// timeouts. If the target has not caught up after two election timeouts, writes resume until
    /// it has replicated the entries from before that pause, and the next pause may be twice as
    /// long. If the target is not elected within `limit`, this node remains the leader.
    ///
    /// # Errors
    ///
    /// Returns [`TransferError`] if this node is not the leader, the target is not a voter,
    /// another transfer is in progress, or the transfer times out.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the transfer, unless the request to start an election
    /// has already been sent.
    pub async fn transfer_lead(&self, to: NodeId, limit: Duration) -> Result<(), TransferError> {
        leader_calls::transfer_lead(self.engine(), to, limit).await
    }
}

fn start(
    node: &Node,
    name: Label,
    options: RaftOptions,
) -> Result<Arc<dyn DynRaftEngine>, SpawnError> {
    options.check()?;
    let engine = Arc::new(RaftEngine::new(node.runtime().clone(), options));
    let served = engine.clone();
    engine.readiness.begin();
    let spec = ProcessSpec::new(name).trap_exit(true).system(true);
    node.start(spec, |context| {
        process::run(context, process::CloseOnDrop(served))
    })?;
    Ok(engine)
}

/// Returns an engine and a factory that creates its process body on each start.
fn restartable(runtime: AnyRuntime, options: RaftOptions) -> (Arc<dyn DynRaftEngine>, Body) {
    let engine = Arc::new(RaftEngine::new(runtime, options));
    let served = engine.clone();
    let restarts = Restartable::new(&engine.readiness);
    let body = move |context: Context| -> BoxFuture<'static, ExitReason> {
        restarts.begin();
        Box::pin(process::run(context, process::CloseOnDrop(served.clone())))
    };
    (engine, Box::new(body))
}

fn status(engine: &RaftEngine) -> Option<RaftStatus> {
    let replica = engine.replica().ok()?;
    let (term, leader) = replica.term_and_leader();
    let has_quorum = replica.has_quorum();
    let fault_tolerance = health::fault_tolerance(&replica);
    let problem = health::problem(&replica).map(|problem| problem.to_string());
    let (bytes, bytes_max) = {
        let state = replica.shared.lock();
        (state.machine.bytes(), state.machine.limits().bytes_max)
    };
    let metrics = replica.raft.metrics();
    let metrics = metrics.borrow();
    let members = metrics.membership_config.membership();
    let removal_entry = *replica.changes.removal_entry.lock();
    let mut changing_to = changing_to(members);
    let completed = changing_to.take_if(|_| removal_entry == *metrics.membership_config.log_id());
    let voters = completed.unwrap_or_else(|| members.voter_ids().collect());
    Some(RaftStatus {
        leader: leader.map(NodeId),
        term: metrics.current_term.max(term),
        voters: voters.into_iter().map(NodeId).collect(),
        changing_to: changing_to.map(|voters| voters.into_iter().map(NodeId).collect()),
        learners: members.learner_ids().map(NodeId).collect(),
        last_index: metrics.last_log_index,
        applied_index: metrics.last_applied.map(|log_id| log_id.index),
        replicated: replicated(replica.id(), &metrics),
        snapshot_index: metrics.snapshot.map(|log_id| log_id.index),
        purged_index: metrics.purged.map(|log_id| log_id.index),
        cluster: match replica.identity.get() {
            Affiliation::Member(id) => Some(id),
            Affiliation::New { .. } | Affiliation::Bootstrapping(_) | Affiliation::Upgrading(_) => {
                None
            }
        },
        has_quorum,
        fault_tolerance,
        bytes,
        bytes_max,
        problem,
    })
}

fn replicated(own: u32, metrics: &Metrics) -> BTreeMap<NodeId, Option<u64>> {
    let members = metrics.replication.iter().flatten();
    let others = members.filter(|(member, _)| **member != own);
    others
        .map(|(member, last)| (NodeId(*member), last.map(|last| last.index)))
        .collect()
}

impl fmt::Debug for RaftStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftStore")
            .field("status", &self.status())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::{Clock as _, Port, Storage as _};
    use crate::store::{KeyRange, Limits, Operation, Read, Transaction, Unavailable};
    use crate::supervision::{Strategy, Supervisor, SupervisorSpec};
    use crate::testing::run;

    const LIMIT: Duration = Duration::from_secs(5);

    fn single_voter() -> RaftOptions {
        RaftOptions::new([NodeId(1)])
    }

    fn start(node: &Node, name: &str, options: RaftOptions) -> Store {
        RaftStore::start(node, name, options).unwrap().store()
    }

    #[test]
    fn store_works_with_maximal_options() {
        run(0, async |node| {
            let mut options = single_voter().snapshot_after(u64::MAX, u64::MAX);
            options.election = Duration::MAX;
            let store = start(&node, "store", options).within(Duration::MAX);
            store.put("a", "1").await.unwrap();
            let lease = store.grant(Duration::from_secs(1)).await.unwrap().lease;
            store.revoke(lease).await.unwrap();
            assert!(store.get("a").await.unwrap().is_some());
            assert!(node.stop(Duration::from_secs(1)).await);
        });
    }

    #[test]
    fn second_store_with_the_same_files_or_port_does_not_start() {
        run(0, async |node| {
            let start = |name: &str, port: u16, files: &str| {
                let mut options = single_voter();
                (options.port, options.files) = (Port(port), files.into());
                start(&node, name, options)
            };
            let first = start("first", 700, "store");
            first.put("a", "1").await.unwrap();
            let same = start("same", 800, "store");
            let port = start("port", 700, "other");
            for rejected in [same, port] {
                let error = rejected.get("a").await.unwrap_err();
                assert_eq!(error, Unavailable::NotRunning.into());
            }
            let other = start("other", 800, "other");
            assert_eq!(other.get("a").await.unwrap(), None);
            assert!(first.get("a").await.unwrap().is_some());
            assert!(node.stop(Duration::from_secs(1)).await);
        });
    }

    #[test]
    fn invalid_option_fails_the_start_and_is_named() {
        run(0, async |node| {
            let mut options = single_voter();
            options.election = Duration::ZERO;
            let rejected = RaftStore::start(&node, "store", options.clone()).unwrap_err();
            assert!(rejected.to_string().contains("`election`"), "{rejected}");
            let (child, _) = RaftStore::child_spec(node.runtime(), "store", options);
            let spec = SupervisorSpec::new(Strategy::OneForOne).child(child);
            let rejected = Supervisor::start(&node, "top", spec).await.unwrap_err();
            assert!(rejected.to_string().contains("`election`"), "{rejected}");
        });
    }

    #[test]
    fn requests_wait_for_a_restart_but_fail_immediately_after_a_stop() {
        run(0, async |node| {
            let (child, raft) = RaftStore::child_spec(node.runtime(), "store", single_voter());
            let spec =
                SupervisorSpec::new(Strategy::OneForOne).intensity(10, Duration::from_secs(1));
            let spec = spec.child(child);
            let store = raft.store();
            let supervisor = Supervisor::start(&node, "top", spec).await.unwrap();
            for number in 0..5 {
                let child = supervisor.which_child("store").await.unwrap();
                let process = child.process.unwrap();
                store.put("a", number.to_string()).await.unwrap();
                node.kill(process);
                node.exited(process).await;
                let found = store.get("a").await.unwrap().unwrap();
                assert_eq!(found.value, number.to_string().into());
            }
            assert!(node.stop(Duration::from_secs(1)).await);
            let stopped = node.runtime().now();
            let error = store.get("a").await.unwrap_err();
            assert_eq!(error, Unavailable::NotRunning.into());
            assert_eq!(node.runtime().now(), stopped);
        });
    }

    #[test]
    fn overwriting_one_key_keeps_the_files_small_and_a_restart_finds_it() {
        run(0, async |node| {
            let options = single_voter()
                .limits(Limits::default().history_len_max(2))
                .snapshot_bytes(1 << 16);
            let store = start(&node, "store", options.clone());
            for round in 0..200 {
                store.put("a", vec![round; 10_000]).await.unwrap();
            }
            node.runtime().sleep(LIMIT).await;
            let mut bytes = 0;
            for file in node.runtime().list("store/").await.unwrap() {
                bytes += node.runtime().read(&file).await.unwrap().len();
            }
            assert!(bytes < 300_000, "{bytes}");
            assert!(node.stop(LIMIT).await);
            let backup = RaftStore::backup_stopped(node.runtime(), &options).await;
            let read = Read::new(KeyRange::key("a"));
            let found = backup.unwrap().machine().read(&read);
            assert_eq!(found.unwrap().entries[0].value, vec![199; 10_000].into());
        });
    }

    #[test]
    fn wide_read_and_delete_work_on_a_copy_with_the_same_results() {
        run(0, async |node| {
            let store = start(&node, "store", single_voter());
            for batch in 0..170 {
                let puts = (0..128).map(|key| Operation::put(format!("{batch:03}/{key:03}"), ""));
                store.transact(Transaction::of(puts)).await.unwrap();
            }
            let first_two = Read::new(KeyRange::all()).limit(2);
            let page = store.read(first_two).await.unwrap();
            assert_eq!(page.entries.len(), 2);
            assert_eq!((page.count, page.more), (21_760, true));
            let mut watch = store.watch(KeyRange::key("007/007")).await.unwrap();
            assert_eq!(store.delete(KeyRange::all()).await, Ok(21_760));
            assert_eq!(watch.next().await.unwrap().changes.len(), 1);
            assert_eq!(store.get("007/007").await, Ok(None));
            assert!(node.stop(LIMIT).await);
        });
    }
}
