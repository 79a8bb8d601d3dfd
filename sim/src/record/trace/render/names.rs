//! Logical names of processes, tasks and faults, collected from the records.

use std::fmt;

use steadfast::Label;
use steadfast::collections::SortedMap;
use steadfast::event::{Event, ProcessEvent};
use steadfast::process::ProcessId;
use steadfast::runtime::{Incarnation, NodeId};
use steadfast::store::LeaseId;

use crate::trace::annotation::ProgramNames;
use crate::trace::{FaultEvent, NodeEvent, Record, TaskEvent, TaskId, TraceEvent};

struct ProcessName {
    path: Label,
    /// The number of earlier processes with this path in the same incarnation, plus one.
    occurrence: u64,
}

/// The names defined by the records so far.
#[derive(Default)]
pub(super) struct Names {
    processes: SortedMap<ProcessId, ProcessName>,
    occurrences: SortedMap<(NodeId, Incarnation, Label), u64>,
    tasks: SortedMap<TaskId, Label>,
    faults: SortedMap<u32, &'static str>,
    incarnations: SortedMap<NodeId, Incarnation>,
    pub(super) programs: ProgramNames,
}

impl Names {
    pub(super) fn learn(&mut self, record: &Record) {
        match &record.event {
            TraceEvent::Core(Event::Process(ProcessEvent::Spawned { process, path, .. })) => {
                let key = (process.node, process.incarnation, path.clone());
                let occurrences = self.occurrences.entry(key).or_default();
                *occurrences += 1;
                let path = path.clone();
                let occurrence = *occurrences;
                self.processes
                    .insert(*process, ProcessName { path, occurrence });
            }
            TraceEvent::Node(NodeEvent::Started { incarnation }) => {
                if let Some(node) = record.node {
                    self.incarnations.insert(node, *incarnation);
                }
            }
            TraceEvent::Task(TaskEvent::Spawned { task, name, .. }) => {
                self.tasks.insert(*task, name.clone());
            }
            TraceEvent::Fault(FaultEvent::Fired {
                episode,
                fault,
                target,
            }) => {
                self.faults.insert(*episode, fault.word_on(target));
            }
            TraceEvent::Core(_)
            | TraceEvent::Run(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_) => {}
        }
    }

    /// The name of the host, or `n1.2`, or `n1` before its first start, or `world`.
    pub(super) fn place(&self, node: Option<NodeId>) -> String {
        match node.map(|node| (node, self.incarnations.get(&node))) {
            None => "world".to_owned(),
            Some((node, _)) if self.programs.hosts.contains_key(&node) => self.programs.node(node),
            Some((node, None)) => node.to_string(),
            Some((node, Some(incarnation))) => format!("{node}.{incarnation}"),
        }
    }

    /// `<n1.1.3> top/worker`, or `top/worker` without the id.
    pub(super) fn process(&self, process: ProcessId, ids: bool) -> String {
        match self.processes.get(&process) {
            None => process.to_string(),
            Some(name) if ids => format!("{process} {}", Name(&name.path)),
            Some(name) if name.occurrence == 1 => Name(&name.path).to_string(),
            Some(name) => format!("{}({})", Name(&name.path), name.occurrence),
        }
    }

    /// `n1.1/4 name`.
    pub(super) fn task(&self, task: TaskId) -> String {
        match self.tasks.get(&task) {
            None => task.to_string(),
            Some(name) => format!("{task} {}", Name(name)),
        }
    }

    /// `0 (drop)`, or `0` before it has fired.
    pub(super) fn fault(&self, episode: u32) -> String {
        match self.faults.get(&episode) {
            None => episode.to_string(),
            Some(fault) => format!("{episode} ({fault})"),
        }
    }
}

/// Displays text on one line by escaping control characters.
pub(crate) struct OneLine<'a>(pub(crate) &'a str);

impl fmt::Display for OneLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|c| {
            if c.is_control() {
                write!(f, "{}", c.escape_default())
            } else {
                fmt::Write::write_char(f, c)
            }
        })
    }
}

/// Control characters that delimit names and prefix session IDs in rendered events. Escaped
/// text never contains them, so names can be found and highlighted unambiguously.
pub(crate) struct Marks;

impl Marks {
    pub(crate) const NAME_START: char = '\u{2}';
    pub(crate) const NAME_END: char = '\u{3}';
    pub(crate) const SESSION: char = '\u{4}';
}

/// Displays a name, escaped and enclosed in marks.
pub(crate) struct Name<'a>(pub(crate) &'a str);

impl fmt::Display for Name<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = OneLine(self.0);
        write!(f, "{}{text}{}", Marks::NAME_START, Marks::NAME_END)
    }
}

/// Displays a session ID, which is a bare number unless the renderer quotes names.
pub(super) struct Session<'a>(pub(super) &'a LeaseId);

impl fmt::Display for Session<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", Marks::SESSION, self.0.0)
    }
}

/// Removes the marks from rendered text. With `quoted`, puts names in quotes and prefixes
/// session IDs with `session`.
pub(crate) fn unmark(mut marked: String, quoted: bool) -> String {
    if !quoted {
        let marks = [Marks::NAME_START, Marks::NAME_END, Marks::SESSION];
        marked.retain(|char| !marks.contains(&char));
        return marked;
    }
    let mut text = String::with_capacity(marked.len());
    let mut inside = false;
    for char in marked.chars() {
        match char {
            Marks::NAME_START | Marks::NAME_END => {
                inside = char == Marks::NAME_START;
                text.push('"');
            }
            Marks::SESSION => text.push_str("session "),
            '"' | '\\' if inside => text.extend(['\\', char]),
            _ => text.push(char),
        }
    }
    text
}
