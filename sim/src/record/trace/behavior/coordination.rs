//! Translates coordination events. Sessions, reads and the cleanup of queues are omitted.

use steadfast_base::event::{BarrierEvent, ConsensusEvent, CounterEvent, ElectionEvent, LockEvent};
use steadfast_base::runtime::NodeId;
use steadfast_base::types::{FencingToken, LeaseId, Revision};

use super::outline::{EntryKey, Kind, Outline, Owner, Status, Step};
use super::retries::Retries;

/// The effect of a step on its request.
#[derive(Clone, Copy, PartialEq)]
enum Effect {
    Continues,
    /// It enters the queue behind another request.
    Queues,
    /// It succeeds without excluding others.
    Passes,
    /// It succeeds in holding a barrier, and stays active until that is lifted.
    Holds,
    Acquires,
    Withdraws,
    Ends,
}

pub(super) struct EventContext<'a> {
    pub(super) outline: &'a mut Outline,
    pub(super) retries: &'a mut Retries,
    pub(super) node: Option<NodeId>,
    pub(super) time: u64,
    pub(super) shows_waits: bool,
    /// The code that emitted the event. A request belongs to that of its first event.
    pub(super) owner: Owner,
}

impl EventContext<'_> {
    #[rustfmt::skip]
    pub(super) fn lock(self, event: &LockEvent) {
        use Effect::{Acquires, Continues, Ends, Queues, Withdraws};
        use LockEvent as E;
        // A session can have several requests without a token, so select this event's by its kind.
        if let E::Queued { lock, session, kind, .. } | E::Refused { lock, session, kind, .. }
            | E::Withdrawn { lock, session, kind, token: None } = event
        {
            self.outline.section(Kind::Lock, lock).open_unqueued(*session, *kind);
        } else if let E::Granted { lock, session, kind, token, .. }
            | E::Withdrawn { lock, session, kind, token: Some(token) } = event
        {
            let section = self.outline.section(Kind::Lock, lock);
            if !section.is_open(&EntryKey::Request(*session, Some(token.0))) {
                section.open_unqueued(*session, *kind);
            }
        }
        let (lock, session, token, step, effect) = match event {
            E::Requested { lock, session, kind } => {
                let section = self.outline.section(Kind::Lock, lock);
                return section.add_unqueued(*session, *kind, self.owner);
            }
            E::Queued { lock, session, token, ahead, .. } =>
                (lock, session, Some(*token), None, if *ahead > 0 { Queues } else { Continues }),
            E::Granted { lock, session, token, .. } =>
                (lock, session, Some(*token), Some("acquired".into()), Acquires),
            E::Refused { lock, session, .. } => (lock, session, None, Some(Step::Refused), Ends),
            E::Withdrawn { lock, session, token, .. } =>
                (lock, session, *token, Some("withdrawn".into()), Withdraws),
            E::Downgraded { lock, session, token, .. } =>
                (lock, session, Some(*token), Some("downgraded".into()), Continues),
            E::RevocationRequested { lock, session, token, .. } =>
                (lock, session, Some(*token), Some("revocation requested".into()), Continues),
            E::Released { lock, session, token, .. } =>
                (lock, session, Some(*token), Some("released".into()), Ends),
            E::Lost { lock, session, token, .. } =>
                (lock, session, Some(*token), Some("lost".into()), Ends),
            E::Removed { .. } => return,
        };
        let order = token.map(|FencingToken(revision)| revision);
        self.request(Kind::Lock, lock, *session, order, step, effect);
    }

    #[rustfmt::skip]
    pub(super) fn election(self, event: &ElectionEvent) {
        use Effect::{Acquires, Continues, Ends, Queues, Withdraws};
        use ElectionEvent as E;
        let (election, session, term, step, effect) = match event {
            E::Campaigned { election, session, term, ahead: 0 } =>
                (election, session, Some(*term), "campaigned".into(), Continues),
            E::Campaigned { election, session, term, .. } =>
                (election, session, Some(*term), "campaigned".into(), Queues),
            E::Elected { election, session, term, .. } =>
                (election, session, Some(*term), "elected".into(), Acquires),
            E::Resumed { election, session, term } =>
                (election, session, Some(*term), "resumed".into(), Acquires),
            E::Proclaimed { election, session, term } =>
                (election, session, Some(*term), "proclaimed".into(), Continues),
            E::Refused { election, session, .. } =>
                (election, session, None, Step::Refused, Ends),
            E::Withdrawn { election, session, term } =>
                (election, session, *term, "withdrawn".into(), Withdraws),
            E::Resigned { election, session, term, .. } =>
                (election, session, Some(*term), "resigned".into(), Ends),
            E::Lost { election, session, term, .. } =>
                (election, session, Some(*term), "lost".into(), Ends),
            E::Removed { .. } | E::Observed { .. } => return,
        };
        let order = term.map(|FencingToken(revision)| revision);
        self.request(Kind::Election, election, *session, order, Some(step), effect);
    }

    #[rustfmt::skip]
    pub(super) fn barrier(self, event: &BarrierEvent) {
        use BarrierEvent as E;
        use Effect::{Continues, Ends, Holds, Passes, Withdraws};
        let (barrier, session, generation, step, effect) = match event {
            E::Held { barrier, session, generation } =>
                (barrier, session, Some(*generation), "held".into(), Holds),
            E::Arrived { barrier, session, generation, .. } =>
                (barrier, session, Some(*generation), "arrived".into(), Continues),
            E::Passed { barrier, generation, .. } if *generation == Revision::NONE =>
                return self.operation(Kind::Barrier, barrier, None, "passed while not held".into()),
            E::Passed { barrier, session, generation } =>
                (barrier, session, Some(*generation), "passed".into(), Passes),
            E::Left { barrier, session, generation } =>
                (barrier, session, Some(*generation), "left".into(), Ends),
            E::Withdrawn { barrier, session, generation } =>
                (barrier, session, *generation, "withdrawn".into(), Withdraws),
            E::Refused { barrier, session, .. } => (barrier, session, None, Step::Refused, Ends),
            E::Lifted { barrier, generation } => {
                self.outline.section(Kind::Barrier, barrier).lift(*generation);
                return self.operation(Kind::Barrier, barrier, Some(*generation), "lifted".into());
            }
            E::Reset { barrier, generation } =>
                return self.operation(Kind::Barrier, barrier, Some(*generation), "reset".into()),
        };
        self.request(Kind::Barrier, barrier, *session, generation, Some(step), effect);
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
            E::Refused { counter, .. } => return self.refusal(Kind::Counter, counter),
            E::Loaded { .. } => return,
        };
        self.operation(Kind::Counter, counter, revision, step);
    }

    #[rustfmt::skip]
    pub(super) fn consensus(mut self, event: &ConsensusEvent) {
        use ConsensusEvent as E;
        let (instance, step) = match event {
            E::Proposed { instance, value } => (instance, Step::Other(format!("proposed {value}"))),
            E::Committed { instance, value, .. } =>
                (instance, Step::Other(format!("decided {value}"))),
            E::Aborted { instance, .. } => (instance, "aborted".into()),
            E::TimedOut { instance, .. } => (instance, Step::TimedOut),
        };
        if let E::Committed { .. } = event {
            self.succeed();
        }
        let key = EntryKey::Task(self.owner.node, self.owner.name.clone().into());
        let section = self.outline.section(Kind::Consensus, instance);
        let steps = &mut section.entry(key, self.owner).steps;
        // A proposal that repeats one that has timed out takes its place.
        match steps.as_slice() {
            [.., proposal, Step::TimedOut] if *proposal == step => drop(steps.pop()),
            _ => steps.push(step),
        }
    }

    fn succeed(&mut self) {
        if let Some(worker) = self.owner.worker() {
            self.retries
                .update(&worker, |instance| instance.has_acted = true);
        }
    }

    fn fail(&mut self) {
        if let Some(worker) = self.owner.worker() {
            self.retries
                .update(&worker, |instance| instance.was_obstructed = true);
        }
    }

    fn operation(mut self, kind: Kind, name: &str, order: Option<Revision>, step: String) {
        self.succeed();
        let section = self.outline.section(kind, name);
        let order = order.map(|revision| revision.0);
        let entry = section.add(self.owner, order, vec![Step::Other(step)]);
        entry.status = Status::Succeeded;
    }

    fn refusal(mut self, kind: Kind, name: &str) {
        self.fail();
        let section = self.outline.section(kind, name);
        let failure = section.failure();
        let entry = section.add(self.owner, None, vec![Step::Refused]);
        entry.status = failure;
    }

    /// Adds a step to a request. Without a step, it only sets the order.
    fn request(
        mut self,
        kind: Kind,
        name: &str,
        session: LeaseId,
        order: Option<Revision>,
        step: Option<Step>,
        effect: Effect,
    ) {
        let succeeds = matches!(effect, Effect::Acquires | Effect::Passes | Effect::Holds);
        if succeeds {
            self.succeed();
        } else if step == Some(Step::Refused) {
            self.fail();
        }
        let section = self.outline.section(kind, name);
        let refusal = section.take_refusal(session, effect == Effect::Withdraws);
        let failure = section.failure();
        let key = EntryKey::Request(session, order);
        section.rekey(session, &key);
        let entry = section.entry(key.clone(), self.owner);
        entry.order = order.map(|revision| revision.0);
        entry.steps.extend(refusal);
        if succeeds {
            entry.succeed(self.time, self.shows_waits);
        }
        entry.steps.extend(step);
        match effect {
            // The wait for a simple barrier has no later event that would end it.
            Effect::Passes => {}
            Effect::Continues | Effect::Holds => entry.active_on = entry.active_on.or(self.node),
            Effect::Queues => {
                entry.active_on = entry.active_on.or(self.node);
                entry.queued_at = Some(self.time);
            }
            Effect::Acquires => {
                entry.held_on = self.node;
                section.count_holders();
            }
            Effect::Withdraws | Effect::Ends => section.end(&key, failure),
        }
    }
}
