//! Checks the history of an actor's clients, in the order of its handlers first.

use std::collections::BTreeMap;

use steadfast::__private::audit::{ActorFact, ExtendedEvidence, UpgradeEvidence};
use steadfast::Label;

use super::handling_order::{Handled, HandlingOrder};
use super::model::{ActorModel, Call};
use crate::check::linearizability::{
    Bounds, KeyResult, LINEARIZABLE, Recorded, SearchResult, UnknownReason, WITHIN_LIMITS,
    check_key, check_key_briefly, objects,
};
use crate::check::{Checker, Findings};
use crate::history::Operation;
use crate::testing::clients::HISTORY;
use crate::trace::Record;

/// Maximum number of handled messages that are recorded. Later calls get only the full search.
const HANDLED_MAX: usize = 100_000;

/// Step limit of the searches that use or replace a handled order. Each step runs the user's code, so
/// the default limit could exceed the watchdog.
const BRIEF_STEPS: u64 = 200_000;

pub(super) struct ActorChecker {
    actor_type: &'static str,
    model: ActorModel,
    recorded: Recorded<ActorModel>,
    handled: BTreeMap<Label, Handled>,
    handled_count: usize,
}

impl ActorChecker {
    pub(super) const fn new(actor_type: &'static str, model: ActorModel) -> Self {
        Self {
            actor_type,
            model,
            recorded: Recorded::new(HISTORY),
            handled: BTreeMap::new(),
            handled_count: 0,
        }
    }
}

impl Checker for ActorChecker {
    fn name(&self) -> &'static str {
        HISTORY
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        self.recorded.observe(&self.model, record, findings);
    }

    fn audit_extended(&mut self, _time: u64, evidence: &ExtendedEvidence) {
        if let ExtendedEvidence::Upgrade(UpgradeEvidence::Actor {
            actor_type,
            key,
            fact: ActorFact::Message { instance, digest },
            ..
        }) = evidence
            && *actor_type == self.actor_type
            && self.handled_count < HANDLED_MAX
        {
            self.handled_count += 1;
            let instances = self.handled.entry(key.clone()).or_default();
            instances.entry(*instance).or_default().push(*digest);
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        let Some(history) = self.recorded.finish(findings) else {
            return;
        };
        let mut unknown: Option<UnknownReason> = None;
        for (key, operations) in objects(&self.model, history) {
            let handled = self.handled.get(&key);
            match check_actor(&self.model, key, &operations, handled, BRIEF_STEPS) {
                Ok(()) => {}
                Err(Failure::Illegal(witness)) => return findings.violated(LINEARIZABLE, witness),
                Err(Failure::Unknown(reason)) => match &mut unknown {
                    Some(first) => first.keys += 1,
                    None => unknown = Some(reason),
                },
            }
        }
        if let Some(reason) = unknown {
            findings.violated(WITHIN_LIMITS, reason.to_string());
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// Contains the text of the witness.
    Illegal(String),
    Unknown(UnknownReason),
}

/// Checks the calls of one actor. The handled order is validated like any other, so wrong evidence
/// cannot make a history pass.
pub(super) fn check_actor(
    model: &ActorModel,
    key: Label,
    operations: &[&Operation<Call, String>],
    handled: Option<&Handled>,
    steps: u64,
) -> Result<(), Failure> {
    let full = Bounds::default();
    let brief = Bounds { steps, ..full };
    let calls = operations.iter().map(|it| (it.call.digest, &it.outcome));
    let Some(order) = handled.and_then(|handled| HandlingOrder::new(handled, calls)) else {
        let result = check_key(model, operations, full);
        return conclude(&result, model, key, operations, full);
    };
    let ordered_model = model.restricted_to(order);
    let ordered = Vec::from_iter(operations.iter().map(|operation| Operation {
        call: operation.call.interchangeable(),
        ..(*operation).clone()
    }));
    let ordered = Vec::from_iter(&ordered);
    let in_order = check_key_briefly(&ordered_model, &ordered, brief);
    let (result, bounds) = match in_order.found {
        SearchResult::Linearizable => return Ok(()),
        // A lost change is no violation if another order explains all replies.
        SearchResult::Illegal => (check_key_briefly(model, operations, brief), brief),
        SearchResult::Unknown(_) => (check_key(model, operations, full), full),
    };
    match conclude(&result, model, key, operations, bounds) {
        // This is the same failure as a proven one, so that shrinking can turn it into that.
        Err(Failure::Unknown(reason)) if in_order.found == SearchResult::Illegal => {
            let witness = in_order.witness(&ordered_model, reason.key.clone(), &ordered, brief);
            Err(Failure::Illegal(format!(
                "the replies contradict the order in which the actor handled the calls\n\
                 only that order is considered below: in the search for another, {reason}\n{}",
                witness.text("record")
            )))
        }
        conclusion => conclusion,
    }
}

fn conclude(
    result: &KeyResult,
    model: &ActorModel,
    key: Label,
    operations: &[&Operation<Call, String>],
    bounds: Bounds,
) -> Result<(), Failure> {
    match result.found {
        SearchResult::Linearizable => Ok(()),
        SearchResult::Illegal => {
            let witness = result.witness(model, key, operations, bounds);
            Err(Failure::Illegal(witness.text("record")))
        }
        SearchResult::Unknown(bound) => Err(Failure::Unknown(UnknownReason {
            key,
            keys: 1,
            bound,
        })),
    }
}
