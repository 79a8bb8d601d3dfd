//! Checks mutual exclusion for each kind of lock.

use std::collections::BTreeMap;

use steadfast::Label;
use steadfast::coordination::{FencingToken, LockKind};
use steadfast::event::{CoordinationEvent, LockEvent, SessionEvent};
use steadfast::runtime::NodeId;
use steadfast::store::LeaseId;

use super::input::Input;
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::Record;

invariants! {
    COMPATIBLE_MODES = "holders_fit": "concurrent holders of a lock have compatible modes";
    MONOTONIC_TOKENS = "tokens_grow": "fencing tokens increase monotonically";
    HELD_BEFORE_END = "only_what_is_held_ends": "only a held lock is released, lost or downgraded";
    NO_LOCKS_AFTER_SESSION = "an_ended_session_holds_nothing": "an ended session holds no locks";
}

/// A group of lock kinds that exclude each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Family {
    Mutex,
    ReadWrite,
    Semaphore,
}

const fn family(kind: LockKind) -> Family {
    match kind {
        LockKind::Mutex => Family::Mutex,
        LockKind::Read | LockKind::Write => Family::ReadWrite,
        LockKind::Semaphore { .. } => Family::Semaphore,
    }
}

#[derive(Debug, Clone)]
struct Hold {
    node: NodeId,
    session: LeaseId,
    kind: LockKind,
}

/// A lock's holders by token, and its highest tokens so far.
#[derive(Debug, Default)]
struct Lock {
    holders: BTreeMap<FencingToken, Hold>,
    /// The highest token of an exclusive holder.
    exclusive: Option<FencingToken>,
    /// The highest token of any holder.
    any: Option<FencingToken>,
}

impl Lock {
    /// Describes the current holders if a new holder of `kind` conflicts with them.
    fn conflict(&self, kind: LockKind) -> Option<String> {
        let described = || {
            let holders = self.holders.iter().map(|(token, hold)| {
                format!(
                    "{} of {} on {} with {token}",
                    hold.kind, hold.session, hold.node
                )
            });
            holders.collect::<Vec<_>>().join(", ")
        };
        let others = self.holders.values().map(|hold| hold.kind);
        let is_compatible = match kind {
            LockKind::Mutex | LockKind::Write => self.holders.is_empty(),
            LockKind::Read => others.clone().all(|kind| kind == LockKind::Read),
            LockKind::Semaphore { permits, capacity } => {
                let taken = others.clone().map(|kind| match kind {
                    LockKind::Semaphore { permits, .. } => permits,
                    LockKind::Mutex | LockKind::Read | LockKind::Write => 0,
                });
                taken.fold(permits, u64::saturating_add) <= capacity
            }
        };
        (!is_compatible).then(described)
    }
}

/// An event that requires a lock to be held.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    Released,
    Lost,
    Downgraded,
}

/// Checks mutual exclusion of locks. Assumes that no node is paused and that clock drift is
/// small.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | concurrent holders of a lock have compatible modes | a lock is granted while incompatible holders exist | `holders_fit` |
/// | fencing tokens increase monotonically | a grant's token is not higher than that of an earlier conflicting grant | `tokens_grow` |
/// | only a held lock is released, lost or downgraded | a lock that is not held is released, lost or downgraded | `only_what_is_held_ends` |
/// | an ended session holds no locks | a session ends while it holds a lock | `an_ended_session_holds_nothing` |
///
/// A crash releases the node's locks. Memory is bounded by the current holders and one token per
/// lock.
#[derive(Debug, Default)]
pub struct LockHolders {
    locks: BTreeMap<(Family, Label), Lock>,
}

