//! The text of a [`Snapshot`](crate::Snapshot): the actions of the user's processes, by object.
//!
//! `reader` and `coordination` translate events into an `outline`, which orders and prints them.
//! `moves` and `retries` recognize the steps that depend on the library's timing.
//! Users store the result, so its wording is a stored format.

mod coordination;
mod moves;
mod outline;
mod reader;
mod retries;

use std::collections::BTreeSet;

use regex_lite::Regex;

use self::outline::Kind;
use self::reader::Reader;
use super::annotation::{Annotation, ProgramEvent, SnapshotEvent};
use super::filter::{FilterError, is_part};
use super::{Phase, Record, RunEvent, TraceEvent};

pub(crate) use outline::NodeNames;

/// The parts of a run that a snapshot shows.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    /// Empty for all objects.
    pub(crate) subjects: Vec<String>,
    pub(crate) log_targets: Vec<String>,
    pub(crate) node_names: NodeNames,
    pub(crate) shows_waits: bool,
    /// Patterns in the text, each with its replacement.
    pub(crate) filters: Vec<(Regex, String)>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum SelectionError {
    #[error(
        "the program has no coordination, registry, actor or restart events; \
         select its `tracing` events with `.snapshot().logs(…)`"
    )]
    Empty,
    #[error("its filters remove the whole text")]
    Filtered,
    #[error(transparent)]
    Subject(FilterError),
    #[error("no `tracing` event has the target {0:?}")]
    Target(String),
    #[error("{0}")]
    Truncated(String),
}

impl Selection {
    pub(crate) fn render(
        &self,
        records: &[Record],
        annotations: &[Annotation],
    ) -> Result<String, SelectionError> {
        let mut reader = Reader::new(annotations, self.shows_waits);
        let mut unused_targets: Vec<&String> = self.log_targets.iter().collect();
        let mut annotations = annotations.iter().peekable();
        for record in records {
            let mut caller = None;
            while let Some(Annotation { source, event, .. }) =
                annotations.next_if(|next| next.index <= record.index)
            {
                if let ProgramEvent::Snapshot(event) = event {
                    match event {
                        SnapshotEvent::Caller(task) => caller = Some(task),
                        SnapshotEvent::ActorStep(step) => reader.actor_step(source.node, step),
                        SnapshotEvent::Rebalancing {
                            process,
                            is_requested,
                        } => {
                            reader.rebalancing(*process, *is_requested);
                        }
                        SnapshotEvent::RequestFailed(error) => {
                            reader.retries.fail_request(source.node, error);
                        }
                    }
                } else if let ProgramEvent::Truncated(reason) = event {
                    return Err(SelectionError::Truncated(reason.clone()));
                } else if let ProgramEvent::Log(log) = event
                    && self.log_targets.iter().any(|target| log.is_within(target))
                {
                    unused_targets.retain(|target| !log.is_within(target));
                    reader.log(source, log);
                }
            }
            // The final shutdown is the simulator's action, and the nodes race in it.
            if record.event == TraceEvent::Run(RunEvent::PhaseStarted { phase: Phase::Stop }) {
                break;
            }
            reader.record(record, caller);
        }
        if let Some(target) = unused_targets.first() {
            return Err(SelectionError::Target((*target).clone()));
        }

        let sections = std::mem::take(&mut reader.outline.sections);
        let objects = sections.keys().filter(|(kind, _)| *kind != Kind::Logs);
        let names: BTreeSet<String> = objects.map(|(_, name)| name.clone()).collect();
        let is_unknown = |subject: &&String| !names.iter().any(|name| is_part(subject, name));
        if let Some(subject) = self.subjects.iter().find(is_unknown) {
            return Err(SelectionError::Subject(FilterError::unknown(
                subject, names,
            )));
        }
        if sections.is_empty() {
            return Err(SelectionError::Empty);
        }
        let mask = |text: &str| self.filter(reader.name_processes(text.to_owned()));
        let text: String = sections
            .into_iter()
            .filter(|((kind, name), _)| *kind == Kind::Logs || self.includes(name))
            .map(|((kind, name), section)| section.render(kind, &name, self.node_names, mask))
            .collect();
        match mask(&text) {
            text if text.trim().is_empty() => Err(SelectionError::Filtered),
            text => Ok(text),
        }
    }

    fn filter(&self, mut text: String) -> String {
        for (pattern, replacement) in &self.filters {
            text = pattern.replace_all(&text, replacement).into_owned();
        }
        text
    }

    fn includes(&self, name: &str) -> bool {
        self.subjects.is_empty() || self.subjects.iter().any(|subject| is_part(subject, name))
    }
}
