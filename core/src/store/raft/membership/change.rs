//! Voter changes.
//!
//! A change has two phases (joint consensus): the first requires majorities of both the old and
//! the new voters, the second only a majority of the new. The caller may be gone before the second
//! phase, so the leader completes it. A leader that is not among the new voters leaves that to one
//! that is; see `rules.rs`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::append::{append, commit, not_leader};
use super::error::ChangeMembersError;
use super::join;
use super::rules::Edit;
use crate::process::ExitReason;
use crate::runtime::{Clock, NodeId, Timestamp, timeout};
use crate::store::raft::adapter::Membership;
use crate::store::raft::election::{probe, transfer};
use crate::store::raft::quorum::{changing_to, is_majority, node_list};
use crate::store::raft::replica::{Handover, Replica};
use crate::store::{Unavailable, Unknown};

/// The time for which a change can delay the stop of its leader, in election timeouts.
const STOP_ELECTIONS: u32 = 2;

/// The number of times that new voters are probed before the change is rejected.
const ROUNDS_MAX: usize = 5;

/// The longest pause between two transfers of leadership, in election timeouts.
const HANDOVER_PAUSE_MAX: u32 = 32;

/// Changes the voters, and waits until the change is complete.
pub(crate) async fn change(
    replica: &Replica,
    voters: BTreeSet<u32>,
    deadline: Timestamp,
    limit: Duration,
) -> Result<(), ChangeMembersError> {
    let runtime = replica.runtime();
    if !replica.is_leader() {
        return Err(not_leader(replica));
    }
    // A joint entry takes effect when it is appended. Without a majority of the new voters, nothing
    // could be committed from then on.
    if let Some(reason) = lacks_quorum(replica, &voters, deadline).await {
        return Err(ChangeMembersError::Refused { reason });
    }
    let remaining = deadline.since(runtime.now());
    if !await_replication(replica, &voters, remaining).await {
        return Err(Unavailable::TimedOut { limit }.into());
    }
    let edit = Edit::Voters(voters.clone());
    match progress(replica, &voters) {
        // Only a commit shows that this node is still the leader.
        Progress::Complete => return commit(replica, &edit, deadline, limit).await,
        Progress::None => {
            let appended = append(replica, &edit, deadline, limit).await;
            // A concurrent call may have begun the same change.
            if progress(replica, &voters) == Progress::None {
                appended?;
            }
        }
        Progress::Proposed | Progress::Begun => {}
    }
    let remaining = deadline.since(runtime.now());
    let ended = timeout(runtime, remaining, finish(replica, &voters)).await;
    // The entry may still be committed, so no error below may imply that there was no effect.
    match (progress(replica, &voters), ended) {
        (Progress::Complete, _) => Ok(()),
        (_, Ok(Some(()))) | (Progress::None, _) => Err(Unknown::LeaderChanged.into()),
        (_, Ok(None)) => Err(Unknown::Stopped.into()),
        (Progress::Proposed, Err(_)) => Err(Unknown::TimedOut { limit }.into()),
        (Progress::Begun, Err(_)) => Err(ChangeMembersError::Unfinished {
            voters: voters.into_iter().map(NodeId).collect(),
            limit,
        }),
    }
}

/// Advances a change until it is complete or has been replaced. Returns `None` if the store stops.
async fn finish(replica: &Replica, voters: &BTreeSet<u32>) -> Option<()> {
    let runtime = replica.runtime();
    let heartbeat = replica.timeouts.heartbeat;
    for turn in 0.. {
        let latest = replica.membership();
        let is_joint = changing_to(latest.membership()).is_some();
        match progress(replica, voters) {
            Progress::None | Progress::Complete => break,
            Progress::Begun if is_joint && is_committed(replica, &latest) => {
                if replica.is_leader() && complete(replica, &latest).await {
                    continue;
                }
                // A removed node does not receive the last entry, so only another node can confirm
                // that the change is complete.
                let has_handed_over = !voters.contains(&replica.id()) && !replica.is_leader();
                if has_handed_over && join::confirm_removal(replica, turn).await {
                    continue;
                }
                runtime.sleep(heartbeat / 4).await;
            }
            Progress::Proposed | Progress::Begun => {
                let index = latest.log_id().map_or(0, |entry| entry.index);
                // Another leader may shorten the log instead.
                let applied = timeout(runtime, heartbeat, replica.shared.applied(index)).await;
                match applied {
                    Ok(false) => return None,
                    // The membership may show the entry that was replaced a little longer.
                    Ok(true) if !is_committed(replica, &latest) => runtime.sleep(heartbeat).await,
                    Ok(true) | Err(_) => {}
                }
            }
        }
    }
    Some(())
}

/// On the leader, appends the entry that ends the change in `joint`, or transfers leadership to a
/// node that may. Returns whether that has succeeded.
async fn complete(replica: &Replica, joint: &Membership) -> bool {
    let Some(voters) = changing_to(joint.membership()) else {
        return false;
    };
    // While the new voters have no quorum, the change must remain revertible.
    let limit = replica.timeouts.election;
    let responding = &replica.responding(limit) & &voters;
    if !is_committed(replica, joint) || !is_majority(std::slice::from_ref(&voters), &responding) {
        return false;
    }
    let deadline = replica.runtime().now() + limit * 2;
    if voters.contains(&replica.id()) {
        let edit = Edit::Complete(voters);
        return append(replica, &edit, deadline, limit).await.is_ok();
    }
    let Some(successor) = successor(replica, joint, &responding) else {
        return false;
    };
    begin_handover(replica, joint) && transfer(replica, successor, deadline, limit).await.is_ok()
}

