//! Attributes events to the user's processes, and translates those of names, actors and restarts.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::event::{
    CoordinationEvent, Event, ProcessEvent, RegistryEvent, SessionEvent, SupervisionEvent,
};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;
use steadfast_base::types::{Cause, ExitReason, Keys, Metadata, ProcessId};

use super::coordination::EventContext;
use super::moves::Moves;
use super::outline::{Entry, EntryKey, Kind, Outline, Owner, Status, Step};
use super::retries::{Retries, Worker};
use crate::trace::annotation::{
    ActorAction, ActorStep, Annotation, Log, ProgramEvent, SnapshotEvent, Source,
};
use crate::trace::conventions::{APPLICATION, CLUSTER_CHILDREN, user_path};
use crate::trace::subject::{subject, without_counters};
use crate::trace::{FaultEvent, NodeEvent, Record, TraceEvent};

/// Returns `NAME/key` if a cluster actor has performed the step. Unlike the name of its Rust type,
/// `NAME` is unique, and is also the name of its `process` section.
fn cluster_actor(step: &ActorStep) -> Option<&str> {
    let name = step.task.as_ref()?.strip_prefix(CLUSTER_CHILDREN)?;
    let has_key = step.actor.contains('/');
    (has_key && step.action != ActorAction::RequestFailed).then_some(name)
}

#[derive(Default)]
pub(super) struct Reader {
    pub(super) outline: Outline,
    shows_waits: bool,
    pub(super) retries: Retries,
    moves: Moves,
    running: BTreeSet<NodeId>,
    paths: BTreeMap<ProcessId, Label>,
    /// The registries and scopes whose names can have several holders.
    groups: BTreeSet<(Label, Label)>,
    /// The sections of cluster actors by Rust type and key, which are all that a failed request has.
    actors: BTreeMap<String, String>,
    /// The paths of the supervisors that add no counter to the names of their children.
    static_supervisors: BTreeSet<String>,
    stopping_supervisors: BTreeSet<ProcessId>,
    stopping_nodes: BTreeSet<NodeId>,
}

impl Reader {
    pub(super) fn new(annotations: &[Annotation], shows_waits: bool) -> Self {
        let mut reader = Self {
            shows_waits,
            ..Self::default()
        };
        for annotation in annotations {
            if let ProgramEvent::Snapshot(SnapshotEvent::ActorStep(step)) = &annotation.event
                && let Some(name) = cluster_actor(step)
            {
                reader.actors.insert(step.actor.clone(), name.to_owned());
            }
        }
        reader
    }

    /// Returns the user's name for the process at `path`, or `None` if it is the library's.
    fn user_process(&self, path: &str, node: Option<NodeId>) -> Option<Owner> {
        let name = user_path(path)?;
        let full_path = Some(path.to_owned().into());
        if path.starts_with(CLUSTER_CHILDREN) {
            return Some(Owner {
                name: name.to_owned(),
                node: None,
                path: full_path,
            });
        }
        let mut start = path.len() - name.len();
        let segments = name.split('/').map(|segment| {
            let parent = &path[..start.saturating_sub(1)];
            start += segment.len() + 1;
            if self.static_supervisors.contains(parent) {
                segment.to_owned()
            } else {
                without_counters(segment)
            }
        });
        let name = Vec::from_iter(segments).join("/");
        Some(Owner {
            name,
            node,
            path: full_path,
        })
    }

    fn worker(&self, path: &str, node: NodeId) -> Option<Worker> {
        self.user_process(path, Some(node))?.worker()
    }

    /// Returns the owner of a call by `task`. The test's workload is not a task of any node.
    fn caller(&self, task: Option<&Label>, node: Option<NodeId>) -> Owner {
        self.user_process(task.map_or("test", Label::as_str), node)
            .unwrap_or_default()
    }

    /// Replaces process IDs with names, because any new worker shifts the IDs.
    pub(super) fn name_processes(&self, mut text: String) -> String {
        for (process, path) in &self.paths {
            if !text.contains("<n") {
                break;
            }
            let owner = self.user_process(path, None);
            let name = owner.as_ref().map_or("system", |owner| &owner.name);
            text = text.replace(&process.to_string(), &format!("<{name}>"));
        }
        text
    }

