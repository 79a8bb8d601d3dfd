//! Task errors.

use std::time::Duration;

use crate::label::Label;
use crate::process::{ExitReason, ProcessId, SpawnError, impl_into_exit_reason};

/// An error starting a task. The task was not started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StartTaskError {
    /// The task supervisor has reached its maximum number of tasks. Retry after a task has
    /// exited.
    #[error("the task supervisor has reached its limit of {limit} tasks")]
    MaxChildren {
        /// The maximum number of tasks.
        limit: usize,
    },
    /// The task supervisor is stopping. A retry can succeed only after it restarts.
    #[error("the task supervisor is stopping")]
    Stopping,
    /// The task supervisor has not started or has exited. Retry after its parent has
    /// started it.
    #[error("the task supervisor is not running")]
    NotRunning,
    /// The node could not spawn the task's process.
    #[error("failed to spawn the task's process")]
    Refused(#[from] SpawnError),
}

/// A task failed to return a value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TaskError {
    /// The task exited without a value: it failed, panicked, or was stopped by something
    /// other than this handle. Running it again may succeed.
    #[error("task {name} {process} ended: {reason}")]
    Exited {
        /// The task's name.
        name: Label,
        /// The task's process.
        process: ProcessId,
        /// The exit reason.
        reason: ExitReason,
    },
    /// The task did not finish in time. It is being stopped, and a late value is discarded.
    #[error("task {name} {process} timed out after {limit:?}")]
    TimedOut {
        /// The task's name.
        name: Label,
        /// The task's process.
        process: ProcessId,
        /// The timeout.
        limit: Duration,
    },
    /// The task supervisor was killed, and the task with it.
    #[error("task {name} {process} was terminated with its supervisor")]
    SupervisorEnded {
        /// The task's name.
        name: Label,
        /// The task's process.
        process: ProcessId,
    },
    /// The result was returned by an earlier [`poll_for`](super::Task::poll_for).
    #[error("the result of task {name} {process} was already taken")]
    AnswerTaken {
        /// The task's name.
        name: Label,
        /// The task's process.
        process: ProcessId,
    },
    /// The task could not be started. Only streams return this.
    #[error("the task was not started")]
    NotStarted(#[from] StartTaskError),
}

/// Invalid stream options. No task was started, and retrying with the same options will not
/// help.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StreamOptionsError {
    /// `max_concurrency` is 0, so no task could run.
    #[error("a stream needs a max_concurrency of at least 1")]
    NoConcurrency,
    /// `timeout` is zero, so every task would time out.
    #[error("a stream needs a timeout above zero")]
    NoTime,
    /// `waiting_max` is 0, so an ordered stream could not buffer an out-of-order result.
    #[error("a stream needs a waiting_max of at least 1")]
    NoRoom,
}

impl_into_exit_reason!(StartTaskError, TaskError, StreamOptionsError);
