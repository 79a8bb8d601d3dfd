//! Errors, one enum for each operation.

use std::time::Duration;

use super::policy::SpecError;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId, SpawnError, impl_into_exit_reason};
use crate::runtime::audit::Concern;

/// An error starting a supervisor. None of its processes is left running.
///
/// `ExitReason::error(&error)` formats it together with its sources, which contain the
/// details.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The spec is invalid. Retrying will not help.
    #[error("invalid supervisor spec")]
    Invalid(#[from] SpecError),
    /// The init function returned [`SupervisorInit::Ignore`](super::SupervisorInit::Ignore).
    #[error("the supervisor declined to start")]
    Ignored,
    /// A child failed to start, and the children already started were stopped in reverse
    /// order. A retry may succeed, depending on the reason.
    #[error("child `{child}` failed to start: {reason}")]
    ChildFailed {
        /// The child.
        child: Label,
        /// The child's exit reason.
        reason: ExitReason,
    },
    /// The supervisor exited before all its children had started, because its init function
    /// panicked or it received an exit signal.
    #[error("the supervisor exited during startup: {0}")]
    Exited(ExitReason),
    /// The node could not spawn the supervisor's process.
    #[error("failed to spawn the supervisor's process")]
    Spawn(#[from] SpawnError),
}

/// An error calling a supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// The supervisor has exited, possibly while the call was pending. The call may have
    /// taken effect. Retrying will not help.
    #[error("the supervisor has exited")]
    Gone,
    /// The supervisor is stopping its children. The call had no effect, and retrying will
    /// not help.
    #[error("the supervisor is stopping")]
    Stopping,
    /// The call timed out. It is cancelled, unless the supervisor has begun processing it.
    /// A retry may succeed.
    #[error("supervisor call timed out after {limit:?}")]
    TimedOut {
        /// The timeout.
        limit: Duration,
    },
    /// Too many calls are queued. The call had no effect, and a retry may succeed.
    #[error("the supervisor's queue is full ({limit} calls)")]
    Overloaded {
        /// The capacity of the queue.
        limit: usize,
    },
    /// The call would deadlock, because the supervisor is waiting for the caller or one of
    /// its ancestors to start or stop.
    ///
    /// The call had no effect, unless it was to stop or restart the caller itself, in which
    /// case it proceeds. Retry after the caller has acknowledged its start, or call from
    /// another process.
    #[error("call would deadlock: the supervisor is waiting for the caller to start or stop")]
    WouldDeadlock,
}

