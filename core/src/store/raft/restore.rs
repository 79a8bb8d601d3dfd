//! Recovery of nodes without data from the leader's snapshot.
//!
//! A node that lost its disk may have voted in a term that it no longer remembers, and may
//! have acknowledged entries whose commit depended on it. It therefore neither votes nor
//! acknowledges entries until it has a snapshot that includes a barrier entry: one written
//! after the node reported that it has no data, and committed without it. A candidate that
//! still holds an old vote from the node lacks that entry and cannot win, and everything
//! the node had acknowledged precedes that entry.
//!
//! If the others have no quorum without the node, it waits: it may have been the only one
//! that knew of a committed entry.

use std::time::Duration;

use openraft::raft::InstallSnapshotRequest;

use super::cluster::Affiliation;
use super::consensus::{Batch, Types, Vote};
use super::current_runtime::WithRuntime;
use super::rpc::{Request, Response, decode, encode};
use super::running::Running;
use super::state_machine::Checkpoint;
use crate::process::ExitReason;
use crate::runtime::{Clock, NodeId, timeout};

/// The size of a snapshot chunk, in bytes.
const PART_LEN: usize = 1 << 18;

/// The maximum number of attempts per chunk before the transfer is abandoned.
const ATTEMPTS_MAX: u32 = 8;

/// Sends snapshots to nodes without data, one at a time, while this node is the leader.
pub(super) async fn run(running: Running) -> ExitReason {
    let host = running.host.clone();
    let restore = async move {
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
                running.node.runtime().sleep(pause).await;
            }
        }
    };
    WithRuntime::new(host, restore).await
}

/// Sends a snapshot to a node if it is a member and this node is the leader.
async fn restore(running: &Running, node: NodeId, run: u64) -> Option<()> {
    let is_member = {
        let metrics = running.raft.server_metrics();
        let metrics = metrics.borrow();
        let members = metrics.membership_config.membership();
        members.get_node(&node.0).is_some()
    };
    if !is_member || running.leader() != Some(running.id()) {
        return None;
    }
    let runtime = running.node.runtime();
    let limit = running.timeouts.election * 5;
    let entry = running.raft.client_write(Batch(Vec::new()));
    let entry = timeout(runtime, limit, entry).await.ok()?.ok()?.log_id;
    let vote = running.raft.server_metrics().borrow().vote;
    if !vote.committed || vote.leader_id != entry.leader_id {
        return None;
    }
    let saved = Checkpoint::of(&running.shared).encode().await.ok()?;
    let mut offset = 0;
    loop {
        let end = saved.state.len().min(offset + PART_LEN);
        let part = InstallSnapshotRequest {
            vote,
            meta: saved.meta.clone(),
            offset: offset as u64,
            data: saved.state[offset..end].to_vec(),
            done: end == saved.state.len(),
        };
        let done = part.done;
        send(running, node, &Request::Restore(run, part), &vote, limit).await?;
        if done {
            return Some(());
        }
        offset = end;
    }
}

/// Sends a snapshot chunk, retrying until it is accepted.
async fn send(
    running: &Running,
    node: NodeId,
    part: &Request,
    vote: &Vote,
    limit: Duration,
) -> Option<()> {
    let request = encode(part);
    for _ in 0..ATTEMPTS_MAX {
        let answer = running
            .requester
            .request(node, running.port, request.clone(), limit);
        match answer.await {
            Ok(answer) => {
                let Some(Response::Snapshot(Ok(taken))) = decode(&answer) else {
                    return None;
                };
                return (taken.vote <= *vote).then_some(());
            }
            // The node's affiliation shows whether it still needs a snapshot.
            Err(error) => {
                running.node.failure(error).into_error();
            }
        }
        let theirs = running.requester.affiliation(node);
        if theirs.is_some_and(|theirs| theirs.cluster().is_some()) {
            return None;
        }
        running
            .node
            .runtime()
            .sleep(running.timeouts.election / 4)
            .await;
    }
    None
}

/// Accepts a snapshot chunk if this node is still in the run that requested it. After the
/// last chunk, the node joins the sender's cluster.
pub(super) async fn take_part(
    running: &Running,
    theirs: Affiliation,
    run: u64,
    part: InstallSnapshotRequest<Types>,
) -> Option<Response> {
    let _change = running.identity.begin_change()?;
    let Affiliation::New { run: own, .. } = running.identity.get() else {
        return None;
    };
    if own != run || !theirs.is_established() {
        return None;
    }
    // From here on, the node holds data of an existing cluster.
    running.stored(running.identity.join().await)?;
    let (vote, last, done) = (part.vote, part.meta.last_log_id, part.done);
    let taken = running.raft.install_snapshot(part).await.ok()?;
    if done {
        let complete = running.raft.with_raft_state(move |state| {
            *state.vote_ref() == vote && state.committed.as_ref() >= last.as_ref()
        });
        if !complete.await.ok()? {
            return None;
        }
        running.stored(running.identity.set(theirs).await)?;
    }
    Some(Response::Snapshot(Ok(taken)))
}
