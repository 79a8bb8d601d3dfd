//! Annotates the steps of actors, store calls and the modes of the cluster supervisor, for reports.

use steadfast_base::__private::audit::{Detail, StepPart, UpgradeEvidence};
use steadfast_base::runtime::NodeId;

use super::annotate;
use crate::check::ownership::actor_site;
use crate::run::runtime::State;
use crate::trace::annotation::{Action, Fields, Level, Log, ProgramEvent, StoreCall};
use crate::trace::conventions::is_library_process;

/// The maximum length of a message or state in an annotation, in characters.
const VALUE_MAX: usize = 400;

/// Annotates the evidence that a report shows.
pub(crate) fn annotate_detail(state: &mut State, now: u64, node: NodeId, detail: &Detail) {
    if state.annotator.is_none() {
        return;
    }
    let event = match detail {
        Detail::Mode(mode) => ProgramEvent::Log(Log {
            level: Level::Info,
            target: "steadfast::cluster".to_owned(),
            line: None,
            spans: Vec::new(),
            fields: Fields(vec![("message".to_owned(), mode.clone())]),
        }),
        Detail::ActorStep { actor, key, parts } => {
            let phrases = parts
                .iter()
                .map(|(part, value)| describe(part.phrase(), value));
            ProgramEvent::Actor {
                name: short_name(actor),
                key: key.clone(),
                caller: state.polled_task(node),
                action: (parts.iter().map(|(part, _)| action(*part)))
                    .find(|action| *action != Action::Other)
                    .unwrap_or(Action::Other),
                step: Vec::from_iter(phrases).join(" "),
            }
        }
        Detail::StoreRequest { .. }
        | Detail::Call { .. }
        | Detail::StoreOutage(_)
        | Detail::Rebalancing { .. } => match call(state, node, detail) {
            Some(call) => ProgramEvent::StoreCall(call),
            None => return,
        },
    };
    annotate(state, now, node, || event);
}

/// Annotates the name of a cluster actor's type, the first time that an actor of it appears.
pub(crate) fn annotate_actor_type(
    state: &mut State,
    now: u64,
    node: NodeId,
    evidence: &UpgradeEvidence,
) {
    if let UpgradeEvidence::Actor {
        actor_type,
        rust_type,
        ..
    } = evidence
        && let Some(annotator) = &mut state.annotator
        && annotator.actor_types.insert(rust_type)
    {
        annotate(state, now, node, || ProgramEvent::ActorType {
            rust_type: short_name(rust_type),
            name: (*actor_type).to_owned(),
        });
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "most details are no call")]
fn call(state: &State, node: NodeId, detail: &Detail) -> Option<StoreCall> {
    match detail {
        Detail::StoreRequest {
            keys,
            is_internal,
            request,
            result,
            is_error,
        } => {
            let caller = state.polled_task(node);
            let is_library = *is_internal || is_library_process(&caller);
            Some(StoreCall {
                caller: if is_library {
                    "Steadfast".into()
                } else {
                    caller
                },
                callee: None,
                keys: keys.clone(),
                request: request.clone(),
                result: result.clone(),
                is_error: *is_error,
                is_from_user: !is_library && state.journal.ownership.is_in_test(),
            })
        }
        Detail::Call {
            callee,
            method,
            result,
        } => {
            let caller = state.polled_task(node);
            // The workloads of scenarios and the library read names all the time.
            if is_library_process(&caller) || !state.journal.ownership.is_in_test() {
                return None;
            }
            Some(StoreCall {
                caller,
                callee: Some(callee.clone()),
                keys: Vec::new(),
                request: (*method).to_owned(),
                result: result
                    .clone()
                    .unwrap_or_else(|error| format!("error: {error}")),
                is_error: result.is_err(),
                is_from_user: true,
            })
        }
        _ => None,
    }
}

pub(super) fn short_name(rust_type: &'static str) -> String {
    let path = actor_site(rust_type).place;
    path.rsplit("::").next().unwrap_or(&path).to_owned()
}

#[expect(clippy::wildcard_enum_match_arm, reason = "most steps change no host")]
const fn action(part: StepPart) -> Action {
    use StepPart as P;
    match part {
        P::StartsNew | P::StartsFromHandover | P::StartsFromCheckpoint => Action::Acquire,
        P::StopsWithTimers => Action::Lose,
        P::Handles => Action::Handle,
        P::Unsaved => Action::ReplyUnsaved,
        P::Saved | P::Deleted => Action::Save,
        P::RequestFailed | P::SaveFailed => Action::Fail,
        _ => Action::Other,
    }
}

fn describe(phrase: &str, mut value: &[u8]) -> String {
    let Ok(value) = rmpv::decode::read_value(&mut value) else {
        return phrase.to_owned();
    };
    let text = value.to_string();
    match text.char_indices().nth(VALUE_MAX) {
        Some((end, _)) => format!("{phrase} {}…", &text[..end]),
        None => format!("{phrase} {text}"),
    }
}
