//! The table of a task supervisor's tasks and their shutdown states.
//!
//! The table performs no side effects: methods update it and return the actions to take.
//! `P` is a payload stored with each task until it exits.

use std::collections::{BTreeMap, BTreeSet};

use super::error::StartTaskError;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId};
use crate::runtime::Timestamp;
use crate::supervision::ShutdownPolicy;
use crate::supervision::machine::StopStep;

/// Whether the supervisor accepts tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Open,
    Stopping,
    Closed,
}

/// The shutdown state of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    /// Not being stopped.
    Running,
    /// Sent an exit signal, and to be killed at the deadline, if any.
    Signalled(Option<Timestamp>),
    /// Killed on request.
    Killed,
    /// Killed because its shutdown timed out.
    TimedOut,
}

/// A task in the table.
pub(super) struct Entry<P> {
    child: Label,
    shutdown: ShutdownPolicy,
    stop: Stop,
    payload: P,
}

impl<P> Entry<P> {
    pub(super) const fn new(child: Label, shutdown: ShutdownPolicy, payload: P) -> Self {
        Self {
            child,
            shutdown,
            stop: Stop::Running,
            payload,
        }
    }

    pub(super) fn into_payload(self) -> P {
        self.payload
    }
}

/// The result of adding a task.
pub(super) enum Added<P> {
    /// The task was added.
    Running,
    /// The task was added but has already exited, and its exit must be handled.
    AlreadyExited(ExitReason),
    /// The task was added and must be stopped, because the supervisor is stopping.
    ToStop,
    /// The supervisor has exited, and the task with it.
    Closed(Entry<P>),
}

/// A task that has exited.
pub(super) struct Exited<P> {
    pub(super) child: Label,
    /// Whether the task was being stopped.
    pub(super) expected: bool,
    /// Whether the exit is a failure: abnormal, and not caused by a requested kill.
    pub(super) failed: bool,
    pub(super) payload: P,
}

pub(super) struct TaskTable<P> {
    supervisor: ProcessId,
    entries: BTreeMap<ProcessId, Entry<P>>,
    /// The number of tasks that are being spawned.
    reserved: usize,
    /// The exits that arrived meanwhile. On another thread, a task can exit before it is added.
    early: BTreeMap<ProcessId, ExitReason>,
    /// The shutdown deadlines of stopping tasks, earliest first.
    deadlines: BTreeSet<(Timestamp, ProcessId)>,
    max_children: usize,
    started: u64,
    phase: Phase,
}

