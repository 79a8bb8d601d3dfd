//! Restarts that supervisors still have to perform.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use steadfast::Label;
use steadfast::event::{Event, ProcessEvent, SupervisionEvent};
use steadfast::process::{ExitReason, ProcessId};
use steadfast::supervision::{Restart, Strategy};

use super::rules::requires_restart;
use crate::check::framework::{ClockTolerance, Deadlines, Findings, invariants, remove_terminated};
use crate::trace::subject::subject;
use crate::trace::{Record, TraceEvent};

invariants! {
    NO_LOST_RESTART = "no_restart_is_lost": "every required restart takes place";
}

/// Detects lost restarts.
///
/// A restart is pending for each child whose exit requires one, and for each sibling that
/// was stopped to restart with it. It is resolved when the child starts, declines to start,
/// exceeds its limit, is removed or is stopped on request, or when the supervisor exits. A
/// static supervisor works sequentially, so time counts only while none of its children is
/// starting or stopping.
pub(super) struct PendingRestarts {
    supervisors: BTreeMap<ProcessId, Supervisor>,
    due: Deadlines<(ProcessId, Label)>,
}

struct Supervisor {
    strategy: Strategy,
    dynamic: bool,
    children: BTreeMap<Label, Child>,
    /// Counter that assigns the children their order.
    added: u64,
    /// Processes that are starting or stopping.
    busy: BTreeSet<ProcessId>,
    /// The time at which `busy` last became empty.
    idle_since: u64,
    pending: BTreeMap<Label, PendingRestart>,
    restart: Option<ScheduledRestart>,
    /// Whether it has decided to stop, after which it restarts nothing.
    stopping: bool,
}

struct Child {
    restart: Restart,
    order: u64,
    process: Option<ProcessId>,
    /// Record index of the latest start.
    started: u64,
    /// The process most recently requested to stop.
    stop_requested: Option<ProcessId>,
    /// Whether its start was interrupted. Unless that was on request, a failed start
    /// follows.
    start_interrupted: bool,
    /// Whether its last start failed and no restart has been scheduled since.
    start_failed: bool,
}

struct PendingRestart {
    since: u64,
    delay: Duration,
    /// The child whose restart this one waits for, until that restart happens.
    after: Option<Label>,
    /// The new process, which may take until its own timeout to acknowledge its start.
    process: Option<ProcessId>,
}

/// The most recently scheduled restart.
struct ScheduledRestart {
    failed: Label,
    record: u64,
    /// Whether the next sibling stops are part of this restart.
    includes_siblings: bool,
}

impl PendingRestarts {
    /// Maximum time for an idle supervisor to perform a due restart, on its node's clock.
    const DONE_WITHIN: Duration = Duration::from_secs(1);

    pub(super) const fn new() -> Self {
        Self {
            supervisors: BTreeMap::new(),
            due: Deadlines::new(),
        }
    }

    /// Processes a record. Network, disk and task records are filtered out by the caller.
    pub(super) fn observe(
        &mut self,
        record: &Record,
        clocks: &ClockTolerance,
        findings: &mut Findings,
    ) {
        if let TraceEvent::Core(Event::Supervision(event)) = &record.event {
            self.supervision(record, event, clocks);
        } else if let TraceEvent::Core(Event::Process(ProcessEvent::Spawned {
            process,
            parent,
            path,
        })) = &record.event
            && let Some(supervisor) = parent.and_then(|parent| self.supervisors.get_mut(&parent))
        {
            supervisor.busy.insert(*process);
            for (child, restart) in &mut supervisor.pending {
                if let Some(parent) = path.strip_suffix(&**child)
                    && parent.ends_with('/')
                {
                    restart.process = Some(*process);
                }
            }
        } else {
            remove_terminated(&mut self.supervisors, record);
        }
        self.expire(record.time, clocks, findings);
    }

    fn supervision(&mut self, record: &Record, event: &SupervisionEvent, clocks: &ClockTolerance) {
        let (id, _) = subject(event);
        if let SupervisionEvent::SupervisorStarted {
            strategy, dynamic, ..
        } = event
        {
            let supervisor = Supervisor::new(*strategy, *dynamic, record.time);
            self.supervisors.insert(id, supervisor);
            return;
        }
        let Some(supervisor) = self.supervisors.get_mut(&id) else {
            return;
        };
        for child in supervisor.apply(record, event) {
            let until = supervisor.latest(id, &child, record.time, clocks);
            self.due.set(until, (id, child));
        }
    }

