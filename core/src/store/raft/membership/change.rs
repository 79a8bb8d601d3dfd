//! Membership changes of a replicated store.
//!
//! A voter change has two phases (joint consensus): the first requires majorities of both
//! the old and the new voters, the second only a majority of the new. The caller may be
//! gone before the second phase, so the leader completes it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::EmptyNode;
use openraft::error::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::ClientWriteResponse;

use crate::process::ExitReason;
use crate::runtime::{Clock, Elapsed, Identity, NodeId, Timestamp, timeout};
use crate::store::raft::adapter::Types;
use crate::store::raft::election::probe;
use crate::store::raft::quorum::{changing_to, is_majority, node_list};
use crate::store::raft::replica::Replica;
use crate::store::{Unavailable, Unknown};

/// The number of times that new voters are probed before the change is rejected.
const ROUNDS_MAX: usize = 5;

/// openraft's result of a membership change.
type Changed = Result<ClientWriteResponse<Types>, RaftError<u32, ClientWriteError<u32, EmptyNode>>>;

/// A membership change failed. It had no effect, unless the error is [`Unknown`] or
/// [`Unfinished`](Self::Unfinished).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ChangeMembersError {
    /// This node is not the leader, or its store is not running. No effect.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// The change may have been applied, or may still be.
    #[error(transparent)]
    Unknown(#[from] Unknown),
    /// The change is still in progress. Until it completes, decisions require majorities of
    /// both the old and the new voters; the leader completes it as soon as both respond. No
    /// retry is needed: [`RaftStatus::changing_to`] shows when it is complete. To undo the
    /// change, change the voters back.
    ///
    /// [`RaftStatus::changing_to`]: crate::store::RaftStatus::changing_to
    #[error(
        "the change of voters to {} has begun, but did not complete within {limit:?}: the leader \
         completes it once majorities of the old and the new voters respond",
        node_list(.voters.iter().map(|node| &node.0))
    )]
    Unfinished {
        /// The new voters.
        voters: BTreeSet<NodeId>,
        /// The timeout.
        limit: Duration,
    },
    /// The change was rejected: another one is in progress, no voter would be left, a new
    /// voter is not yet a learner, or no majority of the new voters responds. No effect.
    #[error("membership change rejected: {reason}")]
    Refused {
        /// The reason for the rejection.
        reason: String,
    },
}

pub(crate) async fn change(
    replica: &Replica,
    voters: BTreeSet<u32>,
    limit: Duration,
) -> Result<(), ChangeMembersError> {
    let runtime = replica.runtime();
    let deadline = runtime.now() + limit;
    let leader = replica.leader();
    if leader != Some(replica.id()) {
        let (node, leader) = (NodeId(replica.id()), leader.map(NodeId));
        return Err(Unavailable::NotLeader { node, leader }.into());
    }
    if !voters.is_empty()
        && let Some(absent) = absent_majority(replica, &voters, deadline).await
    {
        let (voters, absent) = (node_list(&voters), node_list(&absent));
        let reason = format!(
            "{absent} of the new voters {voters} do not respond, and without a quorum the store \
             could not write: start them first"
        );
        return Err(ChangeMembersError::Refused { reason });
    }
    let remaining = deadline.since(runtime.now());
    if !await_replication(replica, &voters, remaining).await {
        return Err(Unavailable::TimedOut { limit }.into());
    }
    let change = replica.raft.change_membership(voters.clone(), false);
    let changed = timeout(runtime, deadline.since(runtime.now()), change).await;
    let outcome = outcome(replica, changed, limit);
    // The change may still proceed: an earlier call began it, or a new leader completes it.
    if outcome.is_err() && progress(replica, &voters) != Progress::None {
        let mut metrics = replica.raft.metrics();
        while progress(replica, &voters) != Progress::Complete {
            let remaining = deadline.since(runtime.now());
            if !matches!(
                timeout(runtime, remaining, metrics.changed()).await,
                Ok(Ok(()))
            ) {
                break;
            }
        }
    }
    match progress(replica, &voters) {
        Progress::Complete => Ok(()),
        Progress::Begun if outcome.is_err() => Err(ChangeMembersError::Unfinished {
            voters: voters.into_iter().map(NodeId).collect(),
            limit,
        }),
        Progress::Proposed if matches!(outcome, Err(ChangeMembersError::Unavailable(_))) => {
            Err(Unknown::LeaderChanged.into())
        }
        Progress::Begun | Progress::Proposed | Progress::None => outcome,
    }
}

