//! Leadership transfer.
//!
//! The leader stops proposing, waits until the target has the whole log, and sends it a
//! request to start an election. Other nodes normally grant no vote during the leader
//! lease, but the vote request identifies the outgoing leader, whose followers then ignore
//! the lease. If the target does not catch up or is not elected in time, the leader resumes.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::raft::VoteRequest;

use crate::process::impl_into_exit_reason;
use crate::runtime::{Clock, NodeId, RequestError, Timestamp, timeout};
use crate::store::Unavailable;
use crate::store::raft::adapter::Vote;
use crate::store::raft::replica::Replica;
use crate::store::raft::replication::TransferGuard;
use crate::store::raft::transport::{Metadata, Request, Response};
use crate::supervision::Backoff;

/// Leadership was not transferred. Unless the error is [`Unavailable`], this node is still the
/// leader.
///
/// [`Unavailable`]: Self::Unavailable
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TransferError {
    /// This node is not the leader, its store is not running, or a third node was elected.
    /// Retry at the leader.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// The target is not a voter: it is unknown, removed or a learner. Promote it first.
    #[error("{node} is not a voter, so it cannot become the leader")]
    NoVoter {
        /// The target node.
        node: NodeId,
    },
    /// Another transfer is in progress. Retry later.
    #[error("a leadership transfer to {heir} is already in progress: try again later")]
    UnderWay {
        /// The target of the transfer in progress.
        heir: NodeId,
    },
    /// The target did not catch up or was not elected before the timeout. It may still be
    /// elected. A retry may succeed.
    #[error("{node} did not become the leader within {limit:?}")]
    TimedOut {
        /// The target node.
        node: NodeId,
        /// The timeout.
        limit: Duration,
    },
}

impl_into_exit_reason!(TransferError);

/// The progress of a transfer.
enum TransferState {
    /// The transferee has the whole log.
    Ready,
    /// The transferee is the leader.
    Done,
    /// Another node is the leader, or none.
    OtherLeader(Option<u32>),
    /// The transferee lacks the entries after this index.
    CatchingUp(u64),
    /// The transferee has acknowledged nothing to this leader.
    Silent,
}

/// Returns the other voter among `nodes` that has acknowledged the most entries to this leader.
pub(crate) fn most_advanced(replica: &Replica, nodes: &BTreeSet<u32>) -> Option<u32> {
    let vote = replica.log.vote()?;
    let others = nodes.iter().copied().filter(|node| *node != replica.id());
    let voters = others.filter(|node| replica.is_voter(*node));
    voters.max_by_key(|node| replica.peers.followers.acknowledged(vote, *node))
}

pub(crate) async fn transfer(
    replica: &Replica,
    to: NodeId,
    deadline: Timestamp,
    limit: Duration,
) -> Result<(), TransferError> {
    let runtime = replica.runtime();
    while attempt(replica, to, deadline, limit).await? == Attempt::Declined {
        // Writes continue meanwhile, because the target may need a commit to become ready.
        let remaining = deadline.since(runtime.now());
        runtime
            .sleep(remaining.min(replica.timeouts.election))
            .await;
        if runtime.now() >= deadline {
            return Err(TransferError::TimedOut { node: to, limit });
        }
    }
    Ok(())
}

#[derive(PartialEq, Eq)]
pub(super) enum Attempt {
    Succeeded,
    /// The target may not campaign, for example because it started without data or is stopping.
    Declined,
}

pub(super) async fn attempt(
    replica: &Replica,
    to: NodeId,
    deadline: Timestamp,
    limit: Duration,
) -> Result<Attempt, TransferError> {
    let leader = replica.leader();
    if leader == Some(to.0) && to.0 == replica.id() {
        return Ok(Attempt::Succeeded);
    }
    if leader != Some(replica.id()) {
        return Err(not_leader(replica, leader));
    }
    if !replica.is_voter(to.0) {
        return Err(TransferError::NoVoter { node: to });
    }
    let timed_out = TransferError::TimedOut { node: to, limit };
    let Some(transfer) = pause_writes(replica, to, deadline).await? else {
        return Err(timed_out);
    };
    let vote = replica.raft.server_metrics().borrow().vote;
    // The request may be lost or the election may fail, so writes wait for one election only.
    let now = replica.runtime().now();
    let resume_at = deadline.min(now + replica.timeouts.election * 2);
    let request = Request::TimeoutNow(vote);
    let remaining = resume_at.since(now);
    let sent = replica
        .transport
        .call(to, &request, Metadata::default(), remaining);
    let sent = sent
        .await
        .map_err(|error| replica.node.failure(error).into_error());
    // After any other error, the target may still start an election.
    if let Err(RequestError::Declined { .. }) = sent {
        return Ok(Attempt::Declined);
    }
    let settled = |state: &TransferState| {
        matches!(
            state,
            TransferState::Done | TransferState::OtherLeader(Some(_))
        )
    };
    wait_until(replica, to.0, resume_at, settled).await;
    drop(transfer);
    match wait_until(replica, to.0, deadline, settled).await {
        Some(TransferState::Done) => Ok(Attempt::Succeeded),
        Some(TransferState::OtherLeader(leader)) => Err(not_leader(replica, leader)),
        Some(TransferState::Ready | TransferState::CatchingUp(_) | TransferState::Silent)
        | None => Err(timed_out),
    }
}

