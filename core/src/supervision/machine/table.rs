//! The table of a supervisor's children and their states.

use std::collections::{BTreeMap, BTreeSet};

use crate::label::Label;
use crate::process::{ExitReason, ProcessId, StartInfo};
use crate::runtime::Timestamp;
use crate::supervision::child_info::{ChildCount, ChildInfo, ChildStatus};
use crate::supervision::policy::{ChildKind, ChildPolicy, Window};
use crate::types::ShutdownPolicy;

/// Identifies a child within its supervisor; later children have greater keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ChildKey(pub(super) u64);

/// The state of a child.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum State {
    /// The child has no process.
    Stopped,
    /// The process is being spawned.
    Spawning,
    /// The process has not acknowledged its start yet, or has declined it (`ignored`).
    Starting { process: ProcessId, ignored: bool },
    /// The process has been running since `since`.
    Running {
        process: ProcessId,
        since: Timestamp,
    },
    /// The process exited on its own, and the restart decision is pending.
    Exited {
        process: ProcessId,
        since: Timestamp,
        reason: ExitReason,
    },
    /// The child is waiting to be restarted.
    Restarting,
    /// The process was sent a shutdown signal, or killed.
    Stopping {
        process: ProcessId,
        cause: StopCause,
        killed: bool,
    },
}

/// The reason a child is being stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StopCause {
    /// The supervisor or a caller requested the stop.
    Requested(ShutdownPolicy),
    /// The child did not acknowledge its start in time.
    StartTimedOut,
}

impl State {
    /// Returns the process, if any.
    pub(super) const fn process(&self) -> Option<ProcessId> {
        match self {
            Self::Stopped | Self::Spawning | Self::Exited { .. } | Self::Restarting => None,
            Self::Starting { process, .. }
            | Self::Running { process, .. }
            | Self::Stopping { process, .. } => Some(*process),
        }
    }

    /// Returns `true` if the child can still be looked up by its first and previous processes.
    const fn matches_former_processes(&self) -> bool {
        match self {
            Self::Spawning | Self::Starting { .. } | Self::Exited { .. } | Self::Restarting => true,
            Self::Stopped | Self::Running { .. } | Self::Stopping { .. } => false,
        }
    }

    const fn status(&self) -> ChildStatus {
        match self {
            Self::Stopped => ChildStatus::Stopped,
            Self::Spawning | Self::Starting { .. } => ChildStatus::Starting,
            Self::Running { .. } => ChildStatus::Running,
            // Until the restart decision is made, the child must not appear stopped.
            Self::Exited { .. } | Self::Restarting => ChildStatus::Restarting,
            Self::Stopping { .. } => ChildStatus::Stopping,
        }
    }
}

/// One child.
pub(super) struct Child<F> {
    pub(super) policy: ChildPolicy,
    /// The name used in events: the id, followed by a number under a dynamic supervisor.
    pub(super) label: Label,
    /// `None` once a temporary child has started: its arguments are not kept.
    pub(super) factory: Option<F>,
    pub(super) starts: u64,
    /// Restarts that count against its own limit.
    pub(super) window: Window,
    /// Restarts since the backoff was last reset.
    pub(super) attempts: u32,
    /// Consecutive restarts for an unavailable name.
    pub(super) name_attempts: u32,
    /// The total number of restarts. Selects the random number for jitter.
    pub(super) restarts: u64,
    /// The handle from a nested supervisor's start acknowledgement.
    pub(super) info: Option<StartInfo>,
    /// The reason a nested supervisor last exceeded its restart limit. Cleared when it starts
    /// again.
    pub(super) limit_exceeded: Option<Label>,
    /// Dependencies that a stopped child had through a removed sibling or an earlier spec.
    /// The child may have been stopped for the restart of one of them, which must start it
    /// again.
    former_dependencies: BTreeSet<Label>,
    /// The first and the latest process that ran. Both identify the child during a restart.
    first: Option<ProcessId>,
    last: Option<ProcessId>,
    state: State,
    deadline: Option<Timestamp>,
}

impl<F> Child<F> {
    pub(super) const fn state(&self) -> &State {
        &self.state
    }

    /// Returns the last process that ran.
    pub(super) const fn last(&self) -> Option<ProcessId> {
        self.last
    }

