//! The state that the processes of one run share, and queries of openraft's state.

use std::collections::BTreeSet;
use std::error::Error;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::error::{CheckIsLeaderError, ClientWriteError, RaftError};
use openraft::raft::ClientWriteResponse;
use openraft::{EmptyNode, Instant as _, ServerState};

use super::first_write::FirstWrite;
use super::health::Health;
use super::joining::{Candidates, Joining};
use super::proposals::Proposals;
use super::read_rounds::ReadRounds;
use super::snapshot_receiver::Incoming;
use crate::failure::Severity;
use crate::process::Node;
use crate::runtime::audit::Concern;
use crate::runtime::{AnyRuntime, Clock, Identity as _, NodeId, StorageError, Timestamp, timeout};
use crate::store::raft::adapter::{
    Batch, Host, LogId, Membership, RaftHandle, RaftInstant, Types, Vote, WithRuntime, delegate,
};
use crate::store::raft::identity::{Affiliation, Identity};
use crate::store::raft::log_events::LogEvents;
use crate::store::raft::options::Timeouts;
use crate::store::raft::quorum::{is_majority, is_majority_without};
use crate::store::raft::replication::{Leadership, Peers};
use crate::store::raft::semaphore::Semaphore;
use crate::store::raft::state::SharedState;
use crate::store::raft::storage::{Files, LogReader, SnapshotFiles};
use crate::store::raft::transport::{Request, RpcError, Transport};
use crate::sync::Mutex;

/// The interval at which a leader that waits for a commit checks its quorum, in election
/// timeouts.
const COMMIT_ELECTIONS: u32 = 5;

/// openraft's result of a write.
type Written = Result<ClientWriteResponse<Types>, RaftError<u32, ClientWriteError<u32, EmptyNode>>>;

/// The maximum number of uncommitted or unapplied log entries. A leader with a quorum has
/// only the few that are in flight.
const BACKLOG_MAX: u64 = 64;

/// The state of membership changes during one run.
#[derive(Default)]
pub(crate) struct Changes {
    /// Held while a membership entry or an election is submitted to openraft. A leader that has
    /// checked its state is therefore not reelected before its entry is appended.
    pub(crate) submitting: Semaphore,
    /// The joint entry of the change that removed this node, once another node has confirmed the
    /// removal. The change is then complete, although this node will not receive its last entry.
    pub(crate) removal_entry: Mutex<Option<LogId>>,
    pub(crate) handover: Mutex<Option<Handover>>,
}

/// The last attempt to transfer leadership to a node that can complete a change.
#[derive(Clone, Copy)]
pub(crate) struct Handover {
    /// The joint entry of the change.
    pub(crate) entry: Option<LogId>,
    /// The pause after the attempt, in election timeouts.
    pub(crate) pause: u32,
    pub(crate) next_at: Timestamp,
}

/// This node's member of the store during one *run*: the time from a start of the store process
/// to its exit.
pub(crate) struct Replica {
    pub(crate) node: Node,
    pub(crate) raft: RaftHandle,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) transport: Transport,
    pub(crate) identity: Identity,
    /// The configured initial voters.
    pub(crate) initial_voters: BTreeSet<u32>,
    /// The configured quota, which this node sets on all nodes while it is the leader.
    pub(crate) quota: Option<usize>,
    /// The join state, if this node is configured to join a cluster.
    pub(crate) joining: Option<Joining>,
    /// On the leader: the learners that have requested promotion.
    pub(crate) candidates: Candidates,
    pub(crate) changes: Changes,
    pub(crate) shared: SharedState,
    pub(crate) proposals: Proposals,
    pub(crate) read_rounds: ReadRounds,
    pub(crate) first_write: Mutex<FirstWrite>,
    pub(crate) peers: Peers,
    pub(crate) health: Health,
    pub(crate) files: Files,
    pub(crate) snapshots: SnapshotFiles,
    pub(crate) incoming: Incoming,
    pub(crate) events: LogEvents,
    pub(crate) leadership: Leadership,
    pub(crate) log: LogReader,
    pub(crate) timeouts: Timeouts,
}

impl Replica {
    /// Returns this node's ID in openraft.
    pub(crate) fn id(&self) -> u32 {
        self.runtime().node().0
    }

    pub(crate) fn runtime(&self) -> &AnyRuntime {
        self.node.runtime()
    }

    /// Wraps a future that calls openraft, so that it is polled on this node's runtime.
    pub(crate) fn enter<F>(&self, future: F) -> WithRuntime<F> {
        WithRuntime::new(self.host.clone(), future)
    }

