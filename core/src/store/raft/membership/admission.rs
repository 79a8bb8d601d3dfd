//! Leader-side admission of joining nodes, voter selection and node removal.
//!
//! A joining node polls the leader until it becomes a voter, so the leader knows which
//! learners are alive and eligible to vote. Manually added learners do not poll and remain
//! learners.

use std::collections::BTreeSet;

use super::append::commit;
use super::change::{change, lacks_quorum};
use super::error::ChangeMembersError;
use super::rules::Edit;
use crate::runtime::{Clock, NodeId};
use crate::store::raft::election::{most_advanced, transfer};
use crate::store::raft::quorum::changing_to;
use crate::store::raft::replica::Replica;
use crate::store::raft::transport::{JoinRequest, JoinStatus, RpcError};

/// A learner's polling interval, and the silence after which it is considered gone, in
/// election timeouts.
pub(crate) const POLL_INTERVAL: u32 = 5;
const EXPIRES_AFTER: u32 = 4 * POLL_INTERVAL;

/// The timeout for one step of a membership change, in election timeouts. Shorter than the
/// server's request timeout.
const STEP_ELECTIONS: u32 = 2;

/// Selects the voters: all current ones, plus as many `others` as keep the count odd and at
/// most `max`. Adding one voter to an odd count does not increase fault tolerance.
fn choose_voters(voters: &BTreeSet<u32>, others: &BTreeSet<u32>, max: usize) -> BTreeSet<u32> {
    let most = (voters.len() + others.len()).min(max);
    let count = if most.is_multiple_of(2) {
        most.saturating_sub(1)
    } else {
        most
    };
    let missing = count.saturating_sub(voters.len());
    let promoted = others.iter().take(missing);
    voters.iter().chain(promoted).copied().collect()
}

/// Returns the learners that recently requested promotion.
fn candidates(replica: &Replica) -> BTreeSet<u32> {
    let members = replica.membership();
    let limit = replica.timeouts.election * EXPIRES_AFTER;
    let now = replica.runtime().now();
    let mut last_request = replica.candidates.last_request.lock();
    last_request.retain(|_, at| now.since(*at) <= limit);
    let learners = members.membership().learner_ids();
    learners
        .filter(|node| last_request.contains_key(node))
        .collect()
}

/// Handles a join request: adds the node as a learner, or promotes it if a voter is needed.
pub(crate) async fn admit(replica: &Replica, request: JoinRequest) -> Result<JoinStatus, RpcError> {
    let leader = replica.leader();
    if leader != Some(replica.id()) {
        return Err(RpcError::NotLeader(leader));
    }
    let JoinRequest {
        node,
        has_data,
        may_vote,
    } = request;
    let runtime = replica.runtime();
    if !replica.is_member(node) {
        // Only a leader with a quorum knows the current membership.
        replica.read_index().await?;
        if has_data && !replica.is_member(node) {
            // The next leader may discard a removal that is not committed.
            let applied = replica.shared.lock().membership.clone();
            return match applied.membership().get_node(&node) {
                Some(_) => Err(RpcError::Busy),
                None => Ok(JoinStatus::Removed),
            };
        }
        let limit = replica.timeouts.election * STEP_ELECTIONS;
        let added = commit(
            replica,
            &Edit::AddLearner(node),
            runtime.now() + limit,
            limit,
        )
        .await;
        return added.map(|()| JoinStatus::Learner).or(Err(RpcError::Busy));
    }
    if !has_data || !may_vote {
        return Ok(JoinStatus::Learner);
    }
    let now = runtime.now();
    replica.candidates.last_request.lock().insert(node, now);
    // During a change, `voter_ids` includes the outgoing voters, which a promotion would keep.
    if let Some(_exclusive) = replica.candidates.promotion.try_acquire(1)
        && changing_to(replica.membership().membership()).is_none()
    {
        let voters = replica.membership().membership().voter_ids().collect();
        let wanted = choose_voters(&voters, &candidates(replica), replica.candidates.voters_max);
        if wanted != voters {
            let limit = replica.timeouts.election * STEP_ELECTIONS;
            if let Err(error) = change(replica, wanted, runtime.now() + limit, limit).await {
                // The learners will retry.
                replica.node.failure(error).into_error();
            }
        }
    }
    Ok(if replica.is_voter(node) {
        JoinStatus::Voter
    } else {
        JoinStatus::Learner
    })
}

