//! Detects an actor that restarts with a state from before an acknowledged change.
//!
//! It compares the real instances' states with each other, and not with the model's. A field that
//! depends on the time is therefore no difference, and the outcome of a call at its client is irrelevant.

use std::collections::BTreeMap;

use steadfast::__private::audit::Acknowledged;
use steadfast::Label;
use steadfast::process::ProcessId;

/// The reachability assertion that is evaluated, and fails, at a loss that may be intended.
pub(in crate::testing) const KEEPS_CHANGES: &str = "steadfast.actor.keeps_changes";

pub(super) const REMEDY: &str = "call `context.checkpoint()` in each handler that changes the state, \
    and deserialize every field that is serialized, or mark the fields that may be lost with \
    `#[serde(skip)]`";

pub(in crate::testing) fn loss_warning() -> String {
    format!(
        "an actor restarted without an acknowledged change, which no reply revealed\n  {REMEDY}"
    )
}

/// The states of one instance.
struct States {
    /// Their digests in order, without repetitions.
    digests: Vec<u64>,
    /// The index of the last one that a call has produced, and its durability at the reply.
    acknowledged: Option<(usize, Acknowledged)>,
}

impl States {
    fn is_outdated(&self, digest: u64) -> bool {
        let last = self.digests.iter().rposition(|known| *known == digest);
        match self.acknowledged {
            // An unknown state may be the result of the `stop` hook.
            Some((index, Acknowledged::Unsaved)) => last.is_some_and(|last| last < index),
            Some((index, Acknowledged::Altered)) => last < Some(index),
            Some(_) | None => false,
        }
    }
}

#[derive(Default)]
pub(super) struct Losses {
    /// The instances of each actor, in the order of their starts.
    instances: BTreeMap<Label, Vec<(ProcessId, States)>>,
    /// Whether any call has changed a state and saved it before the reply.
    pub(super) has_checkpoints: bool,
    /// The key and the time of the first restart that has lost a change.
    pub(super) first: Option<(Label, u64)>,
}

impl Losses {
    pub(super) fn observe(
        &mut self,
        time: u64,
        key: &Label,
        instance: ProcessId,
        digest: u64,
        call: Option<Acknowledged>,
    ) {
        let instances = self.instances.entry(key.clone()).or_default();
        let Some((_, states)) = instances.iter_mut().rfind(|(id, _)| *id == instance) else {
            if (instances.last()).is_some_and(|(_, previous)| previous.is_outdated(digest)) {
                self.first.get_or_insert_with(|| (key.clone(), time));
            }
            let states = States {
                digests: vec![digest],
                acknowledged: None,
            };
            return instances.push((instance, states));
        };
        if states.digests.last() == Some(&digest) {
            return;
        }
        if let Some(call) = call {
            states.acknowledged = Some((states.digests.len(), call));
            self.has_checkpoints |= call != Acknowledged::Unsaved;
        }
        states.digests.push(digest);
    }
}
