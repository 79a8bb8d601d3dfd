//! Checks mutual exclusion and fencing tokens in the emitted events.

use crate::collections::SortedMap;
use crate::coordination::{FencingToken, LockKind};
use crate::event::{CoordinationEvent, ElectionEvent, LockEvent};
use crate::label::Label;
use crate::store::LeaseId;

/// The kind of resource, and its name.
type Name = (&'static str, Label);
type Holder = (LeaseId, FencingToken);

/// The holders of all locks and leaderships, by the events so far.
#[derive(Default)]
pub(super) struct Holders {
    holders: SortedMap<Name, SortedMap<Holder, LockKind>>,
    highest: SortedMap<Name, FencingToken>,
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
        let mut holders = Self::default();
        for event in events {
            match event {
                CoordinationEvent::Lock(event) => holders.lock(event),
                CoordinationEvent::Election(event) => holders.election(event),
                CoordinationEvent::Session(_)
                | CoordinationEvent::Barrier(_)
                | CoordinationEvent::Counter(_)
                | CoordinationEvent::Consensus(_) => {}
            }
        }
        holders
    }

    fn lock(&mut self, event: &LockEvent) {
        match event {
            LockEvent::Granted {
                lock,
                kind,
                session,
                token,
                ..
            } => self.grant(&("lock", lock.clone()), (*session, *token), *kind),
            LockEvent::Downgraded {
                lock,
                kind,
                session,
                token,
            } => {
                let holders = self.holders.entry(("lock", lock.clone())).or_default();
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
            } => self.end(&("lock", lock.clone()), (*session, *token)),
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
                let name = ("election", election.clone());
                self.grant(&name, (*session, *term), LockKind::Mutex);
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
            } => self.end(&("election", election.clone()), (*session, *term)),
            ElectionEvent::Withdrawn { .. } => self.withdrawn += 1,
            ElectionEvent::Campaigned { .. }
            | ElectionEvent::Resumed { .. }
            | ElectionEvent::Proclaimed { .. }
            | ElectionEvent::Refused { .. }
            | ElectionEvent::Removed { .. }
            | ElectionEvent::Observed { .. } => {}
        }
    }

    fn grant(&mut self, name: &Name, holder: Holder, kind: LockKind) {
        self.granted += 1;
        let holders = self.holders.entry(name.clone()).or_default();
        assert!(holders.insert(holder, kind).is_none());
        let units = holders.values().map(|kind| u128::from(kind.share().units));
        let capacity = u128::from(kind.share().capacity);
        assert!(units.sum::<u128>() <= capacity, "{name:?}: {holders:?}");
        if kind.share().is_all() {
            let (_, token) = holder;
            let before = self.highest.insert(name.clone(), token);
            assert!(before < Some(token), "{name:?}: {holder:?}, {before:?}");
        }
    }

    fn end(&mut self, name: &Name, holder: Holder) {
        let held = self
            .holders
            .get_mut(name)
            .and_then(|holders| holders.remove(&holder));
        assert!(held.is_some(), "{name:?} was not held by {holder:?}");
    }

    /// Returns the number of locks and leaderships currently held.
    pub(super) fn held(&self) -> usize {
        self.holders.values().map(SortedMap::len).sum()
    }
}
