//! Checks that no process or task outlives its parent or owner.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use steadfast_base::__private::audit::{Evidence, WorkEvidence};
use steadfast_base::event::{BootEvent, Event, FailureEvent, ProcessEvent};
use steadfast_base::label::Label;
use steadfast_base::runtime::{Incarnation, NodeId};
use steadfast_base::types::ProcessId;

use super::node_state::{NodeState, Process, Task, Termination};
use super::owners::Owners;
use crate::check::framework::{
    Checker, ClockTolerance, Deadlines, Findings, checker_metadata, invariants,
};
use crate::trace::subject::subject;
use crate::trace::{NodeEvent, Record, TaskEvent, TaskId, TraceEvent};

invariants! {
    NO_ORPHANED_TASK = "no_task_outlives_its_owner": "no task outlives its owner";
    NO_ORPHANED_CHILD = "no_child_outlives_its_parent": "no child outlives its parent";
    LIVE_PARENT = "born_under_the_living": "a process starts only under a live parent";
    SPAWNED_BY_RUNTIME = "every_task_is_the_runtimes": "every task is spawned through the runtime";
    TASK_RUNS_UNTIL_EXIT = "a_process_has_its_task":
        "the task of a process runs until the process exits";
    EMPTY_AFTER_STOP = "nothing_lives_after_a_stop":
        "a stopped node has no live processes or tasks";
    NO_EVENTS_AFTER_END = "nothing_is_seen_after_the_end":
        "a crashed or stopped node emits no events";
}

/// Checks the "no orphans" guarantee.
///
/// A process belongs to the parent named in its `Spawned` event, regardless of which task
/// started it, because a task supervisor starts tasks on behalf of its callers. A raw task
/// that does not run a process belongs to the task that spawned it. A process's task is the
/// next one spawned under the process's path.
///
/// In simulation, a raw task also belongs to its handle, and a process to the task handle,
/// wait, stream, health check, start call or session handle that it runs for.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | a process starts only under a live parent | a process starts under a parent that is not alive | `born_under_the_living` |
/// | no child outlives its parent | a process exits while one of its children is alive | `no_child_outlives_its_parent` |
/// | the task of a process runs until the process exits | the task of a process ends before the process exits | `a_process_has_its_task` |
/// | no task outlives its owner | a raw task outlives its owner by more than the grace period | `no_task_outlives_its_owner` |
/// | a process stops when its owner is dropped | a process has not begun to stop within the grace period after such an owner was dropped | `no_process_outlives_its_owner` |
/// | a crashed or stopped node emits no events | an incarnation emits an event after it crashed or stopped | `nothing_is_seen_after_the_end` |
/// | a stopped node has no live processes or tasks | a process or a raw task is alive when its node has stopped | `nothing_lives_after_a_stop` |
/// | every task is spawned through the runtime | a node has tasks that were not spawned through the runtime | `every_task_is_the_runtimes` |
///
/// A raw task is aborted when its handle is dropped, but terminates only at its next poll.
/// It therefore has a grace period of 50 ms of simulated time, extended on a slow or paused
/// node. Memory is bounded by the number of live processes and tasks.
pub struct Orphans {
    nodes: BTreeMap<NodeId, NodeState>,
    /// The ends of the grace periods of raw tasks.
    grace: Deadlines<TaskId>,
    owners: Owners,
    clocks: ClockTolerance,
}