    /// Runs work that others may wait for; see [`delegate`].
    pub(crate) fn delegate<F>(
        self: &Arc<Self>,
        work: impl FnOnce(Arc<Self>) -> F,
    ) -> impl Future<Output = Option<F::Output>>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        delegate(&self.host, Box::pin(work(self.clone())))
    }

    /// Returns `true` if this node has data of a cluster, or is bootstrapping one.
    pub(crate) fn has_data(&self) -> bool {
        !matches!(self.identity.get(), Affiliation::New { .. })
    }

    /// Returns the latest membership in this node's log, which may be uncommitted.
    pub(crate) fn membership(&self) -> Arc<Membership> {
        let metrics = self.raft.server_metrics();
        metrics.borrow().membership_config.clone()
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.leader() == Some(self.id())
    }

    /// Returns the leader known to this node.
    pub(crate) fn leader(&self) -> Option<u32> {
        let (_, leader) = self.term_and_leader();
        leader
    }

    /// Returns the latest term known to this node, and its leader.
    pub(crate) fn term_and_leader(&self) -> (u64, Option<u32>) {
        let observed = self.leadership.observed();
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow();
        // While its disk is stalled, openraft does not notice a new leader.
        if let Some(Vote { leader_id, .. }) = observed.filter(|vote| *vote > metrics.vote) {
            return (leader_id.term, Some(leader_id.node_id));
        }
        // A removed leader steps down without seeing a higher vote.
        let steps_down = metrics.state != ServerState::Leader;
        let leader = metrics.current_leader;
        let leader = leader.filter(|leader| *leader != self.id() || !steps_down);
        (metrics.vote.leader_id.term, leader)
    }

    /// Returns `true` if this node is a leader that has stopped sending for lack of a
    /// quorum.
    pub(crate) fn is_silent(&self) -> bool {
        self.peers.silent.load(Ordering::Acquire)
    }

    /// Returns `true` if this node is a leader to which a quorum responds, or follows a leader
    /// that is sending.
    pub(crate) fn has_quorum(&self) -> bool {
        let limit = self.timeouts.election * 2;
        if !self.is_leader() {
            let contact = self.leadership.last_contact();
            let now = self.runtime().now();
            return contact.is_some_and(|contact| now.since(contact) < limit);
        }
        let members = self.membership();
        is_majority(
            members.membership().get_joint_config(),
            &self.responding(limit),
        )
    }

    /// On the leader, returns this node and those that have responded within `limit`.
    pub(crate) fn responding(&self, limit: Duration) -> BTreeSet<u32> {
        let since = self.runtime().now() - limit;
        let mut nodes = self.peers.followers.responded_since(since);
        nodes.insert(self.id());
        nodes
    }

    /// Writes an entry, and waits until it is applied for as long as this node leads a quorum.
    /// Returns `None` if it no longer does: openraft never responds if another leader's snapshot
    /// has replaced the entry.
    pub(crate) async fn commit(&self, batch: Batch) -> Option<Written> {
        let disk_delay = &self.peers.disk_delay;
        let limit = self.timeouts.election * COMMIT_ELECTIONS + disk_delay.extension();
        let began = self.runtime().now();
        let vote = self.log.vote();
        let mut written = pin!(self.raft.client_write(batch));
        loop {
            if let Ok(written) = timeout(self.runtime(), limit, written.as_mut()).await {
                if written.is_ok() {
                    disk_delay.committed(self.runtime().now().since(began));
                }
                return Some(written);
            }
            if self.log.vote() != vote || !self.is_leader() {
                self.runtime()
                    .reached("steadfast.store.deposed_commit_is_abandoned");
                return None;
            }
            // Followers do not respond while they write. On slow disks, the entries of retries
            // would keep them writing, so that none is ever committed.
            let may_wait = self.runtime().now().since(began) < self.timeouts.vote();
            if !(self.has_quorum() || (may_wait && Box::pin(self.reaches_quorum()).await)) {
                return None;
            }
        }
    }

    /// Returns `true` if a node responds to a request that does not wait for its disk.
    pub(crate) async fn reaches(&self, node: u32) -> bool {
        let probe = Request::InitialVoters;
        let limit = self.timeouts.heartbeat;
        node == self.id() || self.transport.try_call(node, &probe, limit).await.is_some()
    }

    async fn reaches_quorum(&self) -> bool {
        let members = self.membership();
        let probe = |voter| async move { self.reaches(voter).await.then_some(voter) };
        let probes: Vec<_> = members.voter_ids().map(probe).collect();
        let reached = join_all(probes).await.into_iter().flatten().collect();
        is_majority(members.membership().get_joint_config(), &reached)
    }

    /// Starts an election. Returns `None` if openraft has stopped.
    pub(crate) async fn elect(&self) -> Option<()> {
        let _exclusive = self.changes.submitting.acquire().await;
        self.raft.trigger().elect().await.ok()
    }

    /// Returns `true` if too many entries are uncommitted to append more. Without this
    /// limit, the log of a leader without a quorum would grow indefinitely.
    pub(crate) fn is_backlogged(&self) -> bool {
        let metrics = self.raft.data_metrics();
        let metrics = metrics.borrow();
        let last = metrics.last_log.map_or(0, |last| last.index);
        let applied = metrics.last_applied.map_or(0, |applied| applied.index);
        last.saturating_sub(applied) >= self.runtime().tuned("store.backlog", BACKLOG_MAX, 4)
    }

    /// On the leader of a cluster upgraded from a release without cluster IDs, finalizes
    /// the new ID once all members have it. If finalized earlier, an offline member would
    /// belong to no cluster on its return.
    pub(crate) async fn finalize_identity(&self) -> Result<(), StorageError> {
        let Affiliation::Upgrading(id) = self.identity.get() else {
            return Ok(());
        };
        let all = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow();
            metrics.replication.as_ref().is_some_and(|progress| {
                let mut members = metrics.membership_config.nodes().map(|(node, _)| *node);
                members.all(|node| {
                    let theirs = self.transport.affiliation(NodeId(node));
                    let is_replicating = progress.get(&node).is_some_and(Option::is_some);
                    let has_adopted = theirs.and_then(Affiliation::cluster) == Some(id);
                    node == self.id() || (is_replicating && has_adopted)
                })
            })
        };
        if all {
            self.identity.set(Affiliation::Member(id)).await?;
        }
        Ok(())
    }

    /// Reports a storage error. The peer retries its request.
    pub(crate) fn ok_or_report(&self, written: Result<(), StorageError>) -> Option<()> {
        match written {
            Ok(()) => Some(()),
            Err(error) => {
                self.node.failure(error).report(Severity::Warning);
                None
            }
        }
    }

    /// Reports an incident that concerns this node.
    pub(crate) fn report_own(&self, problem: impl Error + 'static, severity: Severity) {
        let own = Concern::Node(self.runtime().node());
        self.node.failure(problem).about([own]).report(severity);
    }

    /// Returns the index that a linearizable read starting now must wait for.
    pub(crate) async fn read_index(&self) -> Result<u64, RpcError> {
        self.read_rounds.join().await
    }

    /// Runs one round of requests, and returns the read index as of its start.
    pub(super) async fn confirm_leadership(&self) -> Result<u64, RpcError> {
        let mut confirmed = pin!(self.raft.get_read_log_id());
        let runtime = self.runtime();
        let without_quorum = || Some(self.committed_if_indispensable()?.index);
        let index = loop {
            match timeout(runtime, self.timeouts.heartbeat, confirmed.as_mut()).await {
                Ok(index) => break index,
                Err(_) => {
                    if let Some(index) = without_quorum() {
                        return Ok(index);
                    }
                }
            }
        };
        match index {
            Ok((read, _)) => Ok(read.map_or(0, |read| read.index)),
            Err(RaftError::APIError(CheckIsLeaderError::ForwardToLeader(forward))) => {
                Err(RpcError::NotLeader(forward.leader_id))
            }
            Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_))) => {
                without_quorum().ok_or(RpcError::NotLeader(None))
            }
            Err(RaftError::Fatal(_)) => Err(RpcError::NotLeader(None)),
        }
    }

    /// Returns the time since this node received a leader's message or voted, or `None` if
    /// openraft has stopped.
    pub(crate) async fn time_since_leader(&self) -> Option<Duration> {
        let time = self.raft.with_raft_state(|state| {
            let contact = state.vote_last_modified();
            contact.map_or(Duration::MAX, |contact| RaftInstant::now() - contact)
        });
        time.await.ok()
    }

    /// Returns the last committed entry without calling openraft, which blocks on a stalled
    /// disk. Available only on a leader that every quorum includes: no other leader can
    /// have been elected, because this node has not voted for one since.
    pub(super) fn committed_if_indispensable(&self) -> Option<LogId> {
        let (vote, last, members) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow();
            let members = metrics.membership_config.clone();
            (metrics.vote, metrics.last_log_index, members)
        };
        let is_leader = vote.is_committed() && vote.leader_id().voted_for() == Some(self.id());
        // The metrics show a new vote only after it is persisted, whereas the log has it at once.
        if !is_leader || self.log.vote() != Some(vote) {
            return None;
        }
        // The metrics can lag behind the log, and the latest membership may be uncommitted. A
        // quorum of any of these memberships could elect another leader.
        let mut voters = self.log.voters_since(last.map_or(0, |last| last + 1));
        voters.push(members.membership().get_joint_config().clone());
        let applied = self.shared.lock().membership.clone();
        voters.push(applied.membership().get_joint_config().clone());
        let own = self.id();
        if voters.iter().any(|voters| is_majority_without(voters, own)) {
            return None;
        }
        // A leader does not know the commit index until it has committed an entry of its
        // own.
        let committed = self.log.committed();
        committed.filter(|committed| committed.leader_id == *vote.leader_id())
    }

    /// Returns the last entry of this node's log.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.raft.data_metrics().borrow().last_log
    }

    pub(crate) fn is_voter(&self, node: u32) -> bool {
        self.membership().voter_ids().any(|voter| voter == node)
    }

    pub(crate) fn is_member(&self, node: u32) -> bool {
        self.membership().membership().get_node(&node).is_some()
    }
}
