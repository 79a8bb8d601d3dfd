//! A model of a supervisor's ordered child list.

use std::collections::BTreeSet;

use steadfast::Label;
use steadfast::process::ProcessId;
use steadfast::supervision::{Restart, Strategy};

use crate::check::framework::invariants;

invariants! {
    START_ORDER = "children_start_in_order": "children start in order";
    STOP_ORDER = "children_stop_in_reverse_order": "children stop in reverse order";
    WHOLE_GROUP_RESTARTS = "a_group_restarts_as_a_whole":
        "a restart includes every child that the strategy requires";
    ONLY_GROUP_RESTARTS = "bystanders_are_left_alone":
        "a restart stops no child outside the strategy's group";
}

/// The ordered children of a static supervisor, and its latest scheduled restart.
pub(super) struct ChildList {
    strategy: Strategy,
    /// In start order.
    children: Vec<Child>,
    phase: Phase,
    restart: Option<GroupRestart>,
}

/// The phases of a supervisor, in order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// It announces its initial children, all of which precede the first start.
    Initializing,
    Running,
    Stopping,
}

struct Child {
    id: Label,
    temporary: bool,
    /// Whether this is one of the initial children.
    is_initial: bool,
    /// Record index of the last start attempt that has completed or was cancelled.
    attempted_at: Option<u64>,
    /// Its process, from the completion of its start until its exit.
    process: Option<ProcessId>,
    /// Record index of the latest start.
    started: u64,
    /// Record index of the stop request since that start, if any.
    stop_requested_at: Option<u64>,
    /// Whether the child exited on its own and the exit is not yet handled.
    failed: bool,
}

/// A scheduled restart.
struct GroupRestart {
    failed: Label,
    /// Record index of the decision.
    scheduled_at: u64,
    /// Whether the stops must follow the decision with nothing in between.
    stops_follow: bool,
    /// Whether the failed child's start must follow the decision with nothing in between.
    start_follows: bool,
    /// The child most recently requested to stop.
    stopped: Option<Label>,
    /// Set once the failed child has started.
    starting: Option<Starting>,
}

/// The progress of the starts of a restart.
struct Starting {
    /// The children that have yet to start.
    expected: BTreeSet<Label>,
    /// The child that started most recently.
    last: Label,
}

impl ChildList {
    pub(super) const fn new(strategy: Strategy) -> Self {
        Self {
            strategy,
            children: Vec::new(),
            phase: Phase::Initializing,
            restart: None,
        }
    }

    pub(super) fn reconfigured(&mut self, strategy: Strategy) {
        self.strategy = strategy;
        self.phase = self.phase.max(Phase::Running);
        self.restart = None;
    }

    pub(super) fn stopping(&mut self) {
        self.phase = Phase::Stopping;
        self.restart = None;
    }

    /// Forgets the scheduled restart, which is cancelled or may be interrupted.
    pub(super) fn clear_restart(&mut self) {
        self.restart = None;
    }

    pub(super) fn start_failed(&mut self, id: &Label) {
        self.restart = None;
        if let Some(child) = self.child(id) {
            child.failed = false;
        }
    }

    pub(super) fn add(&mut self, id: &Label, index: u32, restart: Restart) {
        let temporary = restart == Restart::Temporary;
        if let Some(known) = self.child(id) {
            // The spec is replaced and the child keeps its position.
            known.temporary = temporary;
            return;
        }
        let index = usize::try_from(index).unwrap_or(usize::MAX);
        let child = Child {
            id: id.clone(),
            temporary,
            is_initial: self.phase == Phase::Initializing,
            attempted_at: None,
            process: None,
            started: 0,
            stop_requested_at: None,
            failed: false,
        };
        self.children.insert(index.min(self.children.len()), child);
    }

    pub(super) fn remove(&mut self, id: &Label) {
        self.children.retain(|child| child.id != *id);
        self.unexpect_start(id);
    }

