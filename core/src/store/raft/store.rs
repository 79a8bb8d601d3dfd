//! Starting a replicated store, and the handle of one node's part of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use super::cluster::{Affiliation, ClusterId};
use super::consensus::Metrics;
use super::driver;
use super::engine::{DynRaftEngine, RaftEngine};
use super::members::{self, ChangeMembersError};
use super::options::RaftOptions;
use super::transfer::{self, TransferError};
use crate::label::Label;
use crate::process::{Context, ExitReason, Node, ProcessSpec, SpawnError};
use crate::runtime::{AnyRuntime, BoxFuture, NodeId, Runtime};
use crate::store::handle::Store;
use crate::store::service::{Body, Restarts};
use crate::supervision::{Backoff, ChildSpec};

/// This node's member of a store that is replicated over several nodes by Raft. Cheap to
/// clone.
pub struct RaftStore<R: Runtime = AnyRuntime>(Arc<dyn DynRaftEngine>, PhantomData<fn() -> R>);

impl<R: Runtime> Clone for RaftStore<R> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), PhantomData)
    }
}

/// The state of one node's member of a replicated store.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RaftStatus {
    /// The leader, as far as this node knows.
    pub leader: Option<NodeId>,
    /// The latest term that this node knows. A term may have several leaders, one after the
    /// other; of two leaders of one term, the one with the higher number is the later one.
    pub term: u64,
    /// The voters, as far as this node knows; during a change, the old and the new ones.
    pub voters: BTreeSet<NodeId>,
    /// The new voters while a change of voters is not complete. Until it is, a majority of
    /// the old voters and one of the new must agree. The leader completes the change as soon
    /// as both majorities answer; if it does not end, bring nodes of these back.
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
    /// The last entry that was removed from the log because a snapshot has it.
    pub purged_index: Option<u64>,
    /// The identity of the cluster, the same on all members; `None` until the cluster has
    /// committed its first entry, or while this node has no data.
    pub cluster: Option<ClusterId>,
}

impl<R: Runtime> RaftStore<R> {
    /// How long the start of a child may take.
    const START_LIMIT: Duration = Duration::from_secs(10);

    /// How long a child waits before it is started again: a disk that is full or fails
    /// stays so for a while.
    const BACKOFF: Backoff = Backoff {
        base: Duration::from_millis(20),
        factor: 2.0,
        cap: Duration::from_secs(1),
        jitter: 0.5,
        reset_after: Duration::from_secs(5),
    };

    /// Starts this node's member, without a supervisor. The store can be used at once:
    /// requests wait, within their time limits, until the member runs and there is a leader.
    ///
    /// # The first start
    ///
    /// Voters with empty disks found a cluster once all of them answer, or once a majority
    /// does and the others have not answered for ten election timeouts (two seconds by
    /// default). A node with [`RaftOptions::join`] founds none: it joins one that was founded so,
    /// or by [`bootstrap`](Self::bootstrap).
    ///
    /// # Lost disks
    ///
    /// A node whose files are gone gets a copy from the others before it votes again, so that
    /// no confirmed write is lost as long as a majority keeps its files. If too many nodes
    /// lost their files, the store waits for those that have data, and reports that; no new
    /// cluster is founded in their place. Only if no voter has data any more is the store
    /// founded anew: it is then empty, and the tokens of its locks start again.
    ///
    /// Nodes of different clusters do not exchange data. A node that was started on the
    /// directory of another cluster reports an incident.
    ///
    /// # Errors
    ///
    /// See [`SpawnError`]; [`InvalidOption`](SpawnError::InvalidOption) if an option cannot
    /// work.
    pub fn start(
        node: &Node<R>,
        name: impl Into<Label>,
        options: RaftOptions,
    ) -> Result<Self, SpawnError> {
        let engine = start(&node.erased(), name.into(), options)?;
        Ok(Self(engine, PhantomData))
    }

