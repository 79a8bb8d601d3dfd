//! The conditions under which a node does not take full part in its cluster.

use std::collections::BTreeSet;

use openraft::raft::AppendEntriesRequest;

use super::founding::FoundingProblem;
use super::joining::{self, JoinProblem};
use super::run::Replica;
use crate::failure::Severity;
use crate::runtime::{FileName, NodeId};
use crate::store::raft::adapter::Types;
use crate::store::raft::identity::{Affiliation, ClusterId};
use crate::store::raft::quorum::spare_votes;
use crate::store::raft::state::Halt;
use crate::store::raft::storage::Loss;
use crate::store::raft::transport::Metadata;
use crate::sync::Mutex;

/// The reason why a node does not take full part in its cluster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Problem {
    #[error(transparent)]
    Halted(Halt),
    #[error(transparent)]
    Join(JoinProblem),
    #[error(transparent)]
    Founding(FoundingProblem),
    #[error("{node} is receiving a snapshot: {received} of about {total} bytes")]
    Receiving {
        node: NodeId,
        received: u64,
        total: u64,
    },
    #[error(
        "{node} has lost synced data: {loss}. It does not vote until a leader that has a quorum \
         without it has sent it a snapshot. If the other voters cannot form one, restore a backup \
         or the data directory of an intact node"
    )]
    Damaged { node: NodeId, loss: Loss },
    #[error(
        "{node} has lost synced data: {loss}. It has no other member to get a snapshot from: \
         restore a backup"
    )]
    Unrepairable { node: NodeId, loss: Loss },
    #[error("{node} has no data of the store, and is waiting for a snapshot from the leader")]
    Empty { node: NodeId },
    #[error(
        "the log of {node} ends in an incomplete write, which it may have acknowledged. Until it \
         has caught up with a leader, an election with its vote needs one vote more than a majority"
    )]
    Suspect { node: NodeId },
    #[error(
        "the file `{}` of {node} was damaged or missing, and has been written again",
        .file.on_disk()
    )]
    Rewritten { node: NodeId, file: FileName },
    #[error(
        "the file `{}` of {node} is damaged, but its contents are no longer needed",
        .file.on_disk()
    )]
    Obsolete { node: NodeId, file: FileName },
    #[error(
        "the file `{}` of {node} is damaged or missing, and is being written again from memory. \
         Do not stop the node until that is complete",
        .file.on_disk()
    )]
    Rewriting { node: NodeId, file: FileName },
}

/// Damage that has not been repaired yet. Shared by the processes of one run.
#[derive(Default)]
pub(crate) struct Health {
    damage: Mutex<Option<Damage>>,
    /// A damaged file whose data is still in memory.
    pub(crate) rewriting: Mutex<Option<FileName>>,
    /// The reason why this voter does not bootstrap a cluster, while it has no data.
    pub(crate) founding: Mutex<Option<FoundingProblem>>,
    /// The contents of the file `halted`, once this run has written it.
    pub(crate) saved_halt: Mutex<Option<Halt>>,
}

struct Damage {
    loss: Loss,
    /// The cluster that the damaged data belongs to, if known.
    cluster: Option<ClusterId>,
}

impl Health {
    pub(crate) fn damaged(&self, loss: Loss, cluster: Option<ClusterId>) {
        *self.damage.lock() = Some(Damage { loss, cluster });
    }

    pub(crate) fn repaired(&self) {
        *self.damage.lock() = None;
    }

    pub(crate) fn loss(&self) -> Option<Loss> {
        Some(self.damage.lock().as_ref()?.loss.clone())
    }

    pub(crate) fn damaged_cluster(&self) -> Option<ClusterId> {
        self.damage.lock().as_ref()?.cluster
    }
}

