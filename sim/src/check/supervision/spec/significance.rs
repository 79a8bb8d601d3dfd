//! Checks that only the exits of significant children trigger auto-shutdown.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::Label;
use steadfast::event::{Event, ProcessEvent, SupervisionEvent};
use steadfast::process::ProcessId;
use steadfast::supervision::AutoShutdown;

use super::view::{Outlook, View};
use crate::check::framework::{Checker, Findings, remove_ended};
use crate::check::supervision::restart::is_needed;
use crate::trace::subject::subject;
use crate::trace::{Record, TraceEvent};

/// Checks that supervisors follow their auto-shutdown policy.
///
/// | invariant | violated when |
/// |---|---|
/// | `significant_children_end_their_supervisor` | an idle supervisor keeps running after a significant child (or the last one, by policy) has exited permanently |
/// | `only_significant_children_end_their_supervisor` | a supervisor shuts down too early, or because of a child that is not significant or is still running |
///
/// While a supervisor is starting or stopping other children, a group action may supersede
/// a child's exit, so such exits are not checked. Memory is bounded by the number of
/// children of static supervisors.
#[derive(Default)]
pub struct Significance {
    supervisors: BTreeMap<ProcessId, Supervisor>,
}

struct Supervisor {
    view: View,
    /// Processes that are starting or stopping.
    busy: BTreeSet<ProcessId>,
    /// The last child that exited, and whether its exit must stop the supervisor.
    verdict: Option<(Label, bool)>,
}

impl Significance {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            supervisors: BTreeMap::new(),
        }
    }

    fn supervision(&mut self, record: &Record, event: &SupervisionEvent, findings: &mut Findings) {
        let (id, _) = subject(event);
        if let Some(view) = View::begin(event).filter(|view| !view.dynamic) {
            let supervisor = Supervisor {
                view,
                busy: BTreeSet::new(),
                verdict: None,
            };
            self.supervisors.insert(id, supervisor);
        } else if let Some(supervisor) = self.supervisors.get_mut(&id) {
            supervisor.judge(id, event, findings);
            supervisor.view.take((record.index, record.time), event);
            supervisor.take(event);
        }
    }
}

impl Supervisor {
    /// Checks the event that follows an exit.
    fn judge(&mut self, id: ProcessId, event: &SupervisionEvent, findings: &mut Findings) {
        use SupervisionEvent as E;
        if let (
            E::ChildRemoved { child, .. } | E::ChildLimitExceeded { child, .. },
            Some((ended, _)),
        ) = (event, &self.verdict)
            && child == ended
        {
            return;
        }
        let verdict = self.verdict.take();
        if let E::AutoShutdown { child, .. } = event {
            let decides = verdict
                .as_ref()
                .is_none_or(|(ended, ends)| ended == child && *ends);
            let lives = self
                .view
                .child(child)
                .is_some_and(|child| child.process.is_some());
            if !decides || lives || self.view.auto_shutdown == AutoShutdown::Never {
                let detail = format!("{id} shuts down because of {child}: {verdict:?}");
                findings.violated("only_significant_children_end_their_supervisor", detail);
            }
        } else if let Some((ended, true)) = verdict {
            let detail = format!("{id} keeps running after {ended} exited: {event:?}");
            findings.violated("significant_children_end_their_supervisor", detail);
        }
    }

    fn take(&mut self, event: &SupervisionEvent) {
        use SupervisionEvent as E;
        match event {
            E::ChildStarted { process, .. } => {
                self.busy.remove(process);
            }
            E::ChildStopping { process, .. } => {
                self.busy.insert(*process);
            }
            E::ChildExited {
                child,
                process,
                reason,
                expected,
                ..
            } => {
                let waited_for = self.busy.remove(process);
                let known = self.view.child(child);
                if !waited_for
                    && !expected
                    && known.is_some_and(|child| !is_needed(child.restart, reason))
                {
                    self.ended_for_good(child);
                }
            }
            // The child either failed to start or exited on its own.
            E::ChildLimitExceeded { child, .. } => self.ended_for_good(child),
            E::SupervisorStopping { .. } => {
                self.view.auto_shutdown = AutoShutdown::Never;
                self.verdict = None;
            }
            E::SupervisorStarted { .. }
            | E::SupervisorReconfigured { .. }
            | E::ChildAdded { .. }
            | E::ChildRemoved { .. }
            | E::ChildStartFailed { .. }
            | E::ChildIgnored { .. }
            | E::RestartScheduled { .. }
            | E::RestartCancelled { .. }
            | E::ChildKilled { .. }
            | E::IntensityExceeded { .. }
            | E::AutoShutdown { .. }
            | E::SupervisorStopped { .. } => {}
        }
    }

    /// Handles a child that exited and is not restarted. Checked only if the supervisor is
    /// idle.
    fn ended_for_good(&mut self, ended: &Label) {
        let significant = |id: &Label| self.view.child(id).is_some_and(|child| child.significant);
        let others = self.view.children.iter();
        let others = others.filter(|child| child.significant && child.id != *ended);
        let ends = match self.view.auto_shutdown {
            AutoShutdown::Never => false,
            AutoShutdown::AnySignificant => true,
            AutoShutdown::AllSignificant => {
                let others: Vec<_> = others
                    .map(|child| (child.process.is_some(), child.outlook))
                    .collect();
                // The events do not show whether that child will still be restarted.
                if others.contains(&(false, Outlook::Undecided)) {
                    return;
                }
                let lives = |(runs, outlook): &(bool, Outlook)| *runs || *outlook == Outlook::Waits;
                !others.iter().any(lives)
            }
        };
        if self.busy.is_empty() {
            self.verdict = Some((ended.clone(), ends && significant(ended)));
        }
    }
}

impl Checker for Significance {
    fn name(&self) -> &'static str {
        "significance"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        match &record.event {
            TraceEvent::Core(Event::Supervision(event)) => {
                self.supervision(record, event, findings);
            }
            TraceEvent::Core(Event::Process(ProcessEvent::Spawned {
                process,
                parent: Some(parent),
                ..
            })) => {
                if let Some(supervisor) = self.supervisors.get_mut(parent) {
                    supervisor.busy.insert(*process);
                }
            }
            TraceEvent::Core(_)
            | TraceEvent::Run(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_) => remove_ended(&mut self.supervisors, record),
        }
    }
}
