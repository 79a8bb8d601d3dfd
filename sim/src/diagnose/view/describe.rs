//! Event descriptions for diagrams.

use steadfast::Label;
use steadfast::collections::SortedMap;

use super::chart::{call, history_entry};
use crate::history::{Entry, Kind};
use crate::trace::Record;
use crate::trace::annotation::ProgramNames;
use crate::trace::render::{Marks, Name, Options, Renderer};

/// Renders events like trace lines, but spells out client operations and labels session IDs
/// with the word `session`.
pub(super) struct Describer {
    renderer: Renderer,
    /// The latest invocation of each client in each history.
    invocations: SortedMap<(Label, Label), Entry>,
}

impl Describer {
    pub(super) fn new(options: Options) -> Self {
        Self {
            renderer: Renderer::new(options),
            invocations: SortedMap::new(),
        }
    }

    pub(super) fn with_programs(mut self, names: &ProgramNames) -> Self {
        self.renderer = self.renderer.with_programs(names);
        self
    }

    /// Describes a record, with [`Marks`] around names.
    pub(super) fn marked(&mut self, record: &Record) -> String {
        let text = self.renderer.marked_text(record);
        self.operation(record)
            .unwrap_or_else(|| text.replace(Marks::SESSION, "session "))
    }

    /// Describes a record as plain text.
    pub(super) fn plain(&mut self, record: &Record) -> String {
        let mut text = self.marked(record);
        text.retain(|char| char != Marks::NAME_START && char != Marks::NAME_END);
        text
    }

    /// Updates the state from a record that is not shown.
    pub(super) fn learn(&mut self, record: &Record) {
        self.renderer.learn(record);
        self.operation(record);
    }

    /// Returns `n1.2`, `n1` before the node's first start, or `world`.
    pub(super) fn place(&self, record: &Record) -> String {
        self.renderer.place(record)
    }

    /// Describes a client's invocation or completion, or returns `None` for any other
    /// record.
    fn operation(&mut self, record: &Record) -> Option<String> {
        let (history, entry) = history_entry(record)?;
        let client = format!("{history}: {}", Name(&entry.process));
        let key = (Label::from(history), entry.process.clone());
        let result = match entry.kind {
            Kind::Invoke => {
                let description = format!("{client} invokes: {}", marked_call(&entry));
                self.invocations.insert(key, entry);
                return Some(description);
            }
            Kind::Ok if entry.value.is_null() => "ok".to_owned(),
            Kind::Ok => entry.value.to_string(),
            Kind::Fail => "failure".to_owned(),
            Kind::Info => "no response".to_owned(),
        };
        let call = self
            .invocations
            .get(&key)
            .map(marked_call)
            .map_or_else(String::new, |call| format!(" ({call})"));
        Some(format!("{client} receives: {result}{call}"))
    }
}

/// Formats an invocation, with marks around the key.
fn marked_call(entry: &Entry) -> String {
    let key = entry.key.as_ref().map(|key| Name(key).to_string());
    call(&Entry {
        key: key.map(Label::from),
        ..entry.clone()
    })
}
