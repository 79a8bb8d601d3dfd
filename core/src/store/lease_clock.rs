//! Lease deadlines, measured by the leader's clock.
//!
//! The state machine has no clock, because deadlines in the log would compare the clocks of
//! different nodes. As in etcd, a new leader starts from the full TTL or from a checkpoint. It
//! writes checkpoints only of leases that have not been renewed since it took over, so steady
//! renewals never touch the log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::lease::LeaseId;
use super::machine::{LeaseChange, Machine};
use crate::runtime::Timestamp;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Timer {
    ttl: Duration,
    deadline: Timestamp,
    /// Whether the lease has not been renewed since this clock started.
    inherited: bool,
    /// Whether a checkpoint of the lease is or may become part of the state.
    checkpointed: bool,
}

/// The deadlines of all leases. They are not replicated, because that would compare the clocks
/// of different nodes. A new leader gives each lease its full TTL, or the remaining TTL that
/// an earlier leader has recorded in a checkpoint.
///
/// A lease whose deadline has passed is *due*. It cannot be renewed, because its expiry may
/// already have been proposed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LeaseClock {
    timers: BTreeMap<LeaseId, Timer>,
    deadlines: BTreeSet<(Timestamp, LeaseId)>,
}

impl LeaseClock {
    /// Creates deadlines for all leases, counting from `now`.
    pub(super) fn restarted(machine: &Machine, now: Timestamp) -> Self {
        let mut clock = Self::default();
        for (lease, ttl) in machine.leases() {
            let checkpoint = machine.lease_checkpoint(lease);
            let timer = Timer {
                ttl,
                deadline: now + checkpoint.unwrap_or(ttl),
                inherited: true,
                checkpointed: checkpoint.is_some(),
            };
            clock.insert(lease, timer);
        }
        clock
    }

    /// Applies lease changes.
    pub(super) fn apply_changes(&mut self, changes: &[LeaseChange], now: Timestamp) {
        for change in changes {
            match *change {
                LeaseChange::Granted(lease, ttl) => self.set(lease, ttl, now, false),
                LeaseChange::Ended(lease) => self.remove(lease),
            }
        }
    }

    /// Resets a lease to its full TTL and returns the TTL, or `None` if it is due or does
    /// not exist.
    pub(super) fn renew(&mut self, lease: LeaseId, now: Timestamp) -> Option<Duration> {
        let timer = self.timers.get(&lease)?;
        if timer.deadline <= now {
            return None;
        }
        let ttl = timer.ttl;
        self.set(lease, ttl, now, timer.checkpointed);
        Some(ttl)
    }

    /// Returns the remaining TTL of a lease.
    pub(super) fn remaining(&self, lease: LeaseId, now: Timestamp) -> Option<Duration> {
        let timer = self.timers.get(&lease)?;
        Some(timer.deadline.since(now))
    }

    /// Returns the earliest deadline.
    pub(super) fn next_deadline(&self) -> Option<Timestamp> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Returns up to `limit` due leases, earliest deadline first.
    pub(super) fn due(&self, now: Timestamp, limit: usize) -> Vec<LeaseId> {
        let due = self.deadlines.iter();
        let due = due.take_while(|(deadline, _)| *deadline <= now);
        due.take(limit).map(|(_, lease)| *lease).collect()
    }

    fn set(&mut self, lease: LeaseId, ttl: Duration, now: Timestamp, checkpointed: bool) {
        let timer = Timer {
            ttl,
            deadline: now + ttl,
            inherited: false,
            checkpointed,
        };
        self.insert(lease, timer);
    }

    fn insert(&mut self, lease: LeaseId, timer: Timer) {
        self.remove(lease);
        self.timers.insert(lease, timer);
        self.deadlines.insert((timer.deadline, lease));
    }

    fn remove(&mut self, lease: LeaseId) {
        if let Some(timer) = self.timers.remove(&lease) {
            self.deadlines.remove(&(timer.deadline, lease));
        }
    }
}

#[cfg(feature = "raft")]
impl LeaseClock {
    /// Returns the remaining TTLs of the leases that have not been renewed since this clock
    /// started. Their next renewals must remove the checkpoints.
    pub(super) fn checkpoint(&mut self, now: Timestamp) -> Vec<(LeaseId, Duration)> {
        let inherited = self.timers.iter_mut().filter(|(_, timer)| timer.inherited);
        let remaining = inherited.map(|(lease, timer)| {
            timer.checkpointed = true;
            (*lease, timer.deadline.since(now))
        });
        remaining.collect()
    }

    pub(super) fn is_checkpointed(&self, lease: LeaseId) -> bool {
        self.timers
            .get(&lease)
            .is_some_and(|timer| timer.checkpointed)
    }

    /// Records that the checkpoint of a renewed lease was removed. Returns `false` if this
    /// clock has not seen the renewal.
    pub(super) fn checkpoint_removed(&mut self, lease: LeaseId) -> bool {
        let renewed = self.timers.get_mut(&lease).filter(|timer| !timer.inherited);
        let Some(timer) = renewed else {
            return false;
        };
        timer.checkpointed = false;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::limits::Limits;
    use crate::store::machine::Command;
    use crate::testing::at;

    const TTL: Duration = Duration::from_secs(10);

    fn clock(leases: &[u64]) -> LeaseClock {
        let mut clock = LeaseClock::default();
        for lease in leases {
            clock.apply_changes(&[LeaseChange::Granted(LeaseId(*lease), TTL)], at(0));
        }
        clock
    }

    #[test]
    fn lease_is_due_at_its_deadline_and_not_before() {
        let clock = clock(&[1]);
        let before = Timestamp(at(10).0 - 1);
        assert_eq!(clock.due(before, 9), []);
        assert_eq!(clock.due(at(10), 9), [LeaseId(1)]);
        assert_eq!(clock.next_deadline(), Some(at(10)));
    }

    #[test]
    fn renewal_restarts_the_ttl() {
        let mut clock = clock(&[1, 2]);
        assert_eq!(clock.renew(LeaseId(1), at(4)), Some(TTL));
        assert_eq!(clock.due(at(13), 9), [LeaseId(2)]);
        assert_eq!(clock.due(at(14), 9), [LeaseId(2), LeaseId(1)]);
        let remaining = clock.remaining(LeaseId(1), at(5));
        assert_eq!(remaining, Some(at(14).since(at(5))));
    }

    #[test]
    fn due_lease_cannot_be_renewed() {
        let mut clock = clock(&[1]);
        assert_eq!(clock.renew(LeaseId(1), at(10)), None);
        assert_eq!(clock.due(at(10), 9), [LeaseId(1)]);
        clock.apply_changes(&[LeaseChange::Ended(LeaseId(1))], at(10));
        assert_eq!(clock.renew(LeaseId(1), at(11)), None);
        assert_eq!(clock.next_deadline(), None);
    }

    #[test]
    fn restarted_clock_grants_the_full_ttl() {
        let mut machine = Machine::new(Limits::default());
        let lease = Some(LeaseId(7));
        machine.apply(Command::Grant { lease, ttl: TTL }.into());
        let clock = LeaseClock::restarted(&machine, at(100));
        assert_eq!(clock.next_deadline(), Some(at(110)));
    }

    #[test]
    fn due_leases_are_limited_and_ordered_by_deadline() {
        let mut clock = clock(&[1, 2, 3]);
        clock.renew(LeaseId(1), at(1));
        assert_eq!(clock.due(at(60), 2), [LeaseId(2), LeaseId(3)]);
    }
}
