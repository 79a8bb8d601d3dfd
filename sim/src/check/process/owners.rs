//! The part of the orphan checker that ties a process to the handle, wait or call that owns
//! it.

use std::collections::BTreeMap;
use std::time::Duration;

use steadfast_base::event::{Event, ProcessEvent, SupervisionEvent};
use steadfast_base::label::Label;
use steadfast_base::types::ProcessId;

use crate::check::framework::{ClockTolerance, Deadlines, Findings, invariants, remove_terminated};
use crate::record::Subject;
use crate::trace::{Record, TraceEvent};

invariants! {
    STOPS_WITH_OWNER = "no_process_outlives_its_owner": "a process stops when its owner is dropped";
}

/// The live processes that are not being stopped.
pub(super) struct Owners {
    running: BTreeMap<ProcessId, Running>,
    due: Deadlines<ProcessId>,
}

struct Running {
    path: Label,
    /// The first of its owners that was dropped.
    abandoned: Option<DroppedOwner>,
}

struct DroppedOwner {
    time: u64,
    /// The kind of owner, for the report.
    kind: &'static str,
}

impl Owners {
    pub(super) const fn new() -> Self {
        Self {
            running: BTreeMap::new(),
            due: Deadlines::new(),
        }
    }

    pub(super) fn owner_dropped(&mut self, time: u64, process: ProcessId, owner: &'static str) {
        if let Some(running) = self.running.get_mut(&process) {
            running
                .abandoned
                .get_or_insert(DroppedOwner { time, kind: owner });
            self.due.set(time, process);
        }
    }

    /// Handles the start of a shutdown, whose duration the shutdown checker bounds.
    pub(super) fn stopping(&mut self, process: ProcessId) {
        self.running.remove(&process);
    }

    pub(super) fn observe(&mut self, record: &Record) {
        if let TraceEvent::Core(Event::Process(ProcessEvent::Spawned { process, path, .. })) =
            &record.event
        {
            let path = path.clone();
            let abandoned = None;
            self.running.insert(*process, Running { path, abandoned });
        } else if let TraceEvent::Core(Event::Supervision(
            SupervisionEvent::ChildStopping { process, .. }
            | SupervisionEvent::SupervisorStopping {
                supervisor: process,
                ..
            },
        )) = &record.event
        {
            self.stopping(*process);
        } else {
            remove_terminated(&mut self.running, record);
        }
    }

    /// Reports the processes that have outlived an owner by more than the grace period.
    pub(super) fn expire(&mut self, now: u64, clocks: &ClockTolerance, findings: &mut Findings) {
        while let Some(process) = self.due.pop_overdue(now) {
            let Some(Running {
                path,
                abandoned:
                    Some(DroppedOwner {
                        time: since,
                        kind: owner,
                    }),
            }) = self.running.get(&process)
            else {
                continue;
            };
            let until = clocks.latest(process.node, *since, now, Duration::ZERO);
            // The grace period is added here, because it depends on the faults since the drop.
            if until >= now {
                self.due.set(until, process);
                continue;
            }
            let after = Duration::from_nanos(now - since);
            let detail = format!(
                "{process} {path} has not begun to stop {after:?} after the {owner} that owned \
                 it was dropped"
            );
            let subjects = [Subject::Process(process)];
            findings.violated_by(STOPS_WITH_OWNER, detail, subjects);
            self.running.remove(&process);
        }
    }
}
