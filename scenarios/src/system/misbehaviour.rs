//! Tracks the programs that misbehave on purpose, and the instants at which one is involved.
//!
//! Simulated time advances with every poll. An incident is therefore caused by such a program if
//! it has the same time as the program's exit, the receipt of that exit, or its own report.

use steadfast::Label;
use steadfast::collections::{SortedMap, SortedSet};
use steadfast::event::{Event, FailureEvent, ProcessEvent, SupervisionEvent};
use steadfast::failure::FailureId;
use steadfast::process::{ExitReason, ProcessId};
use steadfast::registry::RegistryKey;
use steadfast::runtime::audit::{Evidence, FailureEvidence};

use super::notes::Program;

/// The time within which a parent learns that its child was killed, which leaves no evidence.
pub(super) const NEXT_POLL_NANOS: u64 = 100_000;

/// The beginning of the path of every cluster child.
pub(super) const CHILDREN: &str = "system/cluster/children/";

/// Returns the path of the instances of a cluster child.
pub(super) fn path_of(child: &RegistryKey) -> Label {
    format!("{CHILDREN}{}/{}", child.scope, child.name).into()
}

#[derive(Default)]
pub(super) struct Misbehaviour {
    /// Their paths, and the names of those that are cluster children.
    names: SortedSet<Label>,
    processes: SortedSet<ProcessId>,
    /// The parent and path of each live process.
    live: SortedMap<ProcessId, (Option<ProcessId>, Label)>,
    /// The failures that they have received.
    failures: SortedSet<FailureId>,
    /// The time at which one of them was last killed under each parent.
    killed_at: SortedMap<ProcessId, u64>,
    /// The supervisors that have yet to settle the unexpected kill of one of them.
    unsettled: SortedSet<ProcessId>,
    /// The last time at which one was involved.
    pub(super) involved_at: Option<u64>,
}

impl Misbehaviour {
    pub(super) fn declare(&mut self, program: &Program) {
        match program {
            Program::Process(process) => self.processes.extend([*process]),
            Program::Path(path) => self.names.extend([path.clone()]),
            Program::Child(child) => {
                let name = format!("{}/{}", child.scope, child.name);
                self.names.extend([name.into(), path_of(child)]);
            }
        }
    }

    fn includes(&self, process: ProcessId) -> bool {
        self.processes.contains(&process)
            || self.live.get(&process).is_some_and(|(parent, path)| {
                self.names.contains(path) || parent.is_some_and(|parent| self.includes(parent))
            })
    }

    pub(super) fn observe(&mut self, now: u64, event: &Event) {
        let mut is_involved = false;
        if let Event::Process(ProcessEvent::Spawned {
            process,
            parent,
            path,
        }) = event
        {
            self.live.insert(*process, (*parent, path.clone()));
        } else if let Event::Process(ProcessEvent::Exited { process, reason }) = event {
            is_involved = self.includes(*process);
            self.processes.extend(is_involved.then_some(*process));
            if let Some((Some(parent), _)) = self.live.remove(process)
                && is_involved
                && *reason == ExitReason::Killed
            {
                self.killed_at.insert(parent, now);
            }
        } else if let Event::Supervision(SupervisionEvent::ChildExited {
            supervisor,
            process,
            reason: ExitReason::Killed,
            expected: false,
            ..
        }) = event
            && self.includes(*process)
        {
            self.unsettled.insert(*supervisor);
        } else if let Event::Failure(FailureEvent::Delivered {
            failure,
            process: Some(holder),
            ..
        }) = event
            && self.includes(*holder)
        {
            self.failures.insert(*failure);
        } else if let Event::Failure(FailureEvent::Incident { failure, .. }) = event {
            is_involved = failure.is_some_and(|failure| self.failures.contains(&failure));
        }
        if is_involved {
            self.involved_at = Some(now);
        }
    }

    pub(super) fn audit(&mut self, now: u64, evidence: &Evidence) {
        let is_involved = if let Evidence::Failure(FailureEvidence::Concerns(name)) = evidence {
            self.names.contains(name)
        } else if let Evidence::Failure(FailureEvidence::Signalled { from, .. }) = evidence {
            from.is_some_and(|from| self.includes(from))
        } else if let Evidence::Failure(FailureEvidence::Settling { by: Some(by), .. }) = evidence {
            let killed_at = self.killed_at.get(by);
            let was_unsettled = self.unsettled.remove(by);
            was_unsettled
                || self.includes(*by)
                || killed_at.is_some_and(|at| now <= at + NEXT_POLL_NANOS)
        } else {
            false
        };
        if is_involved {
            self.involved_at = Some(now);
        }
    }
}
