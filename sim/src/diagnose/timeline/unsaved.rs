//! Finds the replies whose changes an actor has not saved afterwards.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use steadfast_base::__private::audit::StepPart;

use super::Entry;
use super::calls::Calls;
use super::order::Candidate;
use crate::trace::annotation::{Action, ProgramEvent};

/// The steps of an actor on one node, by their positions.
#[derive(Default)]
struct Instance {
    /// The last message.
    message: Option<usize>,
    /// The first reply with unsaved changes since the last save, and its message. That handler has made
    /// the first change. Later replies are marked too, even if they only read the state.
    unsaved: Option<(usize, Option<usize>)>,
}

/// Returns the first reply of each series of changes that a named actor has not saved, followed by its
/// message. The series that a restart has discarded come first, starting with the latest.
pub(super) fn unsaved_replies<'a>(entries: &[Entry<'a>], calls: &Calls<'a>) -> Vec<Candidate> {
    let mut actors = BTreeMap::<_, BTreeMap<_, Instance>>::new();
    let mut lost = Vec::new();
    for (position, entry) in entries.iter().enumerate() {
        if let Entry::Annotation(annotation) = entry
            && let ProgramEvent::Actor {
                name,
                key,
                action,
                step,
                ..
            } = &annotation.event
            && calls.is_named(*entry)
        {
            let instances = actors.entry((name, key)).or_default();
            let instance = instances.entry(annotation.source.node).or_default();
            match action {
                Action::Handle => instance.message = Some(position),
                Action::ReplyUnsaved => {
                    instance.unsaved.get_or_insert((position, instance.message));
                }
                Action::Save => instance.unsaved = None,
                // A handover carries the changes along.
                Action::Acquire if step.starts_with(StepPart::StartsFromHandover.phrase()) => {
                    instances.clear();
                }
                Action::Acquire => {
                    lost.extend(instances.values_mut().filter_map(|old| old.unsaved.take()));
                }
                Action::Release | Action::Lose | Action::Fail | Action::Other => {}
            }
        }
    }
    lost.sort_by_key(|(reply, _)| Reverse(*reply));
    let instances = actors.values().flat_map(BTreeMap::values);
    let pending = instances.filter_map(|instance| instance.unsaved);
    (lost.into_iter().chain(pending))
        .flat_map(|(reply, message)| [Some(reply), message])
        .flatten()
        .map(Candidate::single)
        .collect()
}
