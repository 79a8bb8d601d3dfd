//! Boot errors.

use std::time::Duration;

use crate::label::Label;
use crate::process::{ExitReason, SpawnError, impl_into_exit_reason};
use crate::supervision::SpecError;

/// An error computing the start order. Nothing was started, and retrying with the same spec
/// will not help.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PlanError {
    /// Two phases have the same name.
    #[error("phase `{phase}` is declared twice")]
    DuplicatePhase {
        /// The phase.
        phase: Label,
    },
    /// Two services have the same name.
    #[error("service `{service}` is declared twice")]
    DuplicateService {
        /// The service.
        service: Label,
    },
    /// A service is in a phase that was not declared.
    #[error("service `{service}` is in the unknown phase `{phase}`")]
    UnknownPhase {
        /// The service.
        service: Label,
        /// The phase.
        phase: Label,
    },
    /// A service depends on an undeclared service.
    #[error("service `{service}` depends on the unknown service `{dependency}`")]
    UnknownDependency {
        /// The service.
        service: Label,
        /// The dependency.
        dependency: Label,
    },
    /// Services depend on each other in a cycle.
    #[error("dependency cycle: {}", .path.join(" -> "))]
    Cycle {
        /// The cycle. Each service depends on the next, and the last entry repeats the
        /// first.
        path: Vec<Label>,
    },
    /// A service depends on one that starts in a later phase.
    #[error(
        "service `{service}` of phase `{phase}` depends on `{dependency}` of the later phase \
         `{dependency_phase}`"
    )]
    LaterPhase {
        /// The service.
        service: Label,
        /// Its phase.
        phase: Label,
        /// The dependency.
        dependency: Label,
        /// The dependency's phase.
        dependency_phase: Label,
    },
}

/// Invalid health check options.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HealthCheckError {
    /// The interval is zero, so the check would run continuously.
    #[error("the interval is zero")]
    ZeroInterval,
    /// The timeout is zero, so every run would fail.
    #[error("the timeout is zero")]
    ZeroLimit,
    /// The failure threshold or the success threshold is zero.
    #[error("the failure or success threshold is zero")]
    ZeroThreshold,
}

/// An invalid boot spec. Nothing was started, and retrying with the same spec will not
/// help.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BootSpecError {
    /// The services have no valid start order.
    #[error("the services have no valid start order")]
    Plan(#[from] PlanError),
    /// A service is temporary, so it would never be restarted. Run such work as a task of
    /// another service.
    #[error("service `{service}` is temporary, but must be permanent or transient")]
    TemporaryService {
        /// The service.
        service: Label,
    },
    /// A service's health check has invalid options.
    #[error("invalid health check for service `{service}`")]
    HealthCheck {
        /// The service.
        service: Label,
        /// The error in the options.
        source: HealthCheckError,
    },
    /// A service's child spec or a restart limit is invalid.
    #[error("invalid service specs")]
    Supervision(#[from] SpecError),
}

/// An error starting the services. No process is left running.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BootError {
    /// The spec is invalid. Retrying will not help.
    #[error("invalid boot spec")]
    Invalid(#[from] BootSpecError),
    /// A service failed to start, and the services already started were stopped in reverse
    /// order. A retry may succeed, depending on the reason.
    #[error("service `{service}` failed to start: {reason}")]
    ServiceFailed {
        /// The service.
        service: Label,
        /// The service's exit reason.
        reason: ExitReason,
    },
    /// The boot was terminated before all services had started.
    #[error("the boot was terminated before it completed: {0}")]
    Ended(ExitReason),
    /// The node could not spawn the boot's process.
    #[error("failed to spawn the boot's process")]
    Spawn(#[from] SpawnError),
}

/// The service does not exist. The call had no effect, and retrying will not help.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown service `{service}`")]
pub struct UnknownService {
    /// The requested name.
    pub service: Label,
}

/// An error restarting a service.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RestartServiceError {
    /// The service does not exist. The call had no effect, and retrying will not help.
    #[error(transparent)]
    Unknown(#[from] UnknownService),
    /// The boot is incomplete, stopping or stopped. The call had no effect. Retry once the
    /// boot is complete.
    #[error("the boot is not running")]
    NotRunning,
    /// Too many requests are queued. The call had no effect, and a retry may succeed.
    #[error("the restart queue is full ({limit} requests)")]
    Overloaded {
        /// The capacity of the queue.
        limit: usize,
    },
    /// The service or one of its dependents was stopped and failed to start again. The
    /// supervisor retries within the restart limits, so the caller need not.
    #[error("service `{service}` failed to start again: {reason}")]
    Failed {
        /// The service that failed.
        service: Label,
        /// The service's exit reason.
        reason: ExitReason,
    },
    /// The request timed out. The restart is cancelled, unless it has begun.
    #[error("service restart timed out after {limit:?}")]
    TimedOut {
        /// The timeout.
        limit: Duration,
    },
    /// The boot stopped during the restart.
    #[error("the boot stopped during the restart")]
    Interrupted,
    /// The calling service is starting or stopping, so waiting would deadlock. A restart
    /// that includes the caller proceeds. Otherwise the call had no effect; retry after the
    /// caller has acknowledged its start.
    #[error("restart would deadlock: the calling service is starting or stopping")]
    WouldDeadlock,
}

impl_into_exit_reason!(
    BootError,
    BootSpecError,
    PlanError,
    RestartServiceError,
    UnknownService
);
