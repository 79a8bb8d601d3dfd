//! The timing of a leader's heartbeats.
//!
//! openraft would send one on every tick, even to followers that are receiving entries. Safety does
//! not depend on heartbeats: a read confirms the leadership with requests of its own.

use std::sync::Arc;

use openraft::ServerState;

use super::run::Replica;
use crate::runtime::Clock;

/// Triggers heartbeats while this node is the leader, until openraft stops.
pub(crate) async fn run(replica: Arc<Replica>) {
    let runtime = replica.runtime();
    // This is the interval of openraft's ticks.
    let interval = replica.timeouts.heartbeat * 3 / 2;
    let mut metrics = replica.raft.server_metrics();
    let mut triggered_at = runtime.now();
    loop {
        let server = metrics.borrow_and_update().clone();
        // The remaining effect of a tick is that a node which has lost its vote steps down.
        let is_steady = matches!(server.state, ServerState::Leader | ServerState::Follower)
            && replica.is_voter(server.id);
        replica.raft.runtime_config().tick(!is_steady);
        if server.state != ServerState::Leader {
            if metrics.changed().await.is_err() {
                return;
            }
            triggered_at = runtime.now();
            continue;
        }
        let now = runtime.now();
        let followers = &replica.peers.followers;
        let members = server.membership_config.nodes().map(|(node, _)| *node);
        let contacted_at = members
            .filter(|node| *node != server.id)
            .map(|node| followers.advanced_at(server.vote, node))
            .fold(now, Ord::min);
        let due = contacted_at.max(triggered_at) + interval;
        if now < due {
            runtime.sleep_until(due).await;
        } else if replica.raft.trigger().heartbeat().await.is_ok() {
            triggered_at = now;
        } else {
            return;
        }
    }
}