    /// The spec of a supervised child that runs this node's member, and its handle; see
    /// [`start`](Self::start). The handle remains valid when the child is restarted, which
    /// happens after a growing pause of at most one second; requests wait meanwhile. With an
    /// option that cannot work, the child does not start.
    ///
    /// The port for answers stays bound as long as a handle exists, a [`Store`] included: drop
    /// them before another member with the same port starts on this node.
    pub fn child_spec(
        runtime: &R,
        id: impl Into<Label>,
        options: RaftOptions,
    ) -> (ChildSpec<R>, Self) {
        let (engine, body) = restartable(AnyRuntime::new(runtime.clone()), options);
        let spec = ChildSpec::worker(id, move |context: Context<R>| body(context.cast()))
            .trap_exit(true)
            .system(true)
            .backoff(Self::BACKOFF)
            .acknowledged(Self::START_LIMIT);
        (spec, Self(engine, PhantomData))
    }

    pub(super) fn engine(&self) -> &RaftEngine {
        self.0.engine()
    }

    /// The same handle, for code that does not name the type of the runtime.
    #[must_use]
    pub fn erased(&self) -> RaftStore {
        RaftStore(self.0.clone(), PhantomData)
    }

    /// The key-value store, as this node serves it.
    #[must_use]
    pub fn store(&self) -> Store {
        Store::new(self.0.clone())
    }

    /// The state of this node's member; `None` while it does not run.
    #[must_use]
    pub fn status(&self) -> Option<RaftStatus> {
        status(self.engine())
    }

    /// Adds a learner: a member that replicates the log and does not vote. Only the leader
    /// can do this.
    ///
    /// # Errors
    ///
    /// See [`ChangeMembersError`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the learner may be added or not.
    pub async fn add_learner(
        &self,
        node: NodeId,
        limit: Duration,
    ) -> Result<(), ChangeMembersError> {
        members::add_learner(self.engine(), node, limit).await
    }

    /// Removes a learner. It must not be a voter. Only the leader can do this.
    ///
    /// # Errors
    ///
    /// See [`ChangeMembersError`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the learner may be removed or not.
    pub async fn remove_learner(
        &self,
        node: NodeId,
        limit: Duration,
    ) -> Result<(), ChangeMembersError> {
        members::remove_learner(self.engine(), node, limit).await
    }

    /// Replaces the set of voters. New voters must be learners before. Only the leader can
    /// do this.
    ///
    /// During the change, a majority of the old voters and one of the new must agree. The
    /// leader completes a change that has begun even if this call has ended; calling it again
    /// with the same voters waits for that.
    ///
    /// # Errors
    ///
    /// See [`ChangeMembersError`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the change may happen or not.
    pub async fn change_voters(
        &self,
        voters: impl IntoIterator<Item = NodeId>,
        limit: Duration,
    ) -> Result<(), ChangeMembersError> {
        let voters = voters.into_iter().map(|node| node.0).collect();
        members::change_voters(self.engine(), voters, limit).await
    }

    /// Transfers leadership to another voter. Only the leader can do this; if it is given
    /// itself, the call succeeds at once.
    ///
    /// Writes are delayed meanwhile. If the other node is not elected within the limit, this
    /// node remains the leader.
    ///
    /// # Errors
    ///
    /// See [`TransferError`].
    ///
    /// # Cancel safety
    ///
    /// Dropping the future ends the attempt, unless the other node was already asked to
    /// start an election.
    pub async fn transfer_lead(&self, to: NodeId, limit: Duration) -> Result<(), TransferError> {
        transfer::transfer_lead(self.engine(), to, limit).await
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
    engine.service.begin();
    let spec = ProcessSpec::new(name).trap_exit(true).system(true);
    node.start(spec, |context| {
        driver::run(context, driver::Closing(served))
    })?;
    Ok(engine)
}

/// An engine, and what makes the body of its process at each start.
fn restartable(runtime: AnyRuntime, options: RaftOptions) -> (Arc<dyn DynRaftEngine>, Body) {
    let engine = Arc::new(RaftEngine::new(runtime, options));
    let served = engine.clone();
    let restarts = Restarts::of(&engine.service);
    let body = move |context: Context| -> BoxFuture<'static, ExitReason> {
        restarts.begin();
        Box::pin(driver::run(context, driver::Closing(served.clone())))
    };
    (engine, Box::new(body))
}