/// Waits on the leader until it replicates to all learners in `nodes`. Returns `false` on
/// timeout. Promoting a node before it has data could leave the cluster without a quorum.
async fn await_replication(replica: &Replica, nodes: &BTreeSet<u32>, limit: Duration) -> bool {
    let mut metrics = replica.raft.metrics();
    let replicated = async {
        loop {
            let is_pending = {
                let metrics = metrics.borrow_and_update();
                let members = metrics.membership_config.membership();
                let mut learners = members.learner_ids().filter(|it| nodes.contains(it));
                metrics.replication.as_ref().is_some_and(|progress| {
                    learners.any(|it| !progress.get(&it).is_some_and(Option::is_some))
                })
            };
            if !is_pending || metrics.changed().await.is_err() {
                return;
            }
        }
    };
    timeout(replica.runtime(), limit, replicated).await.is_ok()
}

/// Returns the unresponsive new voters if the rest are not a majority. Returns `None` if no
/// majority of the old voters responds either, because this node may itself be partitioned.
async fn absent_majority(
    replica: &Replica,
    voters: &BTreeSet<u32>,
    deadline: Timestamp,
) -> Option<BTreeSet<u32>> {
    let old = replica.membership();
    let old = old.membership().get_joint_config();
    let new = std::slice::from_ref(voters);
    let mut present = BTreeSet::from([replica.id()]);
    for _ in 0..ROUNDS_MAX {
        let nodes = old.iter().flatten().chain(voters).copied();
        let nodes = nodes.filter(|node| !present.contains(node)).collect();
        let known = present.clone();
        let enough = |responded: &BTreeSet<u32>| is_majority(new, &(&known | responded));
        present.extend(probe(replica, nodes, enough).await);
        if is_majority(new, &present) || replica.runtime().now() >= deadline {
            return None;
        }
    }
    is_majority(old, &present).then(|| voters - &present)
}

/// The progress of a voter change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Progress {
    /// There is no such change.
    None,
    /// The change is in this node's log, uncommitted.
    Proposed,
    /// The first phase is committed.
    Begun,
    /// Only the new voters are left.
    Complete,
}

fn progress(replica: &Replica, voters: &BTreeSet<u32>) -> Progress {
    let latest = replica.membership();
    let is_committed = replica.shared.lock().membership.log_id() >= latest.log_id();
    let sets = latest.membership().get_joint_config();
    match (sets.as_slice(), is_committed) {
        ([only], true) if only == voters => Progress::Complete,
        // The second phase is proposed only after the first is committed.
        ([only], false) if only == voters => Progress::Begun,
        ([.., last], true) if last == voters => Progress::Begun,
        ([.., last], false) if last == voters => Progress::Proposed,
        _ => Progress::None,
    }
}

pub(crate) fn outcome(
    replica: &Replica,
    changed: Result<Changed, Elapsed>,
    limit: Duration,
) -> Result<(), ChangeMembersError> {
    match changed {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward)))) => {
            Err(Unavailable::NotLeader {
                node: replica.runtime().node(),
                leader: forward.leader_id.map(NodeId),
            }
            .into())
        }
        Ok(Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(error)))) => {
            let reason = match error {
                ChangeMembershipError::InProgress(_) => describe_pending_change(replica),
                ChangeMembershipError::EmptyMembership(_)
                | ChangeMembershipError::LearnerNotFound(_) => error.to_string(),
            };
            Err(ChangeMembersError::Refused { reason })
        }
        Ok(Err(RaftError::Fatal(_))) => Err(Unknown::Stopped.into()),
        Err(_) => Err(Unknown::TimedOut { limit }.into()),
    }
}

/// Describes the change that blocks a new one, and the remedy.
fn describe_pending_change(replica: &Replica) -> String {
    let latest = replica.membership();
    match changing_to(latest.membership()) {
        Some(voters) => format!(
            "a change of voters to {} is in progress, which the leader completes once majorities \
             of the old and the new voters respond: try again then",
            node_list(&voters)
        ),
        None => "another change is not committed yet: retry once a quorum responds".to_owned(),
    }
}

/// Completes voter changes while this node is the leader, until openraft stops.
pub(crate) async fn run(replica: Arc<Replica>) -> ExitReason {
    let (runtime, election) = (replica.runtime(), replica.timeouts.election);
    let mut metrics = replica.raft.server_metrics();
    let mut seen = None;
    loop {
        let members = metrics.borrow_and_update().membership_config.clone();
        let is_leader = replica.is_leader();
        let Some(voters) = changing_to(members.membership()).filter(|_| is_leader) else {
            if metrics.changed().await.is_err() {
                return ExitReason::Normal;
            }
            continue;
        };
        // Normally the call that began the change completes it.
        if seen == *members.log_id() {
            let change = replica.raft.change_membership(voters, false);
            let changed = timeout(runtime, election, change).await;
            if let Ok(Err(RaftError::Fatal(_))) = changed {
                return ExitReason::Normal;
            }
        }
        seen = *members.log_id();
        runtime.sleep(election).await;
    }
}
