//! Annotates the steps of actors and the modes of the cluster supervisor, for reports.

use steadfast::__private::audit::ActorEvidence;
use steadfast::runtime::NodeId;

use super::annotate;
use crate::check::ownership::actor_site;
use crate::run::runtime::State;
use crate::trace::annotation::{Fields, Level, Log, ProgramEvent};

/// The maximum length of a message or state in an annotation, in characters.
const VALUE_MAX: usize = 400;

/// Annotates a change of the cluster supervisor's mode.
pub(crate) fn on_mode(state: &mut State, now: u64, node: NodeId, mode: &str) {
    annotate(state, now, node, || {
        ProgramEvent::Log(Log {
            level: Level::Info,
            target: "steadfast::cluster".to_owned(),
            line: None,
            spans: Vec::new(),
            fields: Fields(vec![("message".to_owned(), mode.to_owned())]),
        })
    });
}

pub(crate) fn annotate_actor(state: &mut State, now: u64, node: NodeId, evidence: &ActorEvidence) {
    let ActorEvidence::Step { actor, key, parts } = evidence else {
        return;
    };
    annotate(state, now, node, || {
        let path = actor_site(actor).place;
        let parts: Vec<String> = parts
            .iter()
            .map(|(phrase, value)| describe(phrase, value))
            .collect();
        ProgramEvent::Actor {
            name: path.rsplit("::").next().unwrap_or(&path).to_owned(),
            key: key.clone(),
            step: parts.join(" "),
        }
    });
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