    /// Reads a record. `task` has emitted it, if it is a coordination event.
    pub(super) fn record(&mut self, record: &Record, task: Option<&Label>) {
        if let (TraceEvent::Node(event), Some(node)) = (&record.event, record.node) {
            self.node(event, node);
        } else if let TraceEvent::Fault(FaultEvent::Fired { .. }) = record.event {
            self.retries.has_met_fault = true;
        }
        let TraceEvent::Core(event) = &record.event else {
            return;
        };
        match event {
            Event::Coordination(event) => self.coordination(event, record, task),
            Event::Registry(event) => self.registry(event, record),
            Event::Process(event) => self.process(event),
            Event::Supervision(event) => self.supervision(event),
            Event::Boot(_) | Event::Membership(_) | Event::Store(_) | Event::Failure(_) => {}
        }
    }

    fn node(&mut self, event: &NodeEvent, node: NodeId) {
        match event {
            NodeEvent::Started { .. } => {
                if self.running.is_empty() {
                    self.outline.next_epoch();
                }
                self.running.insert(node);
                self.stopping_nodes.remove(&node);
                self.retries.start_node(node);
            }
            NodeEvent::Crashed { .. } => {
                self.running.remove(&node);
                self.outline.crash(node);
            }
            NodeEvent::Stopped { .. } => {
                self.running.remove(&node);
            }
            NodeEvent::Stopping { .. } => {
                self.stopping_nodes.insert(node);
            }
            NodeEvent::Paused | NodeEvent::Resumed => {}
        }
    }

    fn coordination(&mut self, event: &CoordinationEvent, record: &Record, task: Option<&Label>) {
        let owner = self.caller(task, record.node);
        let context = EventContext {
            outline: &mut self.outline,
            retries: &mut self.retries,
            node: record.node,
            time: record.time,
            shows_waits: self.shows_waits,
            owner,
        };
        match event {
            CoordinationEvent::Lock(event) => context.lock(event),
            CoordinationEvent::Election(event) => context.election(event),
            CoordinationEvent::Barrier(event) => context.barrier(event),
            CoordinationEvent::Counter(event) => context.counter(event),
            CoordinationEvent::Consensus(event) => context.consensus(event),
            // A session's process is the library's, even if its coordinator is in the user's tree.
            CoordinationEvent::Session(SessionEvent::Opened { process, .. }) => {
                self.paths.remove(process);
            }
            CoordinationEvent::Session(_) => {}
        }
    }

    #[rustfmt::skip]
    fn registry(&mut self, event: &RegistryEvent, record: &Record) {
        use RegistryEvent as E;
        let (registry, key, process, step) = match event {
            E::ScopeOpened { registry, scope, keys } if *keys != Keys::Unique => {
                self.groups.insert((registry.clone(), scope.clone()));
                return;
            }
            E::NameRegistered { registry, key, process, metadata, .. } =>
                (registry, key, process, Step::Other(registered(metadata))),
            E::NameUpdated { registry, key, process, metadata, .. } =>
                (registry, key, process, Step::Other(format!("updated to {metadata}"))),
            E::NameUnregistered { registry, key, process, cause, .. } =>
                (registry, key, process, unregistered(cause).into()),
            E::NameRefused { registry, key, process, .. } =>
                (registry, key, process, Step::Refused),
            E::RegistryStarted { .. } | E::ScopeOpened { .. } | E::ScopeClosed { .. }
            | E::ConflictLost { .. } | E::ResolverFailed { .. } | E::PeerSynced { .. }
            | E::PeerDropped { .. } | E::WatcherResynced { .. } | E::BackendSwitched { .. }
            | E::SwitchRefused { .. } | E::BackendHealthChanged { .. } => return,
        };
        // The other nodes repeat each change, in the order of its arrival.
        let path = self.paths.get(process).filter(|_| record.node == Some(process.node));
        let Some(owner) = path.and_then(|path| self.user_process(path, record.node)) else {
            return;
        };
        let is_group = self.groups.contains(&(registry.clone(), key.scope.clone()));
        let kind = if is_group { Kind::Group } else { Kind::Name };
        let name = key.to_string();
        let section = self.outline.section(kind, &name);
        let Some(worker) = owner.worker() else { return };
        let failure = section.failure();
        if let E::NameRegistered { .. } = event {
            section.hide_registrations(&worker, |earlier| self.moves.departed.contains(&earlier));
        }
        let key = EntryKey::Registration(*process);
        let entry = section.entry(key.clone(), owner);
        entry.process = Some(*process);
        if let E::NameRefused { .. } = event {
            self.retries.update(&worker, |instance| instance.was_obstructed = true);
            if entry.status == Status::Pending {
                entry.status = failure;
            }
            return entry.push_once(step);
        }
        entry.steps.push(step);
        if let E::NameRegistered { .. } = event {
            self.retries.update(&worker, |instance| _ = instance.names.insert(name.clone()));
            entry.status = Status::Succeeded;
            entry.held_on = record.node;
            entry.order = (!is_group).then_some(record.index);
        } else if let E::NameUnregistered { .. } = event {
            entry.held_on = None;
            section.close(&key);
        }
    }

