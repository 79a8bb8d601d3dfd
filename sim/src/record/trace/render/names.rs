//! Logical names of processes, tasks and faults, collected from the records.

use std::collections::BTreeMap;

use steadfast_base::event::{Event, ProcessEvent};
use steadfast_base::label::Label;
use steadfast_base::runtime::{Incarnation, NodeId};
use steadfast_base::types::ProcessId;

use super::style::Style;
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
    processes: BTreeMap<ProcessId, ProcessName>,
    occurrences: BTreeMap<(NodeId, Incarnation, Label), u64>,
    tasks: BTreeMap<TaskId, Label>,
    faults: BTreeMap<u32, &'static str>,
    incarnations: BTreeMap<NodeId, Incarnation>,
    pub(super) programs: ProgramNames,
}

impl Names {
    /// Collects the names that a record defines.
    pub(super) fn observe(&mut self, record: &Record) {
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

    /// Returns the name of a node's host, or else `n1.2`, `n1` before its first start, or `world`.
    pub(super) fn place(&self, node: Option<NodeId>) -> String {
        match node.map(|node| (node, self.incarnations.get(&node))) {
            None => "world".to_owned(),
            Some((node, _)) if self.programs.hosts.contains_key(&node) => self.programs.node(node),
            Some((node, None)) => node.to_string(),
            Some((node, Some(incarnation))) => format!("{node}.{incarnation}"),
        }
    }

    /// Returns the name of a process: `<n1.1.3> top/worker`, or `top/worker` without `ids`.
    pub(super) fn process(&self, process: ProcessId, ids: bool, style: Style<'_>) -> String {
        match self.processes.get(&process) {
            None => process.to_string(),
            Some(name) if ids => format!("{process} {}", style.name(&name.path)),
            Some(name) if name.occurrence == 1 => style.name(&name.path),
            Some(name) => format!("{}({})", style.name(&name.path), name.occurrence),
        }
    }

    /// Returns the ID and name of a task, such as `n1.1/4 worker`.
    pub(super) fn task(&self, task: TaskId, style: Style<'_>) -> String {
        match self.tasks.get(&task) {
            None => task.to_string(),
            Some(name) => format!("{task} {}", style.name(name)),
        }
    }

    /// Returns the name of an episode: `0 (drop)`, or `0` before it has fired.
    pub(super) fn fault(&self, episode: u32) -> String {
        match self.faults.get(&episode) {
            None => episode.to_string(),
            Some(fault) => format!("{episode} ({fault})"),
        }
    }
}
