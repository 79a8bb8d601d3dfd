//! Leaving the quorum, for a node that is configured as a learner but is a voter.
//!
//! No leader promotes such a node. It is a voter only if the founders listed it, if it was one
//! before its configuration changed, or after a manual change. It then requests its own removal,
//! and `membership/join.rs` has it added again, with its data. Leaders of earlier releases serve
//! both requests. The node's log lists it as a voter until it is added, so a restart in between
//! repeats the steps.

use std::sync::Arc;

use crate::failure::Severity;
use crate::process::ExitReason;
use crate::runtime::{Clock, NodeId};
use crate::store::raft::client::{RaftEngine, leader_calls};
use crate::store::raft::membership::ChangeMembersError;
use crate::store::raft::membership::admission::POLL_INTERVAL;
use crate::store::raft::replica::Replica;

/// The timeout of a removal, and the time for which a delayed request may still take effect
/// afterwards, in election timeouts.
const REMOVAL_ELECTIONS: u32 = 20;

#[derive(Debug, thiserror::Error)]
#[error("{node} has the setting `learner`, but remains a voter for now: {reason}")]
struct StillVoter {
    node: NodeId,
    reason: String,
}

/// Gives up this node's vote whenever it has one.
pub(super) async fn run(replica: Arc<Replica>, engine: Arc<RaftEngine>) -> ExitReason {
    let Some(joining) = &replica.joining else {
        return ExitReason::Normal;
    };
    let runtime = replica.runtime();
    let node = NodeId(replica.id());
    let limit = replica.timeouts.election * REMOVAL_ELECTIONS;
    // The membership entry that a removal has superseded. Repeating the removal for it would
    // interrupt the transfer that brings the later entries.
    let mut superseded = None;
    let mut settled_at = runtime.now();
    let mut has_warned = false;
    loop {
        let entry = *replica.membership().log_id();
        if !replica.is_voter(node.0) {
            // A leader contacts only members.
            if replica.leadership.last_contact() > Some(settled_at) {
                joining.set_resigning(false);
            }
        } else if replica.has_data() && entry != superseded {
            joining.set_resigning(true);
            match leader_calls::remove_node(&engine, node, limit).await {
                Ok(()) => superseded = *replica.membership().log_id(),
                Err(ChangeMembersError::Refused { reason }) if !has_warned => {
                    has_warned = true;
                    replica.report_own(StillVoter { node, reason }, Severity::Warning);
                }
                // The next round retries.
                Err(error) => drop(replica.node.failure(error).into_error()),
            }
            settled_at = runtime.now() + limit;
        }
        let delay = replica.timeouts.election * POLL_INTERVAL;
        runtime.sleep(delay).await;
    }
}
