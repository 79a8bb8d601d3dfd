//! Checks that a restarted child's predecessor holds no names.

use std::collections::BTreeMap;

use steadfast::Label;
use steadfast::event::{Event, ProcessEvent, SupervisionEvent};
use steadfast::process::ProcessId;

use super::views::Views;
use crate::check::framework::{Checker, Findings, checker_metadata, invariants, reset_node};
use crate::trace::{Record, TraceEvent};

invariants! {
    REMOVED_BEFORE_RESTART = "a_successor_finds_no_predecessor":
        "a child restarts only after its old names are removed";
}

/// Checks that a supervisor never reports a restart while the child's previous process
/// still holds a name.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | a child restarts only after its old names are removed | a child starts while its previous process is registered on the node | `a_successor_finds_no_predecessor` |
///
/// Memory is bounded by the number of children of live supervisors.
#[derive(Default)]
pub struct Handover {
    views: Views,
    /// The latest process of each child, by supervisor and child ID.
    latest: BTreeMap<(ProcessId, Label), ProcessId>,
}

impl Handover {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            views: Views::new(),
            latest: BTreeMap::new(),
        }
    }

    /// Removes the children of an exited supervisor.
    fn remove_supervisor(&mut self, supervisor: ProcessId) {
        let from = (supervisor, Label::from(""));
        let children = self.latest.range(from..).map(|(key, _)| key);
        let children = children.take_while(|(parent, _)| *parent == supervisor);
        let children: Vec<_> = children.cloned().collect();
        for key in children {
            self.latest.remove(&key);
        }
    }

    fn supervision(&mut self, event: &SupervisionEvent, findings: &mut Findings) {
        if let SupervisionEvent::ChildStarted {
            supervisor,
            child,
            process,
            ..
        } = event
        {
            let key = (*supervisor, child.clone());
            let Some(previous) = self.latest.insert(key, *process) else {
                return;
            };
            for (registry, view) in self.views.on_node(process.node) {
                if let Some(key) = view.keys_of(previous).first() {
                    let detail = format!(
                        "{child} was started as {process} while {previous} held {key} in {registry}"
                    );
                    findings.violated(REMOVED_BEFORE_RESTART, detail);
                }
            }
        } else if let SupervisionEvent::ChildRemoved { supervisor, child } = event {
            self.latest.remove(&(*supervisor, child.clone()));
        }
    }
}

impl Checker for Handover {
    checker_metadata!(name: "registry_handover", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        self.views.observe(record);
        if let TraceEvent::Core(Event::Supervision(event)) = &record.event {
            self.supervision(event, findings);
        } else if let TraceEvent::Core(Event::Process(ProcessEvent::Exited { process, .. })) =
            &record.event
        {
            self.remove_supervisor(*process);
        } else if let Some(node) = reset_node(record) {
            self.latest
                .retain(|(supervisor, _), _| supervisor.node != node);
        }
    }
}
