//! The queue entries held by the sessions of one coordinator.
//!
//! If a session's lease is revoked or its keys are deleted externally, the next waiter is
//! granted immediately. If that waiter uses the same coordinator, its read of the queue
//! shows that the preceding entry is gone, and the old holder is notified before the new
//! one proceeds.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use super::hold::{Hold, HoldEnd};
use super::state::SessionState;
use crate::coordination::keyspace::EntryKeys;
use crate::store::{Entry, Key, KeyRange, LeaseId, Revision};
use crate::sync::Mutex;
use crate::types::LossCause;

/// The holder of a queue entry.
#[derive(Clone)]
struct Holder {
    lease: LeaseId,
    /// The revision since which the entry has this lease.
    since: Revision,
    session: Weak<SessionState>,
    hold: Arc<Hold>,
}

impl Holder {
    /// Marks the hold as lost, unless it has already ended.
    fn lose(self) {
        if let Some(session) = self.session.upgrade() {
            session.end_if_due();
            let removed = HoldEnd::Lost(LossCause::Removed);
            session.end_hold(&self.hold, removed).unwrap_or(());
        }
    }
}

/// The currently held queue entries, by key.
#[derive(Default)]
pub(crate) struct HeldEntries(Mutex<BTreeMap<Key, Holder>>);

impl HeldEntries {
    /// Adds the entries of a hold, ending any earlier hold of the same entries.
    pub(crate) fn add(
        &self,
        session: &Arc<SessionState>,
        hold: &Arc<Hold>,
        entries: &[EntryKeys],
        since: Revision,
    ) {
        for entry in entries {
            let holder = Holder {
                lease: session.id(),
                since,
                session: Arc::downgrade(session),
                hold: hold.clone(),
            };
            let before = self.0.lock().insert(entry.key.clone(), holder);
            if let Some(before) = before {
                before.lose();
            }
        }
    }

    /// Removes the entries of a hold, except those taken over by another hold.
    pub(crate) fn remove(&self, hold: &Arc<Hold>, entries: &[EntryKeys]) {
        let mut held = self.0.lock();
        for entry in entries {
            if let Some(holder) = held.get(&entry.key)
                && Arc::ptr_eq(&holder.hold, hold)
            {
                held.remove(&entry.key);
            }
        }
    }

    /// Ends the holds whose entries are missing from `found`, which must contain all keys
    /// in `range` created up to `until`.
    pub(crate) fn detect_losses(&self, range: &KeyRange, found: &[Entry], until: Revision) {
        let Some(bounds) = range.bounds() else { return };
        let lost: Vec<_> = {
            let entries = self.0.lock();
            let mut held = entries.range::<Key, _>(bounds).peekable();
            if held.peek().is_none() {
                return;
            }
            let found: BTreeMap<_, _> = found
                .iter()
                .map(|entry| ((&entry.key, entry.create_revision), entry))
                .collect();
            let lost = held.filter(|(key, holder)| {
                let created = holder.hold.token().0;
                // An entry read before a takeover still has the previous session's lease.
                let is_held = |entry: &&Entry| {
                    entry.lease == Some(holder.lease) || entry.mod_revision < holder.since
                };
                // An entry created after `until` may be absent from the read, and a key that was
                // created again is a different entry.
                created <= until && !found.get(&(*key, created)).is_some_and(is_held)
            });
            lost.map(|(_, holder)| holder.clone()).collect()
        };
        for holder in lost {
            holder.lose();
        }
    }
}
