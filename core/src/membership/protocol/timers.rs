//! The timer queue of the membership protocol.
//!
//! Performs no I/O. The protocol schedules timers but never cancels them. For most kinds
//! only one timer is relevant at a time, so the queue keeps one per kind and stays small.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::membership::wire::Identity;
use crate::runtime::{NodeId, Timestamp};

/// A scheduled action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Timer {
    /// A timer of the SWIM protocol.
    Protocol(foca::Timer<Identity>),
    /// Challenge the members that this node suspects.
    Challenge,
    /// Contact missing seeds and members.
    Seek,
}

/// The deduplication key of a timer. Only one timer per slot is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Slot {
    Probe,
    IndirectProbe,
    /// The timeout of one suspicion.
    SuspicionTimeout(Identity, u16),
    Announce,
    AnnounceDown,
    Gossip,
    Forget(NodeId),
    Challenge,
    Seek,
}

impl Slot {
    fn for_timer(timer: &Timer) -> Self {
        let swim = match timer {
            Timer::Protocol(swim) => swim,
            Timer::Challenge => return Self::Challenge,
            Timer::Seek => return Self::Seek,
        };
        match swim {
            foca::Timer::ProbeRandomMember(_) => Self::Probe,
            foca::Timer::SendIndirectProbe { .. } => Self::IndirectProbe,
            foca::Timer::ChangeSuspectToDown {
                member_id,
                incarnation,
                ..
            } => Self::SuspicionTimeout(*member_id, *incarnation),
            foca::Timer::PeriodicAnnounce(_) => Self::Announce,
            foca::Timer::PeriodicAnnounceDown(_) => Self::AnnounceDown,
            foca::Timer::PeriodicGossip(_) => Self::Gossip,
            foca::Timer::RemoveDown(identity) => Self::Forget(identity.node),
        }
    }
}

/// The pending timers. Timers with the same deadline fire in the order they were set.
#[derive(Debug, Default)]
pub(crate) struct TimerQueue {
    due: BTreeMap<(Timestamp, u64), Timer>,
    slots: BTreeMap<Slot, (Timestamp, u64)>,
    set: u64,
}

impl TimerQueue {
    /// Sets a timer, replacing any timer in its slot, which belongs to an obsolete
    /// protocol state. The first timeout of a suspicion is kept instead, so that repeated
    /// suspicions do not postpone it.
    pub(crate) fn set(&mut self, at: Timestamp, timer: Timer) {
        let slot = Slot::for_timer(&timer);
        if let Some(present) = self.slots.get(&slot).copied() {
            let is_current = match (&timer, self.due.get(&present)) {
                (
                    Timer::Protocol(foca::Timer::ChangeSuspectToDown { token, .. }),
                    Some(Timer::Protocol(foca::Timer::ChangeSuspectToDown {
                        token: known, ..
                    })),
                ) => token == known,
                _ => false,
            };
            if is_current {
                return;
            }
            self.due.remove(&present);
        }
        self.set += 1;
        let key = (at, self.set);
        self.due.insert(key, timer);
        self.slots.insert(slot, key);
    }

    /// Cancels all protocol timers.
    pub(crate) fn clear_protocol(&mut self) {
        self.due
            .retain(|_, timer| !matches!(timer, Timer::Protocol(_)));
        let due = self.due.iter();
        self.slots = due
            .map(|(key, timer)| (Slot::for_timer(timer), *key))
            .collect();
    }

    /// Returns the earliest deadline.
    pub(crate) fn next(&self) -> Option<Timestamp> {
        self.due.first_key_value().map(|((at, _), _)| *at)
    }

    /// Removes and returns the next timer that is due.
    pub(crate) fn take(&mut self, now: Timestamp) -> Option<Timer> {
        self.next().filter(|at| *at <= now)?;
        let (_, timer) = self.due.pop_first()?;
        self.slots.remove(&Slot::for_timer(&timer));
        Some(timer)
    }

