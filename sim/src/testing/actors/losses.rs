//! Detects an actor that restarts with a state from before an acknowledged change.
//!
//! It compares the real instances' states with each other, and not with the model's. A field that
//! depends on the time is therefore no difference, and the outcome of a call at its client is irrelevant.

use std::collections::BTreeMap;

use steadfast::__private::audit::Acknowledged;
use steadfast::Label;
use steadfast::process::ProcessId;

pub(super) const REMEDY: &str = "deserialize every field that is serialized, or mark the fields that may \
    be lost with `#[serde(skip)]`; with `Durability::MayLoseChanges`, also call \
    `context.checkpoint()` after each change that must survive";

/// The hash of a state's data in any order, and that with the order.
type Digests = (u64, u128);

/// The states of one instance.
struct States {
    /// Their digests in order, without repetitions.
    digests: Vec<Digests>,
    /// The number of those from before its first message, once its `start` hook has run.
    initial: Option<usize>,
    /// The index of the last one that a call has produced, and its durability at the reply.
    acknowledged: Option<(usize, Acknowledged)>,
    /// The states of its predecessor, one of which its `start` hook has yet to restore.
    expected: Option<Vec<Digests>>,
}

impl States {
    /// Returns `false` for an unknown state, which may be the result of the `stop` hook.
    fn is_outdated(&self, loaded: Digests) -> bool {
        let Some((index, Acknowledged::Unsaved)) = self.acknowledged else {
            return false;
        };
        // A hash set has another order after it is loaded.
        let exact = self.digests.iter().rposition(|known| *known == loaded);
        let last = exact.or_else(|| self.digests.iter().rposition(|known| known.0 == loaded.0));
        last.is_some_and(|last| last < index)
    }

    /// Returns the acknowledged state and the later ones, if loading alters it.
    fn altered(&self) -> Option<Vec<Digests>> {
        let (index, call) = self.acknowledged?;
        (call == Acknowledged::Altered).then(|| self.digests[index..].to_vec())
    }
}

#[derive(Default)]
pub(super) struct Losses {
    /// The instances of each actor, in the order of their starts.
    instances: BTreeMap<Label, Vec<(ProcessId, States)>>,
    /// The key and the time of the first restart that has lost a change.
    pub(super) first: Option<(Label, u64)>,
}

impl Losses {
    pub(super) fn observe(
        &mut self,
        time: u64,
        key: &Label,
        instance: ProcessId,
        digests: Digests,
        call: Option<Acknowledged>,
    ) {
        let instances = self.instances.entry(key.clone()).or_default();
        let Some((_, states)) = instances.iter_mut().rfind(|(id, _)| *id == instance) else {
            let previous = instances.last().map(|(_, previous)| previous);
            if previous.is_some_and(|previous| previous.is_outdated(digests)) {
                self.first.get_or_insert_with(|| (key.clone(), time));
            }
            let states = States {
                digests: vec![digests],
                initial: None,
                acknowledged: None,
                expected: previous.and_then(States::altered),
            };
            return instances.push((instance, states));
        };
        if (states.expected.take()).is_some_and(|all| all.iter().all(|state| state.0 != digests.0))
        {
            self.first.get_or_insert_with(|| (key.clone(), time));
        }
        let is_changed = states.digests.last() != Some(&digests);
        (states.initial).get_or_insert(states.digests.len() + usize::from(is_changed));
        if !is_changed {
            return;
        }
        if let Some(call) = call {
            states.acknowledged = Some((states.digests.len(), call));
        }
        states.digests.push(digests);
    }

    /// Records a reply that has left the output gate, possibly after later handlers.
    pub(super) fn acknowledge(
        &mut self,
        key: &Label,
        instance: ProcessId,
        digests: Digests,
        call: Acknowledged,
    ) {
        let mut instances = self.instances.get_mut(key).into_iter().flatten();
        let Some((_, states)) = instances.rfind(|(id, _)| *id == instance) else {
            return;
        };
        // Replies leave in order. A later handler may have returned to the same state.
        let from = states.acknowledged.map_or(0, |(index, _)| index);
        let index = (from..states.digests.len()).find(|index| states.digests[*index] == digests);
        if let Some(index) = index.filter(|index| Some(*index) >= states.initial) {
            states.acknowledged = Some((index, call));
        }
    }
}
