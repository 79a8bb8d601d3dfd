//! Leadership transfer.
//!
//! The leader stops proposing, waits until the target has the whole log, and sends it a
//! request to start an election. Other nodes normally grant no vote during the leader
//! lease, but the vote request identifies the outgoing leader, whose followers then ignore
//! the lease. If the target is not elected, the leader resumes.

use std::time::Duration;

use openraft::raft::VoteRequest;

use super::consensus::Vote;
use super::rpc::{Request, Response};
use super::running::Running;
use crate::process::ends_a_process;
use crate::runtime::{Clock, NodeId, Timestamp, timeout};
use crate::store::error::Unavailable;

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

ends_a_process!(TransferError);

/// The progress of a transfer.
enum Step {
    /// The transferee has the whole log.
    Ready,
    /// The transferee is the leader.
    Done,
    /// Another node is the leader, or none.
    Lost(Option<u32>),
    /// The transferee lacks entries.
    CatchingUp,
}

pub(super) async fn transfer(
    running: &Running,
    to: NodeId,
    deadline: Timestamp,
    limit: Duration,
) -> Result<(), TransferError> {
    let leader = running.leader();
    if leader != Some(running.id()) {
        return Err(not_leader(running, leader));
    }
    if to.0 == running.id() {
        return Ok(());
    }
    if !running.is_voter(to.0) {
        return Err(TransferError::NoVoter { node: to });
    }
    let transfer = running.leadership.begin_transfer(to.0);
    let _transfer = transfer.map_err(|other| TransferError::UnderWay {
        heir: NodeId(other),
    })?;
    let late = TransferError::TimedOut { node: to, limit };
    let caught_up = |step: &Step| !matches!(step, Step::CatchingUp);
    match wait_until(running, to.0, deadline, caught_up).await {
        Some(Step::Ready) => {}
        Some(Step::Done) => return Ok(()),
        Some(Step::Lost(leader)) => return Err(not_leader(running, leader)),
        Some(Step::CatchingUp) | None => return Err(late),
    }
    let vote = running.raft.server_metrics().borrow().vote;
    let rest = deadline.since(running.runtime().now());
    let request = Request::TimeoutNow(vote);
    // The target may start an election even if no response arrives.
    drop(running.requester.try_ask(to.0, &request, rest).await);
    let settled = |step: &Step| matches!(step, Step::Done | Step::Lost(Some(_)));
    match wait_until(running, to.0, deadline, settled).await {
        Some(Step::Done) => Ok(()),
        Some(Step::Lost(leader)) => Err(not_leader(running, leader)),
        Some(Step::Ready | Step::CatchingUp) | None => Err(late),
    }
}

fn not_leader(running: &Running, leader: Option<u32>) -> TransferError {
    let node = NodeId(running.id());
    let leader = leader.map(NodeId);
    Unavailable::NotLeader { node, leader }.into()
}

fn step(running: &Running, transferee: u32) -> Step {
    let metrics = running.raft.metrics();
    let metrics = metrics.borrow();
    match metrics.current_leader {
        Some(leader) if leader == running.id() => {
            let followers = metrics.replication.as_ref();
            let matched = followers.and_then(|all| all.get(&transferee));
            let matched = matched.copied().flatten().map(|log_id| log_id.index);
            if matched >= metrics.last_log_index {
                Step::Ready
            } else {
                Step::CatchingUp
            }
        }
        Some(leader) if leader == transferee => Step::Done,
        other => Step::Lost(other),
    }
}

/// Waits until the transfer's progress satisfies `enough`. Returns `None` if the deadline
/// passes or openraft stops.
async fn wait_until(
    running: &Running,
    transferee: u32,
    deadline: Timestamp,
    enough: impl Fn(&Step) -> bool,
) -> Option<Step> {
    let runtime = running.runtime();
    let mut metrics = running.raft.metrics();
    loop {
        metrics.borrow_and_update();
        let step = step(running, transferee);
        if enough(&step) {
            return Some(step);
        }
        let rest = deadline.since(runtime.now());
        if !matches!(timeout(runtime, rest, metrics.changed()).await, Ok(Ok(()))) {
            return None;
        }
    }
}

/// Starts an election in place of the leader with this vote, if this node still follows it.
/// `None` if openraft has stopped.
pub(super) async fn timeout_now(running: &Running, leader: Vote) -> Option<Response> {
    let followed = running.raft.server_metrics().borrow().vote;
    if followed == leader && leader.committed && running.is_voter(running.id()) {
        let until = running.runtime().now() + running.timeouts.election;
        running.leadership.replace(leader, until);
        running.raft.trigger().elect().await.ok()?;
    }
    Some(Response::TimeoutNow)
}

/// Allows this node to vote for the target of a leadership transfer by its leader, which
/// may be this node.
pub(super) fn release_leader(running: &Running, rpc: &VoteRequest<u32>, leader: Vote) {
    let (followed, last) = {
        let metrics = running.raft.metrics();
        let metrics = metrics.borrow();
        (metrics.vote, metrics.last_log_index)
    };
    let next = leader.committed && rpc.vote.leader_id.term == leader.leader_id.term + 1;
    let behind = rpc.last_log_id.map(|log_id| log_id.index) < last;
    if followed != leader || !next || behind {
        return;
    }
    // openraft grants no vote during the leader lease.
    running.leadership.advance_clock(running.timeouts.election);
}
