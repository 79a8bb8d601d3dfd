//! The live processes and tasks of a node.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use steadfast_base::label::Label;
use steadfast_base::runtime::Incarnation;

/// The processes and raw tasks of a node's current incarnation.
#[derive(Default)]
pub(super) struct NodeState {
    /// `None` while the node is down.
    pub(super) incarnation: Option<Incarnation>,
    /// The last terminated incarnation, and how it terminated.
    pub(super) terminated: Option<(Incarnation, Termination)>,
    /// The live processes, by node-local ID.
    pub(super) processes: BTreeMap<u64, Process>,
    /// The live tasks, by ordinal.
    pub(super) tasks: BTreeMap<u64, Task>,
    /// Processes whose task has not been spawned yet.
    pub(super) awaiting_task: Vec<(u64, Label)>,
}

/// The way in which an incarnation ended.
#[derive(Clone, Copy)]
pub(super) enum Termination {
    Crashed,
    Stopped,
}

impl fmt::Display for Termination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Crashed => "crashed",
            Self::Stopped => "stopped",
        })
    }
}

pub(super) struct Process {
    pub(super) parent: Option<u64>,
    pub(super) path: Label,
    pub(super) children: BTreeSet<u64>,
    pub(super) task: Option<u64>,
}

pub(super) struct Task {
    pub(super) name: Label,
    pub(super) place: Label,
    /// The process that this task runs, while that process is alive.
    pub(super) process: Option<u64>,
    /// The live raw tasks that this task spawned.
    pub(super) owned: BTreeSet<u64>,
    pub(super) owner: Option<u64>,
    /// The time at which its owner or its process terminated.
    pub(super) orphaned_at: Option<u64>,
}

impl NodeState {
    pub(super) fn terminated(incarnation: Incarnation, how: Termination) -> Self {
        Self {
            terminated: Some((incarnation, how)),
            ..Self::default()
        }
    }

    /// Returns how the incarnation terminated, if it has. With `None`, applies to the node.
    pub(super) fn termination(&self, incarnation: Option<Incarnation>) -> Option<Termination> {
        let (last, how) = self.terminated?;
        let terminated = match incarnation {
            Some(incarnation) => incarnation <= last,
            None => self.incarnation.is_none(),
        };
        terminated.then_some(how)
    }

    /// Assigns a task to its process and returns that process. Starts may nest, so the most
    /// recent process waiting under the name is chosen.
    pub(super) fn claim(&mut self, name: &Label, ordinal: u64) -> Option<u64> {
        let waiting = self
            .awaiting_task
            .iter()
            .rposition(|(_, path)| path == name)?;
        let (local, _) = self.awaiting_task.remove(waiting);
        self.processes.get_mut(&local)?.task = Some(ordinal);
        Some(local)
    }

    /// Describes the processes with the given node-local IDs.
    pub(super) fn list_processes<'a>(&self, locals: impl Iterator<Item = &'a u64>) -> String {
        let name = |local: &u64| match self.processes.get(local) {
            Some(process) => format!("{} ({local})", process.path),
            None => local.to_string(),
        };
        list(Vec::from_iter(locals).into_iter(), name)
    }

    /// Describes the live processes and the raw tasks whose owner is alive, if there are any.
    pub(super) fn list_alive(&self) -> Option<String> {
        let tasks: Vec<&Task> = self
            .tasks
            .values()
            .filter(|task| task.process.is_none() && task.orphaned_at.is_none())
            .collect();
        let mut alive = Vec::new();
        if !self.processes.is_empty() {
            alive.push(format!(
                "processes {}",
                self.list_processes(self.processes.keys())
            ));
        }
        if !tasks.is_empty() {
            let name = |task: &&Task| format!("{} of {}", task.name, task.place);
            alive.push(format!("tasks {}", list(tasks.iter(), name)));
        }
        (!alive.is_empty()).then(|| alive.join(" and "))
    }
}

/// Formats at most five names and the number of remaining ones.
fn list<T>(items: impl ExactSizeIterator<Item = T>, name: impl Fn(T) -> String) -> String {
    const NAMED_MAX: usize = 5;
    let more = items.len().saturating_sub(NAMED_MAX);
    let names: Vec<String> = items.take(NAMED_MAX).map(name).collect();
    let names = names.join(", ");
    if more == 0 {
        names
    } else {
        format!("{names} and {more} more")
    }
}