/// Returns the most serious problem of this node, if any.
pub(crate) fn problem(replica: &Replica) -> Option<Problem> {
    let node = NodeId(replica.id());
    let (halted, removed) = {
        let state = replica.shared.lock();
        (state.halted, state.removed)
    };
    let affiliation = replica.identity.get();
    if let Some(halt) = halted {
        Some(Problem::Halted(halt))
    } else if removed && let Some(cluster) = affiliation.cluster() {
        Some(Problem::Join(JoinProblem::Removed { node, cluster }))
    } else if let Some(progress) = replica.incoming.progress() {
        Some(Problem::Receiving {
            node,
            received: progress.received,
            total: progress.total,
        })
    } else if let Some(loss) = replica.health.loss() {
        Some(Problem::Damaged { node, loss })
    } else if let Some(problem) = joining::problem(replica) {
        Some(Problem::Join(problem))
    } else if let Affiliation::New { must_join, .. } = affiliation {
        let founding = replica.health.founding.lock().clone();
        let empty = must_join.then_some(Problem::Empty { node });
        founding.map(Problem::Founding).or(empty)
    } else if let Some(file) = replica.health.rewriting.lock().clone() {
        Some(Problem::Rewriting { node, file })
    } else {
        let is_suspect = replica.log.is_suspect_for(replica.log.last());
        is_suspect.then_some(Problem::Suspect { node })
    }
}

/// Returns how many more voters the cluster can lose, if this node can determine it.
pub(crate) fn fault_tolerance(replica: &Replica) -> Option<usize> {
    let members = replica.membership();
    let voters = members.membership().get_joint_config();
    if replica.is_leader() {
        // A node without data declines appends, so it does not count as responding.
        let responding = replica.responding(replica.timeouts.election);
        return Some(spare_votes(voters, &responding));
    }
    if !replica.has_quorum() || voters.is_empty() {
        return None;
    }
    let all: BTreeSet<u32> = members.voter_ids().collect();
    if !replica.peers.marks.is_degraded() {
        return Some(spare_votes(voters, &all));
    }
    // The leader's messages show that voters are missing, but not which or how many.
    let leaves_no_spare = |missing: &u32| {
        let rest = &all - &BTreeSet::from([*missing]);
        spare_votes(voters, &rest) == 0
    };
    all.iter().all(leaves_no_spare).then_some(0)
}

/// Compares an append and its metadata with this node's data. Returns `None` if the node must not
/// serve it, because its data is incomplete or differs from the leader's.
pub(crate) async fn check_append(
    replica: &Replica,
    rpc: &AppendEntriesRequest<Types>,
    metadata: Metadata,
) -> Option<()> {
    if replica.log.vote() > Some(rpc.vote) {
        // openraft rejects the request of a former leader.
        return Some(());
    }
    replica.peers.marks.set_degraded(metadata.is_degraded);
    let last = replica.log.last().map(|log_id| log_id.index);
    // The leader counts the acknowledged entries toward commits. A node that no longer has them
    // could help to elect a leader that lacks a committed entry.
    if metadata.acknowledged > last
        && let Some(acknowledged) = metadata.acknowledged
    {
        abandon_data(replica, Loss::Acknowledged(acknowledged)).await;
        return None;
    }
    // openraft assumes that entries up to the commit index match.
    let entries = rpc.entries.iter().map(|entry| entry.log_id);
    let mut log_ids = rpc.prev_log_id.into_iter().chain(entries);
    if let Some(own) = log_ids.find_map(|log_id| replica.log.committed_conflict(log_id)) {
        replica.shared.halt(Halt::Overwritten { index: own.index });
        return None;
    }
    if let Some((index, hash)) = metadata.state_hash {
        let matches = replica.shared.lock().hashes.compare(index, hash);
        if !matches {
            replica.shared.halt(Halt::Diverged { index });
            return None;
        }
    }
    Some(())
}

/// Makes this node stop voting and request a snapshot.
async fn abandon_data(replica: &Replica, loss: Loss) {
    let Some(_change) = replica.identity.begin_change() else {
        return;
    };
    let Some(cluster) = replica.identity.get().cluster() else {
        return;
    };
    replica.identity.abandon(replica.host.random());
    replica.health.damaged(loss.clone(), Some(cluster));
    let node = NodeId(replica.id());
    replica.report_own(Problem::Damaged { node, loss }, Severity::Error);
    replica.ok_or_report(replica.identity.persist().await);
}