    fn expire(&mut self, now: u64, clocks: &ClockTolerance, findings: &mut Findings) {
        while let Some((id, child)) = self.due.pop_overdue(now) {
            let Some(supervisor) = self.supervisors.get_mut(&id) else {
                continue;
            };
            let Some(restart) = supervisor.pending.get(&child) else {
                continue;
            };
            let since = restart.since;
            let until = supervisor.latest(id, &child, now, clocks);
            if until >= now {
                self.due.set(until, (id, child));
                continue;
            }
            supervisor.pending.remove(&child);
            let late = Duration::from_nanos(now.saturating_sub(since));
            let detail = format!("{id} has not restarted {child} after {late:?}");
            findings.violated(NO_LOST_RESTART, detail);
        }
    }
}

impl Supervisor {
    const fn new(strategy: Strategy, dynamic: bool, time: u64) -> Self {
        Self {
            strategy,
            dynamic,
            children: BTreeMap::new(),
            added: 0,
            busy: BTreeSet::new(),
            idle_since: time,
            pending: BTreeMap::new(),
            restart: None,
            stopping: false,
        }
    }

    /// Applies an event and returns the children with a new pending restart.
    fn apply(&mut self, record: &Record, event: &SupervisionEvent) -> Vec<Label> {
        use SupervisionEvent as E;
        let time = record.time;
        match event {
            E::ChildAdded { child, restart, .. } => self.add(child, *restart),
            E::ChildRemoved { child, .. } => {
                self.children.remove(child);
                return self.resolve(child, time);
            }
            E::ChildStarted { child, process, .. } => {
                self.mark_idle(*process, time);
                if let Some(known) = self.children.get_mut(child) {
                    known.process = Some(*process);
                    known.started = record.index;
                    known.start_interrupted = false;
                    known.start_failed = false;
                }
                return self.resolve(child, time);
            }
            E::ChildIgnored { child, .. } | E::ChildLimitExceeded { child, .. } => {
                return self.resolve(child, time);
            }
            E::RestartCancelled { child, .. } => {
                self.pending.remove(child);
                // As in OTP, siblings that wait for it stay down.
                self.pending
                    .retain(|_, restart| restart.after.as_ref() != Some(child));
            }
            E::ChildStartFailed { child, .. } => return self.start_failed(child, time),
            E::ChildExited {
                child,
                process,
                reason,
                ..
            } => {
                self.mark_idle(*process, time);
                return self.exited(child, *process, reason, time);
            }
            E::RestartScheduled { child, delay, .. } => {
                return self.restart_scheduled(record, child, *delay);
            }
            E::ChildStopping { child, process, .. } => {
                self.busy.insert(*process);
                return self.stop_requested(child, *process, time);
            }
            E::SupervisorReconfigured { strategy, .. } => {
                self.strategy = *strategy;
                self.restart = None;
            }
            E::IntensityExceeded { .. } | E::AutoShutdown { .. } | E::SupervisorStopping { .. } => {
                self.stopping = true;
                self.pending.clear();
            }
            E::SupervisorStarted { .. } | E::ChildKilled { .. } | E::SupervisorStopped { .. } => {}
        }
        Vec::new()
    }

    /// Returns the latest time at which the restart may still be pending.
    fn latest(&self, id: ProcessId, child: &Label, now: u64, clocks: &ClockTolerance) -> u64 {
        let Some(restart) = self.pending.get(child) else {
            return 0;
        };
        let waits = restart
            .after
            .as_ref()
            .is_some_and(|failed| self.pending.contains_key(failed));
        let is_starting = restart.process.is_some_and(|id| self.busy.contains(&id));
        // The timeout does not run while the restart is blocked, or before its delay has elapsed.
        let from = if waits || is_starting || (!self.dynamic && !self.busy.is_empty()) {
            now
        } else if self.dynamic {
            restart.since
        } else {
            restart.since.max(self.idle_since)
        };
        let due = clocks.latest(id.node, restart.since, now, restart.delay);
        clocks.latest(
            id.node,
            from.max(due.min(now)),
            now,
            PendingRestarts::DONE_WITHIN,
        )
    }

    fn add(&mut self, id: &Label, restart: Restart) {
        self.added += 1;
        let order = self.added;
        let child = self.children.entry(id.clone()).or_insert(Child {
            restart,
            order,
            process: None,
            started: 0,
            stop_requested: None,
            start_interrupted: false,
            start_failed: false,
        });
        child.restart = restart;
    }

    /// Marks a process as neither starting nor stopping.
    fn mark_idle(&mut self, process: ProcessId, time: u64) {
        let was_busy = self.busy.remove(&process);
        if was_busy && self.busy.is_empty() {
            self.idle_since = time;
        }
    }

    fn add_pending(&mut self, child: &Label, since: u64, delay: Duration) -> Vec<Label> {
        if self.stopping {
            return Vec::new();
        }
        let after = None;
        let restart = PendingRestart {
            since,
            delay,
            after,
            process: None,
        };
        self.pending.insert(child.clone(), restart);
        vec![child.clone()]
    }