    /// Handles a completed start attempt, successful or not.
    pub(super) fn start_attempted(
        &mut self,
        index: u64,
        id: &Label,
        report: &mut impl FnMut(&'static str, String),
    ) {
        self.phase = self.phase.max(Phase::Running);
        let Some(position) = self.position(id) else {
            return;
        };
        let child = &mut self.children[position];
        let is_initial = child.is_initial;
        let is_retry = child.attempted_at.is_some();
        child.attempted_at = Some(index);
        let mut earlier = self.children[..position].iter();
        if is_initial
            && !is_retry
            && let Some(skipped) =
                earlier.find(|child| child.is_initial && child.attempted_at.is_none())
        {
            let detail = format!("{id} was started before {}", skipped.id);
            report(START_ORDER, detail);
        }
    }

    pub(super) fn started(
        &mut self,
        index: u64,
        id: &Label,
        process: ProcessId,
        report: &mut impl FnMut(&'static str, String),
    ) {
        let Some(position) = self.position(id) else {
            return;
        };
        self.start_in_group(position, report);
        let child = &mut self.children[position];
        child.process = Some(process);
        child.started = index;
        child.stop_requested_at = None;
        child.failed = false;
    }

    /// Handles a child that declined to start, which counts as a start within its group.
    pub(super) fn ignored(&mut self, id: &Label, report: &mut impl FnMut(&'static str, String)) {
        if let Some(position) = self.position(id) {
            self.start_in_group(position, report);
            self.children[position].stop_requested_at = None;
        }
    }

    /// Checks a start against the restart in progress, if any.
    fn start_in_group(&mut self, position: usize, report: &mut impl FnMut(&'static str, String)) {
        let Some(mut group) = self.restart.take() else {
            return;
        };
        let id = &self.children[position].id;
        if group.failed == *id && group.starting.is_none() {
            self.check_group(position, &group, report);
            group.starting = Some(Starting {
                expected: self.followers(position, &group),
                last: id.clone(),
            });
        } else if let Some(Starting { expected, last }) = &mut group.starting
            && expected.contains(id)
        {
            expected.remove(id);
            let before = self.position(last);
            if before.is_some_and(|before| before > position) {
                let detail = format!("{id} was started again after {last}");
                report(START_ORDER, detail);
            }
            *last = id.clone();
        }
        self.restart = Some(group);
    }

    /// Removes a child from the starts that the current restart has yet to perform.
    fn unexpect_start(&mut self, id: &Label) {
        let starting = self
            .restart
            .as_mut()
            .and_then(|group| group.starting.as_mut());
        if let Some(Starting { expected, .. }) = starting {
            expected.remove(id);
        }
    }

    pub(super) fn exited(&mut self, id: &Label, process: ProcessId) {
        if let Some(child) = self.child(id)
            && child.process == Some(process)
        {
            child.process = None;
            child.failed = child.stop_requested_at.is_none();
        }
    }

    pub(super) fn restart_scheduled(&mut self, index: u64, id: &Label, is_immediate: bool) {
        // Otherwise the restart follows a failed start.
        let mut exited_itself = false;
        if let Some(child) = self.child(id) {
            exited_itself = child.failed;
            child.failed = false;
        }
        self.restart = Some(GroupRestart {
            failed: id.clone(),
            scheduled_at: index,
            // After a failed start without a delay, pending calls are handled first. While
            // a restart is delayed, callers may stop children that do not depend on the
            // failed one.
            stops_follow: match self.strategy {
                Strategy::OneForOne | Strategy::DependentsForOne => exited_itself && is_immediate,
                Strategy::OneForAll | Strategy::RestForOne => exited_itself || !is_immediate,
            },
            start_follows: exited_itself && is_immediate,
            stopped: None,
            starting: None,
        });
    }

    pub(super) fn stop_requested(
        &mut self,
        index: u64,
        id: &Label,
        report: &mut impl FnMut(&'static str, String),
    ) {
        let Some(position) = self.position(id) else {
            return;
        };
        // A start that is cancelled or times out is exempt from ordering.
        self.unexpect_start(id);
        if self.children[position].process.is_none() {
            self.children[position].attempted_at = Some(index);
            return;
        }
        if self.phase == Phase::Stopping {
            let mut later = self.children[position..].iter().skip(1);
            if let Some(later) = later.find(|later| later.process.is_some()) {
                let detail = format!("{id} was asked to stop while {} ran", later.id);
                report(STOP_ORDER, detail);
            }
        }
        self.stop_in_group(position, report);
        self.children[position].stop_requested_at = Some(index);
    }

    fn position(&self, id: &Label) -> Option<usize> {
        self.children.iter().position(|child| child.id == *id)
    }

    fn child(&mut self, id: &Label) -> Option<&mut Child> {
        self.children.iter_mut().find(|child| child.id == *id)
    }

    /// Checks which siblings must be down, and which must already have started, when the
    /// failed child of a group restarts.
    fn check_group(
        &self,
        position: usize,
        group: &GroupRestart,
        report: &mut impl FnMut(&'static str, String),
    ) {
        match self.strategy {
            Strategy::OneForAll | Strategy::RestForOne => {}
            Strategy::OneForOne | Strategy::DependentsForOne => return,
        }
        let failed = &group.failed;
        let (earlier, later) = self.children.split_at(position);
        let mut later = later.iter().skip(1);
        if let Some(running) = later.find(|child| child.process.is_some()) {
            let (invariant, detail) = if running.started > group.scheduled_at {
                let detail = format!("{} was started again before {failed}", running.id);
                (START_ORDER, detail)
            } else {
                let detail = format!("{failed} was restarted while {} kept running", running.id);
                (WHOLE_GROUP_RESTARTS, detail)
            };
            report(invariant, detail);
        }
        if self.strategy != Strategy::OneForAll {
            return;
        }
        let mut latest: Option<&Child> = None;
        for child in earlier {
            let runs = child.process.is_some();
            if runs && child.started < group.scheduled_at {
                let detail = format!("{failed} was restarted while {} kept running", child.id);
                report(WHOLE_GROUP_RESTARTS, detail);
            } else if !child.temporary && child.attempted_at < Some(group.scheduled_at) {
                let detail = format!("{failed} was started again before {}", child.id);
                report(START_ORDER, detail);
            } else if runs
                && let Some(before) = latest
                && before.started > child.started
            {
                let detail = format!("{} was started again before {}", child.id, before.id);
                report(START_ORDER, detail);
            }
            if runs {
                latest = Some(child);
            }
        }
    }

    /// Returns the children that start after the failed child in the same restart.
    fn followers(&self, position: usize, group: &GroupRestart) -> BTreeSet<Label> {
        let later = self.children[position..].iter().skip(1);
        let follows = |child: &&Child| match self.strategy {
            Strategy::OneForOne => false,
            Strategy::OneForAll | Strategy::RestForOne => {
                !child.temporary && child.process.is_none()
            }
            // The children that were stopped for this restart.
            Strategy::DependentsForOne => {
                !child.temporary
                    && child.process.is_none()
                    && child.stop_requested_at > Some(group.scheduled_at)
                    && child.started < group.scheduled_at
            }
        };
        later
            .filter(follows)
            .map(|child| child.id.clone())
            .collect()
    }

    /// Checks a stop request against the restart in progress, if any.
    fn stop_in_group(&mut self, position: usize, report: &mut impl FnMut(&'static str, String)) {
        let child = &self.children[position];
        let id = child.id.clone();
        let started = child.started;
        let Some(group) = &self.restart else { return };
        if group.starting.is_some() {
            // Stops precede starts, so the restart has finished.
            self.restart = None;
            return;
        }
        // A process that started after the decision is not stopped for it.
        if started > group.scheduled_at {
            return;
        }
        let failed = self.position(&group.failed);
        let is_unaffected = match self.strategy {
            Strategy::OneForOne => true,
            Strategy::OneForAll => false,
            Strategy::RestForOne | Strategy::DependentsForOne => {
                failed.is_some_and(|failed| position < failed)
            }
        };
        if is_unaffected {
            if group.start_follows {
                let detail = format!("{id} was stopped for the restart of {}", group.failed);
                report(ONLY_GROUP_RESTARTS, detail);
            }
            return;
        }
        if let Some(before) = &group.stopped
            && group.stops_follow
            && self.position(before).is_some_and(|other| other < position)
        {
            let detail = format!("{id} was asked to stop after {before}");
            report(STOP_ORDER, detail);
        }
        if let Some(group) = &mut self.restart {
            group.stopped = Some(id);
        }
    }
}
