//! Leader-side admission of joining nodes, voter selection and node removal.
//!
//! A joining node polls the leader until it becomes a voter, so the leader knows which
//! learners are alive and eligible to vote. Manually added learners do not poll and remain
//! learners.

use std::collections::BTreeSet;

use openraft::{ChangeMembers, EmptyNode};

use super::members::{ChangeMembersError, change, outcome};
use super::quorum::changing_to;
use super::rpc::{Admitted, Applicant, RpcError};
use super::running::Running;
use super::transfer::transfer;
use crate::runtime::{Clock, NodeId, timeout};

/// A learner's polling interval, and the silence after which it is considered gone, in
/// election timeouts.
pub(super) const ASKS_AFTER: u32 = 5;
const GONE_AFTER: u32 = 4 * ASKS_AFTER;

/// The timeout for one step of a membership change, in election timeouts. Shorter than the
/// server's request timeout.
const STEP: u32 = 2;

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
    voters
        .iter()
        .chain(others.iter().take(missing))
        .copied()
        .collect()
}

/// Returns the learners that recently requested promotion.
fn candidates(running: &Running) -> BTreeSet<u32> {
    let members = running.membership();
    let limit = running.timeouts.election * GONE_AFTER;
    let now = running.runtime().now();
    let mut asked = running.candidates.asked.lock();
    asked.retain(|_, at| now.since(*at) <= limit);
    let learners = members.membership().learner_ids();
    learners.filter(|node| asked.contains_key(node)).collect()
}

/// Handles a join request: adds the node as a learner, or promotes it if a voter is needed.
pub(super) async fn admit(running: &Running, applicant: Applicant) -> Result<Admitted, RpcError> {
    let leader = running.leader();
    if leader != Some(running.id()) {
        return Err(RpcError::NotLeader(leader));
    }
    let Applicant {
        node,
        has_data,
        may_vote,
    } = applicant;
    let runtime = running.runtime();
    if !running.is_member(node) {
        // Only a leader with a quorum knows the current membership.
        running.read_index().await?;
        if has_data && !running.is_member(node) {
            return Ok(Admitted::Removed);
        }
        let added = running.raft.add_learner(node, EmptyNode::new(), false);
        let added = timeout(runtime, running.timeouts.election * STEP, added).await;
        return match added {
            Ok(Ok(_)) => Ok(Admitted::Learner),
            Ok(Err(_)) | Err(_) => Err(RpcError::Busy),
        };
    }
    if !has_data || !may_vote {
        return Ok(Admitted::Learner);
    }
    let now = runtime.now();
    running.candidates.asked.lock().insert(node, now);
    if let Some(_exclusive) = running.candidates.promotion.try_enter(1)
        && changing_to(running.membership().membership()).is_none()
    {
        let voters = running.membership().membership().voter_ids().collect();
        let wanted = choose_voters(&voters, &candidates(running), running.candidates.voters_max);
        if wanted != voters {
            let limit = running.timeouts.election * STEP;
            if let Err(error) = change(running, wanted, limit).await {
                // The learners will retry.
                running.node.failure(error).into_error();
            }
        }
    }
    Ok(if running.is_voter(node) {
        Admitted::Voter
    } else {
        Admitted::Learner
    })
}

/// Removes a node from the cluster. The inner error is the reason for a rejection.
pub(super) async fn remove(running: &Running, node: u32) -> Result<Result<(), String>, RpcError> {
    // Only a leader with a quorum knows the current membership.
    running.read_index().await?;
    let members = running.membership();
    let is_committed = running.shared.lock().membership.log_id() >= members.log_id();
    if !is_committed || changing_to(members.membership()).is_some() {
        return Err(RpcError::Busy);
    }
    running.candidates.asked.lock().remove(&node);
    if !running.is_member(node) {
        return Ok(Ok(()));
    }
    let runtime = running.runtime();
    let limit = running.timeouts.election * STEP;
    let mut voters: BTreeSet<u32> = members.membership().voter_ids().collect();
    let removed = if voters.remove(&node) {
        let others = candidates(running);
        let voters = choose_voters(&voters, &others, running.candidates.voters_max);
        if voters.is_empty() {
            let node = NodeId(node);
            return Ok(Err(format!(
                "{node} is the only voter: add another node first"
            )));
        }
        if node == running.id()
            && let Some(next) = most_advanced(running, &voters)
        {
            match transfer(running, NodeId(next), runtime.now() + limit, limit).await {
                Ok(()) => return Err(RpcError::NotLeader(Some(next))),
                // The leader removes itself; the others then elect a new one.
                Err(error) => drop(running.node.failure(error).into_error()),
            }
        }
        change(running, voters, limit).await
    } else {
        let removed = ChangeMembers::RemoveNodes(BTreeSet::from([node]));
        let removed = running.raft.change_membership(removed, false);
        outcome(running, timeout(runtime, limit, removed).await, limit)
    };
    match removed {
        Ok(()) => Ok(Ok(())),
        Err(ChangeMembersError::Refused { reason }) => Ok(Err(reason)),
        Err(ChangeMembersError::Unavailable(_)) => Err(RpcError::NotLeader(None)),
        Err(ChangeMembersError::Unknown(_) | ChangeMembersError::Unfinished { .. }) => {
            Err(RpcError::Unknown)
        }
    }
}

/// Returns the follower in `voters` with the longest replicated log. Leader only.
fn most_advanced(running: &Running, voters: &BTreeSet<u32>) -> Option<u32> {
    let metrics = running.raft.metrics();
    let metrics = metrics.borrow();
    let followers = metrics.replication.as_ref()?.iter();
    let voters = followers.filter(|(node, _)| {
        voters.contains(node) && **node != running.id() && running.is_voter(**node)
    });
    let furthest = voters.max_by_key(|(_, matched)| **matched);
    furthest.map(|(node, _)| *node)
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
    fn nodes_that_join_become_voters_two_at_a_time() {
        assert_eq!(chosen(&[1], &[], 5), [1]);
        assert_eq!(chosen(&[1], &[2], 5), [1]);
        assert_eq!(chosen(&[1], &[2, 3], 5), [1, 2, 3]);
        assert_eq!(chosen(&[1, 2, 3], &[4], 5), [1, 2, 3]);
        assert_eq!(chosen(&[1, 2, 3], &[4, 5], 5), [1, 2, 3, 4, 5]);
        assert_eq!(chosen(&[1, 2, 3, 4, 5], &[6, 7], 5), [1, 2, 3, 4, 5]);
        assert_eq!(chosen(&[1, 2, 3, 4, 5], &[6, 7], 7), [1, 2, 3, 4, 5, 6, 7]);
    }

    #[test]
    fn a_voter_that_is_gone_is_replaced_and_none_is_deposed() {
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