impl Orphans {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            nodes: BTreeMap::new(),
            grace: Deadlines::new(),
            owners: Owners::new(),
            clocks: ClockTolerance::new(),
        }
    }

    fn node_state(&mut self, node: NodeId) -> &mut NodeState {
        self.nodes.entry(node).or_default()
    }

    fn core(&mut self, record: &Record, event: &Event, findings: &mut Findings) {
        let Some(node) = record.node else { return };
        if let Some(terminated) = self.node_state(node).termination(emitter(event)) {
            let detail = format!("{node} emitted an event after it had {terminated}");
            findings.violated(NO_EVENTS_AFTER_END, detail);
            return;
        }
        let Event::Process(event) = event else { return };
        match event {
            ProcessEvent::Spawned {
                process,
                parent,
                path,
            } => self.spawned(*process, *parent, path, findings),
            ProcessEvent::Exited { process, .. } => self.exited(*process, record.time, findings),
            ProcessEvent::MessageDiscarded { .. } => {}
        }
    }

    fn spawned(
        &mut self,
        process: ProcessId,
        parent: Option<ProcessId>,
        path: &Label,
        findings: &mut Findings,
    ) {
        let state = self.node_state(process.node);
        if let Some(parent) = parent {
            // Local IDs repeat across nodes and incarnations, so the lookup alone could find an
            // unrelated process.
            let is_local = (parent.node, parent.incarnation) == (process.node, process.incarnation);
            match state.processes.get_mut(&parent.local) {
                Some(parent_entry) if is_local => {
                    parent_entry.children.insert(process.local);
                }
                Some(_) | None => {
                    let detail = format!("{process} {path} started under {parent}, not alive");
                    findings.violated(LIVE_PARENT, detail);
                }
            }
        }
        state.awaiting_task.push((process.local, path.clone()));
        let entry = Process {
            parent: parent.map(|parent| parent.local),
            path: path.clone(),
            children: BTreeSet::new(),
            task: None,
        };
        state.processes.insert(process.local, entry);
    }

    fn exited(&mut self, process: ProcessId, time: u64, findings: &mut Findings) {
        let state = self.node_state(process.node);
        let Some(entry) = state.processes.remove(&process.local) else {
            return;
        };
        state
            .awaiting_task
            .retain(|(local, _)| *local != process.local);
        if !entry.children.is_empty() {
            let children = state.list_processes(entry.children.iter());
            let detail = format!("{process} {} exited before {children}", entry.path);
            findings.violated(NO_ORPHANED_CHILD, detail);
        }
        if let Some(parent) = entry.parent
            && let Some(parent) = state.processes.get_mut(&parent)
        {
            parent.children.remove(&process.local);
        }
        // The process publishes its exit from its own task, which is now a raw task that must end.
        if let Some(ordinal) = entry.task {
            if let Some(task) = state.tasks.get_mut(&ordinal) {
                task.process = None;
            }
            let task = TaskId {
                node: process.node,
                incarnation: process.incarnation,
                ordinal,
            };
            self.grant_grace(task, time);
        }
    }

    fn task(&mut self, record: &Record, event: &TaskEvent, findings: &mut Findings) {
        let task = match event {
            TaskEvent::Spawned { task, .. } | TaskEvent::Ended { task, .. } => *task,
            TaskEvent::Foreign { count: 0 } => return,
            TaskEvent::Foreign { count } => {
                let node = record
                    .node
                    .map_or_else(String::new, |node| format!(" on {node}"));
                let detail = format!("{count} tasks{node} were not started through the runtime");
                findings.violated(SPAWNED_BY_RUNTIME, detail);
                return;
            }
        };
        let state = self.node_state(task.node);
        // A task that was being aborted when its node stopped is still known, and may end later.
        if !state.tasks.contains_key(&task.ordinal)
            && let Some(terminated) = state.termination(Some(task.incarnation))
        {
            let detail = format!("task {task} was seen after its node had {terminated}");
            findings.violated(NO_EVENTS_AFTER_END, detail);
            return;
        }
        match event {
            TaskEvent::Spawned {
                owner, name, place, ..
            } => self.task_spawned(task, *owner, name, place, record.time),
            TaskEvent::Ended { .. } => self.task_ended(task, record.time, findings),
            TaskEvent::Foreign { .. } => {}
        }
    }

    fn task_spawned(
        &mut self,
        task: TaskId,
        owner: Option<TaskId>,
        name: &Label,
        place: &Label,
        time: u64,
    ) {
        let state = self.node_state(task.node);
        let process = state.claim(name, task.ordinal);
        // A process is owned by its parent, not by the task that spawned it.
        let owner = if process.is_some() { None } else { owner };
        let mut is_orphaned = false;
        if let Some(owner) = owner {
            if let Some(owner) = state.tasks.get_mut(&owner.ordinal) {
                owner.owned.insert(task.ordinal);
            } else {
                is_orphaned = true;
            }
        }
        let entry = Task {
            name: name.clone(),
            place: place.clone(),
            process,
            owned: BTreeSet::new(),
            owner: owner.map(|owner| owner.ordinal),
            orphaned_at: None,
        };
        state.tasks.insert(task.ordinal, entry);
        if is_orphaned {
            self.grant_grace(task, time);
        }
    }

    fn task_ended(&mut self, task: TaskId, time: u64, findings: &mut Findings) {
        let state = self.node_state(task.node);
        let Some(entry) = state.tasks.remove(&task.ordinal) else {
            return;
        };
        if let Some(owner) = entry.owner
            && let Some(owner) = state.tasks.get_mut(&owner)
        {
            owner.owned.remove(&task.ordinal);
        }
        if let Some(process) = entry.process {
            let detail = format!(
                "task {task} of {} ended, but the process did not exit",
                state.list_processes([process].iter())
            );
            findings.violated(TASK_RUNS_UNTIL_EXIT, detail);
        }
        for ordinal in entry.owned {
            self.grant_grace(TaskId { ordinal, ..task }, time);
        }
    }

    fn grant_grace(&mut self, task: TaskId, time: u64) {
        if let Some(entry) = self.node_state(task.node).tasks.get_mut(&task.ordinal) {
            // A task can lose both its owner and its handle. The second loss must not extend its
            // grace period.
            entry.orphaned_at.get_or_insert(time);
            let until = self.clocks.latest(task.node, time, time, Duration::ZERO);
            self.grace.set(until, task);
        }
    }

    fn expire(&mut self, now: u64, findings: &mut Findings) {
        while let Some(task) = self.grace.pop_overdue(now) {
            let Some(state) = self.nodes.get_mut(&task.node) else {
                continue;
            };
            let found = state.tasks.get(&task.ordinal);
            let Some((entry, since)) = found.and_then(|entry| Some((entry, entry.orphaned_at?)))
            else {
                continue;
            };
            // The node may have been paused or slowed since the deadline was set.
            let until = self.clocks.latest(task.node, since, now, Duration::ZERO);
            if until >= now {
                self.grace.set(until, task);
                continue;
            }
            let detail = format!(
                "task {task} {} of {} is alive {:?} after its owner terminated",
                entry.name,
                entry.place,
                Duration::from_nanos(now - since)
            );
            findings.violated(NO_ORPHANED_TASK, detail);
            state.tasks.remove(&task.ordinal);
        }
    }

    fn node(&mut self, node: NodeId, event: &NodeEvent, findings: &mut Findings) {
        let state = self.node_state(node);
        match event {
            NodeEvent::Started { incarnation } => {
                *state = NodeState {
                    incarnation: Some(*incarnation),
                    terminated: state.terminated,
                    ..NodeState::default()
                };
            }
            NodeEvent::Crashed { incarnation, .. } => {
                *state = NodeState::terminated(*incarnation, Termination::Crashed);
            }
            NodeEvent::Stopped { incarnation, .. } => {
                let alive = state.list_alive();
                if let Some(alive) = alive {
                    let detail = format!("{node} has stopped, but {alive} are alive");
                    findings.violated(EMPTY_AFTER_STOP, detail);
                }
                let mut tasks = std::mem::take(&mut state.tasks);
                // Keep tasks that are being aborted, so that their grace period is still
                // checked.
                tasks.retain(|_, task| task.orphaned_at.is_some());
                *state = NodeState::terminated(*incarnation, Termination::Stopped);
                state.tasks = tasks;
            }
            NodeEvent::Paused | NodeEvent::Resumed | NodeEvent::Stopping { .. } => {}
        }
    }
}

