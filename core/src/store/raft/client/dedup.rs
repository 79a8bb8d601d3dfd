//! The identity under which each of this node's proposals is applied at most once. It is unrelated
//! to the sessions of `coordination`, which are leases.

use crate::collections::SortedMap;
use crate::runtime::Timestamp;
use crate::store::machine::{SessionId, Stamp};
use crate::sync::Mutex;

struct Session {
    id: SessionId,
    last_serial: u64,
    /// The serial numbers of the proposals that may still be retried, and their deadlines.
    pending: SortedMap<u64, Timestamp>,
}

/// The node's current session, if it has one.
#[derive(Default)]
pub(super) struct Dedup(Mutex<Option<Session>>);

impl Dedup {
    /// Adopts a new session, unless another request has opened one meanwhile.
    pub(super) fn open(&self, id: SessionId) {
        self.0.lock().get_or_insert_with(|| Session {
            id,
            last_serial: 0,
            pending: SortedMap::new(),
        });
    }

    /// Ends a session that the store has evicted.
    pub(super) fn forget(&self, id: SessionId) {
        self.0.lock().take_if(|session| session.id == id);
    }

    /// Allocates the stamp of a proposal. Returns `None` without a session.
    pub(super) fn next_stamp(&self, now: Timestamp, deadline: Timestamp) -> Option<StampGuard<'_>> {
        let mut session = self.0.lock();
        let session = session.as_mut()?;
        session.last_serial += 1;
        // Every replica caches all responses since the oldest pending proposal, so one that is no
        // longer polled must not stay pending.
        while session
            .pending
            .first_key_value()
            .is_some_and(|(_, deadline)| *deadline < now)
        {
            session.pending.pop_first();
        }
        session.pending.insert(session.last_serial, deadline);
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

impl Drop for StampGuard<'_> {
    fn drop(&mut self) {
        // A later session uses the same serial numbers for other proposals.
        if let Some(session) = &mut *self.dedup.0.lock()
            && session.id == self.stamp.session
        {
            session.pending.remove(&self.stamp.serial);
        }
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