/// Returns whether it is time for another transfer to complete `joint`. Writes wait during each
/// attempt, so the pause between attempts doubles.
fn begin_handover(replica: &Replica, joint: &Membership) -> bool {
    let now = replica.runtime().now();
    let entry = *joint.log_id();
    let pause_max = replica
        .runtime()
        .tuned("store.handover.pause", HANDOVER_PAUSE_MAX, 8);
    let mut handover = replica.changes.handover.lock();
    let pause = match handover.filter(|last| last.entry == entry) {
        None => 1,
        Some(last) if now < last.next_at => return false,
        Some(last) => (last.pause * 2).min(pause_max),
    };
    let next_at = now + replica.timeouts.election * (2 + pause);
    *handover = Some(Handover {
        entry,
        pause,
        next_at,
    });
    true
}

/// Selects one of the `nodes` that have the entry `joint`. The choice is random, so that a retry
/// can avoid a node that cannot be elected.
fn successor(replica: &Replica, joint: &Membership, nodes: &BTreeSet<u32>) -> Option<NodeId> {
    let metrics = replica.raft.metrics();
    let metrics = metrics.borrow();
    let followers = metrics.replication.as_ref()?.iter();
    let eligible = followers.filter(|(node, last)| nodes.contains(node) && *last >= joint.log_id());
    let eligible = Vec::from_iter(eligible.map(|(node, _)| NodeId(*node)));
    let index = replica.host.random().checked_rem(eligible.len() as u64)?;
    Some(eligible[index as usize])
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
                let mut learners = members
                    .learner_ids()
                    .filter(|learner| nodes.contains(learner));
                metrics.replication.as_ref().is_some_and(|progress| {
                    learners.any(|learner| !progress.get(&learner).is_some_and(Option::is_some))
                })
            };
            if !is_pending || metrics.changed().await.is_err() {
                return;
            }
        }
    };
    timeout(replica.runtime(), limit, replicated).await.is_ok()
}

/// Returns the reason to refuse new voters of which no majority responds.
pub(super) async fn lacks_quorum(
    replica: &Replica,
    voters: &BTreeSet<u32>,
    deadline: Timestamp,
) -> Option<String> {
    if voters.is_empty() {
        return None;
    }
    let absent = node_list(&absent_majority(replica, voters, deadline).await?);
    Some(format!(
        "{absent} of the new voters {} do not respond, and without a quorum the store could not \
         write: start them first",
        node_list(voters)
    ))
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

/// Returns once this node leads no change, or after a few election timeouts. A leader that stopped
/// between the two phases could leave the old voters without a majority until it starts again.
pub(crate) async fn finish_before_stop(replica: &Replica) {
    let runtime = replica.runtime();
    let deadline = runtime.now() + replica.timeouts.election * STOP_ELECTIONS;
    while replica.is_leader() && runtime.now() < deadline {
        let latest = replica.membership();
        if changing_to(latest.membership()).is_none() && is_committed(replica, &latest) {
            return;
        }
        runtime.sleep(replica.timeouts.heartbeat / 4).await;
    }
}

fn is_committed(replica: &Replica, membership: &Membership) -> bool {
    replica.shared.lock().membership.log_id() == membership.log_id()
}

fn progress(replica: &Replica, voters: &BTreeSet<u32>) -> Progress {
    let latest = replica.membership();
    let has_left = *replica.changes.removal_entry.lock() == *latest.log_id();
    let applied = replica.shared.lock().membership.clone();
    let has_begun = applied.membership().get_joint_config().last() == Some(voters);
    let sets = latest.membership().get_joint_config();
    match (sets.as_slice(), is_committed(replica, &latest)) {
        ([.., last], _) if last == voters && has_left => Progress::Complete,
        ([only], true) if only == voters => Progress::Complete,
        ([.., last], _) if last == voters && has_begun => Progress::Begun,
        ([.., last], _) if last == voters => Progress::Proposed,
        _ => Progress::None,
    }
}

/// Completes voter changes while this node is the leader, until openraft stops.
pub(crate) async fn run(replica: Arc<Replica>) -> ExitReason {
    let runtime = replica.runtime();
    let timeouts = replica.timeouts;
    let mut metrics = replica.raft.server_metrics();
    let mut waited_for = None;
    loop {
        let (latest, vote) = {
            let metrics = metrics.borrow_and_update();
            (metrics.membership_config.clone(), metrics.vote)
        };
        let is_joint = changing_to(latest.membership()).is_some();
        let entry = match *latest.log_id() {
            Some(entry) if is_joint && replica.is_leader() => entry,
            Some(_) | None => {
                if metrics.changed().await.is_err() {
                    return ExitReason::Normal;
                }
                continue;
            }
        };
        // Normally the call that began the change completes it.
        if entry.leader_id == vote.leader_id && waited_for != Some(entry) {
            waited_for = Some(entry);
            let changed = timeout(runtime, timeouts.election, metrics.changed()).await;
            if let Ok(Err(_)) = changed {
                return ExitReason::Normal;
            }
        } else if !complete(&replica, &latest).await {
            runtime.sleep(timeouts.heartbeat / 4).await;
        }
    }
}
