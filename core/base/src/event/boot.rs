//! Boot and health events.

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::types::{ExitReason, ProcessId};

/// The health of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum HealthStatus {
    /// The service is working normally.
    Healthy,
    /// The service reports that it is working with reduced capability.
    Degraded,
    /// The service is not running, or its health check failed or timed out.
    Unhealthy,
}

#[doc(hidden)]
impl HealthStatus {
    /// Returns the word for it in logs and in the status.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Degraded => "degraded",
            Self::Unhealthy => "unhealthy",
        }
    }
}

/// A change in the boot or health of a node's services.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BootEvent {
    /// The start order of the services was determined.
    Planned {
        /// The service names, in start order.
        order: Vec<Label>,
    },
    /// A phase begins.
    PhaseStarted {
        /// The phase.
        phase: Label,
    },
    /// A service started.
    ServiceStarted {
        /// The service.
        service: Label,
        /// Its process.
        process: ProcessId,
    },
    /// A service has stopped.
    ServiceStopped {
        /// The service.
        service: Label,
    },
    /// A service was restarted because one of its dependencies was.
    DependentRestarted {
        /// The service.
        service: Label,
        /// The dependency that was restarted.
        dependency: Label,
    },
    /// The health status of a service changed.
    HealthChanged {
        /// The service.
        service: Label,
        /// The previous status.
        from: HealthStatus,
        /// The new status.
        to: HealthStatus,
        /// The detail reported by the check.
        detail: Label,
    },
    /// All phases have started.
    Completed,
    /// The boot failed, and the services already started are stopped.
    Failed {
        /// The service that failed.
        service: Label,
        /// The service's exit reason.
        reason: ExitReason,
    },
}
