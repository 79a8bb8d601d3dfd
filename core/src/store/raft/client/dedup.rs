//! The identity under which each of this node's proposals is applied at most once. It is unrelated
//! to the sessions of `coordination`, which are leases.
//!
//! The store caches a bounded number of responses per session, and rejects a proposal that precedes
//! all of them. A proposal is therefore sent only within that distance of the oldest pending one.

use std::collections::BTreeMap;

use crate::runtime::Timestamp;
use crate::store::machine::{SessionId, Stamp};
use crate::sync::{Mutex, Notify};

struct Pending {
    deadline: Timestamp,
    /// The time until which later proposals wait for it. Each poll extends this, so that a future
    /// that is no longer polled does not block them until its deadline.
    held_until: Timestamp,
}

struct Session {
    id: SessionId,
    last_serial: u64,
    /// The proposals that may still be retried, by serial number.
    pending: BTreeMap<u64, Pending>,
}

/// The node's current session, if it has one.
#[derive(Default)]
pub(super) struct Dedup {
    session: Mutex<Option<Session>>,
    /// Notified when a proposal is no longer pending.
    pub(super) completed: Notify,
}

impl Dedup {
    /// Adopts a new session, unless another request has opened one meanwhile.
    pub(super) fn open(&self, id: SessionId) {
        self.session.lock().get_or_insert_with(|| Session {
            id,
            last_serial: 0,
            pending: BTreeMap::new(),
        });
    }

    /// Ends a session that the store has evicted.
    pub(super) fn forget(&self, id: SessionId) {
        // A late rejection from an evicted session must not end the session that replaced it.
        self.session.lock().take_if(|session| session.id == id);
    }

    /// Allocates the stamp of a proposal. Returns `None` without a session.
    pub(super) fn next_stamp(&self, now: Timestamp, deadline: Timestamp) -> Option<StampGuard<'_>> {
        let mut session = self.session.lock();
        let session = session.as_mut()?;
        session.last_serial += 1;
        // Every replica caches all responses since the oldest pending proposal, so one that is no
        // longer polled must not stay pending.
        while let Some(oldest) = session.pending.first_entry()
            && oldest.get().deadline < now
        {
            oldest.remove();
        }
        let pending = Pending {
            deadline,
            held_until: now,
        };
        session.pending.insert(session.last_serial, pending);
        let stamp = Stamp {
            session: session.id,
            serial: session.last_serial,
            answered: session.pending.keys().next().map_or(0, |oldest| oldest - 1),
        };
        Some(StampGuard { dedup: self, stamp })
    }
}

/// The stamp of a pending proposal. Dropping it withdraws the proposal.
pub(super) struct StampGuard<'a> {
    dedup: &'a Dedup,
    pub(super) stamp: Stamp,
}

impl StampGuard<'_> {
    /// Calls `f` with the pending proposals of this one's session, unless that has ended.
    fn with_pending<T>(&self, f: impl FnOnce(&mut BTreeMap<u64, Pending>) -> T) -> Option<T> {
        let mut session = self.dedup.session.lock();
        // A later session uses the same serial numbers for other proposals.
        let is_own = |session: &&mut Session| session.id == self.stamp.session;
        Some(f(&mut session.as_mut().filter(is_own)?.pending))
    }

    pub(super) fn hold_until(&self, time: Timestamp) {
        self.with_pending(|pending| {
            if let Some(own) = pending.get_mut(&self.stamp.serial) {
                own.held_until = time;
            }
        });
    }

    /// Returns `true` if this proposal could make the store forget one that is still held.
    pub(super) fn must_wait(&self, now: Timestamp, answers_max: usize) -> bool {
        let last = self.stamp.serial.saturating_sub(answers_max.max(1) as u64);
        let is_held = self.with_pending(|pending| {
            let mut earlier = pending.range(..=last);
            earlier.any(|(_, proposal)| proposal.held_until >= now)
        });
        is_held == Some(true)
    }
}

impl Drop for StampGuard<'_> {
    fn drop(&mut self) {
        self.with_pending(|pending| pending.remove(&self.stamp.serial));
        self.dedup.completed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts a proposal with a timeout of 10 ns.
    fn next(dedup: &Dedup, now: u64) -> StampGuard<'_> {
        dedup
            .next_stamp(Timestamp(now), Timestamp(now + 10))
            .unwrap()
    }

    #[test]
    fn proposal_is_pending_only_until_its_deadline() {
        let dedup = Dedup::default();
        dedup.open(SessionId(1));
        let _unpolled = next(&dedup, 0);
        assert_eq!(next(&dedup, 10).stamp.answered, 0);
        assert_eq!(next(&dedup, 11).stamp.answered, 2);
    }

    #[test]
    fn proposal_beyond_the_cached_responses_waits_while_the_oldest_is_polled() {
        let dedup = Dedup::default();
        dedup.open(SessionId(1));
        let [oldest, near, far] = [0; 3].map(|now| next(&dedup, now));
        oldest.hold_until(Timestamp(5));
        assert!(!near.must_wait(Timestamp(5), 2));
        assert!(far.must_wait(Timestamp(5), 2));
        assert!(!far.must_wait(Timestamp(6), 2));
    }

    #[test]
    fn proposal_of_an_evicted_session_withdraws_none_of_the_next() {
        let dedup = Dedup::default();
        dedup.open(SessionId(1));
        let old = next(&dedup, 0);
        dedup.forget(SessionId(1));
        dedup.open(SessionId(2));
        let new = next(&dedup, 0);
        assert_eq!(old.stamp.serial, new.stamp.serial);
        drop(old);
        assert_eq!(next(&dedup, 0).stamp.answered, 0);
        drop(new);
        assert_eq!(next(&dedup, 0).stamp.answered, 2);
    }
}