    /// Returns the current process, or the previous one during a restart.
    pub(super) fn current_or_previous(&self) -> Option<ProcessId> {
        let restarting = matches!(self.state, State::Restarting | State::Exited { .. });
        match self.state.process() {
            None if restarting => self.last,
            current => current,
        }
    }

    pub(super) const fn deadline(&self) -> Option<Timestamp> {
        self.deadline
    }

    /// Returns the siblings whose restart also restarts this child.
    pub(super) fn dependencies(&self) -> impl Iterator<Item = &Label> {
        self.policy
            .dependencies
            .iter()
            .chain(&self.former_dependencies)
    }

    pub(super) fn info(&self) -> ChildInfo {
        ChildInfo {
            id: self.label.clone(),
            process: self.state.process(),
            status: self.state.status(),
            kind: self.policy.kind,
            restart: self.policy.restart,
            starts: self.starts,
        }
    }

    fn known_processes(&self) -> [Option<ProcessId>; 3] {
        let current = self.state.process();
        if self.state.matches_former_processes() {
            [current, self.first, self.last]
        } else {
            [current, None, None]
        }
    }
}

/// The child table. [`Children::set_state`] keeps the indices up to date.
pub(super) struct Children<F> {
    entries: BTreeMap<ChildKey, Child<F>>,
    labels: BTreeMap<Label, ChildKey>,
    processes: BTreeMap<ProcessId, ChildKey>,
    /// The times of scheduled restarts.
    restart_times: BTreeSet<(Timestamp, ChildKey)>,
    /// The deadlines of starts and stops.
    timeouts: BTreeSet<(Timestamp, ChildKey)>,
    next_key: u64,
    /// The number of children that have a process.
    active: usize,
    /// The number of children that are supervisors.
    supervisors: usize,
}