    fn process(&mut self, event: &ProcessEvent) {
        match event {
            ProcessEvent::Spawned { process, path, .. } => {
                self.paths.insert(*process, path.clone());
                if let Some(worker) = self.worker(path, process.node) {
                    self.retries.spawn(worker);
                }
                // Cluster children start on demand and on failover, and workers with their node.
                if path.starts_with(CLUSTER_CHILDREN) && !self.moves.spawn(path) {
                    self.start_step(path.clone(), process.node, "started");
                }
            }
            ProcessEvent::Exited { process, reason } => self.exit(*process, reason),
            ProcessEvent::MessageDiscarded { process, .. } => {
                if let Some(path) = self.paths.get(process).cloned() {
                    self.process_step(path, process.node, "discarded a message".to_owned());
                }
            }
        }
    }

    fn exit(&mut self, process: ProcessId, reason: &ExitReason) {
        let Some(path) = self.paths.get(&process).cloned() else {
            return;
        };
        if self.moves.exit(&path, process, reason.is_abnormal()) {
            return;
        }
        let step = self.name_processes(format!("exited: {reason}"));
        if let ExitReason::Error(error) = reason
            && let Some(worker) = self.worker(&path, process.node)
            && self.retries.fail(&worker, error, &step)
        {
            for section in self.outline.sections.values_mut() {
                section.hide_registrations(&worker, |holder| holder == process);
            }
            return;
        }
        let has_stopped_itself =
            path.as_str() == APPLICATION && !self.stopping_nodes.contains(&process.node);
        if reason.is_abnormal() {
            self.process_step(path, process.node, step);
        } else if has_stopped_itself || path.starts_with(CLUSTER_CHILDREN) {
            // No supervision event reports these exits.
            self.process_step(path, process.node, "exited".to_owned());
        }
    }

    pub(super) fn rebalancing(&mut self, process: ProcessId, is_requested: bool) {
        if let Some(path) = self.paths.get(&process) {
            self.moves.request(path, is_requested);
        }
    }

    #[rustfmt::skip]
    fn supervision(&mut self, event: &SupervisionEvent) {
        use SupervisionEvent as E;
        if let E::SupervisorStopping { supervisor, .. } = event {
            self.stopping_supervisors.insert(*supervisor);
        } else if let E::SupervisorStarted { supervisor, dynamic: false, .. } = event
            && let Some(path) = self.paths.get(supervisor)
        {
            self.static_supervisors.insert(path.as_str().to_owned());
        }
        let (supervisor, Some(child)) = subject(event) else {
            return;
        };
        let step = match event {
            E::ChildStarted { starts: 2.., .. } => "restarted",
            // Idle children also exit with their node or supervisor.
            E::ChildExited { process, reason, .. }
                if reason.is_abnormal()
                    || !self.paths.contains_key(process)
                    || self.stopping_nodes.contains(&process.node)
                    || self.stopping_supervisors.contains(&supervisor) => return,
            E::ChildExited { expected: false, .. } => "finished",
            E::ChildExited { expected: true, .. } => "stopped",
            E::ChildStartFailed { .. } => "failed to start",
            E::ChildIgnored { .. } => "declined to start",
            E::ChildLimitExceeded { .. } | E::IntensityExceeded { .. } =>
                "exceeded the restart limit",
            E::AutoShutdown { .. } => "shut its supervisor down",
            E::SupervisorStarted { .. } | E::SupervisorReconfigured { .. }
            | E::SupervisorStopping { .. } | E::SupervisorStopped { .. } | E::ChildAdded { .. }
            | E::ChildRemoved { .. } | E::ChildStarted { .. }
            | E::RestartScheduled { .. } | E::RestartCancelled { .. } | E::ChildStopping { .. }
            | E::ChildKilled { .. } => return,
        };
        let Some(parent) = self.paths.get(&supervisor) else {
            return;
        };
        let path = format!("{parent}/{child}").into();
        if let E::ChildStarted { .. } | E::ChildStartFailed { .. } = event {
            self.start_step(path, supervisor.node, step);
        } else {
            self.process_step(path, supervisor.node, step.to_owned());
        }
    }

