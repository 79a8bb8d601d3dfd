//! Joining an existing cluster. A joining node never bootstraps one.
//!
//! A node without data polls its seeds until the leader adds it as a learner. It then
//! receives a snapshot (see `restore.rs`) and polls the leader until it is promoted to
//! voter (see `admission.rs`). Any member that has lost contact with the leader sends the same
//! request, to find out whether it was removed.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::admission::ASKS_AFTER;
use super::health::{self, Problem};
use super::joining::JoinProblem;
use super::rpc::{Admitted, Applicant, Request, Response, RpcError};
use super::running::Running;
use crate::failure::Severity;
use crate::process::ExitReason;
use crate::runtime::{Clock, NodeId};

/// The number of election timeouts without a cluster after which a warning is reported.
const NOTICE_AFTER: u32 = 15;

/// The number of election timeouts without a leader after which a node checks that it is
/// still a member.
const LONELY_AFTER: u32 = 10;

/// Sends join requests whenever this node lacks data, a vote or a leader.
pub(super) async fn run(running: Arc<Running>) -> ExitReason {
    let (runtime, election) = (running.runtime(), running.timeouts.election);
    let begun = runtime.now();
    let (mut hint, mut noticed, mut turns) = (None, false, 0..);
    let mut last_in_touch = begun;
    loop {
        let had_data = running.has_data();
        if !had_data || running.is_leader() {
            last_in_touch = runtime.now();
        }
        last_in_touch = last_in_touch.max(running.leadership.last_heard().unwrap_or(begun));
        let is_lonely = runtime.now().since(last_in_touch) > election * LONELY_AFTER;
        if is_lonely || wants_admission(&running) {
            // A hint is followed once: the nodes of another cluster may name each other.
            let followed = hint.take();
            let asked = followed.or_else(|| next(&running, turns.next().unwrap_or(0)));
            match ask(&running, asked).await {
                Some(Ok(admitted)) => set_removed(&running, admitted == Admitted::Removed),
                Some(Err(RpcError::NotLeader(leader))) if followed.is_none() => {
                    hint = leader.filter(|leader| *leader != running.id());
                }
                Some(Err(_)) | None => {}
            }
        } else if running.leadership.last_heard().is_some() && running.is_member(running.id()) {
            set_removed(&running, false);
        }
        if !noticed
            && runtime.now().since(begun) >= election * NOTICE_AFTER
            && let Some(Problem::Join(problem)) = health::problem(&running).filter(|_| !had_data)
        {
            noticed = true;
            running.node.failure(problem).report(Severity::Warning);
        }
        let pause = if had_data && hint.is_none() {
            election * ASKS_AFTER
        } else {
            election / 2
        };
        runtime.sleep(pause).await;
    }
}

/// Records whether this node was removed, and reports a removal.
fn set_removed(running: &Running, removed: bool) {
    if running.shared.set_removed(removed)
        && let Some(cluster) = running.identity.get().cluster().filter(|_| removed)
    {
        let node = NodeId(running.id());
        let removed = JoinProblem::Removed { node, cluster };
        running.node.failure(removed).report(Severity::Warning);
    }
}

/// Returns `true` if this node is configured to join, and lacks data or a vote.
fn wants_admission(running: &Running) -> bool {
    running.joining.as_ref().is_some_and(|joining| {
        !running.has_data() || (joining.may_vote && !running.is_voter(running.id()))
    })
}

/// Returns the next node to contact, alternating between the leader and, in case it is
/// down, each of the seeds and other voters.
fn next(running: &Running, turn: usize) -> Option<u32> {
    let leader = running.leader();
    if leader.is_some() && turn.is_multiple_of(2) {
        return leader;
    }
    let mut known: BTreeSet<u32> = running.membership().membership().voter_ids().collect();
    known.extend(running.joining.iter().flat_map(|joining| &joining.seeds));
    known.remove(&running.id());
    let turn = if leader.is_some() { turn / 2 } else { turn };
    known.iter().nth(turn.checked_rem(known.len())?).copied()
}

async fn ask(running: &Running, asked: Option<u32>) -> Option<Result<Admitted, RpcError>> {
    let (asked, joining) = (asked?, running.joining.as_ref());
    let request = Request::Join(Applicant {
        node: running.id(),
        has_data: running.has_data(),
        may_vote: joining.is_some_and(|joining| joining.may_vote),
    });
    let limit = running.timeouts.election * 2;
    let envelope = running.requester.try_ask(asked, &request, limit).await?;
    if let Some(joining) = joining {
        joining.heard.lock().insert(asked, envelope.theirs);
    }
    let Response::Joined(admitted) = envelope.response else {
        return None;
    };
    Some(admitted)
}
