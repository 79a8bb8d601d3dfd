//! Translates coordination events. Sessions, reads and the cleanup of queues are omitted.

use steadfast::coordination::FencingToken;
use steadfast::event::{BarrierEvent, ConsensusEvent, CounterEvent, ElectionEvent, LockEvent};
use steadfast::runtime::NodeId;
use steadfast::store::{LeaseId, Revision};

use super::outline::{EntryKey, Kind, Outline, Owner, Status};
use super::retries::Retries;

/// The effect of a step on its request.
#[derive(Clone, Copy)]
enum Effect {
    Continues,
    /// It enters the queue behind another request.
    Queues,
    /// It succeeds without excluding others.
    Passes,
    Acquires,
    Withdraws,
    Refuses,
    Ends,
}

/// The context of one event.
pub(super) struct Call<'a> {
    pub(super) outline: &'a mut Outline,
    pub(super) retries: &'a mut Retries,
    pub(super) node: Option<NodeId>,
    pub(super) time: u64,
    pub(super) shows_waits: bool,
    /// The code that emitted the event. A request belongs to that of its first event.
    pub(super) owner: Owner,
}

impl Call<'_> {
    #[rustfmt::skip]
    pub(super) fn lock(self, event: &LockEvent) {
        use Effect::{Acquires, Continues, Ends, Queues, Refuses, Withdraws};
        use LockEvent as E;
        if let E::Queued { lock, session, kind, .. } | E::Refused { lock, session, kind, .. }
            | E::Withdrawn { lock, session, kind, token: None } = event
        {
            self.outline.section(Kind::Lock, lock).open_unqueued(*session, *kind);
        } else if let E::Granted { lock, session, kind, token, .. }
            | E::Withdrawn { lock, session, kind, token: Some(token) } = event
        {
            let section = self.outline.section(Kind::Lock, lock);
            if !section.open.contains_key(&EntryKey::Request(*session, Some(token.0))) {
                section.open_unqueued(*session, *kind);
            }
        }
        let (lock, session, token, step, effect) = match event {
            E::Requested { lock, session, kind } => {
                let section = self.outline.section(Kind::Lock, lock);
                return section.add_unqueued(*session, *kind, self.owner);
            }
            E::Queued { lock, session, token, ahead, .. } =>
                (lock, session, Some(*token), "", if *ahead > 0 { Queues } else { Continues }),
            E::Granted { lock, session, token, .. } =>
                (lock, session, Some(*token), "acquired", Acquires),
            E::Refused { lock, session, .. } => (lock, session, None, "refused", Refuses),
            E::Withdrawn { lock, session, token, .. } =>
                (lock, session, *token, "withdrawn", Withdraws),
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
        use Effect::{Acquires, Continues, Ends, Queues, Refuses, Withdraws};
        use ElectionEvent as E;
        let (election, session, term, step, effect) = match event {
            E::Campaigned { election, session, term, ahead: 0 } =>
                (election, session, Some(*term), "campaigned", Continues),
            E::Campaigned { election, session, term, .. } =>
                (election, session, Some(*term), "campaigned", Queues),
            E::Elected { election, session, term, .. } =>
                (election, session, Some(*term), "elected", Acquires),
            E::Resumed { election, session, term } =>
                (election, session, Some(*term), "resumed", Acquires),
            E::Proclaimed { election, session, term } =>
                (election, session, Some(*term), "proclaimed", Continues),
            E::Refused { election, session, .. } => (election, session, None, "refused", Refuses),
            E::Withdrawn { election, session, term } =>
                (election, session, *term, "withdrawn", Withdraws),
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
        use Effect::{Continues, Ends, Passes, Refuses, Withdraws};
        let (barrier, session, generation, step, effect) = match event {
            E::Held { barrier, session, generation } =>
                (barrier, session, Some(*generation), "held", Continues),
            E::Arrived { barrier, session, generation, .. } =>
                (barrier, session, Some(*generation), "arrived", Continues),
            E::Passed { barrier, generation, .. } if *generation == Revision::NONE =>
                return self.operation(Kind::Barrier, barrier, None, "passed while not held".into()),
            E::Passed { barrier, session, generation } =>
                (barrier, session, Some(*generation), "passed", Passes),
            E::Left { barrier, session, generation } =>
                (barrier, session, Some(*generation), "left", Ends),
            E::Withdrawn { barrier, session, generation } =>
                (barrier, session, *generation, "withdrawn", Withdraws),
            E::Refused { barrier, session, .. } => (barrier, session, None, "refused", Refuses),
            E::Lifted { barrier, generation } => {
                self.outline.section(Kind::Barrier, barrier).lift(*generation);
                return self.operation(Kind::Barrier, barrier, Some(*generation), "lifted".into());
            }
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
            E::Refused { counter, .. } => return self.refusal(Kind::Counter, counter),
            E::Loaded { .. } => return,
        };
        self.operation(Kind::Counter, counter, revision, step);
    }

    #[rustfmt::skip]
    pub(super) fn consensus(mut self, event: &ConsensusEvent) {
        use ConsensusEvent as E;
        let (instance, step) = match event {
            E::Proposed { instance, value } => (instance, format!("proposed {value}")),
            E::Committed { instance, value, .. } => (instance, format!("decided {value}")),
            E::Aborted { instance, .. } => (instance, "aborted".to_owned()),
            E::TimedOut { instance, .. } => (instance, "timed out".to_owned()),
        };
        if let E::Committed { .. } = event {
            self.succeed();
        }
        let key = EntryKey::Task(self.owner.node, self.owner.name.clone().into());
        let section = self.outline.section(Kind::Consensus, instance);
        let steps = &mut section.entry(key, self.owner).steps;
        // A proposal that repeats one that has timed out takes its place.
        match steps.as_slice() {
            [.., proposal, result] if *proposal == step && result == "timed out" => drop(steps.pop()),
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
        let entry = section.add(self.owner, order.map(|revision| revision.0), vec![step]);
        entry.status = Status::Succeeded;
    }

    fn refusal(mut self, kind: Kind, name: &str) {
        self.fail();
        let section = self.outline.section(kind, name);
        let failure = section.failure();
        let entry = section.add(self.owner, None, vec!["refused".to_owned()]);
        entry.status = failure;
    }

    /// Adds a step to a request. An empty step only sets its order.
    fn request(
        mut self,
        kind: Kind,
        name: &str,
        session: LeaseId,
        order: Option<Revision>,
        step: &str,
        effect: Effect,
    ) {
        let succeeds = matches!(effect, Effect::Acquires | Effect::Passes) || step == "held";
        if succeeds {
            self.succeed();
        } else if matches!(effect, Effect::Refuses) {
            self.fail();
        }
        let section = self.outline.section(kind, name);
        let key = EntryKey::Request(session, order);
        // A queued request that fails is refused without its token, and then withdrawn with it.
        let was_refused = section.refused.take() == Some(session);
        let refusal = if was_refused && matches!(effect, Effect::Withdraws) {
            section.take_refusal()
        } else {
            Vec::new()
        };
        // A request has no token until it is queued.
        if !section.open.contains_key(&key)
            && let Some(position) = section.open.remove(&EntryKey::Request(session, None))
        {
            section.open.insert(key.clone(), position);
        }
        let failure = section.failure();
        let entry = section.entry(key.clone(), self.owner);
        entry.order = order.map(|revision| revision.0);
        entry.steps.extend(refusal);
        // A request that fits beside those ahead of it is granted at the instant of its queueing.
        let has_waited = entry
            .queued_at
            .is_some_and(|queued_at| queued_at < self.time);
        if succeeds && entry.status != Status::Succeeded && has_waited && self.shows_waits {
            entry.steps.push("waited".to_owned());
        }
        if succeeds {
            entry.status = Status::Succeeded;
        }
        if !step.is_empty() {
            entry.steps.push(step.to_owned());
        }
        match effect {
            // The wait for a simple barrier has no later event that would end it.
            Effect::Passes => {}
            Effect::Continues | Effect::Queues => {
                entry.active_on = entry.active_on.or(self.node);
                if matches!(effect, Effect::Queues) {
                    entry.queued_at = Some(self.time);
                }
            }
            Effect::Acquires => {
                entry.held_on = self.node;
                section.count_holders();
            }
            Effect::Withdraws | Effect::Refuses | Effect::Ends => {
                (entry.held_on, entry.active_on) = (None, None);
                if entry.status == Status::Pending {
                    entry.status = failure;
                }
                section.open.remove(&key);
                section.refused = matches!(effect, Effect::Refuses).then_some(session);
            }
        }
    }
}
