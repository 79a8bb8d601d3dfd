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
    unanswered: Vec<Identity>,
    answers_missing: usize,
    rounds_left: u32,
    fanout: usize,
    period: Duration,
    next: Timestamp,
    answered: bool,
}

impl GracefulLeave {
    /// Number of notification rounds before the node leaves without acknowledgement.
    pub(crate) const ROUNDS: u32 = 8;

    /// Starts notifying `members` at `now`.
    pub(crate) fn new(
        own: Identity,
        mut members: Vec<Identity>,
        (period, fanout): (Duration, u8),
        chance: &mut EntropyStream,
        now: Timestamp,
    ) -> Self {
        chance.shuffle(&mut members);
        let fanout = usize::from(fanout);
        Self {
            identity: own.departing(),
            answers_missing: members.len().min(fanout),
            answered: members.is_empty(),
            unanswered: members,
            rounds_left: Self::ROUNDS,
            fanout,
            period,
            next: now,
        }
    }

    pub(crate) const fn identity(&self) -> Identity {
        self.identity
    }

    /// Returns when [`wake`](Self::wake) must be called next, or `None` if the leave is
    /// complete.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        (self.answers_missing > 0).then_some(self.next)
    }

    /// Returns `true` if any member has acknowledged, or there were no members.
    pub(crate) const fn is_answered(&self) -> bool {
        self.answered
    }

    /// Returns the members to notify in this round.
    pub(crate) fn wake(&mut self, now: Timestamp) -> Vec<Identity> {
        if self.answers_missing == 0 || now < self.next {
            return Vec::new();
        }
        if self.rounds_left == 0 {
            self.answers_missing = 0;
            return Vec::new();
        }
        self.rounds_left -= 1;
        self.next = now + self.period;
        let told = self.fanout.min(self.unanswered.len());
        self.unanswered.rotate_left(told);
        self.unanswered[self.unanswered.len() - told..].to_vec()
    }

    /// Records a member's acknowledgement.
    pub(crate) fn hear(&mut self, from: NodeId) {
        if self.strike(from) {
            self.answered = true;
            self.answers_missing = self.answers_missing.saturating_sub(1);
        }
    }

    /// Stops waiting for an unreachable member.
    pub(crate) fn give_up(&mut self, on: NodeId) {
        if self.strike(on) {
            self.answers_missing = self.answers_missing.min(self.unanswered.len());
        }
    }

    fn strike(&mut self, node: NodeId) -> bool {
        let before = self.unanswered.len();
        self.unanswered.retain(|member| member.node != node);
        self.unanswered.len() < before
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
        let mut chance = EntropyStream::from_seed([7; 32]);
        let start = Timestamp::ZERO;
        GracefulLeave::new(identity(1), members, (PERIOD, 3), &mut chance, start)
    }

    #[test]
    fn it_is_over_at_once_if_there_is_nobody_to_tell() {
        let leaving = leaving(0);
        assert_eq!(leaving.due(), None);
        assert!(leaving.is_answered());
    }

    #[test]
    fn it_is_over_when_enough_have_answered() {
        let mut leaving = leaving(10);
        let told = leaving.wake(Timestamp::ZERO);
        assert_eq!(told.len(), 3);
        leaving.hear(told[0].node);
        leaving.hear(told[0].node);
        leaving.hear(told[1].node);
        assert_eq!(leaving.due(), Some(Timestamp(10)));
        let again = leaving.wake(Timestamp(10));
        assert!(again.iter().all(|member| !told[..2].contains(member)));
        leaving.hear(again[0].node);
        assert_eq!(leaving.due(), None);
    }

    #[test]
    fn it_is_over_without_an_answer_after_the_last_round() {
        let mut leaving = leaving(2);
        for round in 0..GracefulLeave::ROUNDS {
            let now = leaving.due().unwrap();
            assert_eq!(now, Timestamp(u64::from(round) * 10));
            assert_eq!(leaving.wake(now).len(), 2);
        }
        let last = leaving.due().unwrap();
        assert_eq!(leaving.wake(last), vec![]);
        assert_eq!(leaving.due(), None);
        assert!(!leaving.is_answered());
    }

    #[test]
    fn who_cannot_be_told_is_not_waited_for() {
        let mut leaving = leaving(2);
        leaving.give_up(NodeId(2));
        leaving.hear(NodeId(3));
        assert_eq!(leaving.due(), None);
        assert!(leaving.is_answered());
    }
}