    /// Returns the suspicions that this node is timing, as the suspect and its refutation
    /// count.
    pub(crate) fn suspicions(&self) -> impl Iterator<Item = (Identity, u16)> + '_ {
        self.slots.keys().filter_map(|slot| {
            let Slot::SuspicionTimeout(identity, refutations) = *slot else {
                return None;
            };
            Some((identity, refutations))
        })
    }

    /// If the next timer is more than `tolerance` overdue, postpones all timers by that
    /// delay and returns `true`.
    ///
    /// A paused node cannot receive responses, so the time it was paused must not count
    /// against its peers.
    pub(crate) fn compensate_pause(&mut self, now: Timestamp, tolerance: Duration) -> bool {
        let Some(late) = self.next().map(|at| now.since(at)) else {
            return false;
        };
        if late <= tolerance {
            return false;
        }
        let overdue = std::mem::take(&mut self.due);
        for ((at, order), timer) in overdue {
            let key = (at + late, order);
            self.slots.insert(Slot::for_timer(&timer), key);
            self.due.insert(key, timer);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Incarnation;
    use crate::testing::at;

    fn peer(node: u32) -> Identity {
        Identity::new(NodeId(node), Incarnation(1), 0)
    }

    fn suspicion_timeout(node: u32, incarnation: u16, token: u8) -> Timer {
        Timer::Protocol(foca::Timer::ChangeSuspectToDown {
            member_id: peer(node),
            incarnation,
            token,
        })
    }

    fn drain(timers: &mut TimerQueue) -> Vec<(Timestamp, Timer)> {
        std::iter::from_fn(|| {
            let due = timers.next()?;
            timers.take(Timestamp::MAX).map(|timer| (due, timer))
        })
        .collect()
    }

    #[test]
    fn timers_fire_in_order_and_not_early() {
        let mut timers = TimerQueue::default();
        timers.set(at(2), Timer::Seek);
        timers.set(at(1), Timer::Challenge);
        assert_eq!(timers.take(Timestamp(at(1).0 - 1)), None);
        assert_eq!(timers.take(at(1)), Some(Timer::Challenge));
        assert_eq!(timers.take(at(1)), None);
        assert_eq!(timers.next(), Some(at(2)));
    }

    #[test]
    fn later_timer_replaces_one_of_the_same_kind() {
        let mut timers = TimerQueue::default();
        let probe = |token| Timer::Protocol(foca::Timer::ProbeRandomMember(token));
        let forget = |node| Timer::Protocol(foca::Timer::RemoveDown(peer(node)));
        for token in 0..50 {
            timers.set(at(1 + u64::from(token)), probe(token));
            timers.set(at(100 + u64::from(token)), forget(u32::from(token % 2)));
        }
        let (times, kept): (Vec<_>, Vec<_>) = drain(&mut timers).into_iter().unzip();
        assert_eq!(times, [50, 148, 149].map(at));
        assert_eq!(kept, [probe(49), forget(0), forget(1)]);
    }

    #[test]
    fn repeated_suspicion_does_not_postpone_its_timeout() {
        let mut timers = TimerQueue::default();
        timers.set(at(4), suspicion_timeout(2, 0, 7));
        timers.set(at(6), suspicion_timeout(2, 0, 7));
        timers.set(at(5), suspicion_timeout(2, 1, 7));
        let suspicions: Vec<_> = timers.suspicions().collect();
        assert_eq!(suspicions, [(peer(2), 0), (peer(2), 1)]);
        let expected = vec![
            (at(4), suspicion_timeout(2, 0, 7)),
            (at(5), suspicion_timeout(2, 1, 7)),
        ];
        assert_eq!(drain(&mut timers), expected);
    }

    #[test]
    fn obsolete_suspicion_timeout_is_replaced() {
        let mut timers = TimerQueue::default();
        timers.set(at(4), suspicion_timeout(2, 0, 7));
        timers.set(at(6), suspicion_timeout(2, 0, 8));
        assert_eq!(drain(&mut timers), [(at(6), suspicion_timeout(2, 0, 8))]);
    }

    #[test]
    fn pause_postpones_all_timers() {
        let mut timers = TimerQueue::default();
        timers.set(at(1), Timer::Seek);
        timers.set(at(4), suspicion_timeout(2, 0, 7));
        assert!(!timers.compensate_pause(at(2), Duration::from_secs(1)));
        assert!(timers.compensate_pause(at(11), Duration::from_secs(1)));
        let expected = vec![(at(11), Timer::Seek), (at(14), suspicion_timeout(2, 0, 7))];
        assert_eq!(drain(&mut timers), expected);
    }
}
