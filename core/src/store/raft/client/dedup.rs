//! The identity under which each of this node's proposals is applied at most once. It is unrelated
//! to the sessions of `coordination`, which are leases.

use std::collections::BTreeSet;

use crate::store::machine::{SessionId, Stamp};
use crate::sync::Mutex;

struct Session {
    id: SessionId,
    last_serial: u64,
    /// The serial numbers of the proposals that may still be retried.
    pending: BTreeSet<u64>,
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
            pending: BTreeSet::new(),
        });
    }

    /// Ends a session that the store has evicted.
    pub(super) fn forget(&self, id: SessionId) {
        self.0.lock().take_if(|session| session.id == id);
    }

    /// Allocates the stamp of a proposal. Returns `None` without a session.
    pub(super) fn next_stamp(&self) -> Option<StampGuard<'_>> {
        let mut session = self.0.lock();
        let session = session.as_mut()?;
        session.last_serial += 1;
        session.pending.insert(session.last_serial);
        let stamp = Stamp {
            session: session.id,
            serial: session.last_serial,
            answered: session.pending.first().map_or(0, |oldest| oldest - 1),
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

    #[test]
    fn proposal_of_an_evicted_session_withdraws_none_of_the_next() {
        let dedup = Dedup::default();
        dedup.open(SessionId(1));
        let old = dedup.next_stamp().unwrap();
        dedup.forget(SessionId(1));
        dedup.open(SessionId(2));
        let new = dedup.next_stamp().unwrap();
        assert_eq!(old.stamp.serial, new.stamp.serial);
        drop(old);
        assert_eq!(dedup.next_stamp().unwrap().stamp.answered, 0);
        drop(new);
        assert_eq!(dedup.next_stamp().unwrap().stamp.answered, 2);
    }
}