impl<F> Children<F> {
    pub(super) const fn new() -> Self {
        Self {
            entries: BTreeMap::new(),
            labels: BTreeMap::new(),
            processes: BTreeMap::new(),
            restart_times: BTreeSet::new(),
            timeouts: BTreeSet::new(),
            next_key: 0,
            active: 0,
            supervisors: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the key of the next child to be inserted.
    pub(super) const fn next_key(&self) -> ChildKey {
        ChildKey(self.next_key)
    }

    /// Appends a child. Labels must be unique.
    pub(super) fn insert(&mut self, policy: ChildPolicy, label: Label, factory: F) -> ChildKey {
        let key = self.next_key();
        self.next_key += 1;
        self.supervisors += usize::from(policy.kind == ChildKind::Supervisor);
        self.labels.insert(label.clone(), key);
        let child = Child {
            policy,
            label,
            factory: Some(factory),
            starts: 0,
            window: Window::default(),
            attempts: 0,
            name_attempts: 0,
            restarts: 0,
            info: None,
            limit_exceeded: None,
            former_dependencies: BTreeSet::new(),
            first: None,
            last: None,
            state: State::Stopped,
            deadline: None,
        };
        self.entries.insert(key, child);
        key
    }

    /// Replaces a child's spec with one that has the same id. `is_held` is `true` if the
    /// child is stopped until a dependency restarts.
    pub(super) fn replace_spec(
        &mut self,
        key: ChildKey,
        policy: ChildPolicy,
        factory: Option<F>,
        is_held: bool,
    ) {
        if let Some(child) = self.entries.get_mut(&key) {
            self.supervisors -= usize::from(child.policy.kind == ChildKind::Supervisor);
            self.supervisors += usize::from(policy.kind == ChildKind::Supervisor);
            let former = std::mem::replace(&mut child.policy, policy).dependencies;
            if is_held {
                child.former_dependencies.extend(former);
            }
            child.factory = factory;
        }
    }

    /// Returns the position of a child in start order.
    pub(super) fn position(&self, key: ChildKey) -> usize {
        self.entries.range(..key).count()
    }

    /// Removes a child that has no process.
    pub(super) fn remove(&mut self, key: ChildKey) -> Option<Child<F>> {
        self.set_stopped(key);
        let child = self.entries.remove(&key)?;
        self.labels.remove(&child.label);
        self.supervisors -= usize::from(child.policy.kind == ChildKind::Supervisor);
        // A stopped dependent inherits the dependencies; see `Child::former_dependencies`.
        if child.dependencies().next().is_some() {
            let is_removed = |dependency: &Label| *dependency == child.label;
            for (_, later) in self.entries.range_mut(key..) {
                if later.state == State::Stopped && later.dependencies().any(is_removed) {
                    let inherited = child.dependencies().cloned();
                    later.former_dependencies.extend(inherited);
                }
            }
        }
        Some(child)
    }

    pub(super) fn get(&self, key: ChildKey) -> Option<&Child<F>> {
        self.entries.get(&key)
    }

    pub(super) fn get_mut(&mut self, key: ChildKey) -> Option<&mut Child<F>> {
        self.entries.get_mut(&key)
    }

    pub(super) fn state(&self, key: ChildKey) -> Option<&State> {
        self.entries.get(&key).map(Child::state)
    }

    pub(super) fn by_label(&self, label: &str) -> Option<ChildKey> {
        self.labels.get(label).copied()
    }

    /// Looks up a child by its process, or by its first or previous one during a restart.
    pub(super) fn by_process(&self, process: ProcessId) -> Option<ChildKey> {
        self.processes.get(&process).copied()
    }

    /// Iterates over the children in start order.
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (ChildKey, &Child<F>)> + Clone {
        self.entries.iter().map(|(key, child)| (*key, child))
    }

    /// Iterates over the keys in start order.
    pub(super) fn keys(&self) -> impl DoubleEndedIterator<Item = ChildKey> + Clone {
        self.entries.keys().copied()
    }

    /// Iterates over the keys in start order, beginning with `first`.
    pub(super) fn keys_from(&self, first: ChildKey) -> impl DoubleEndedIterator<Item = ChildKey> {
        self.entries.range(first..).map(|(key, _)| *key)
    }

    /// Sets a child's state and the deadline of that state, if any.
    pub(super) fn set_state(&mut self, key: ChildKey, state: State, deadline: Option<Timestamp>) {
        let Some(child) = self.entries.get_mut(&key) else {
            return;
        };
        for process in child.known_processes().into_iter().flatten() {
            self.processes.remove(&process);
        }
        self.active -= usize::from(child.state.process().is_some());
        if let Some(deadline) = child.deadline.take() {
            self.restart_times.remove(&(deadline, key));
            self.timeouts.remove(&(deadline, key));
        }
        if let State::Running { process, .. } = &state {
            child.first.get_or_insert(*process);
            child.last = Some(*process);
        }
        if let Some(deadline) = deadline {
            let deadlines = if state == State::Restarting {
                &mut self.restart_times
            } else {
                &mut self.timeouts
            };
            deadlines.insert((deadline, key));
        }
        if state != State::Stopped {
            child.former_dependencies.clear();
        }
        child.deadline = deadline;
        child.state = state;
        self.active += usize::from(child.state.process().is_some());
        for process in child.known_processes().into_iter().flatten() {
            self.processes.insert(process, key);
        }
    }

    /// Marks a child as having no process and no deadline.
    pub(super) fn set_stopped(&mut self, key: ChildKey) {
        self.set_state(key, State::Stopped, None);
    }

    /// Schedules a child's restart.
    pub(super) fn set_restarting(&mut self, key: ChildKey, due: Timestamp) {
        self.set_state(key, State::Restarting, Some(due));
    }

    /// Returns the earliest scheduled restart.
    pub(super) fn next_restart(&self) -> Option<(Timestamp, ChildKey)> {
        self.restart_times.first().copied()
    }

    /// Returns the earliest start or stop deadline.
    pub(super) fn next_timeout(&self) -> Option<(Timestamp, ChildKey)> {
        self.timeouts.first().copied()
    }

    /// Returns the state of each child, newest first.
    pub(super) fn infos(&self) -> Vec<ChildInfo> {
        self.entries.values().rev().map(Child::info).collect()
    }

    pub(super) fn count(&self) -> ChildCount {
        ChildCount {
            specs: self.entries.len(),
            active: self.active,
            supervisors: self.supervisors,
            workers: self.entries.len() - self.supervisors,
        }
    }
}
