//! Translates coordination events. Sessions, reads and the cleanup of queues are omitted.

use steadfast::coordination::{FencingToken, LockKind};
use steadfast::event::{BarrierEvent, ConsensusEvent, CounterEvent, ElectionEvent, LockEvent};
use steadfast::runtime::NodeId;
use steadfast::store::{LeaseId, Revision};

use super::outline::{EntryKey, Kind, Outline, Owner};

/// The effect of a step on its request.
#[derive(Clone, Copy)]
enum Effect {
    Continues,
    Acquires,
    Ends,
}

/// The context of one event.
pub(super) struct Call<'a> {
    pub(super) outline: &'a mut Outline,
    pub(super) node: Option<NodeId>,
    /// The code that emitted the event. A request belongs to that of its first event.
    pub(super) owner: Owner,
}

impl Call<'_> {
    #[rustfmt::skip]
    pub(super) fn lock(self, event: &LockEvent) {
        use Effect::{Acquires, Continues, Ends};
        use LockEvent as E;
        let requested;
        let (lock, session, token, step, effect) = match event {
            E::Requested { lock, session, kind: LockKind::Mutex } =>
                (lock, session, None, "requested", Continues),
            E::Requested { lock, session, kind } => {
                requested = format!("requested {kind}");
                (lock, session, None, requested.as_str(), Continues)
            }
            E::Queued { lock, session, token, .. } => (lock, session, Some(*token), "", Continues),
            E::Granted { lock, session, token, .. } =>
                (lock, session, Some(*token), "acquired", Acquires),
            E::Refused { lock, session, .. } => (lock, session, None, "refused", Ends),
            E::Withdrawn { lock, session, token, .. } => (lock, session, *token, "withdrawn", Ends),
            E::Downgraded { lock, session, token, .. } =>
                (lock, session, Some(*token), "downgraded", Continues),
            E::RevocationRequested { lock, session, token, .. } =>
                (lock, session, Some(*token), "revocation requested", Continues),
            E::Released { lock, session, token, .. } =>
                (lock, session, Some(*token), "released", Ends),
            E::Lost { lock, session, token, .. } => (lock, session, Some(*token), "lost", Ends),
            E::Removed { .. } => return,
        };
        let order = token.map(|FencingToken(revision)| revision);
        self.request(Kind::Lock, lock, *session, order, step, effect);
    }

    #[rustfmt::skip]
    pub(super) fn election(self, event: &ElectionEvent) {
        use Effect::{Acquires, Continues, Ends};
        use ElectionEvent as E;
        let (election, session, term, step, effect) = match event {
            E::Campaigned { election, session, term, .. } =>
                (election, session, Some(*term), "campaigned", Continues),
            E::Elected { election, session, term, .. } =>
                (election, session, Some(*term), "elected", Acquires),
            E::Resumed { election, session, term } =>
                (election, session, Some(*term), "resumed", Acquires),
            E::Proclaimed { election, session, term } =>
                (election, session, Some(*term), "proclaimed", Continues),
            E::Refused { election, session, .. } => (election, session, None, "refused", Ends),
            E::Withdrawn { election, session, term } =>
                (election, session, *term, "withdrawn", Ends),
            E::Resigned { election, session, term, .. } =>
                (election, session, Some(*term), "resigned", Ends),
            E::Lost { election, session, term, .. } =>
                (election, session, Some(*term), "lost", Ends),
            E::Removed { .. } | E::Observed { .. } => return,
        };
        let order = term.map(|FencingToken(revision)| revision);
        self.request(Kind::Election, election, *session, order, step, effect);
    }

    #[rustfmt::skip]
    pub(super) fn barrier(self, event: &BarrierEvent) {
        use BarrierEvent as E;
        use Effect::{Continues, Ends};
        let (barrier, session, generation, step, effect) = match event {
            E::Held { barrier, session, generation } =>
                (barrier, session, Some(*generation), "held", Continues),
            E::Arrived { barrier, session, generation, .. } =>
                (barrier, session, Some(*generation), "arrived", Continues),
            E::Passed { barrier, session, generation } =>
                (barrier, session, Some(*generation), "passed", Continues),
            E::Left { barrier, session, generation } =>
                (barrier, session, Some(*generation), "left", Ends),
            E::Withdrawn { barrier, session, generation } =>
                (barrier, session, *generation, "withdrawn", Ends),
            E::Refused { barrier, session, .. } => (barrier, session, None, "refused", Ends),
            E::Lifted { barrier, generation } =>
                return self.operation(Kind::Barrier, barrier, Some(*generation), "lifted".into()),
            E::Reset { barrier, generation } =>
                return self.operation(Kind::Barrier, barrier, Some(*generation), "reset".into()),
        };
        self.request(Kind::Barrier, barrier, *session, generation, step, effect);
    }

    #[rustfmt::skip]
    pub(super) fn counter(self, event: &CounterEvent) {
        use CounterEvent as E;
        let (counter, revision, step) = match event {
            E::Added { counter, by, value, revision } =>
                (counter, Some(*revision), format!("added {by}, now {value}")),
            E::Stored { counter, to, revision, .. } =>
                (counter, Some(*revision), format!("set to {to}")),
            E::Unknown { counter, by } => (counter, None, format!("may have added {by}")),
            E::Refused { counter, .. } => (counter, None, "refused".to_owned()),
            E::Loaded { .. } => return,
        };
        self.operation(Kind::Counter, counter, revision, step);
    }

    #[rustfmt::skip]
    pub(super) fn consensus(self, event: &ConsensusEvent) {
        use ConsensusEvent as E;
        let (instance, step) = match event {
            E::Proposed { instance, value } => (instance, format!("proposed {value}")),
            E::Committed { instance, value, .. } => (instance, format!("decided {value}")),
            E::Aborted { instance, .. } => (instance, "aborted".to_owned()),
            E::TimedOut { instance, .. } => (instance, "timed out".to_owned()),
        };
        let key = EntryKey::Task(self.owner.node, self.owner.name.clone().into());
        let section = self.outline.section(Kind::Consensus, instance);
        section.entry(key, self.owner).steps.push(step);
    }

    fn operation(self, kind: Kind, name: &str, order: Option<Revision>, step: String) {
        let section = self.outline.section(kind, name);
        section.add(self.owner, order.map(|revision| revision.0), vec![step]);
    }

    /// Adds a step to a request. An empty step only sets its order.
    fn request(
        self,
        kind: Kind,
        name: &str,
        session: LeaseId,
        order: Option<Revision>,
        step: &str,
        effect: Effect,
    ) {
        let section = self.outline.section(kind, name);
        let key = EntryKey::Request(session, order);
        // A request has no token until it is queued.
        if !section.open.contains_key(&key)
            && let Some(position) = section.open.remove(&EntryKey::Request(session, None))
        {
            section.open.insert(key.clone(), position);
        }
        let entry = section.entry(key.clone(), self.owner);
        entry.order = order.map(|revision| revision.0);
        if !step.is_empty() {
            entry.steps.push(step.to_owned());
        }
        match effect {
            Effect::Continues => {}
            Effect::Acquires => {
                entry.held_on = self.node;
                section.count_holders();
            }
            Effect::Ends => {
                entry.held_on = None;
                section.open.remove(&key);
            }
        }
    }
}