    /// Resolves a pending restart and returns the restarts that were waiting for it.
    fn resolve(&mut self, child: &Label, time: u64) -> Vec<Label> {
        self.pending.remove(child);
        let mut released = Vec::new();
        for (waiting, restart) in &mut self.pending {
            if restart.after.as_ref() == Some(child) {
                restart.after = None;
                restart.since = time;
                released.push(waiting.clone());
            }
        }
        released
    }

    fn exited(
        &mut self,
        id: &Label,
        process: ProcessId,
        reason: &ExitReason,
        time: u64,
    ) -> Vec<Label> {
        // A sibling that exits before its turn to be stopped still restarts with its group.
        let after = self.stopped_for(id, process);
        let Some(child) = self.children.get_mut(id) else {
            return Vec::new();
        };
        let was_requested = child.stop_requested == Some(process);
        if child.process != Some(process) {
            // The process had not started. The next event gives the outcome, unless the
            // start was cancelled.
            child.start_interrupted = was_requested && self.pending.contains_key(id);
            return if child.start_interrupted {
                self.resolve(id, time)
            } else {
                Vec::new()
            };
        }
        child.process = None;
        if was_requested || !requires_restart(child.restart, reason) {
            return Vec::new();
        }
        let added = self.add_pending(id, time, Duration::ZERO);
        if let Some(restart) = self.pending.get_mut(id) {
            restart.after = after;
        }
        added
    }

    fn start_failed(&mut self, id: &Label, time: u64) -> Vec<Label> {
        let Some(child) = self.children.get_mut(id) else {
            return Vec::new();
        };
        child.start_failed = true;
        let was_interrupted = std::mem::take(&mut child.start_interrupted);
        // Otherwise this was a requested start or the initial one.
        if was_interrupted || self.pending.contains_key(id) {
            self.add_pending(id, time, Duration::ZERO)
        } else {
            Vec::new()
        }
    }

    fn restart_scheduled(&mut self, record: &Record, id: &Label, delay: Duration) -> Vec<Label> {
        let mut exited_itself = false;
        if let Some(child) = self.children.get_mut(id) {
            exited_itself = !child.start_failed;
            child.start_failed = false;
        }
        let includes_siblings = match self.strategy {
            Strategy::OneForOne => false,
            // Pending calls are handled between a failed start and its immediate retry.
            Strategy::OneForAll | Strategy::RestForOne => exited_itself || !delay.is_zero(),
            // While a restart is delayed, callers may also stop children that do not depend
            // on it.
            Strategy::DependentsForOne => exited_itself && delay.is_zero(),
        };
        self.restart = Some(ScheduledRestart {
            failed: id.clone(),
            record: record.index,
            includes_siblings,
        });
        // Siblings with a pending restart of their own may be included in this one.
        if self.strategy != Strategy::OneForOne && !self.dynamic {
            for (sibling, restart) in &mut self.pending {
                if sibling != id && restart.after.is_none() {
                    restart.after = Some(id.clone());
                }
            }
        }
        self.add_pending(id, record.time, delay)
    }

    /// Returns the child for whose restart the running child `id` is being stopped, if any.
    fn stopped_for(&self, id: &Label, process: ProcessId) -> Option<Label> {
        let scheduled = self.restart.as_ref().filter(|_| !self.dynamic)?;
        let child = self.children.get(id)?;
        let failed = &scheduled.failed;
        let is_in_group = match self.strategy {
            Strategy::OneForOne => false,
            Strategy::OneForAll => true,
            Strategy::RestForOne | Strategy::DependentsForOne => self
                .children
                .get(failed)
                .is_none_or(|failed| child.order > failed.order),
        };
        let ran_before = child.process == Some(process) && child.started < scheduled.record;
        let is_under_way = scheduled.includes_siblings && self.pending.contains_key(failed);
        (is_in_group && ran_before && is_under_way && failed != id).then(|| failed.clone())
    }

    fn stop_requested(&mut self, id: &Label, process: ProcessId, time: u64) -> Vec<Label> {
        let Some(child) = self.children.get_mut(id) else {
            return Vec::new();
        };
        child.stop_requested = Some(process);
        // A temporary sibling is stopped with its group, but not restarted.
        if child.restart == Restart::Temporary {
            return Vec::new();
        }
        let Some(failed) = self.stopped_for(id, process) else {
            return Vec::new();
        };
        let restart = PendingRestart {
            since: time,
            delay: Duration::ZERO,
            after: Some(failed),
            process: None,
        };
        self.pending.insert(id.clone(), restart);
        vec![id.clone()]
    }
}
