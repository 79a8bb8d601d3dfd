//! Appending one membership entry. This is the only caller of openraft's `change_membership`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::FutureExt as _;
use openraft::{ChangeMembers, EmptyNode, ServerState};

use super::error::ChangeMembersError;
use super::rules::{Edit, Leader, Refusal};
use crate::runtime::{Clock, NodeId, Timestamp, timeout};
use crate::store::raft::adapter::{LogId, Vote};
use crate::store::raft::replica::Replica;
use crate::store::{Unavailable, Unknown};

/// Appends an entry, and waits until it is applied.
pub(crate) async fn commit(
    replica: &Replica,
    edit: &Edit,
    deadline: Timestamp,
    limit: Duration,
) -> Result<(), ChangeMembersError> {
    let runtime = replica.runtime();
    let entry = append(replica, edit, deadline, limit).await?;
    let applied = replica.shared.applied(entry.index);
    let applied = timeout(runtime, deadline.since(runtime.now()), applied).await;
    if !applied.map_err(|_| Unknown::TimedOut { limit })? {
        return Err(Unknown::Stopped.into());
    }
    // Another leader may have replaced the entry, so reaching its index does not show success.
    let last = replica.shared.lock().applied;
    let is_same_leader = last.is_some_and(|last| last.leader_id == entry.leader_id);
    if is_same_leader || replica.log.contains(entry) {
        Ok(())
    } else {
        Err(Unknown::LeaderChanged.into())
    }
}

/// Appends an entry, and returns once [`Replica::membership`] shows it. `limit` is the timeout
/// that errors name.
pub(super) async fn append(
    replica: &Replica,
    edit: &Edit,
    deadline: Timestamp,
    limit: Duration,
) -> Result<LogId, ChangeMembersError> {
    let runtime = replica.runtime();
    let submitted = timeout(
        runtime,
        deadline.since(runtime.now()),
        submit(replica, edit),
    )
    .await;
    let before = submitted.map_err(|_| Unavailable::TimedOut { limit })??;
    let appended = await_entry(replica, before);
    let appended = timeout(runtime, deadline.since(runtime.now()), appended).await;
    Ok(appended.map_err(|_| Unknown::TimedOut { limit })??)
}

pub(super) fn not_leader(replica: &Replica) -> ChangeMembersError {
    let node = NodeId(replica.id());
    let leader = replica
        .leader()
        .map(NodeId)
        .filter(|leader| *leader != node);
    Unavailable::NotLeader { node, leader }.into()
}

/// A leader's vote and the end of its log.
#[derive(Clone, Copy)]
struct Position {
    vote: Vote,
    last: Option<LogId>,
}

/// Passes the entry to openraft once the rules allow it. Has no effect if it fails or is cancelled.
async fn submit(replica: &Replica, edit: &Edit) -> Result<Position, ChangeMembersError> {
    loop {
        let exclusive = replica.changes.submitting.acquire().await;
        let (leader, position) = read_state(replica).await?;
        match leader.check(edit) {
            Ok(()) => {
                // Once this entry is committed, the call would submit the second phase of a voter
                // change without a check. On openraft's own task, one poll cannot get that far.
                let raft = replica.raft.clone();
                let change = to_openraft(edit);
                replica.raft.external_request(move |_| {
                    drop(raft.change_membership(change, false).now_or_never());
                    drop(exclusive);
                });
                return Ok(position);
            }
            Err(Refusal::NewLeader) => drop(exclusive),
            Err(refusal) => {
                let reason = refusal.to_string();
                return Err(ChangeMembersError::Refused { reason });
            }
        }
        let own = replica
            .shared
            .applied(position.last.map_or(0, |last| last.index));
        if timeout(replica.runtime(), replica.timeouts.heartbeat, own).await == Ok(false) {
            return Err(Unavailable::NotRunning.into());
        }
    }
}

/// Returns the state of this node after all earlier submissions, if it is the leader.
async fn read_state(replica: &Replica) -> Result<(Leader, Position), ChangeMembersError> {
    let id = replica.id();
    let log = replica.log.clone();
    let read = replica.raft.with_raft_state(move |state| {
        let vote = *state.vote_ref();
        let latest = state.membership_state.effective();
        let leader = Leader {
            id,
            has_committed: state
                .committed
                .is_some_and(|entry| entry.leader_id == vote.leader_id),
            voters: latest.membership().get_joint_config().clone(),
            members: latest.nodes().map(|(node, _)| *node).collect(),
            is_settled: latest.log_id() == state.membership_state.committed().log_id(),
        };
        let last = log.last().max(*latest.log_id());
        (state.server_state == ServerState::Leader).then_some((leader, Position { vote, last }))
    });
    let read = read.await.map_err(|_| Unavailable::NotRunning)?;
    read.ok_or_else(|| not_leader(replica))
}

fn to_openraft(edit: &Edit) -> ChangeMembers<u32, EmptyNode> {
    match edit {
        Edit::AddLearner(node) => {
            ChangeMembers::AddNodes(BTreeMap::from([(*node, EmptyNode::new())]))
        }
        Edit::RemoveLearner(node) => ChangeMembers::RemoveNodes(BTreeSet::from([*node])),
        Edit::Voters(voters) | Edit::Complete(voters) => {
            ChangeMembers::ReplaceAllVoters(voters.clone())
        }
    }
}

/// Waits until the leader has appended a membership entry after `before`.
async fn await_entry(replica: &Replica, before: Position) -> Result<LogId, Unknown> {
    let mut metrics = replica.raft.server_metrics();
    loop {
        let (latest, vote) = {
            let metrics = metrics.borrow_and_update();
            (*metrics.membership_config.log_id(), metrics.vote)
        };
        if let Some(entry) = latest
            && latest > before.last
            && entry.leader_id == before.vote.leader_id
        {
            return Ok(entry);
        }
        if vote > before.vote {
            return Err(Unknown::LeaderChanged);
        }
        metrics.changed().await.map_err(|_| Unknown::Stopped)?;
    }
}
