//! The cluster actors whose stored states cannot be decoded. Their callers may retry until the run stalls.

use std::collections::BTreeMap;
use std::time::Duration;

use steadfast_base::__private::audit::{ActorFact, UpgradeEvidence};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

/// The last attempt to load the state of an actor.
struct FailedLoad {
    node: NodeId,
    time: u64,
    /// The cause, which is known once a request has failed with it.
    cause: Option<Label>,
}

/// The actors that have not started since a failed load, by their type's `NAME` and their key.
#[derive(Default)]
pub(crate) struct UnreadableStates(BTreeMap<(&'static str, Label), FailedLoad>);

impl UnreadableStates {
    pub(super) fn audit(&mut self, time: u64, evidence: &UpgradeEvidence) {
        let UpgradeEvidence::Actor {
            node,
            actor_type,
            key,
            fact,
            ..
        } = evidence
        else {
            return;
        };
        let actor = || (*actor_type, key.clone());
        if matches!(fact, ActorFact::Unreadable) {
            let cause = self.0.remove(&actor()).and_then(|load| load.cause);
            let node = *node;
            self.0.insert(actor(), FailedLoad { node, time, cause });
        } else if matches!(fact, ActorFact::Started) {
            self.0.remove(&actor());
        } else if let ActorFact::CannotStart(cause) = fact
            && let Some(load) = self.0.get_mut(&actor())
        {
            load.cause = Some(cause.clone());
        }
    }

    /// Describes one of the actors as the cause of a stall, or returns `None` if there are none.
    pub(crate) fn explain_stall(&self) -> Option<String> {
        let with_cause = self.0.iter().find(|(_, load)| load.cause.is_some());
        let ((actor_type, key), load) = with_cause.or_else(|| self.0.first_key_value())?;
        let FailedLoad { node, time, cause } = load;
        let time = Duration::from_nanos(*time);
        let mut lines = vec![format!(
            "{node} cannot decode the state of the actor {actor_type}/{key}, and the run has stalled"
        )];
        lines.extend(cause.iter().map(ToString::to_string));
        lines.push(format!(
            "the actor has not started since {time:.3?}; actors in this condition: {}",
            self.0.len()
        ));
        lines.push(
            "each release must be able to load the states that the other has stored: see \
             `ClusterActor::migrate_state`"
                .to_owned(),
        );
        Some(lines.join("\n"))
    }
}
