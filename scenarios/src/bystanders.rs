//! A checker for scenarios in which one child's failures must not affect its siblings.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::Label;
use steadfast::event::{Event, SupervisionEvent};
use steadfast::process::ProcessId;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{NodeEvent, Record, TraceEvent};

/// Checks that a child that never failed is not stopped because a sibling failed.
#[derive(Default)]
pub(crate) struct Bystanders {
    failed: BTreeMap<ProcessId, BTreeSet<Label>>,
    stopping: bool,
}

impl Checker for Bystanders {
    fn name(&self) -> &'static str {
        "bystanders"
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        match &record.event {
            TraceEvent::Node(NodeEvent::Stopping { .. } | NodeEvent::Crashed { .. }) => {
                self.stopping = true;
            }
            TraceEvent::Core(Event::Supervision(SupervisionEvent::ChildExited {
                supervisor,
                child,
                expected: false,
                ..
            })) => {
                self.failed
                    .entry(*supervisor)
                    .or_default()
                    .insert(child.clone());
            }
            TraceEvent::Core(Event::Supervision(SupervisionEvent::ChildStopping {
                supervisor,
                child,
                ..
            })) if !self.stopping => {
                let failed = self.failed.get(supervisor);
                if failed.is_some_and(|failed| !failed.is_empty() && !failed.contains(child)) {
                    findings.violated(
                        "untouched",
                        format!("{child} was stopped although it never failed"),
                    );
                }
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
}
