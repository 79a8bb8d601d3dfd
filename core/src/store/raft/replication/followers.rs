//! A leader's knowledge of its followers, beyond openraft's replication progress.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use openraft::raft::AppendEntriesResponse;

use crate::runtime::Timestamp;
use crate::store::raft::adapter::Vote;
use crate::sync::Mutex;

/// The part of the log that a follower needs after its snapshot.
#[derive(Debug, Clone, Copy)]
struct Hold {
    /// The index after which it needs the entries.
    after: u64,
    /// The time of the last progress of the snapshot's transfer.
    transferred_at: Timestamp,
}

#[derive(Debug, Default)]
struct Follower {
    /// The time at which the latest request that it has responded to was sent.
    last_sent: Option<Timestamp>,
    /// The last index that it has acknowledged.
    acknowledged: Option<u64>,
    /// The time at which the request that has raised `acknowledged` was sent.
    advanced_at: Timestamp,
    /// The lowest index that a probe has not found in its log.
    lacked: Option<u64>,
    /// Set if it has been sent a snapshot.
    hold: Option<Hold>,
    /// Whether it has installed a snapshot, and has not reached the commit index since.
    is_catching_up: bool,
}

#[derive(Default)]
struct State {
    vote: Option<Vote>,
    followers: BTreeMap<u32, Follower>,
}

/// The followers in this node's latest term as leader. Shared by the processes of one run.
#[derive(Clone, Default)]
pub(crate) struct Followers(Arc<Mutex<State>>);

impl Followers {
    /// Accesses a follower, unless this node has led with a later vote.
    fn with<T>(&self, vote: Vote, node: u32, f: impl FnOnce(&mut Follower) -> T) -> Option<T> {
        let mut state = self.0.lock();
        if state.vote < Some(vote) {
            state.vote = Some(vote);
            state.followers = BTreeMap::new();
        }
        (state.vote == Some(vote)).then(|| f(state.followers.entry(node).or_default()))
    }

    pub(crate) fn acknowledged(&self, vote: Vote, node: u32) -> Option<u64> {
        self.with(vote, node, |follower| follower.acknowledged)?
    }

    /// Returns the time at which the last entries that a node has acknowledged were sent, or zero.
    pub(crate) fn advanced_at(&self, vote: Vote, node: u32) -> Timestamp {
        self.with(vote, node, |follower| follower.advanced_at)
            .unwrap_or_default()
    }

    /// Records that a node has responded to a request sent at `sent`, and has the entries up to
    /// `index`.
    pub(crate) fn responded(&self, vote: Vote, node: u32, sent: Timestamp, index: Option<u64>) {
        self.with(vote, node, |follower| {
            follower.last_sent = follower.last_sent.max(Some(sent));
            if index > follower.acknowledged
                && let Some(index) = index
            {
                follower.acknowledged = Some(index);
                follower.advanced_at = sent;
                if let Some(hold) = &mut follower.hold {
                    hold.after = hold.after.max(index);
                }
            }
        });
    }

    /// Records the response, if any, to a probe for the entry `index`, which precedes any entry
    /// that the node has lacked.
    ///
    /// A conflict ends the probing from that entry on, because a probe before every batch would
    /// halve the rate at which the node catches up. A lost probe shows nothing about its log.
    pub(crate) fn record_probe(
        &self,
        vote: Vote,
        node: u32,
        index: u64,
        response: Option<&AppendEntriesResponse<u32>>,
    ) {
        if matches!(response, Some(AppendEntriesResponse::Conflict)) {
            self.with(vote, node, |follower| follower.lacked = Some(index));
        }
    }

    /// Returns `true` if a probe has not found this entry, or one before it.
    pub(crate) fn has_lacked(&self, vote: Vote, node: u32, index: u64) -> bool {
        let lacked = self.with(vote, node, |follower| follower.lacked).flatten();
        lacked.is_some_and(|lacked| lacked <= index)
    }

    /// Records the progress of a snapshot transfer, after which the node needs the entries that
    /// follow `index`.
    pub(crate) fn hold(&self, vote: Vote, node: u32, index: u64, now: Timestamp) {
        let hold = Hold {
            after: index,
            transferred_at: now,
        };
        self.with(vote, node, |follower| follower.hold = Some(hold));
    }

    /// Records whether a node is catching up from a snapshot. Returns the previous value.
    pub(crate) fn set_catching_up(&self, vote: Vote, node: u32, is_catching_up: bool) -> bool {
        let replace = |follower: &mut Follower| {
            std::mem::replace(&mut follower.is_catching_up, is_catching_up)
        };
        self.with(vote, node, replace) == Some(true)
    }

    /// Returns the highest index up to which the log can be purged without stranding a node that
    /// has made progress since `since`.
    pub(crate) fn purge_limit(&self, since: Timestamp) -> u64 {
        let state = self.0.lock();
        let active = state.followers.values().filter_map(|follower| {
            follower
                .hold
                .filter(|hold| hold.transferred_at.max(follower.advanced_at) >= since)
        });
        active.map(|hold| hold.after).min().unwrap_or(u64::MAX)
    }

    /// Returns the nodes that have responded to a request sent since `since`.
    pub(crate) fn responded_since(&self, since: Timestamp) -> BTreeSet<u32> {
        let state = self.0.lock();
        let last_sent = state.followers.iter();
        let last_sent = last_sent.filter(|(_, follower)| follower.last_sent >= Some(since));
        last_sent.map(|(node, _)| *node).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_conflict_ends_the_probing() {
        let [vote, later] = [2, 3].map(|term| Vote::new_committed(term, 1));
        for (response, expected) in [
            (None, [false; 3]),
            (Some(AppendEntriesResponse::Success), [false; 3]),
            (Some(AppendEntriesResponse::HigherVote(later)), [false; 3]),
            (Some(AppendEntriesResponse::Conflict), [false, true, true]),
        ] {
            let followers = Followers::default();
            followers.record_probe(vote, 2, 10, response.as_ref());
            let lacked = [9, 10, 11].map(|index| followers.has_lacked(vote, 2, index));
            assert_eq!(lacked, expected, "{response:?}");
            assert!(!followers.has_lacked(vote, 3, 10), "another node");
            assert!(!followers.has_lacked(later, 2, 10), "a later term");
        }
    }
}
