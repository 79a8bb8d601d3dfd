//! Checks that no exited process is registered on its own node.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::event::{Event, ProcessEvent, RegistryEvent};
use steadfast::process::ProcessId;
use steadfast::registry::Cause;
use steadfast::runtime::NodeId;

use super::views::Views;
use crate::check::framework::{Checker, Findings};
use crate::trace::{NodeEvent, Record, TraceEvent};

/// Checks that an exited process holds no name on its node: its registrations are removed
/// before its exit is published, and none is added afterwards.
///
/// | invariant | violated when |
/// |---|---|
/// | `the_dead_hold_nothing` | a process exits while it is still registered on its node |
/// | `only_the_dead_have_exited` | a registration is removed because of an exit that does not follow |
/// | `the_dead_register_nothing` | a node registers a local process that has exited or never existed |
///
/// Other nodes remove the registrations when the update reaches them; see
/// [`Agreement`](super::Agreement). Memory is bounded by the number of live processes and
/// visible registrations.
#[derive(Default)]
pub struct NoDeadHolders {
    views: Views,
    alive: BTreeSet<ProcessId>,
    /// For each node, the process that was unregistered as exited and whose exit must
    /// follow.
    exiting: BTreeMap<NodeId, ProcessId>,
}

impl NoDeadHolders {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            views: Views::new(),
            alive: BTreeSet::new(),
            exiting: BTreeMap::new(),
        }
    }

    /// Checks that a process unregistered as exited does exit next.
    fn exiting(&mut self, record: &Record, findings: &mut Findings) {
        let Some(node) = record.node else { return };
        let unregistered = match &record.event {
            TraceEvent::Core(Event::Registry(RegistryEvent::NameUnregistered {
                process,
                cause: Cause::Exited,
                ..
            })) if process.node == node => Some(*process),
            // Several registries may report the same exit.
            TraceEvent::Core(Event::Registry(_)) => return,
            TraceEvent::Core(_)
            | TraceEvent::Run(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_) => None,
        };
        let before = match unregistered {
            Some(process) => self.exiting.insert(node, process),
            None => self.exiting.remove(&node),
        };
        let exits = |process| {
            unregistered == Some(process)
                || matches!(
                    &record.event,
                    TraceEvent::Core(Event::Process(ProcessEvent::Exited { process: exited, .. }))
                        if *exited == process
                )
        };
        if let Some(process) = before.filter(|process| !exits(*process)) {
            let detail = format!("{process} was unregistered as exited, but is alive");
            findings.violated("only_the_dead_have_exited", detail);
        }
    }

    fn process(&mut self, event: &ProcessEvent, findings: &mut Findings) {
        match event {
            ProcessEvent::Spawned { process, .. } => {
                self.alive.insert(*process);
            }
            ProcessEvent::Exited { process, .. } => {
                self.alive.remove(process);
                for (registry, view) in self.views.of(process.node) {
                    if let Some(key) = view.keys_of(*process).first() {
                        let detail =
                            format!("{process} has exited and still holds {key} in {registry}");
                        findings.violated("the_dead_hold_nothing", detail);
                    }
                }
            }
            ProcessEvent::MessageDiscarded { .. } => {}
        }
    }

    fn registry(&self, node: Option<NodeId>, event: &RegistryEvent, findings: &mut Findings) {
        if let RegistryEvent::NameRegistered { key, process, .. } = event
            && node == Some(process.node)
            && !self.alive.contains(process)
        {
            let detail = format!("{process} is not alive and was registered as {key}");
            findings.violated("the_dead_register_nothing", detail);
        }
    }
}

impl Checker for NoDeadHolders {
    fn name(&self) -> &'static str {
        "registry_endings"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        self.exiting(record, findings);
        match &record.event {
            TraceEvent::Core(Event::Process(event)) => self.process(event, findings),
            TraceEvent::Core(Event::Registry(event)) => {
                self.registry(record.node, event, findings);
                self.views.observe(record);
            }
            TraceEvent::Node(event) => {
                self.views.observe(record);
                if let (NodeEvent::Started { .. } | NodeEvent::Crashed { .. }, Some(node)) =
                    (event, record.node)
                {
                    self.alive.retain(|process| process.node != node);
                }
            }
            TraceEvent::Core(_)
            | TraceEvent::Run(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_) => {}
        }
    }
}