fn status(engine: &RaftEngine) -> Option<RaftStatus> {
    let running = engine.running().ok()?;
    let (term, leader) = running.term_and_leader();
    let metrics = running.raft.metrics();
    let metrics = metrics.borrow();
    let members = metrics.membership_config.membership();
    let changing_to = members::changing_to(members);
    Some(RaftStatus {
        leader: leader.map(NodeId),
        term: metrics.current_term.max(term),
        voters: members.voter_ids().map(NodeId).collect(),
        changing_to: changing_to.map(|voters| voters.into_iter().map(NodeId).collect()),
        learners: members.learner_ids().map(NodeId).collect(),
        last_index: metrics.last_log_index,
        applied_index: metrics.last_applied.map(|log_id| log_id.index),
        replicated: replicated(running.id(), &metrics),
        snapshot_index: metrics.snapshot.map(|log_id| log_id.index),
        purged_index: metrics.purged.map(|log_id| log_id.index),
        cluster: match running.identity.get() {
            Affiliation::Member(id) => Some(id),
            Affiliation::New { .. } | Affiliation::Bootstrapping(_) | Affiliation::Upgrading(_) => {
                None
            }
        },
    })
}

fn replicated(own: u32, metrics: &Metrics) -> BTreeMap<NodeId, Option<u64>> {
    let members = metrics.replication.iter().flatten();
    let others = members.filter(|(member, _)| **member != own);
    others
        .map(|(member, last)| (NodeId(*member), last.map(|last| last.index)))
        .collect()
}

impl<R: Runtime> fmt::Debug for RaftStore<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftStore")
            .field("status", &self.status())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::{Clock as _, Port};
    use crate::store::error::Unavailable;
    use crate::supervision::{Strategy, Supervisor, SupervisorSpec};
    use crate::testing::run;

    fn alone() -> RaftOptions {
        RaftOptions::new([NodeId(1)])
    }

    #[test]
    fn a_store_works_with_options_that_are_as_long_as_can_be() {
        run(0, async |node| {
            let mut options = alone().snapshot_after(u64::MAX, u64::MAX);
            options.election = Duration::MAX;
            let store = RaftStore::start(&node, "store", options).unwrap().store();
            let store = store.within(Duration::MAX);
            store.put("a", "1").await.unwrap();
            let lease = store.grant(Duration::from_secs(1)).await.unwrap().lease;
            store.revoke(lease).await.unwrap();
            assert!(store.get("a").await.unwrap().is_some());
            assert!(node.stop(Duration::from_secs(1)).await);
        });
    }

    #[test]
    fn two_stores_of_a_node_never_share_files() {
        run(0, async |node| {
            let start = |name: &str, port: u16, files: &str| {
                let mut options = alone();
                (options.port, options.files) = (Port(port), files.into());
                RaftStore::start(&node, name, options).unwrap().store()
            };
            let first = start("first", 700, "store");
            first.put("a", "1").await.unwrap();
            let (same, port) = (start("same", 800, "store"), start("port", 700, "other"));
            for refused in [same, port] {
                let answer = refused.get("a").await.unwrap_err();
                assert_eq!(answer, Unavailable::NotRunning.into());
            }
            let other = start("other", 800, "other");
            assert_eq!(other.get("a").await.unwrap(), None);
            assert!(first.get("a").await.unwrap().is_some());
            assert!(node.stop(Duration::from_secs(1)).await);
        });
    }

    #[test]
    fn a_store_with_an_option_that_cannot_work_does_not_start_and_says_which() {
        run(0, async |node| {
            let options = || {
                let mut options = alone();
                options.election = Duration::ZERO;
                options
            };
            let refused = RaftStore::start(&node, "store", options()).unwrap_err();
            assert!(refused.to_string().contains("`election`"), "{refused}");
            let (child, _) = RaftStore::child_spec(node.runtime(), "store", options());
            let spec = SupervisorSpec::new(Strategy::OneForOne).child(child);
            let refused = Supervisor::start(&node, "top", spec).await.unwrap_err();
            assert!(refused.to_string().contains("`election`"), "{refused}");
        });
    }

    #[test]
    fn whoever_asks_waits_for_a_store_that_is_started_again_but_not_for_one_that_was_stopped() {
        run(0, async |node| {
            let (child, raft) = RaftStore::child_spec(node.runtime(), "store", alone());
            let spec =
                SupervisorSpec::new(Strategy::OneForOne).intensity(10, Duration::from_secs(1));
            let (spec, store) = (spec.child(child), raft.store());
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
            let answer = store.get("a").await.unwrap_err();
            assert_eq!(answer, Unavailable::NotRunning.into());
            assert_eq!(node.runtime().now(), stopped);
        });
    }
}