/// Pauses writes, and returns once the target has the whole log. Returns `None` at the deadline.
///
/// A target that is cut off costs one pause of two election timeouts. Each further pause follows
/// an acknowledgement, and is twice as long, so that a target with a slow disk still catches up.
async fn pause_writes(
    replica: &Replica,
    to: NodeId,
    deadline: Timestamp,
) -> Result<Option<TransferGuard>, TransferError> {
    let backoff = Backoff::doubling(replica.timeouts.election * 2, Duration::MAX);
    let mut pause = backoff.base;
    // The end of the log at the previous pause.
    let mut awaited = 0;
    let runtime = replica.runtime();
    loop {
        let is_close = |state: &TransferState| match state {
            // A node without data can catch up only after a commit.
            TransferState::Silent => false,
            TransferState::CatchingUp(matched) => *matched >= awaited,
            TransferState::Ready | TransferState::Done | TransferState::OtherLeader(_) => true,
        };
        let progress = wait_until(replica, to.0, deadline, is_close).await;
        if progress.is_none() {
            return Ok(None);
        }
        let transfer = replica.leadership.begin_transfer(to.0);
        let transfer = transfer.map_err(|other| TransferError::UnderWay {
            heir: NodeId(other),
        })?;
        let resume_at = deadline.min(runtime.now() + pause);
        let has_caught_up = |state: &TransferState| !matches!(state, TransferState::CatchingUp(_));
        match wait_until(replica, to.0, resume_at, has_caught_up).await {
            Some(TransferState::Ready) => return Ok(Some(transfer)),
            // This node was deposed, possibly long ago, and the target may have failed since.
            Some(TransferState::Done) => {
                runtime.reached("steadfast.store.deposed_transfer_fails");
                return Err(not_leader(replica, Some(to.0)));
            }
            Some(TransferState::OtherLeader(leader)) => return Err(not_leader(replica, leader)),
            Some(TransferState::CatchingUp(_) | TransferState::Silent) | None => {
                if resume_at < deadline {
                    runtime.reached("steadfast.store.transfer_resumes_writes");
                }
            }
        }
        awaited = replica.raft.metrics().borrow().last_log_index.unwrap_or(0);
        pause = backoff.after(pause);
    }
}

fn not_leader(replica: &Replica, leader: Option<u32>) -> TransferError {
    let node = NodeId(replica.id());
    let leader = leader.map(NodeId);
    Unavailable::NotLeader { node, leader }.into()
}

fn current_state(replica: &Replica, transferee: u32) -> TransferState {
    let metrics = replica.raft.metrics();
    let metrics = metrics.borrow();
    match metrics.current_leader {
        Some(leader) if leader == replica.id() => {
            let followers = metrics.replication.as_ref();
            let matched = followers.and_then(|all| all.get(&transferee));
            let matched = matched.copied().flatten().map(|log_id| log_id.index);
            if matched >= metrics.last_log_index {
                TransferState::Ready
            } else {
                matched.map_or(TransferState::Silent, TransferState::CatchingUp)
            }
        }
        Some(leader) if leader == transferee => TransferState::Done,
        other => TransferState::OtherLeader(other),
    }
}

/// Waits until the transfer's progress satisfies `enough`. Returns `None` if the deadline
/// passes or openraft stops.
async fn wait_until(
    replica: &Replica,
    transferee: u32,
    deadline: Timestamp,
    enough: impl Fn(&TransferState) -> bool,
) -> Option<TransferState> {
    let runtime = replica.runtime();
    let mut metrics = replica.raft.metrics();
    loop {
        metrics.borrow_and_update();
        let state = current_state(replica, transferee);
        if enough(&state) {
            return Some(state);
        }
        let remaining = deadline.since(runtime.now());
        if !matches!(
            timeout(runtime, remaining, metrics.changed()).await,
            Ok(Ok(()))
        ) {
            return None;
        }
    }
}

/// Starts an election in place of the leader with this vote, if this node still follows it.
/// Returns `None` if this node is about to stop, or openraft has stopped.
pub(crate) async fn timeout_now(replica: &Replica, leader: Vote) -> Option<Response> {
    if replica.shared.lock().is_departing {
        return None;
    }
    let followed = replica.raft.server_metrics().borrow().vote;
    // A delayed request from a former leader must not depose its successor.
    if followed == leader && leader.committed && replica.is_voter(replica.id()) {
        let until = replica.runtime().now() + replica.timeouts.election;
        replica.leadership.replace(leader, until);
        replica.elect().await?;
    }
    Some(Response::TimeoutNow)
}

/// Allows this node to vote for the target of a leadership transfer by its leader, which
/// may be this node.
pub(crate) fn release_leader(replica: &Replica, rpc: &VoteRequest<u32>, leader: Vote) {
    let (followed, last) = {
        let metrics = replica.raft.metrics();
        let metrics = metrics.borrow();
        (metrics.vote, metrics.last_log_index)
    };
    // A delayed request, or a candidate whose log is too short to win, must not end the lease.
    let next = leader.committed && rpc.vote.leader_id.term == leader.leader_id.term + 1;
    let behind = rpc.last_log_id.map(|log_id| log_id.index) < last;
    if followed != leader || !next || behind {
        return;
    }
    // openraft grants no vote during the leader lease.
    replica.leadership.advance_clock(replica.timeouts.election);
}