impl Default for Orphans {
    fn default() -> Self {
        Self::new()
    }
}

impl Checker for Orphans {
    checker_metadata!(name: "orphans", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        self.owners.expire(record.time, &self.clocks, findings);
        // This precedes the record, which may be the end of a task that comes too late.
        self.expire(record.time, findings);
        self.owners.observe(record);
        match &record.event {
            TraceEvent::Net(_) | TraceEvent::Disk(_) => {}
            TraceEvent::Core(event) => self.core(record, event, findings),
            TraceEvent::Task(event) => self.task(record, event, findings),
            TraceEvent::Node(event) => {
                self.clocks.observe(record);
                if let Some(node) = record.node {
                    self.node(node, event, findings);
                }
            }
            TraceEvent::Run(_) | TraceEvent::Fault(_) => self.clocks.observe(record),
        }
    }

    fn audit(&mut self, time: u64, evidence: &Evidence) {
        let Evidence::Work(evidence) = evidence else {
            return;
        };
        match *evidence {
            WorkEvidence::OwnerDropped { process, owner } => {
                self.owners.owner_dropped(time, process, owner);
            }
            WorkEvidence::Stopping(process) => self.owners.stopping(process),
            WorkEvidence::TaskHandleDropped {
                node,
                incarnation,
                ordinal,
            } => {
                let task = TaskId {
                    node,
                    incarnation,
                    ordinal,
                };
                self.grant_grace(task, time);
            }
        }
    }
}

/// Returns the incarnation that emitted an event, if the event identifies it.
const fn emitter(event: &Event) -> Option<Incarnation> {
    match event {
        Event::Process(
            ProcessEvent::Spawned { process, .. }
            | ProcessEvent::Exited { process, .. }
            | ProcessEvent::MessageDiscarded { process, .. },
        ) => Some(process.incarnation),
        Event::Supervision(event) => Some(subject(event).0.incarnation),
        Event::Boot(BootEvent::ServiceStarted { process, .. }) => Some(process.incarnation),
        Event::Failure(
            FailureEvent::Delivered { failure, .. }
            | FailureEvent::Settled { failure, .. }
            | FailureEvent::Dropped { failure, .. },
        ) => Some(failure.incarnation),
        Event::Boot(_)
        | Event::Membership(_)
        | Event::Store(_)
        | Event::Registry(_)
        | Event::Coordination(_)
        | Event::Failure(FailureEvent::Incident { .. }) => None,
    }
}