impl<P> TaskTable<P> {
    pub(super) const fn new(supervisor: ProcessId, max_children: usize) -> Self {
        Self {
            supervisor,
            entries: BTreeMap::new(),
            reserved: 0,
            early: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            max_children,
            started: 0,
            phase: Phase::Open,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns `true` if all tasks have exited and none can be added.
    pub(super) fn is_finished(&self) -> bool {
        self.phase != Phase::Open && self.entries.is_empty() && self.reserved == 0
    }

    /// Returns the processes and child ids, oldest first.
    pub(super) fn list(&self) -> Vec<(ProcessId, Label)> {
        let entries = self.entries.iter();
        entries
            .map(|(process, entry)| (*process, entry.child.clone()))
            .collect()
    }

    /// Reserves a slot for a task and returns a unique id for it. Must be followed by
    /// [`add`](Self::add) or [`release`](Self::release).
    pub(super) fn reserve(&mut self, name: &Label) -> Result<Label, StartTaskError> {
        match self.phase {
            Phase::Open if self.entries.len() + self.reserved < self.max_children => {
                self.reserved += 1;
                self.started += 1;
                Ok(format!("{name}#{}", self.started).into())
            }
            Phase::Open => Err(StartTaskError::MaxChildren {
                limit: self.max_children,
            }),
            Phase::Stopping => Err(StartTaskError::Stopping),
            Phase::Closed => Err(StartTaskError::NotRunning),
        }
    }

    /// Releases a reserved slot.
    pub(super) fn release(&mut self) {
        self.reserved = self.reserved.saturating_sub(1);
        if self.reserved == 0 {
            self.early.clear();
        }
    }

    /// Adds a task in a reserved slot.
    pub(super) fn add(&mut self, process: ProcessId, entry: Entry<P>) -> Added<P> {
        let exited = self.early.remove(&process);
        self.release();
        if self.phase == Phase::Closed {
            return Added::Closed(entry);
        }
        self.entries.insert(process, entry);
        match exited {
            Some(reason) => Added::AlreadyExited(reason),
            None if self.phase == Phase::Stopping => Added::ToStop,
            None => Added::Running,
        }
    }

    /// Stops a task with `policy`, or with its own. Returns `None` if the task has exited
    /// or is already stopping. A later stop can only shorten the deadline of an earlier
    /// one.
    pub(super) fn stop(
        &mut self,
        process: ProcessId,
        policy: Option<ShutdownPolicy>,
        now: Timestamp,
    ) -> Option<StopStep> {
        let entry = self.entries.get_mut(&process)?;
        let policy = policy.unwrap_or(entry.shutdown);
        let child = entry.child.clone();
        let (step, deadline) = StopStep::begin(self.supervisor, child, process, policy, now);
        match entry.stop {
            Stop::Running => {
                entry.stop = if step.kills {
                    Stop::Killed
                } else {
                    Stop::Signalled(deadline)
                };
                self.deadlines
                    .extend(deadline.map(|deadline| (deadline, process)));
                Some(step)
            }
            Stop::Signalled(current) if step.kills => {
                entry.stop = Stop::Killed;
                let child = entry.child.clone();
                self.forget_deadline(process, current);
                Some(StopStep::kill(self.supervisor, child, process))
            }
            Stop::Signalled(current) => {
                let sooner =
                    |deadline: &Timestamp| current.is_none_or(|current| *deadline < current);
                if let Some(deadline) = deadline.filter(sooner) {
                    entry.stop = Stop::Signalled(Some(deadline));
                    self.forget_deadline(process, current);
                    self.deadlines.insert((deadline, process));
                }
                None
            }
            Stop::Killed | Stop::TimedOut => None,
        }
    }

    /// Returns the earliest shutdown deadline.
    pub(super) fn next_deadline(&self) -> Option<Timestamp> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Returns kill steps for the tasks whose shutdown has timed out, earliest deadline
    /// first.
    pub(super) fn kill_overdue(&mut self, now: Timestamp) -> Vec<StopStep> {
        let mut steps = Vec::new();
        while let Some((deadline, process)) = self.deadlines.first().copied() {
            if deadline > now {
                break;
            }
            self.deadlines.remove(&(deadline, process));
            if let Some(entry) = self.entries.get_mut(&process) {
                entry.stop = Stop::TimedOut;
                let child = entry.child.clone();
                steps.push(StopStep::kill(self.supervisor, child, process));
            }
        }
        steps
    }

    /// Removes a task whose process has exited. Returns `None` if it is not, or not yet, in
    /// the table.
    pub(super) fn exited(&mut self, process: ProcessId, reason: &ExitReason) -> Option<Exited<P>> {
        let Some(entry) = self.entries.remove(&process) else {
            if self.reserved > 0 {
                self.early.insert(process, reason.clone());
            }
            return None;
        };
        if let Stop::Signalled(deadline) = entry.stop {
            self.forget_deadline(process, deadline);
        }
        let expected = entry.stop != Stop::Running;
        // As in Elixir, a kill after a shutdown timeout is a failure, but a requested kill is not.
        let is_requested_kill = entry.stop == Stop::Killed && *reason == ExitReason::Killed;
        let failed = reason.is_abnormal() && !is_requested_kill;
        Some(Exited {
            child: entry.child,
            expected,
            failed,
            payload: entry.payload,
        })
    }

    /// Stops accepting new tasks.
    pub(super) fn begin_stop(&mut self) {
        if self.phase == Phase::Open {
            self.phase = Phase::Stopping;
        }
    }

    /// Closes the table after the supervisor exits. Returns the remaining payloads, oldest
    /// first.
    pub(super) fn close(&mut self) -> Vec<P> {
        self.phase = Phase::Closed;
        self.deadlines.clear();
        let entries = std::mem::take(&mut self.entries);
        entries.into_values().map(Entry::into_payload).collect()
    }

    fn forget_deadline(&mut self, process: ProcessId, deadline: Option<Timestamp>) {
        if let Some(deadline) = deadline {
            self.deadlines.remove(&(deadline, process));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    use crate::testing::process;

    fn with_one(shutdown: ShutdownPolicy) -> TaskTable<()> {
        let mut table = TaskTable::new(process(0), 10);
        let child = table.reserve(&"work".into()).unwrap();
        let added = table.add(process(1), Entry::new(child, shutdown, ()));
        assert!(matches!(added, Added::Running));
        table
    }

    const TEN: ShutdownPolicy = ShutdownPolicy::Timeout(Duration::from_nanos(10));
    const TWENTY: ShutdownPolicy = ShutdownPolicy::Timeout(Duration::from_nanos(20));

    #[test]
    fn reserved_slot_counts_until_it_is_released() {
        let mut table: TaskTable<()> = TaskTable::new(process(0), 1);
        table.reserve(&"one".into()).unwrap();
        let full = StartTaskError::MaxChildren { limit: 1 };
        assert_eq!(table.reserve(&"two".into()), Err(full));
        table.release();
        assert_eq!(table.reserve(&"two".into()), Ok("two#2".into()));
    }

    #[test]
    fn exit_before_the_task_is_added_is_not_lost() {
        let mut table = TaskTable::new(process(0), 10);
        let child = table.reserve(&"work".into()).unwrap();
        assert!(table.exited(process(1), &ExitReason::Killed).is_none());
        let added = table.add(process(1), Entry::new(child, TEN, ()));
        let Added::AlreadyExited(reason) = added else {
            panic!("the exit was lost");
        };
        let exited = table.exited(process(1), &reason).unwrap();
        assert!(exited.failed && !exited.expected);
        assert_eq!(table.len(), 0);
    }

    #[test]
    fn task_added_during_shutdown_is_stopped() {
        let mut table = TaskTable::new(process(0), 10);
        let child = table.reserve(&"work".into()).unwrap();
        table.begin_stop();
        assert!(!table.is_finished(), "a slot is still reserved");
        let added = table.add(process(1), Entry::new(child, TEN, ()));
        assert!(matches!(added, Added::ToStop));
        assert_eq!(table.reserve(&"more".into()), Err(StartTaskError::Stopping));
    }

    #[test]
    fn second_stop_can_only_shorten_the_deadline() {
        let mut table = with_one(TWENTY);
        let signalled = table.stop(process(1), None, Timestamp(0)).unwrap();
        assert!(!signalled.kills);
        let longer = table.stop(process(1), Some(TWENTY), Timestamp(5));
        assert_eq!((longer, table.next_deadline()), (None, Some(Timestamp(20))));
        let shorter = table.stop(process(1), Some(TEN), Timestamp(5));
        assert_eq!(shorter, None);
        assert_eq!(table.next_deadline(), Some(Timestamp(15)));
        let killed = table.stop(process(1), Some(ShutdownPolicy::Brutal), Timestamp(6));
        let expected = StopStep::kill(process(0), "work#1".into(), process(1));
        assert_eq!(killed, Some(expected));
        assert_eq!(table.next_deadline(), None);
    }

    #[test]
    fn task_is_killed_at_its_deadline_and_not_before() {
        let mut table = with_one(TEN);
        table.stop(process(1), None, Timestamp(0));
        assert!(table.kill_overdue(Timestamp(9)).is_empty());
        assert_eq!(table.kill_overdue(Timestamp(10)).len(), 1);
        assert!(table.kill_overdue(Timestamp(11)).is_empty());
        // The shutdown timeout remains a failure, even if a kill is requested later.
        let killed = table.stop(process(1), Some(ShutdownPolicy::Brutal), Timestamp(12));
        assert_eq!(killed, None);
        let exited = table.exited(process(1), &ExitReason::Killed).unwrap();
        assert!(exited.failed && exited.expected);
    }

    #[test]
    fn only_an_unrequested_abnormal_exit_is_a_failure() {
        let panic = ExitReason::Panic("broken".into());
        for (stop, reason, failed) in [
            (None, ExitReason::Normal, false),
            (None, ExitReason::SHUTDOWN, false),
            (None, ExitReason::Killed, true),
            (None, panic.clone(), true),
            (Some(TEN), ExitReason::SHUTDOWN, false),
            (Some(TEN), ExitReason::Killed, true),
            (Some(TEN), panic.clone(), true),
            (Some(ShutdownPolicy::Brutal), ExitReason::Killed, false),
            (Some(ShutdownPolicy::Brutal), panic, true),
        ] {
            let mut table = with_one(TEN);
            if stop.is_some() {
                table.stop(process(1), stop, Timestamp(0));
            }
            let exited = table.exited(process(1), &reason).unwrap();
            assert_eq!(exited.failed, failed, "{stop:?} {reason}");
            assert_eq!(exited.expected, stop.is_some(), "{stop:?} {reason}");
            assert_eq!(table.next_deadline(), None);
        }
    }
}