/// An error adding and starting a child.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StartChildError {
    /// A child with this id is running. The call had no effect.
    #[error("already started as {0}")]
    AlreadyStarted(ProcessId),
    /// A child with this id exists but has no process: it was stopped, declined to start,
    /// or is being restarted. The call had no effect. See
    /// [`restart_child`](super::SupervisorRef::restart_child).
    #[error("a child with this id is present but not running")]
    AlreadyPresent,
    /// The spec is invalid. The call had no effect, and retrying will not help.
    #[error("invalid child spec")]
    Invalid(#[from] SpecError),
    /// The child declined to start, with [`Context::ignore`](crate::process::Context::ignore).
    /// A static supervisor keeps its spec, unless the child is temporary.
    #[error("the child declined to start")]
    Ignored,
    /// The child exited during startup, or did not acknowledge its start in time. Its spec
    /// is discarded. A retry may succeed.
    #[error("the child failed to start: {0}")]
    Failed(ExitReason),
    /// The dynamic supervisor has reached its maximum number of children, including
    /// restarting ones. The call had no effect. Retry after a child has exited.
    #[error("the supervisor has reached its limit of {limit} children")]
    MaxChildren {
        /// The maximum number of children.
        limit: usize,
    },
    /// The call failed.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// An error restarting a child.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RestartChildError {
    /// The child is running. The call had no effect.
    #[error("the child is running")]
    Running,
    /// The child is already being restarted. The call had no effect.
    #[error("the child is being restarted")]
    Restarting,
    /// The child does not exist. The call had no effect, and retrying will not help.
    #[error("no such child")]
    NotFound,
    /// The child declined to start, with
    /// [`Context::ignore`](crate::process::Context::ignore). Its spec is kept, unless the child is
    /// temporary.
    #[error("the child declined to start")]
    Ignored,
    /// The child exited during startup, or did not acknowledge its start in time. Its spec
    /// is kept, unless the child is temporary. A retry may succeed.
    #[error("the child failed to start: {0}")]
    Failed(ExitReason),
    /// The call failed.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// An error restarting a child together with its group.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RestartGroupError {
    /// The child does not exist. The call had no effect, and retrying will not help.
    #[error("no such child")]
    NotFound,
    /// A child failed to start. The supervisor retries, subject to its restart limit.
    #[error("child `{child}` failed to start: {reason}")]
    Failed {
        /// The child that failed to start: the requested one, or another of its group.
        child: Label,
        /// The child's exit reason.
        reason: ExitReason,
    },
    /// The call failed.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// An error stopping a child.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TerminateChildError {
    /// The child does not exist. The call had no effect, and retrying will not help.
    #[error("no such child")]
    NotFound,
    /// The call failed.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// An error removing a child's spec.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DeleteChildError {
    /// The child is running and must be stopped first. The call had no effect.
    #[error("the child is running")]
    Running,
    /// The child is being restarted and must be stopped first. The call had no effect.
    #[error("the child is being restarted")]
    Restarting,
    /// The child does not exist. The call had no effect, and retrying will not help.
    #[error("no such child")]
    NotFound,
    /// The call failed.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// An error looking up a child.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WhichChildError {
    /// The child does not exist, or is not of the requested kind.
    #[error("no such child")]
    NotFound,
    /// The call failed.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// An error changing a supervisor's settings.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReconfigureError {
    /// The new settings are invalid, or incompatible with the children. The call had no
    /// effect.
    #[error("invalid supervisor settings")]
    Invalid(#[from] SpecError),
    /// The call failed.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// An error stopping a supervisor.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StopError {
    /// The supervisor had already exited. The call had no effect.
    #[error("the supervisor has exited")]
    Gone,
    /// The shutdown timed out, and the supervisor was killed with all its descendants.
    #[error("the supervisor did not stop within {limit:?} and was killed")]
    Killed {
        /// The timeout.
        limit: Duration,
    },
    /// The caller is a descendant of the supervisor and traps exits, so waiting would
    /// deadlock. The shutdown continues without a timeout, and the caller will receive an
    /// exit signal.
    #[error("waiting would deadlock: the supervisor is stopping and needs the caller to exit")]
    WouldDeadlock,
}

/// A child failure, as reported by its supervisor.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ChildFailed {
    /// The child exited on its own.
    #[error("child `{child}` {process} ended: {reason}")]
    Ended {
        /// The child.
        child: Label,
        /// The child's process.
        process: ProcessId,
        /// The exit reason.
        reason: ExitReason,
    },
    /// The child failed to start.
    #[error("child `{child}` failed to start: {reason}")]
    Start {
        /// The child.
        child: Label,
        /// The exit reason.
        reason: ExitReason,
    },
    /// The child exited abnormally while it was being stopped.
    #[error("child `{child}` {process} failed while stopping: {reason}")]
    Stop {
        /// The child.
        child: Label,
        /// The child's process.
        process: ProcessId,
        /// The exit reason.
        reason: ExitReason,
    },
    /// The child did not stop in time and was killed.
    #[error("child `{child}` {process} did not stop within {limit:?} and was killed")]
    StopTimedOut {
        /// The child.
        child: Label,
        /// The child's process.
        process: ProcessId,
        /// The shutdown timeout.
        limit: Duration,
    },
}

impl ChildFailed {
    /// Identifies the child, given the path of its supervisor.
    pub(super) fn concern(&self, supervisor: &str) -> Concern {
        match self {
            Self::Ended { process, .. }
            | Self::Stop { process, .. }
            | Self::StopTimedOut { process, .. } => Concern::Process(*process),
            Self::Start { child, .. } => Concern::Unstarted(format!("{supervisor}/{child}").into()),
        }
    }

    /// Returns `true` if another event (the process exit, the failed start or the kill)
    /// logs the same information.
    pub(super) const fn is_logged(&self) -> bool {
        match self {
            Self::Ended { reason, .. } | Self::Stop { reason, .. } => {
                matches!(reason, ExitReason::Error(_) | ExitReason::Panic(_))
            }
            Self::Start { .. } | Self::StopTimedOut { .. } => true,
        }
    }

    /// Returns `true` if the child has lost a name or a lock, or cannot register a name for now.
    pub(super) fn is_outage(&self) -> bool {
        match self {
            Self::Ended { reason, .. } | Self::Start { reason, .. } => reason.outage().is_some(),
            Self::Stop { .. } | Self::StopTimedOut { .. } => false,
        }
    }

    /// Returns `true` if the failure is reported even when the child is restarted. The
    /// normal exit of a permanent child is not.
    pub(super) const fn is_abnormal(&self) -> bool {
        match self {
            Self::Ended { reason, .. } => reason.is_abnormal(),
            Self::Start { .. } | Self::Stop { .. } | Self::StopTimedOut { .. } => true,
        }
    }
}

impl_into_exit_reason!(
    SpecError,
    StartError,
    CallError,
    StartChildError,
    RestartChildError,
    TerminateChildError,
    DeleteChildError,
    WhichChildError,
    ReconfigureError,
    StopError
);
