//! Checks that children start in order, stop in reverse order, and restart only if
//! required.

use std::collections::BTreeMap;

use steadfast::event::{Event, SupervisionEvent};
use steadfast::process::ProcessId;

use super::child_list::ChildList;
use crate::check::framework::{Checker, Findings, checker_metadata, remove_terminated};
use crate::trace::subject::subject;
use crate::trace::{Record, TraceEvent};

/// Checks the order in which supervisors start, stop and restart their children.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | children start in order | a child starts before an earlier one in the list, initially or in a group restart | `children_start_in_order` |
/// | children stop in reverse order | a child is requested to stop while a later one that must also stop is still running | `children_stop_in_reverse_order` |
/// | a restart includes every child that the strategy requires | a failed child restarts while a sibling that must restart with it keeps running | `a_group_restarts_as_a_whole` |
/// | a restart stops no child outside the strategy's group | an unrelated sibling is stopped for the restart of a failed child | `bystanders_are_left_alone` |
///
/// Children of a dynamic supervisor are unordered. Callers may stop and start individual
/// children between restarts, and the trace shows only the stop or start. The checker
/// therefore covers only spans in which no call can intervene: the initial start, the
/// supervisor's shutdown, and a restart from its decision to its first start. The trace
/// does not record dependencies, so for `dependents_for_one` only the order and the earlier
/// siblings are checked. Memory is bounded by the number of children of static supervisors.
#[derive(Default)]
pub struct ChildOrder {
    supervisors: BTreeMap<ProcessId, ChildList>,
}

impl ChildOrder {
    /// Creates the checker.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    fn supervision(&mut self, index: u64, event: &SupervisionEvent, findings: &mut Findings) {
        use SupervisionEvent as E;
        let (id, _) = subject(event);
        if let E::SupervisorStarted {
            strategy,
            dynamic: false,
            ..
        } = event
        {
            self.supervisors.insert(id, ChildList::new(*strategy));
            return;
        }
        let Some(supervisor) = self.supervisors.get_mut(&id) else {
            return;
        };
        let mut report = |invariant, detail: String| {
            findings.violated(invariant, format!("{id}: {detail}"));
        };
        match event {
            E::ChildAdded {
                child,
                index,
                restart,
                ..
            } => supervisor.add(child, *index, *restart),
            E::ChildRemoved { child, .. } => supervisor.remove(child),
            E::ChildStarted { child, process, .. } => {
                supervisor.start_attempted(index, child, &mut report);
                supervisor.started(index, child, *process, &mut report);
            }
            E::ChildStartFailed { child, .. } => {
                supervisor.start_attempted(index, child, &mut report);
                supervisor.start_failed(child);
            }
            E::ChildIgnored { child, .. } => {
                supervisor.start_attempted(index, child, &mut report);
                supervisor.ignored(child, &mut report);
            }
            E::ChildExited { child, process, .. } => supervisor.exited(child, *process),
            E::RestartScheduled { child, delay, .. } => {
                supervisor.restart_scheduled(index, child, delay.is_zero());
            }
            E::ChildStopping { child, .. } => supervisor.stop_requested(index, child, &mut report),
            E::SupervisorReconfigured { strategy, .. } => supervisor.reconfigured(*strategy),
            E::SupervisorStopping { .. } => supervisor.stopping(),
            E::ChildLimitExceeded { .. }
            | E::RestartCancelled { .. }
            | E::IntensityExceeded { .. }
            | E::AutoShutdown { .. } => supervisor.clear_restart(),
            E::SupervisorStarted { .. } | E::ChildKilled { .. } | E::SupervisorStopped { .. } => {}
        }
    }
}

impl Checker for ChildOrder {
    checker_metadata!(name: "child_order", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let TraceEvent::Core(Event::Supervision(event)) = &record.event {
            self.supervision(record.index, event, findings);
        } else {
            remove_terminated(&mut self.supervisors, record);
        }
    }
}
