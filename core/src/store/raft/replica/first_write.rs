//! Delaying the first write of a new cluster until its voters have data.
//!
//! A majority can elect a leader before the last voter has bootstrapped. That voter cannot
//! distinguish its disk from a lost one, so it does not vote until the leader has sent it a
//! snapshot (see `membership/repair.rs`). If the leader failed before that, the others might have
//! no quorum.
//!
//! The leader therefore rejects the proposals of clients, which retry. Votes and commits are
//! unaffected, so safety does not depend on this delay.

use std::collections::BTreeSet;
use std::time::Duration;

use super::run::Replica;
use crate::failure::Severity;
use crate::runtime::audit::Concern;
use crate::runtime::{Clock, NodeId, Timestamp};
use crate::store::raft::quorum::node_list;

/// The longest delay, in election timeouts. A faulty minority must not block the cluster.
const DELAY_ELECTIONS: u32 = 10;

/// The state of the delay during one run.
#[derive(Default)]
pub(crate) struct FirstWrite {
    delayed_since: Option<Timestamp>,
    is_reported: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the new store accepts writes although its data has not reached {} within {limit:?}. A node \
     without data does not vote, so the store tolerates fewer failures: check the disk and the \
     network there",
    node_list(.voters)
)]
struct VotersWithoutData {
    voters: BTreeSet<u32>,
    limit: Duration,
}

/// On the leader, returns `true` if the proposals of clients must wait.
pub(crate) fn is_delayed(replica: &Replica) -> bool {
    // A client opens a session before its first write.
    if replica.shared.lock().machine.has_opened_session() {
        return false;
    }
    // A voter that has not responded to this run may be down, and must not delay the others.
    let lacks_data = |voter: &u32| replica.transport.lacks_data(NodeId(*voter));
    let members = replica.membership();
    let voters: BTreeSet<u32> = members.voter_ids().filter(lacks_data).collect();
    if voters.is_empty() {
        return false;
    }
    let now = replica.runtime().now();
    let limit = replica.timeouts.election * DELAY_ELECTIONS;
    let mut state = replica.first_write.lock();
    let since = *state.delayed_since.get_or_insert(now);
    if now.since(since) < limit {
        return true;
    }
    let is_reported = std::mem::replace(&mut state.is_reported, true);
    drop(state);
    if !is_reported {
        let concerns = Vec::from_iter(voters.iter().map(|id| Concern::Node(NodeId(*id))));
        let warning = VotersWithoutData { voters, limit };
        let failure = replica.node.failure(warning);
        failure.about(concerns).report(Severity::Warning);
    }
    false
}
