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
    send_failures: BTreeMap<NodeId, Timestamp>,
}

impl ReportOnce {
    /// Maximum number of tracked problems. Further ones are not reported; this exceeds any
    /// supported cluster size.
    const REPORTED_MAX: usize = 4_096;

    /// Records a problem. Returns `true` if it is new and should be reported.
    pub(super) fn raise(&mut self, problem: Problem) -> bool {
        self.reported.len() < Self::REPORTED_MAX && self.reported.insert(problem)
    }

    /// Records a send failure to a peer. Returns `true` if it is new and should be
    /// reported.
    pub(super) fn record_send_failure(&mut self, peer: NodeId, now: Timestamp) -> bool {
        if let Some(last) = self.send_failures.get_mut(&peer) {
            *last = now;
            return false;
        }
        let is_new = self.send_failures.len() < Self::REPORTED_MAX;
        if is_new {
            self.send_failures.insert(peer, now);
        }
        is_new
    }

    /// Clears a problem, so that its next occurrence is reported.
    pub(super) fn resolve(&mut self, problem: Problem) {
        self.reported.remove(&problem);
    }

    /// Records a valid message from the peer. Returns `true` if the peer is also reachable,
    /// meaning that no send has failed for `quiet_period`. In an asymmetric partition, messages
    /// arrive from unreachable peers.
    pub(super) fn record_message(
        &mut self,
        peer: NodeId,
        now: Timestamp,
        quiet_period: Duration,
    ) -> bool {
        if !self.reported.is_empty() {
            self.resolve(Problem::Foreign(peer));
            self.resolve(Problem::OtherVersion(peer));
        }
        match self.send_failures.get(&peer) {
            Some(last) if now.since(*last) < quiet_period => false,
            Some(_) => self.send_failures.remove(&peer).is_some(),
            None => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_is_reported_once_until_the_peer_sends_a_valid_message() {
        let mut reports = ReportOnce::default();
        let [two, three] = [2, 3].map(NodeId);
        assert!(reports.raise(Problem::Foreign(two)));
        assert!(!reports.raise(Problem::Foreign(two)));
        assert!(reports.raise(Problem::Foreign(three)));
        assert!(reports.record_message(two, Timestamp::ZERO, Duration::ZERO));
        assert!(reports.raise(Problem::Foreign(two)));
        assert!(!reports.raise(Problem::Foreign(three)));
    }

    #[test]
    fn peer_stays_unreachable_while_sends_to_it_fail() {
        let mut reports = ReportOnce::default();
        let peer = NodeId(2);
        let quiet_period = Duration::from_nanos(10);
        assert!(reports.record_send_failure(peer, Timestamp(1)));
        for now in (2..50).map(Timestamp) {
            assert!(!reports.record_message(peer, now, quiet_period));
            assert!(!reports.record_send_failure(peer, now));
        }
        assert!(!reports.record_message(peer, Timestamp(58), quiet_period));
        assert!(reports.record_message(peer, Timestamp(59), quiet_period));
        assert!(reports.record_send_failure(peer, Timestamp(60)));
    }

    #[test]
    fn tracked_problems_are_bounded() {
        let mut reports = ReportOnce::default();
        let raised = (0..10_000).filter(|node| reports.raise(Problem::Foreign(NodeId(*node))));
        assert_eq!(raised.count(), ReportOnce::REPORTED_MAX);
    }
}
