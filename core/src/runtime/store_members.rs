//! The members of a node's replicated store, for the layers that decide which nodes they serve.

#![cfg_attr(
    not(feature = "raft"),
    allow(dead_code, reason = "the store writes it, and the network reads it")
)]

use std::collections::BTreeSet;

use super::NodeId;
use crate::sync::Mutex;

/// The maximum number of former members that are remembered.
const FORMER_MAX: usize = 1_024;

/// The members as of the last entry that this node has applied.
#[derive(Default)]
pub(crate) struct StoreMembers(Mutex<State>);

#[derive(Default)]
struct State {
    current: BTreeSet<NodeId>,
    /// The log index of the entry that lists `current`.
    index: u64,
    /// The nodes whose removal this run has applied.
    former: BTreeSet<NodeId>,
    /// Whether this node was removed. It then receives no entries, so `current` is stale.
    is_removed: bool,
}

impl StoreMembers {
    /// Replaces the members with those of the entry at `index`. An empty set means that this node
    /// has no data, which removes no node.
    pub(crate) fn set(&self, members: BTreeSet<NodeId>, index: u64) {
        if members.is_empty() {
            return;
        }
        let mut state = self.0.lock();
        state.former = &(&state.former | &state.current) - &members;
        while state.former.len() > FORMER_MAX {
            state.former.pop_first();
        }
        state.current = members;
        state.index = index;
    }

    /// Returns the log index of the entry that lists the members.
    pub(crate) fn index(&self) -> u64 {
        self.0.lock().index
    }

    /// Returns `true` if `peer`, whose own store has applied the members at `index`, is no longer
    /// one. Unlike [`excludes`](Self::excludes), this does not depend on having seen the removal.
    pub(crate) fn has_left(&self, peer: NodeId, index: u64) -> bool {
        let state = self.0.lock();
        // An earlier entry may precede the peer's addition.
        state.index >= index && !state.current.contains(&peer)
    }

    /// Returns `true` if this node was removed.
    pub(crate) fn is_removed(&self) -> bool {
        self.0.lock().is_removed
    }

    /// Records whether this node was removed.
    pub(crate) fn set_removed(&self, is_removed: bool) {
        self.0.lock().is_removed = is_removed;
    }

    /// Returns `true` if `node` is a member.
    pub(crate) fn contains(&self, node: NodeId) -> bool {
        self.0.lock().current.contains(&node)
    }

    /// Returns `true` if `peer` or this node was removed. A peer that has no store was never a
    /// member, so it is not excluded.
    pub(crate) fn excludes(&self, peer: NodeId) -> bool {
        let state = self.0.lock();
        state.is_removed || state.former.contains(&peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_excluded_from_its_removal_until_it_is_added_again() {
        let members = StoreMembers::default();
        let excluded_after = |nodes: &[u32]| {
            members.set(nodes.iter().copied().map(NodeId).collect(), 0);
            Vec::from_iter((1..=4).filter(|node| members.excludes(NodeId(*node))))
        };
        assert_eq!(excluded_after(&[1, 2, 3]), [0; 0]);
        assert_eq!(excluded_after(&[1, 2]), [3]);
        assert_eq!(excluded_after(&[]), [3]);
        assert_eq!(excluded_after(&[1]), [2, 3]);
        assert_eq!(excluded_after(&[1, 3]), [2]);
        members.set_removed(true);
        assert_eq!(excluded_after(&[1, 3]), [1, 2, 3, 4]);
    }
}
