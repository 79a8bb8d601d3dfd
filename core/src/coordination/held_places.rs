//! Which places of the store the sessions of one coordinator hold.
//!
//! When somebody revokes the lease of a session or deletes its keys, the next in line is let
//! in at once. If that one uses the same coordinator, its reading of the queue shows that the
//! place before it is gone, and the old holder is told before the new one is let in.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use super::queue::PlaceKeys;
use super::session::{Hold, HoldEnd, SessionState};
use crate::store::{Entry, Key, KeyRange, LeaseId, Revision};
use crate::types::LossCause;

/// Who holds a place.
#[derive(Clone)]
struct Holder {
    lease: LeaseId,
    /// From when on the place has this lease.
    since: Revision,
    session: Weak<SessionState>,
    hold: Arc<Hold>,
}

impl Holder {
    /// Ends the hold, unless it has ended.
    fn lose(self) {
        if let Some(session) = self.session.upgrade() {
            session.end_if_due();
            let removed = HoldEnd::Lost(LossCause::Removed);
            session.end_hold(&self.hold, removed).unwrap_or(());
        }
    }
}

/// The places that are held now, by their keys.
#[derive(Default)]
pub(super) struct HeldPlaces(Mutex<BTreeMap<Key, Holder>>);

impl HeldPlaces {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Key, Holder>> {
        // Nothing that can panic runs under this lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds the places of a hold. An earlier hold of one of them ends.
    pub(super) fn add(
        &self,
        session: &Arc<SessionState>,
        hold: &Arc<Hold>,
        places: &[PlaceKeys],
        since: Revision,
    ) {
        for place in places {
            let holder = Holder {
                lease: session.id(),
                since,
                session: Arc::downgrade(session),
                hold: hold.clone(),
            };
            let before = self.lock().insert(place.key.clone(), holder);
            if let Some(before) = before {
                before.lose();
            }
        }
    }

    /// Removes the places of a hold that no other hold has taken over.
    pub(super) fn remove(&self, hold: &Arc<Hold>, places: &[PlaceKeys]) {
        let mut held = self.lock();
        for place in places {
            if let Some(holder) = held.get(&place.key)
                && Arc::ptr_eq(&holder.hold, hold)
            {
                held.remove(&place.key);
            }
        }
    }

    /// `shown` are all keys of a range that were created up to a revision. Ends the holds
    /// whose places are not among them.
    pub(super) fn compare(&self, range: &KeyRange, shown: &[Entry], until: Revision) {
        let Some(bounds) = range.bounds() else { return };
        let lost: Vec<_> = {
            let places = self.lock();
            let mut held = places.range::<Key, _>(bounds).peekable();
            if held.peek().is_none() {
                return;
            }
            let shown: BTreeMap<_, _> = shown
                .iter()
                .map(|entry| ((&entry.key, entry.create_revision), entry))
                .collect();
            let lost = held.filter(|(key, holder)| {
                let created = holder.hold.token().0;
                // What was read before a takeover has the lease of the session before.
                let is_held = |entry: &&Entry| {
                    entry.lease == Some(holder.lease) || entry.mod_revision < holder.since
                };
                created <= until && !shown.get(&(*key, created)).is_some_and(is_held)
            });
            lost.map(|(_, holder)| holder.clone()).collect()
        };
        lost.into_iter().for_each(Holder::lose);
    }
}
