//! The annotations that only a snapshot needs.

use rmpv::Value;
use steadfast::__private::audit::StepPart;

use super::{Scope, annotate};
use crate::run::runtime::{NodeInstance, State};
use crate::trace::annotation::{ActorAction, ActorStep, ProgramEvent};

fn is_wanted(state: &State) -> bool {
    let annotator = state.annotator.as_ref();
    annotator.is_some_and(|annotator| annotator.scope == Scope::Behavior)
}

/// Attributes the next record to the running task. Coordination events name only their session.
pub(crate) fn annotate_caller(instance: &NodeInstance) {
    let now = instance.shared.now();
    let mut state = instance.shared.lock();
    if is_wanted(&state)
        && let Some(task) = state.running_task(instance.node)
    {
        annotate(&mut state, now, instance.node, || {
            ProgramEvent::Caller(task)
        });
    }
}

/// Annotates the step of an actor with its complete values, which a report would shorten.
pub(crate) fn annotate_step(
    state: &mut State,
    now: u64,
    instance: &NodeInstance,
    actor: &str,
    key: &str,
    parts: &[(StepPart, Vec<u8>)],
) {
    if !is_wanted(state) {
        return;
    }
    let action = match parts {
        [(StepPart::Saved, state)] => ActorAction::Saved(decode(state).unwrap_or_default()),
        [(StepPart::Deleted, _)] => ActorAction::Deleted,
        // The library's error messages name nodes and processes.
        [(StepPart::RequestFailed, _)] => ActorAction::RequestFailed,
        [(StepPart::SaveFailed, _)] => ActorAction::Other("cannot save".to_owned()),
        parts => {
            let words = parts
                .iter()
                .flat_map(|(part, value)| [Some(part.phrase().to_owned()), decode(value)]);
            ActorAction::Other(Vec::from_iter(words.flatten()).join(" "))
        }
    };
    let path = actor.split('<').next().unwrap_or(actor);
    let name = path.rsplit("::").next().unwrap_or(path);
    let step = ActorStep {
        actor: if key.is_empty() {
            name.to_owned()
        } else {
            format!("{name}/{key}")
        },
        task: state.running_task(instance.node),
        action,
    };
    annotate(state, now, instance.node, || ProgramEvent::ActorStep(step));
}

fn decode(mut bytes: &[u8]) -> Option<String> {
    let mut value = rmpv::decode::read_value(&mut bytes).ok()?;
    sort_maps(&mut value);
    Some(value.to_string())
}

/// Sorts maps by key, because the order of a `HashMap` depends on the seed. The decoder bounds the depth.
fn sort_maps(value: &mut Value) {
    if let Value::Map(entries) = value {
        entries.sort_by_cached_key(|(key, _)| key.to_string());
        for (_, value) in entries {
            sort_maps(value);
        }
    } else if let Value::Array(items) = value {
        items.iter_mut().for_each(sort_maps);
    }
}
