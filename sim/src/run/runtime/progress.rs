//! The facts from which the director decides when a phase or the run ends.

use steadfast_base::label::Label;

use super::task::WakerId;
use crate::record::Outcome;
use crate::run::panic::unseen_panic;
use crate::trace::TaskId;

/// The progress of a run through its phases.
#[derive(Default)]
pub(crate) struct Progress {
    /// Whether a system may have given up since the director last checked.
    pub(crate) must_check_systems: bool,
    /// Whether the director must poll the phases of the run.
    pub(crate) must_poll_phases: bool,
    /// Whether a program that outlasts a failed write or sync continues without a crash.
    pub(crate) survives_disk_failures: bool,
    /// The result of the current phase's workload.
    pub(crate) workload: Option<Result<(), String>>,
    /// The waker that the workload was last polled with.
    pub(crate) workload_waker: WakerId,
    /// Whether nodes are being stopped, in which case a boot in progress may fail.
    pub(crate) is_stopping: bool,
    /// The number of nodes that have stopped in the stop phase.
    pub(crate) stopped: u32,
    /// The time at which the run concluded.
    pub(crate) concluded: Option<u64>,
    /// The tasks that were alive at that time.
    pub(crate) last_tasks: Vec<String>,
}

/// The panic of a task whose result may still be observed.
pub(crate) struct TaskPanic {
    pub(crate) task: TaskId,
    pub(crate) name: Label,
    pub(crate) place: Label,
    pub(crate) text: String,
    pub(crate) is_seen: Box<dyn Fn() -> bool + Send>,
}

/// The panics that may yet fail the run.
#[derive(Default)]
pub(crate) struct Panics {
    /// Whether the run continues after all panics that end no program, as a census run does.
    pub(crate) are_ignored: bool,
    /// Whether a panic fails the run only as the unread result of a task.
    pub(crate) may_be_handled: bool,
    /// Whether the test allows the site of the latest panic.
    pub(crate) is_latest_allowed: bool,
    /// The failure for the first panic that the test does not allow.
    pub(crate) denied: Option<Outcome>,
    /// The panics of tasks that were still unobserved when last checked.
    unseen: Vec<TaskPanic>,
}

impl Panics {
    const MAX: usize = 1_000;

    /// Returns `true` if the panic that has just started does not fail the run.
    pub(crate) const fn tolerates_latest(&self) -> bool {
        self.are_ignored || self.is_latest_allowed
    }

    /// Returns `true` if the panic that has just started fails the run by itself.
    pub(crate) const fn denies_latest(&self) -> bool {
        !self.tolerates_latest() && !self.may_be_handled
    }

    /// Adds the latest panic, and returns whether there are now too many to keep.
    pub(super) fn add(&mut self, panic: TaskPanic) -> bool {
        if !self.denies_latest() {
            return false;
        }
        self.unseen.retain(|earlier| !(earlier.is_seen)());
        self.unseen.push(panic);
        self.unseen.len() > Self::MAX
    }

    /// Removes all panics, and returns the failure for the first unobserved one that counts.
    pub(super) fn conclude(&mut self, counts: impl Fn(TaskId) -> bool) -> Option<Outcome> {
        let is_lost = |panic: &TaskPanic| counts(panic.task) && !(panic.is_seen)();
        let lost = self.unseen.drain(..).find(is_lost)?;
        let (task, name, place) = (lost.task, lost.name, lost.place);
        let whose = format!("task {task} ({name}) from {place}, which was never joined");
        Some(unseen_panic(&lost.text, &whose))
    }
}
