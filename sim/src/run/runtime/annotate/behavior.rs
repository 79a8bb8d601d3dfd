//! The annotations that only a snapshot needs.

use rmpv::Value;
use steadfast_base::__private::audit::{Detail, StepPart};
use steadfast_base::label::Label;
use steadfast_base::runtime::{Incarnation, NodeId};
use steadfast_base::types::ProcessId;

use super::library::short_name;
use super::{Scope, annotate};
use crate::run::runtime::{NodeInstance, State};
use crate::trace::annotation::{ActorAction, ActorStep, ProgramEvent, SnapshotEvent};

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
            ProgramEvent::Snapshot(SnapshotEvent::Caller(task))
        });
    }
}

/// Annotates the evidence that a snapshot needs.
pub(crate) fn annotate_for_snapshot(state: &mut State, now: u64, node: NodeId, detail: &Detail) {
    if !is_wanted(state) {
        return;
    }
    let mut events = Vec::new();
    if let Detail::ActorStep { actor, key, parts } = detail {
        if let [(StepPart::RequestFailed, error)] = parts.as_slice()
            && let Ok(error) = rmpv::decode::read_value(&mut error.as_slice())
            && let Some(error) = error.as_str()
        {
            events.push(SnapshotEvent::RequestFailed(error.to_owned()));
        }
        let task = state.running_task(node);
        events.push(SnapshotEvent::ActorStep(step(actor, key, parts, task)));
    } else if let Detail::StoreOutage(error) = detail {
        events.push(SnapshotEvent::RequestFailed(error.clone()));
    } else if let &Detail::Rebalancing {
        process,
        is_requested,
    } = detail
    {
        events.push(SnapshotEvent::Rebalancing {
            process,
            is_requested,
        });
    }
    for event in events {
        annotate(state, now, node, || ProgramEvent::Snapshot(event));
    }
}

/// Returns the step of an actor with its complete values, which a report would shorten.
fn step(
    actor: &'static str,
    key: &str,
    parts: &[(StepPart, Vec<u8>)],
    task: Option<Label>,
) -> ActorStep {
    use StepPart::{
        FiresReminder, Handles, StartsFromCheckpoint, StartsFromHandover, StartsNew, Stops,
        StopsWithTimers,
    };
    let action = match parts {
        [(StepPart::Saved, state)] => ActorAction::Saved(decode(state).unwrap_or_default()),
        [(StepPart::Deleted, _)] => ActorAction::Deleted,
        // The library's error messages name nodes and processes.
        [(StepPart::RequestFailed, _)] => ActorAction::RequestFailed,
        [(StepPart::SaveFailed, _)] => ActorAction::SaveFailed,
        [(StartsNew | StartsFromHandover | StartsFromCheckpoint, _)] => {
            ActorAction::Starts(describe(parts))
        }
        [(Stops | StopsWithTimers, _)] => ActorAction::Stops(describe(parts)),
        [(Handles | FiresReminder, _)] => ActorAction::Takes(describe(parts)),
        _ => ActorAction::Other(describe(parts)),
    };
    let name = short_name(actor);
    ActorStep {
        actor: if key.is_empty() {
            name
        } else {
            format!("{name}/{key}")
        },
        task,
        action,
    }
}

fn describe(parts: &[(StepPart, Vec<u8>)]) -> String {
    let words = parts
        .iter()
        .flat_map(|(part, value)| [Some(part.phrase().to_owned()), decode(value)]);
    Vec::from_iter(words.flatten()).join(" ")
}

fn decode(mut bytes: &[u8]) -> Option<String> {
    let mut value = rmpv::decode::read_value(&mut bytes).ok()?;
    normalize(&mut value);
    Some(value.to_string())
}

/// Sorts maps by key, because the order of a `HashMap` depends on the seed. Gives process IDs the form
/// that they have in errors and logs, which a snapshot replaces with names. The decoder bounds the depth.
fn normalize(value: &mut Value) {
    if let Some(process) = process_id(value) {
        *value = process.to_string().into();
    } else if let Value::Map(entries) = value {
        entries.sort_by_cached_key(|(key, _)| key.to_string());
        for (key, value) in entries {
            if let Some(process) = process_id(key) {
                *key = process.to_string().into();
            }
            normalize(value);
        }
    } else if let Value::Array(items) = value {
        items.iter_mut().for_each(normalize);
    }
}

fn process_id(value: &Value) -> Option<ProcessId> {
    let field = |name: &str| value[name].as_u64();
    let process = ProcessId {
        node: NodeId(field("node")?.try_into().ok()?),
        incarnation: Incarnation(field("incarnation")?.try_into().ok()?),
        local: field("local")?,
    };
    (value.as_map()?.len() == 3).then_some(process)
}
