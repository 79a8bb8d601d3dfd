//! Recovery of nodes without usable data from the leader's snapshot.
//!
//! A node that lost its disk, or part of its synced data, may have voted in a term that it no longer remembers, and may
//! have acknowledged entries whose commit depended on it. It therefore neither votes nor
//! acknowledges entries until it has a snapshot that includes a barrier entry: one written
//! after the node reported that it has no data, and committed without it. A candidate that
//! still holds an old vote from the node lacks that entry and cannot win, and everything
//! the node had acknowledged precedes that entry.
//!
//! If the others have no quorum without the node, it waits: it may have been the only one
//! that knew of a committed entry.

use std::sync::Arc;

use super::cluster::Affiliation;
use super::consensus::Batch;
use super::rpc::{Received, Request, Response};
use super::running::Running;
use super::snapshot_receiver;
use super::snapshot_sender::Transfer;
use crate::process::ExitReason;
use crate::runtime::{Clock, NodeId};

/// Sends snapshots to nodes without data, one at a time, while this node is the leader.
pub(super) async fn run(running: Arc<Running>) -> ExitReason {
    let mut last = NodeId(running.id());
    loop {
        let next = |task: &mut std::task::Context<'_>| {
            running.requester.poll_without_data(last, task.waker())
        };
        let (node, run) = std::future::poll_fn(next).await;
        last = node;
        if restore(&running, node, run).await.is_none() {
            // There is no quorum without that node, or it is unreachable again.
            let pause = running.timeouts.election;
            running.runtime().sleep(pause).await;
        }
    }
}

/// Sends a snapshot to a node if it is a member and this node is the leader.
async fn restore(running: &Running, node: NodeId, run: u64) -> Option<()> {
    if !running.is_member(node.0) || !running.is_leader() {
        return None;
    }
    let entry = running.commit(Batch(Vec::new())).await?.ok()?.log_id;
    let vote = running.raft.server_metrics().borrow().vote;
    if !vote.committed || vote.leader_id != entry.leader_id {
        return None;
    }
    let transfer = Transfer {
        peers: &running.peers,
        target: node,
        vote,
        run: Some(run),
        resumes_after: None,
    };
    // The node's next message shows whether it still needs a snapshot.
    matches!(Box::pin(transfer.run()).await, Ok(None)).then_some(())
}

/// Accepts a part of a snapshot if this node is still in the run that requested it. After the
/// last part, the node joins the sender's cluster.
pub(super) async fn take_part(
    running: &Running,
    theirs: Affiliation,
    run: u64,
    part: Request,
) -> Option<Response> {
    let Some(_change) = running.identity.begin_change() else {
        return matches!(part, Request::Piece(_)).then_some(Response::Piece(Received::Busy));
    };
    let Affiliation::New { run: own, .. } = running.identity.get() else {
        return None;
    };
    // Damaged data is replaced only by that of its own cluster.
    let former = running.health.damaged_cluster();
    if own != run
        || !theirs.is_established()
        || former.is_some_and(|it| Some(it) != theirs.cluster())
    {
        return None;
    }
    let (vote, last, is_first, is_last) = if let Request::Piece(it) = &part {
        (it.vote, it.meta.last_log_id, it.number == 0, it.is_last)
    } else if let Request::Restore(_, it) = &part {
        (it.vote, it.meta.last_log_id, it.offset == 0, it.done)
    } else {
        return None;
    };
    // From here on, the files are a mixture of old and new data.
    if is_first {
        running.identity.abandon(run);
        running.stored(running.identity.persist().await)?;
    }
    let response = if let Request::Piece(piece) = part {
        let received = snapshot_receiver::receive(running, *piece).await?;
        if received != Received::Stored {
            return Some(Response::Piece(received));
        }
        Response::Piece(received)
    } else if let Request::Restore(_, chunk) = part {
        Response::Snapshot(Ok(running.raft.install_snapshot(chunk).await.ok()?))
    } else {
        return None;
    };
    if is_last {
        let complete = running.raft.with_raft_state(move |state| {
            *state.vote_ref() == vote && state.committed.as_ref() >= last.as_ref()
        });
        if !complete.await.ok()? {
            return None;
        }
        running.stored(running.identity.set(theirs).await)?;
        running.health.repaired();
        running.log.clear_suspicion();
        running.stored(running.peers.marks.flush().await)?;
    }
    Some(response)
}
