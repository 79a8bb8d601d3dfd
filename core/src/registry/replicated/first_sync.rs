//! The first synchronization of a starting node, before which a held name looks free.

use std::time::Duration;

use super::peer::Peer;
use super::replica::Replica;
use crate::runtime::{NodeId, Timestamp};

/// The time after which a node starts without any peer.
const DISCOVERY_LIMIT: Duration = Duration::from_millis(500);
/// The time after which it starts without the names of a known member.
const SYNC_LIMIT: Duration = Duration::from_secs(2);
/// The time for which a missing seed may only be undiscovered.
const SEEDS_LIMIT: Duration = Duration::from_secs(15);

/// The state of a replica that lacks the names of a seed or a member.
///
/// Its claims count as made alone. Otherwise, two starting nodes that find each other first would
/// take the names of a node that has started alone.
#[derive(Debug)]
pub(super) struct FirstSync {
    pub(super) seeds: Vec<NodeId>,
    pub(super) since: Timestamp,
}

impl Replica {
    /// Ends the first synchronization if it is complete or overdue. Returns the time until which
    /// the node's start waits for it, if that is in the future.
    pub(super) fn review_first_sync(&mut self, now: Timestamp) -> Option<Timestamp> {
        let FirstSync { seeds, since } = self.first_sync.as_ref()?;
        let is_synced = |peer: &Peer| peer.ended || peer.holdings.is_some() && !peer.is_arriving();
        let has_members = self.up().all(|(_, peer)| is_synced(peer));
        let mut seeds = seeds.iter().filter(|seed| **seed != self.me.node);
        let has_seeds = seeds.all(|seed| self.peers.get(seed).is_some_and(is_synced));
        if has_members && has_seeds || now >= *since + SEEDS_LIMIT {
            self.first_sync = None;
            return None;
        }
        let limit = match self.up().next() {
            // After a switch, the backend is already in use.
            _ if !self.own.rows.is_empty() => return None,
            Some(_) if has_members => return None,
            Some(_) => SYNC_LIMIT,
            None => DISCOVERY_LIMIT,
        };
        Some(*since + limit).filter(|until| now < *until)
    }
}