impl LockHolders {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            locks: BTreeMap::new(),
        }
    }

    fn lock(&mut self, lock: &Label, kind: LockKind) -> &mut Lock {
        self.locks.entry((family(kind), lock.clone())).or_default()
    }

    fn granted(&mut self, name: &Label, token: FencingToken, hold: Hold, findings: &mut Findings) {
        let kind = hold.kind;
        let session = hold.session;
        let node = hold.node;
        let exclusive = matches!(kind, LockKind::Mutex | LockKind::Write);
        let lock = self.locks.entry((family(kind), name.clone())).or_default();
        let subject = format!("{kind} {name} was granted to {session} on {node} with {token}");
        if let Some(others) = lock.conflict(kind) {
            let detail = format!("{subject}, in conflict with {others}");
            findings.violated(COMPATIBLE_MODES, detail);
        }
        // Shared holders do not conflict, so their grants may be emitted in any order.
        let before = if exclusive { lock.any } else { lock.exclusive };
        if let Some(before) = before.filter(|before| *before >= token) {
            findings.violated(MONOTONIC_TOKENS, format!("{subject}, after {before}"));
        }
        if exclusive {
            lock.exclusive = lock.exclusive.max(Some(token));
        }
        lock.any = lock.any.max(Some(token));
        lock.holders.insert(token, hold);
    }

    fn ended(
        &mut self,
        name: &Label,
        kind: LockKind,
        token: FencingToken,
        end: End,
        findings: &mut Findings,
    ) {
        if self.lock(name, kind).holders.remove(&token).is_none() {
            let how = match end {
                End::Released => "released",
                End::Lost => "lost",
                End::Downgraded => "downgraded",
            };
            let detail = format!("{kind} {name} with {token} was {how}, but not held");
            findings.violated(HELD_BEFORE_END, detail);
        }
    }

    fn observe_lock(&mut self, node: NodeId, event: &LockEvent, findings: &mut Findings) {
        use LockEvent as E;
        match event {
            E::Granted {
                lock,
                kind,
                session,
                token,
                ..
            } => {
                let kind = *kind;
                let session = *session;
                let hold = Hold {
                    node,
                    session,
                    kind,
                };
                self.granted(lock, *token, hold, findings);
            }
            E::Downgraded {
                lock, kind, token, ..
            } => match self.lock(lock, *kind).holders.get_mut(token) {
                Some(hold) => hold.kind = *kind,
                None => self.ended(lock, *kind, *token, End::Downgraded, findings),
            },
            E::Released {
                lock, kind, token, ..
            } => self.ended(lock, *kind, *token, End::Released, findings),
            E::Lost {
                lock, kind, token, ..
            } => self.ended(lock, *kind, *token, End::Lost, findings),
            E::Withdrawn {
                lock,
                kind,
                token: Some(token),
                ..
            } => {
                // A withdrawn request has usually not been granted.
                self.lock(lock, *kind).holders.remove(token);
            }
            E::Requested { .. }
            | E::Queued { .. }
            | E::Refused { .. }
            | E::Withdrawn { token: None, .. }
            | E::RevocationRequested { .. }
            | E::Removed { .. } => {}
        }
    }

    fn observe_session(&self, event: &SessionEvent, findings: &mut Findings) {
        let SessionEvent::Ended { session, end } = event else {
            return;
        };
        for ((_, name), lock) in &self.locks {
            for (token, hold) in &lock.holders {
                if hold.session == *session {
                    let kind = hold.kind;
                    let detail =
                        format!("{session} {end} while it held {kind} {name} with {token}");
                    findings.violated(NO_LOCKS_AFTER_SESSION, detail);
                }
            }
        }
    }
}

impl Checker for LockHolders {
    checker_metadata!(name: "lock_holders", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        match Input::from_record(record) {
            Some(Input::Event(node, CoordinationEvent::Lock(event))) => {
                self.observe_lock(node, event, findings);
            }
            Some(Input::Event(_, CoordinationEvent::Session(event))) => {
                self.observe_session(event, findings);
            }
            Some(Input::NodeReset(node)) => {
                for lock in self.locks.values_mut() {
                    lock.holders.retain(|_, hold| hold.node != node);
                }
            }
            Some(Input::Event(..)) | None => {}
        }
    }
}