    fn process_entry(&mut self, path: Label, node: NodeId) -> Option<&mut Entry> {
        let Owner { name, node, .. } = self.user_process(&path, Some(node))?;
        let owner = Owner {
            node,
            ..Owner::default()
        };
        let section = self.outline.section(Kind::Process, &name);
        Some(section.entry(EntryKey::Task(node, path), owner))
    }

    fn process_step(&mut self, path: Label, node: NodeId, step: String) {
        if let Some(entry) = self.process_entry(path, node) {
            entry.steps.push(Step::Other(step));
        }
    }

    /// Adds the result of a start, but only once for a series of retries.
    fn start_step(&mut self, path: Label, node: NodeId, step: &str) {
        let worker = self.worker(&path, node);
        if !worker.is_some_and(|worker| self.retries.is_retrying(&worker)) {
            self.process_step(path, node, step.to_owned());
        } else if let Some(entry) = self.process_entry(path, node) {
            entry.push_once(step.into());
        }
    }

    pub(super) fn actor_step(&mut self, node: Option<NodeId>, step: &ActorStep) {
        let task = step.task.clone().unwrap_or_else(|| "test".into());
        let by_type = self.actors.get(&step.actor).unwrap_or(&step.actor);
        let name = cluster_actor(step).unwrap_or(by_type).to_owned();
        let has_saved = self.outline.section(Kind::Actor, &name).saved.is_some();
        if self.moves.step(&task, &step.action, has_saved) {
            return;
        }
        let mut owner = self.caller(Some(&task), node);
        let has_failed = matches!(
            step.action,
            ActorAction::RequestFailed | ActorAction::SaveFailed
        );
        if let Some(worker) = owner.worker() {
            self.retries.update(&worker, |instance| {
                instance.was_obstructed |= has_failed;
                instance.has_acted |= !has_failed;
            });
        }
        let section = self.outline.section(Kind::Actor, &name);
        let text = match &step.action {
            ActorAction::Saved(state) => {
                section.saved = Some(state.clone());
                return;
            }
            ActorAction::Deleted => {
                section.saved = None;
                "has deleted its state"
            }
            ActorAction::RequestFailed => "request failed",
            ActorAction::SaveFailed => "cannot save",
            ActorAction::Starts(text)
            | ActorAction::Stops(text)
            | ActorAction::Takes(text)
            | ActorAction::Other(text) => text,
        };
        let entry =
            if task.starts_with(CLUSTER_CHILDREN) && step.action != ActorAction::RequestFailed {
                section.entry(EntryKey::Cluster, Owner::default())
            } else {
                if owner.name == step.actor {
                    owner.name.clear();
                }
                section.entry(EntryKey::Task(owner.node, task), owner)
            };
        // Without a fault, each failure is the program's own doing.
        if has_failed && self.retries.has_met_fault {
            entry.push_once(text.into());
        } else {
            entry.steps.push(text.into());
        }
    }

    pub(super) fn log(&mut self, source: &Source, log: &Log) {
        let node = source.node.filter(|node| *source.name == node.to_string());
        let name = match node {
            Some(_) => String::new(),
            None => format!("on {}", source.name),
        };
        let key = EntryKey::Task(node, source.name.clone());
        let owner = Owner {
            name,
            node,
            path: None,
        };
        let entry = self.outline.section(Kind::Logs, "").entry(key, owner);
        entry.steps.push(Step::Other(log.to_string()));
    }
}

fn registered(metadata: &Metadata) -> String {
    if *metadata == Metadata::new() {
        "registered".to_owned()
    } else {
        format!("registered with {metadata}")
    }
}

const fn unregistered(cause: &Cause) -> &'static str {
    match cause {
        Cause::Unregistered => "unregistered",
        Cause::Exited => "exited",
        Cause::NodeGone => "node gone",
        Cause::Conflict { .. } => "lost a conflict",
        Cause::ScopeClosed => "scope closed",
    }
}
