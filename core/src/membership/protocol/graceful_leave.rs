//! The graceful leave state machine.
//!
//! Performs no I/O. The node notifies a few members per round until enough have
//! acknowledged, and they gossip the departure. The notice is sent as a probe, whose
//! acknowledgement guards against message loss.

use std::time::Duration;

use foca::{Message, State};

use crate::membership::wire::{Identity, Packet};
use crate::runtime::{EntropyStream, NodeId, Timestamp};

/// The state of a graceful leave.
#[derive(Debug)]
pub(crate) struct GracefulLeave {
    /// The departing identity of this node.
    identity: Identity,
    /// Members that have not acknowledged, in notification order.
    pending: Vec<Identity>,
    acks_missing: usize,
    rounds_left: u32,
    fanout: usize,
    period: Duration,
    next: Timestamp,
    acknowledged: bool,
}

impl GracefulLeave {
    /// Number of notification rounds before the node leaves without acknowledgement.
    pub(crate) const ROUNDS: u32 = 8;

    /// Starts notifying `members` at `now`.
    pub(crate) fn new(
        own: Identity,
        mut members: Vec<Identity>,
        (period, fanout): (Duration, u8),
        entropy: &mut EntropyStream,
        now: Timestamp,
    ) -> Self {
        entropy.shuffle(&mut members);
        let fanout = usize::from(fanout);
        Self {
            identity: own.departing(),
            acks_missing: members.len().min(fanout),
            acknowledged: members.is_empty(),
            pending: members,
            rounds_left: Self::ROUNDS,
            fanout,
            period,
            next: now,
        }
    }

    pub(crate) const fn identity(&self) -> Identity {
        self.identity
    }

    /// Returns when [`handle_timeout`](Self::handle_timeout) must be called next, or `None`
    /// if the leave is complete.
    pub(crate) fn next_deadline(&self) -> Option<Timestamp> {
        (self.acks_missing > 0).then_some(self.next)
    }

    /// Returns `true` if any member has acknowledged, or there were no members.
    pub(crate) const fn is_acknowledged(&self) -> bool {
        self.acknowledged
    }

    /// Returns the members to notify in this round.
    pub(crate) fn handle_timeout(&mut self, now: Timestamp) -> Vec<Identity> {
        if self.acks_missing == 0 || now < self.next {
            return Vec::new();
        }
        if self.rounds_left == 0 {
            self.acks_missing = 0;
            return Vec::new();
        }
        self.rounds_left -= 1;
        self.next = now + self.period;
        let notified = self.fanout.min(self.pending.len());
        self.pending.rotate_left(notified);
        self.pending[self.pending.len() - notified..].to_vec()
    }

    /// Records a member's acknowledgement.
    pub(crate) fn acknowledge(&mut self, from: NodeId) {
        if self.remove_pending(from) {
            self.acknowledged = true;
            self.acks_missing = self.acks_missing.saturating_sub(1);
        }
    }

    /// Stops waiting for an unreachable member.
    pub(crate) fn give_up(&mut self, on: NodeId) {
        if self.remove_pending(on) {
            self.acks_missing = self.acks_missing.min(self.pending.len());
        }
    }

    fn remove_pending(&mut self, node: NodeId) -> bool {
        let before = self.pending.len();
        self.pending.retain(|member| member.node != node);
        self.pending.len() < before
    }
}

/// Returns the packet that notifies `to` that `departing` has left.
pub(crate) fn notice(departing: Identity, to: Identity) -> Packet {
    let left = foca::Member::new(departing, 0, State::Down);
    Packet::new(departing, to, Message::Ping(0)).with(left)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Incarnation;

    const PERIOD: Duration = Duration::from_nanos(10);

    fn leaving(members: u32) -> GracefulLeave {
        let identity = |node| Identity::new(NodeId(node), Incarnation(1), 0);
        let members = (2..2 + members).map(identity).collect();
        let mut entropy = EntropyStream::from_seed([7; 32]);
        let start = Timestamp::ZERO;
        GracefulLeave::new(identity(1), members, (PERIOD, 3), &mut entropy, start)
    }

    #[test]
    fn leave_without_members_completes_immediately() {
        let leaving = leaving(0);
        assert_eq!(leaving.next_deadline(), None);
        assert!(leaving.is_acknowledged());
    }

    #[test]
    fn leave_completes_after_enough_acknowledgements() {
        let mut leaving = leaving(10);
        let notified = leaving.handle_timeout(Timestamp::ZERO);
        assert_eq!(notified.len(), 3);
        leaving.acknowledge(notified[0].node);
        leaving.acknowledge(notified[0].node);
        leaving.acknowledge(notified[1].node);
        assert_eq!(leaving.next_deadline(), Some(Timestamp(10)));
        let again = leaving.handle_timeout(Timestamp(10));
        assert!(again.iter().all(|member| !notified[..2].contains(member)));
        leaving.acknowledge(again[0].node);
        assert_eq!(leaving.next_deadline(), None);
    }

    #[test]
    fn unacknowledged_leave_ends_after_the_last_round() {
        let mut leaving = leaving(2);
        for round in 0..GracefulLeave::ROUNDS {
            let now = leaving.next_deadline().unwrap();
            assert_eq!(now, Timestamp(u64::from(round) * 10));
            assert_eq!(leaving.handle_timeout(now).len(), 2);
        }
        let last = leaving.next_deadline().unwrap();
        assert_eq!(leaving.handle_timeout(last), vec![]);
        assert_eq!(leaving.next_deadline(), None);
        assert!(!leaving.is_acknowledged());
    }

    #[test]
    fn unreachable_member_is_not_awaited() {
        let mut leaving = leaving(2);
        leaving.give_up(NodeId(2));
        leaving.acknowledge(NodeId(3));
        assert_eq!(leaving.next_deadline(), None);
        assert!(leaving.is_acknowledged());
    }
}
