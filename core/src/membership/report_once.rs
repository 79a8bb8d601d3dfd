//! Deduplication of problem reports. A problem is reported again only after it has cleared.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::runtime::{NodeId, Timestamp};

/// A problem that is reported once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Problem {
    /// The peer belongs to another cluster. Cleared by a valid message from it.
    Foreign(NodeId),
    /// The peer uses another protocol version. Cleared by a valid message from it.
    OtherVersion(NodeId),
    /// Members were rejected. Cleared when there is capacity again.
    TooManyMembers,
    /// The rate limit was exceeded. Cleared when the budget has fully recovered.
    RateLimited,
    /// A later incarnation of this node is a member. Cleared when this one rejoins.
    Superseded,
}

/// The reported problems that have not cleared.
#[derive(Debug, Default)]
pub(super) struct ReportOnce {
    reported: BTreeSet<Problem>,
    /// The time of the last send failure, per peer.
    refused: BTreeMap<NodeId, Timestamp>,
}

impl ReportOnce {
    /// Maximum number of tracked problems. Further ones are not reported; this exceeds any
    /// supported cluster size.
    const REPORTED_MAX: usize = 4_096;

    /// Records a problem. Returns `true` if it is new and should be reported.
    pub(super) fn is_new(&mut self, problem: Problem) -> bool {
        self.reported.len() < Self::REPORTED_MAX && self.reported.insert(problem)
    }

    /// Records a send failure to a peer. Returns `true` if it is new and should be
    /// reported.
    pub(super) fn refuse(&mut self, peer: NodeId, now: Timestamp) -> bool {
        if let Some(last) = self.refused.get_mut(&peer) {
            *last = now;
            return false;
        }
        let is_new = self.refused.len() < Self::REPORTED_MAX;
        if is_new {
            self.refused.insert(peer, now);
        }
        is_new
    }

    /// Clears a problem, so that its next occurrence is reported.
    pub(super) fn is_over(&mut self, problem: Problem) {
        self.reported.remove(&problem);
    }

    /// Records a valid message from the peer. Returns `true` if the peer is also reachable,
    /// meaning that no send has failed for `rest`. In an asymmetric partition, messages
    /// arrive from unreachable peers.
    pub(super) fn heard_from(&mut self, peer: NodeId, now: Timestamp, rest: Duration) -> bool {
        if !self.reported.is_empty() {
            self.is_over(Problem::Foreign(peer));
            self.is_over(Problem::OtherVersion(peer));
        }
        match self.refused.get(&peer) {
            Some(last) if now.since(*last) < rest => false,
            Some(_) => self.refused.remove(&peer).is_some(),
            None => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_is_reported_once_until_the_peer_is_heard_from() {
        let mut reports = ReportOnce::default();
        let (two, three) = (NodeId(2), NodeId(3));
        assert!(reports.is_new(Problem::Foreign(two)));
        assert!(!reports.is_new(Problem::Foreign(two)));
        assert!(reports.is_new(Problem::Foreign(three)));
        assert!(reports.heard_from(two, Timestamp::ZERO, Duration::ZERO));
        assert!(reports.is_new(Problem::Foreign(two)));
        assert!(!reports.is_new(Problem::Foreign(three)));
    }

    #[test]
    fn a_peer_that_is_heard_of_may_not_be_reachable() {
        let mut reports = ReportOnce::default();
        let (peer, rest) = (NodeId(2), Duration::from_nanos(10));
        assert!(reports.refuse(peer, Timestamp(1)));
        for now in (2..50).map(Timestamp) {
            assert!(!reports.heard_from(peer, now, rest));
            assert!(!reports.refuse(peer, now));
        }
        assert!(!reports.heard_from(peer, Timestamp(58), rest));
        assert!(reports.heard_from(peer, Timestamp(59), rest));
        assert!(reports.refuse(peer, Timestamp(60)));
    }

    #[test]
    fn reports_have_a_bound() {
        let mut reports = ReportOnce::default();
        let raised = (0..10_000).filter(|node| reports.is_new(Problem::Foreign(NodeId(*node))));
        assert_eq!(raised.count(), ReportOnce::REPORTED_MAX);
    }
}
