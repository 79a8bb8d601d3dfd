//! Event descriptions for diagrams.

use std::collections::BTreeMap;

use steadfast_base::label::Label;

use super::chart::call;
use crate::history::{Entry, Kind};
use crate::trace::Record;
use crate::trace::annotation::ProgramNames;
use crate::trace::render::{Options, Renderer, Style};

/// Renders events like trace lines, but spells out client operations.
pub(super) struct Describer {
    renderer: Renderer,
    /// The latest invocation of each client in each history.
    invocations: BTreeMap<(Label, Label), Entry>,
}

impl Describer {
    pub(super) fn new(options: Options) -> Self {
        Self {
            renderer: Renderer::new(options),
            invocations: BTreeMap::new(),
        }
    }

    pub(super) fn with_programs(mut self, names: &ProgramNames) -> Self {
        self.renderer = self.renderer.with_programs(names);
        self
    }

    /// Describes a record in the given style.
    pub(super) fn styled(&mut self, record: &Record, style: Style<'_>) -> String {
        let text = self.renderer.event_text(record, style);
        self.operation(record, style).unwrap_or(text)
    }

    /// Describes a record as plain text, with the word `session` before session IDs.
    pub(super) fn plain(&mut self, record: &Record) -> String {
        self.styled(record, Style::LABELED)
    }

    /// Updates the state from a record that is not shown.
    pub(super) fn learn(&mut self, record: &Record) {
        self.renderer.learn(record);
        self.operation(record, Style::PLAIN);
    }

    /// Returns `n1.2`, `n1` before the node's first start, or `world`.
    pub(super) fn place(&self, record: &Record) -> String {
        self.renderer.place(record)
    }

    /// Describes a client's invocation or completion, or returns `None` for any other
    /// record.
    fn operation(&mut self, record: &Record, style: Style<'_>) -> Option<String> {
        let (history, entry) = record.history_entry()?;
        let client = format!("{history}: {}", style.name(&entry.process));
        let key = (Label::from(history), entry.process.clone());
        let result = match entry.kind {
            Kind::Invoke => {
                let description = format!("{client} invokes: {}", styled_call(&entry, style));
                self.invocations.insert(key, entry);
                return Some(description);
            }
            Kind::Ok if entry.value.is_null() => "ok".to_owned(),
            Kind::Ok => entry.value.to_string(),
            Kind::Fail => "failure".to_owned(),
            Kind::Info => "no response".to_owned(),
        };
        let call = match self.invocations.get(&key) {
            Some(invocation) => format!(" ({})", styled_call(invocation, style)),
            None => String::new(),
        };
        Some(format!("{client} receives: {result}{call}"))
    }
}

/// Formats an invocation, with its key in the given style.
fn styled_call(entry: &Entry, style: Style<'_>) -> String {
    let key = entry.key.as_ref().map(|key| style.name(key));
    call(&Entry {
        key: key.map(Label::from),
        ..entry.clone()
    })
}
