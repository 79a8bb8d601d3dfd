//! Checks mutual exclusion and fencing tokens in the emitted events.

use std::collections::BTreeMap;

use crate::coordination::{FencingToken, LockKind};
use crate::event::{CoordinationEvent, ElectionEvent, LockEvent};
use crate::label::Label;
use crate::store::LeaseId;

type Holder = (LeaseId, FencingToken);

/// The holders of all locks and leaderships, by the events so far.
#[derive(Default)]
pub(super) struct Holders {
    locks: BTreeMap<Label, BTreeMap<Holder, LockKind>>,
    leaders: BTreeMap<Label, BTreeMap<Holder, ()>>,
    highest: BTreeMap<(&'static str, Label), FencingToken>,
    pub(super) granted: usize,
    pub(super) withdrawn: usize,
}

impl Holders {
    /// Reads all events.
    ///
    /// # Panics
    ///
    /// Panics if a capacity was exceeded, two leaders overlapped, or a token did not
    /// increase.
    pub(super) fn read(events: &[CoordinationEvent]) -> Self {
        let mut ledger = Self::default();
        for event in events {
            match event {
                CoordinationEvent::Lock(event) => ledger.lock(event),
                CoordinationEvent::Election(event) => ledger.election(event),
                CoordinationEvent::Session(_)
                | CoordinationEvent::Barrier(_)
                | CoordinationEvent::Counter(_)
                | CoordinationEvent::Consensus(_) => {}
            }
        }
        ledger
    }

    fn lock(&mut self, event: &LockEvent) {
        match event {
            LockEvent::Granted {
                lock,
                kind,
                session,
                token,
                ..
            } => {
                self.granted += 1;
                let holders = self.locks.entry(lock.clone()).or_default();
                assert!(holders.insert((*session, *token), *kind).is_none());
                let units = holders.values().map(|kind| u128::from(kind.share().units));
                let capacity = u128::from(kind.share().capacity);
                let sum = units.sum::<u128>();
                assert!(sum <= capacity, "{lock}: {holders:?}");
                if kind.share().is_all() {
                    self.rises("lock", lock, *token);
                }
            }
            LockEvent::Downgraded {
                lock,
                kind,
                session,
                token,
            } => {
                let holders = self.locks.entry(lock.clone()).or_default();
                assert!(holders.insert((*session, *token), *kind).is_some());
            }
            LockEvent::Released {
                lock,
                session,
                token,
                ..
            }
            | LockEvent::Lost {
                lock,
                session,
                token,
                ..
            } => {
                let holders = self.locks.entry(lock.clone()).or_default();
                let before = holders.remove(&(*session, *token));
                assert!(before.is_some(), "{lock} was not held: {event:?}");
            }
            LockEvent::Withdrawn { .. } => self.withdrawn += 1,
            LockEvent::Requested { .. }
            | LockEvent::Queued { .. }
            | LockEvent::Refused { .. }
            | LockEvent::RevocationRequested { .. }
            | LockEvent::Removed { .. } => {}
        }
    }

    fn election(&mut self, event: &ElectionEvent) {
        match event {
            ElectionEvent::Elected {
                election,
                session,
                term,
                ..
            } => {
                self.granted += 1;
                let leaders = self.leaders.entry(election.clone()).or_default();
                leaders.insert((*session, *term), ());
                assert_eq!(leaders.len(), 1, "{election}: {leaders:?}");
                self.rises("election", election, *term);
            }
            ElectionEvent::Resigned {
                election,
                session,
                term,
                ..
            }
            | ElectionEvent::Lost {
                election,
                session,
                term,
                ..
            } => {
                let leaders = self.leaders.entry(election.clone()).or_default();
                let before = leaders.remove(&(*session, *term));
                assert!(before.is_some(), "{election} was not led: {event:?}");
            }
            ElectionEvent::Withdrawn { .. } => self.withdrawn += 1,
            ElectionEvent::Campaigned { .. }
            | ElectionEvent::Resumed { .. }
            | ElectionEvent::Proclaimed { .. }
            | ElectionEvent::Refused { .. }
            | ElectionEvent::Removed { .. }
            | ElectionEvent::Observed { .. } => {}
        }
    }

    fn rises(&mut self, what: &'static str, name: &Label, token: FencingToken) {
        let before = self.highest.insert((what, name.clone()), token);
        assert!(
            before < Some(token),
            "{what} {name}: {token} after {before:?}"
        );
    }

    /// Returns the number of locks and leaderships currently held.
    pub(super) fn held(&self) -> usize {
        let locks = self.locks.values().map(BTreeMap::len).sum::<usize>();
        locks + self.leaders.values().map(BTreeMap::len).sum::<usize>()
    }
}
