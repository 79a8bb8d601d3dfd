//! Joining an existing cluster. A joining node never bootstraps one.
//!
//! A node without data polls its seeds until the leader adds it as a learner. It then
//! receives a snapshot (see `repair.rs`) and polls the leader until it is promoted to
//! voter (see `admission.rs`). Any member that has lost contact with the leader sends the same
//! request, to find out whether it was removed.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::admission::POLL_INTERVAL;
use crate::failure::Severity;
use crate::process::ExitReason;
use crate::runtime::{Clock, NodeId};
use crate::store::raft::quorum::changing_to;
use crate::store::raft::replica::{JoinProblem, Joining, Problem, Replica, health};
use crate::store::raft::transport::{JoinRequest, JoinStatus, Request, Response, RpcError};

/// The number of election timeouts without a cluster after which a warning is reported.
const WARN_AFTER: u32 = 15;

/// The number of election timeouts without a leader after which a node checks that it is
/// still a member.
const ISOLATED_AFTER: u32 = 10;

/// Sends join requests whenever this node lacks data, a vote or a leader.
pub(crate) async fn run(replica: Arc<Replica>) -> ExitReason {
    let runtime = replica.runtime();
    let election = replica.timeouts.election;
    let started_at = runtime.now();
    let mut hint = None;
    let mut has_warned = false;
    let mut turn = 0;
    let mut last_contact = started_at;
    loop {
        let had_data = replica.has_data();
        if !had_data || replica.is_leader() {
            last_contact = runtime.now();
        }
        last_contact = last_contact.max(replica.leadership.last_contact().unwrap_or(started_at));
        let elections = runtime.tuned("store.join.isolated", ISOLATED_AFTER, 3);
        let is_isolated = runtime.now().since(last_contact) > election * elections;
        // The log of a removed node may list it for good, so only the leader can undo the removal.
        let is_removed = replica.shared.lock().removed;
        if is_isolated || is_removed || wants_admission(&replica) {
            // A hint is followed once: the nodes of another cluster may name each other.
            let followed = hint.take();
            let target = followed.or_else(|| {
                let is_following = had_data && !is_isolated;
                next_target(replica.leader(), is_following, &peers(&replica), &mut turn)
            });
            match request_join(&replica, target).await {
                Some(Ok(status)) => set_removed(&replica, status == JoinStatus::Removed),
                Some(Err(RpcError::NotLeader(leader))) if followed.is_none() => {
                    hint = leader.filter(|leader| *leader != replica.id());
                }
                Some(Err(_)) | None => {}
            }
        }
        if !has_warned
            && runtime.now().since(started_at) >= election * WARN_AFTER
            && let Some(Problem::Join(problem)) = health::problem(&replica)
            && !had_data
        {
            has_warned = true;
            replica.node.failure(problem).report(Severity::Warning);
        }
        let delay = if had_data && hint.is_none() {
            runtime.interval("store.join.poll", election * POLL_INTERVAL)
        } else {
            election / 2
        };
        runtime.sleep(delay).await;
    }
}

/// Queries a member, and returns `true` if the leader confirms that this node has been removed.
/// Successive values of `turn` select different members.
pub(crate) async fn confirm_removal(replica: &Replica, mut turn: usize) -> bool {
    let is_following = false;
    let target = next_target(replica.leader(), is_following, &peers(replica), &mut turn);
    let mut status = request_join(replica, target).await;
    if let Some(Err(RpcError::NotLeader(leader))) = status {
        status = request_join(replica, leader.filter(|leader| *leader != replica.id())).await;
    }
    status == Some(Ok(JoinStatus::Removed))
}

/// Records whether this node was removed, and reports a removal.
pub(crate) fn set_removed(replica: &Replica, removed: bool) {
    if replica.shared.set_removed(removed)
        && removed
        && let Some(cluster) = replica.identity.get().cluster()
    {
        let node = NodeId(replica.id());
        replica.report_own(JoinProblem::Removed { node, cluster }, Severity::Warning);
    }
}

/// Returns `true` if the leader would add this node, should it not be a member.
pub(crate) fn is_admissible(replica: &Replica) -> bool {
    !replica.has_data() || replica.joining.as_ref().is_some_and(Joining::is_resigning)
}

/// Returns `true` if this node is configured to join, and lacks data or a vote, or is resigning.
fn wants_admission(replica: &Replica) -> bool {
    replica.joining.as_ref().is_some_and(|joining| {
        let lacks_vote = joining.may_vote && !replica.is_voter(replica.id());
        !replica.has_data() || lacks_vote || (joining.is_resigning() && !replica.is_leader())
    })
}

/// Returns the seeds and the other voters.
fn peers(replica: &Replica) -> BTreeSet<u32> {
    let mut known: BTreeSet<u32> = replica.membership().membership().voter_ids().collect();
    known.extend(replica.joining.iter().flat_map(|joining| &joining.seeds));
    known.remove(&replica.id());
    known
}

/// Returns the next node to contact: the leader, if this node is following its log. Otherwise,
/// successive turns alternate between the leader and, in case it is down, each of the peers.
fn next_target(
    leader: Option<u32>,
    is_following: bool,
    peers: &BTreeSet<u32>,
    next_turn: &mut usize,
) -> Option<u32> {
    // A seed may be gone, and each request to it would delay a promotion by a whole interval.
    if leader.is_some() && is_following {
        return leader;
    }
    let turn = *next_turn;
    *next_turn += 1;
    if leader.is_some() && turn.is_multiple_of(2) {
        return leader;
    }
    let turn = if leader.is_some() { turn / 2 } else { turn };
    peers.iter().nth(turn.checked_rem(peers.len())?).copied()
}

/// Sends a join request. A removal that the response confirms completes this node's last change.
async fn request_join(
    replica: &Replica,
    target: Option<u32>,
) -> Option<Result<JoinStatus, RpcError>> {
    let target = target?;
    let joining = replica.joining.as_ref();
    let request = Request::Join(JoinRequest {
        node: replica.id(),
        // The leader adds a node that is not a member only if it reports no data.
        has_data: !is_admissible(replica),
        may_vote: joining.is_some_and(|joining| joining.may_vote),
    });
    let limit = replica.timeouts.election * 2;
    // Read before the request, so that the response cannot confirm a change that began later.
    let membership = replica.membership();
    let envelope = replica.transport.try_call(target, &request, limit).await?;
    if let Some(joining) = joining {
        joining.affiliations.lock().insert(target, envelope.theirs);
    }
    let Response::Joined(status) = envelope.response else {
        return None;
    };
    let is_leaving =
        changing_to(membership.membership()).is_some_and(|voters| !voters.contains(&replica.id()));
    if is_leaving && status == Ok(JoinStatus::Removed) {
        *replica.changes.removal_entry.lock() = *membership.log_id();
    }
    Some(status)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_take_turns_unless_the_node_follows_a_known_leader() {
        let peers = BTreeSet::from([1, 2, 3]);
        for (leader, is_following, expected, turns) in [
            (Some(7), true, [7, 7, 7, 7], 0),
            (Some(7), false, [7, 1, 7, 2], 4),
            (None, true, [1, 2, 3, 1], 4),
            (None, false, [1, 2, 3, 1], 4),
        ] {
            let mut turn = 0;
            let targets = [(); 4].map(|()| next_target(leader, is_following, &peers, &mut turn));
            assert_eq!((targets, turn), (expected.map(Some), turns));
        }
        assert_eq!(next_target(None, true, &BTreeSet::new(), &mut 0), None);
    }
}