/// Removes a node from the cluster. The inner error is the reason for a rejection.
pub(crate) async fn remove(replica: &Replica, node: u32) -> Result<Result<(), String>, RpcError> {
    // Only a leader with a quorum knows the current membership.
    replica.read_index().await?;
    // The voters that are chosen below would undo a promotion that completes in the meantime.
    let exclusive = replica.candidates.promotion.try_acquire(1);
    let _exclusive = exclusive.ok_or(RpcError::Busy)?;
    let members = replica.membership();
    let is_committed = replica.shared.lock().membership.log_id() >= members.log_id();
    // A node's absence from an uncommitted entry is not final, and during a change, `voter_ids`
    // includes the outgoing voters.
    if !is_committed || changing_to(members.membership()).is_some() {
        return Err(RpcError::Busy);
    }
    replica.candidates.last_request.lock().remove(&node);
    if !replica.is_member(node) {
        return Ok(Ok(()));
    }
    let runtime = replica.runtime();
    let limit = replica.timeouts.election * STEP_ELECTIONS;
    let mut voters: BTreeSet<u32> = members.membership().voter_ids().collect();
    let removed = if voters.remove(&node) {
        let others = candidates(replica);
        let voters = choose_voters(&voters, &others, replica.candidates.voters_max);
        if voters.is_empty() {
            let node = NodeId(node);
            return Ok(Err(format!(
                "{node} is the only voter: add another node first"
            )));
        }
        if node == replica.id()
            && let Some(next) = most_advanced(replica, &voters)
        {
            // A removal that the next leader would refuse is not worth an election.
            if let Some(reason) = lacks_quorum(replica, &voters, runtime.now() + limit).await {
                return Ok(Err(reason));
            }
            match transfer(replica, NodeId(next), runtime.now() + limit, limit).await {
                Ok(()) => return Err(RpcError::NotLeader(Some(next))),
                // The change includes another attempt, to any of the new voters.
                Err(error) => drop(replica.node.failure(error).into_error()),
            }
        }
        change(replica, voters, runtime.now() + limit, limit).await
    } else {
        commit(
            replica,
            &Edit::RemoveLearner(node),
            runtime.now() + limit,
            limit,
        )
        .await
    };
    match removed {
        Ok(()) => Ok(Ok(())),
        Err(
            ChangeMembersError::Refused { reason } | ChangeMembersError::HandoverFailed { reason },
        ) => Ok(Err(reason)),
        Err(ChangeMembersError::Unavailable(_)) => Err(RpcError::NotLeader(None)),
        Err(ChangeMembersError::Unknown(_) | ChangeMembersError::Unfinished { .. }) => {
            Err(RpcError::Unknown)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(voters: &[u32], others: &[u32], max: usize) -> Vec<u32> {
        let set = |nodes: &[u32]| nodes.iter().copied().collect();
        let chosen = choose_voters(&set(voters), &set(others), max);
        chosen.into_iter().collect()
    }

    #[test]
    fn learners_are_promoted_in_pairs() {
        assert_eq!(chosen(&[1], &[], 5), [1]);
        assert_eq!(chosen(&[1], &[2], 5), [1]);
        assert_eq!(chosen(&[1], &[2, 3], 5), [1, 2, 3]);
        assert_eq!(chosen(&[1, 2, 3], &[4], 5), [1, 2, 3]);
        assert_eq!(chosen(&[1, 2, 3], &[4, 5], 5), [1, 2, 3, 4, 5]);
        assert_eq!(chosen(&[1, 2, 3, 4, 5], &[6, 7], 5), [1, 2, 3, 4, 5]);
        assert_eq!(chosen(&[1, 2, 3, 4, 5], &[6, 7], 7), [1, 2, 3, 4, 5, 6, 7]);
    }

    #[test]
    fn removed_voter_is_replaced_and_no_voter_is_demoted() {
        assert_eq!(chosen(&[1, 3], &[4], 5), [1, 3, 4]);
        assert_eq!(chosen(&[1, 3], &[], 5), [1, 3]);
        assert_eq!(chosen(&[1, 2, 3, 4], &[], 5), [1, 2, 3, 4]);
        assert_eq!(chosen(&[1, 2, 3, 4], &[5], 5), [1, 2, 3, 4, 5]);
        assert_eq!(chosen(&[1, 2, 3, 4, 5, 6], &[7], 5), [1, 2, 3, 4, 5, 6]);
        assert_eq!(chosen(&[], &[2], 5), [2]);
        assert_eq!(chosen(&[], &[2, 3], 5), [2]);
        assert_eq!(chosen(&[], &[], 5), [0; 0]);
    }
}
