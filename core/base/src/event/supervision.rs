//! Supervision events.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::types::{AutoShutdown, ExitReason, ProcessId, Restart, ShutdownPolicy, Strategy};

/// An action of a supervisor. `supervisor` is the supervising process, and `child` is the
/// child's id within it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SupervisionEvent {
    /// A supervisor started with these settings.
    SupervisorStarted {
        /// The supervisor.
        supervisor: ProcessId,
        /// The restart strategy.
        strategy: Strategy,
        /// Restarts allowed within `period`.
        intensity: u32,
        /// The sliding window of `intensity`.
        period: Duration,
        /// The auto-shutdown policy.
        auto_shutdown: AutoShutdown,
        /// Whether this is a dynamic supervisor, whose children are unordered.
        dynamic: bool,
    },
    /// A running supervisor's settings changed.
    SupervisorReconfigured {
        /// The supervisor.
        supervisor: ProcessId,
        /// As in `SupervisorStarted`.
        strategy: Strategy,
        /// As in `SupervisorStarted`.
        intensity: u32,
        /// As in `SupervisorStarted`.
        period: Duration,
        /// As in `SupervisorStarted`.
        auto_shutdown: AutoShutdown,
    },
    /// A child was added at position `index` (0 starts first). A supervisor's children keep
    /// their relative order. Emitted again, with the same position, when an upgrade changes
    /// the spec.
    ChildAdded {
        /// The supervisor.
        supervisor: ProcessId,
        /// The child.
        child: Label,
        /// The child's current position.
        index: u32,
        /// The restart policy.
        restart: Restart,
        /// The shutdown policy.
        shutdown: ShutdownPolicy,
        /// Whether the child's exit counts for auto-shutdown.
        significant: bool,
    },
    /// A child was removed.
    ChildRemoved {
        /// The supervisor.
        supervisor: ProcessId,
        /// The child.
        child: Label,
    },
    /// A child started, and acknowledged its start if its spec requires that.
    ChildStarted {
        /// The supervisor.
        supervisor: ProcessId,
        /// The child.
        child: Label,
        /// Its process.
        process: ProcessId,
        /// The number of starts of this child, including this one.
        starts: u64,
    },
    /// A child failed to start.
    ChildStartFailed {
        /// The supervisor.
        supervisor: ProcessId,
        /// The child.
        child: Label,
        /// The exit reason.
        reason: ExitReason,
    },
    /// A child declined to start.
    ChildIgnored {
        /// The supervisor.
        supervisor: ProcessId,
        /// The child.
        child: Label,
    },
    /// The supervisor observed the exit of a child's process. Emitted exactly once per
    /// process.
    ChildExited {
        /// The supervisor.
        supervisor: ProcessId,
        /// The child.
        child: Label,
        /// Its process.
        process: ProcessId,
        /// The exit reason.
        reason: ExitReason,
        /// Whether the supervisor requested the exit.
        expected: bool,
    },
    /// A restart was scheduled, and counts against the restart limits.
    RestartScheduled {
        /// The supervisor.
        supervisor: ProcessId,
        /// The child whose failure caused it.
        child: Label,
        /// The delay before the restart.
        delay: Duration,
        /// Restarts in the supervisor's window, this one included. It is 0 for a restart above the
        /// limit during an outage of the store, which is delayed by the period and does not count.
        /// It is also 0 for the uncounted restart of a child whose name is lost or unavailable.
        in_window: u32,
    },
    /// A scheduled restart was cancelled, because the child was stopped on request before
    /// it started. Siblings waiting for it start without it.
    RestartCancelled {
        /// The supervisor.
        supervisor: ProcessId,
        /// The child.
        child: Label,
    },
    /// The supervisor began stopping a child.
    ChildStopping {
        /// The supervisor.
        supervisor: ProcessId,
        /// The child.
        child: Label,
        /// Its process.
        process: ProcessId,
        /// The shutdown policy.
        shutdown: ShutdownPolicy,
    },
    /// A child did not stop in time and is killed.
    ChildKilled {
        /// The supervisor.
        supervisor: ProcessId,
        /// The child.
        child: Label,
        /// Its process.
        process: ProcessId,
    },
    /// A child exceeded its own restart limit and is not restarted. Its siblings are
    /// unaffected.
    ChildLimitExceeded {
        /// The supervisor.
        supervisor: ProcessId,
        /// The child.
        child: Label,
        /// Restarts in the child's window, including the rejected one.
        in_window: u32,
    },
    /// The supervisor exceeded its restart limit, and will stop its children and exit.
    IntensityExceeded {
        /// The supervisor.
        supervisor: ProcessId,
        /// The child whose failure exceeded the limit.
        child: Label,
        /// Restarts in the window, including the rejected one.
        in_window: u32,
    },
    /// Significant children exited, so the supervisor will stop the others and exit.
    AutoShutdown {
        /// The supervisor.
        supervisor: ProcessId,
        /// The child whose exit triggered the shutdown.
        child: Label,
    },
    /// The supervisor began stopping its children in reverse order.
    SupervisorStopping {
        /// The supervisor.
        supervisor: ProcessId,
        /// The exit reason.
        reason: ExitReason,
    },
    /// All children have exited, and the supervisor is about to exit.
    SupervisorStopped {
        /// The supervisor.
        supervisor: ProcessId,
    },
}
