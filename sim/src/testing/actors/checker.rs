//! Checks the history of an actor's clients, in the order of its handlers first.

use std::collections::BTreeMap;
use std::time::Duration;

use steadfast::__private::audit::{ActorFact, Evidence, UpgradeEvidence};
use steadfast::Label;

use super::handling_order::{Handled, HandlingOrder};
use super::losses::{Losses, REMEDY};
use super::model::{ActorModel, Call};
use crate::check::framework::checker_metadata;
use crate::check::linearizability::{
    Bounds, Recorded, SearchResult, Verdict, check_key, check_key_briefly, objects,
    overall_verdict, report,
};
use crate::check::{Checker, Findings};
use crate::history::Operation;
use crate::record::Syntax;
use crate::testing::clients::HISTORY;
use crate::trace::Record;

/// Maximum number of handled messages that are recorded. Later calls get only the full search.
const HANDLED_MAX: usize = 100_000;

/// Step limit of the searches that use or replace a handled order. Each step runs the user's code, so
/// the default limit could exceed the watchdog.
const BRIEF_STEPS: u64 = 200_000;

/// The invariant of the comparison of states.
const KEEPS_STATE: &str = "acknowledged changes survive a restart";

/// The likely cause of a violation by an actor that has had only one instance.
const UNSERIALIZED: &str = "the actor never restarted, but the model reloads its state before each call: \
                            check for a reply that depends on a field that is not serialized\n";

pub(super) struct ActorChecker {
    actor_type: &'static str,
    model: ActorModel,
    recorded: Recorded<ActorModel>,
    handled: BTreeMap<Label, Handled>,
    handled_count: usize,
    losses: Losses,
    /// Whether the test accepts the loss of a change that no reply reveals.
    may_lose_changes: bool,
}

impl ActorChecker {
    pub(super) fn new(actor_type: &'static str, model: ActorModel, may_lose_changes: bool) -> Self {
        Self {
            actor_type,
            model,
            recorded: Recorded::new(HISTORY),
            handled: BTreeMap::new(),
            handled_count: 0,
            losses: Losses::default(),
            may_lose_changes,
        }
    }
}

impl Checker for ActorChecker {
    checker_metadata!(name: HISTORY, reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        self.recorded.observe(&self.model, record, findings);
    }

    fn audit(&mut self, time: u64, evidence: &Evidence) {
        let Evidence::Upgrade(UpgradeEvidence::Actor {
            actor_type,
            key,
            fact,
            ..
        }) = evidence
        else {
            return;
        };
        if *actor_type != self.actor_type || self.handled_count >= HANDLED_MAX {
            return;
        }
        if let ActorFact::Message { instance, digest } = fact {
            self.handled_count += 1;
            let instances = self.handled.entry(key.clone()).or_default();
            instances.entry(*instance).or_default().push(*digest);
        } else if let ActorFact::State {
            instance,
            digests,
            call,
        } = *fact
        {
            self.losses.observe(time, key, instance, digests, call);
        } else if let ActorFact::Acknowledges {
            instance,
            digests,
            call,
        } = *fact
        {
            self.losses.acknowledge(key, instance, digests, call);
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        let Some(history) = self.recorded.finish(findings) else {
            return;
        };
        let mut last_caveat = String::new();
        let actors = objects(&self.model, history).into_iter();
        let verdict = overall_verdict(actors.map(|(key, operations)| {
            let handled = self.handled.get(&key);
            let (verdict, caveat) =
                check_actor(&self.model, key, &operations, handled, BRIEF_STEPS);
            last_caveat = caveat;
            if handled.is_some_and(|instances| instances.len() == 1) {
                last_caveat.push_str(UNSERIALIZED);
            }
            verdict
        }));
        match &self.losses.first {
            Some((key, time)) if verdict == Verdict::Linearizable && !self.may_lose_changes => {
                let (name, time) = (self.actor_type, Duration::from_nanos(*time));
                let detail = format!(
                    "the actor {name}/{key} restarted at +{time:?} with a state from before an \
                     acknowledged change\n{REMEDY}\n{}",
                    Syntax::Rust.allow_site(name)
                );
                findings.violated(KEEPS_STATE, detail);
            }
            Some(_) | None => report(verdict, &last_caveat, findings),
        }
    }
}

/// Checks the calls of one actor. The handled order is validated like any other, so wrong evidence
/// cannot make a history pass. Also returns a caveat, which is empty unless the witness considers
/// only that order.
pub(super) fn check_actor(
    model: &ActorModel,
    key: Label,
    operations: &[&Operation<Call, String>],
    handled: Option<&Handled>,
    steps: u64,
) -> (Verdict, String) {
    let full = Bounds::default();
    let brief = Bounds { steps, ..full };
    let calls = operations.iter().map(|op| (op.call.digest, &op.outcome));
    let Some(order) = handled.and_then(|handled| HandlingOrder::new(handled, calls)) else {
        let result = check_key(model, operations, full);
        return (result.verdict(model, key, operations, full), String::new());
    };
    let ordered_model = model.restricted_to(order);
    let interchangeable = Vec::from_iter(operations.iter().map(|operation| Operation {
        call: operation.call.interchangeable(),
        ..(*operation).clone()
    }));
    let interchangeable = Vec::from_iter(&interchangeable);
    let in_order = check_key_briefly(&ordered_model, &interchangeable, brief);
    let (result, bounds) = match in_order.found {
        SearchResult::Linearizable => return (Verdict::Linearizable, String::new()),
        // A lost change is no violation if another order explains all replies.
        SearchResult::Illegal => (check_key_briefly(model, operations, brief), brief),
        SearchResult::Unknown(_) => (check_key(model, operations, full), full),
    };
    match result.verdict(model, key, operations, bounds) {
        // This is the same failure as a proven one, so that shrinking can turn it into that.
        Verdict::Unknown(reason) if in_order.found == SearchResult::Illegal => {
            let caveat = format!(
                "the replies contradict the order in which the actor handled the calls\n\
                 only that order is considered below: in the search for another, {reason}\n"
            );
            let verdict = in_order.verdict(&ordered_model, reason.key, &interchangeable, brief);
            (verdict, caveat)
        }
        verdict @ (Verdict::Linearizable | Verdict::Illegal(_) | Verdict::Unknown(_)) => {
            (verdict, String::new())
        }
    }
}
