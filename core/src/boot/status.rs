//! The status of a boot and its services.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::event::HealthStatus;
use crate::label::Label;
use crate::process::ProcessId;

/// The state of a boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum BootState {
    /// The boot has not started.
    Waiting,
    /// The services are starting.
    Starting,
    /// All services have started.
    Running,
    /// The services are stopping: on request, because one failed to start, or because the
    /// restart limit was exceeded.
    Stopping,
    /// The boot has stopped.
    Stopped,
}

/// The state of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ServiceState {
    /// The service has not started.
    Waiting,
    /// The service is running.
    Running,
    /// The service is being restarted, was stopped, or exceeded its restart limit.
    Down,
    /// The service is transient and exited normally.
    Finished,
    /// The service declined to start, with
    /// [`Context::ignore`](crate::process::Context::ignore).
    Ignored,
}

/// The status of one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceStatus {
    /// Its name.
    pub name: Label,
    /// The phase in which it starts.
    pub phase: Label,
    /// The lifecycle state.
    pub state: ServiceState,
    /// The service's process, while it is running.
    pub process: Option<ProcessId>,
    /// The status from the health check, or healthy if there is none. A service is
    /// unhealthy before it starts and while it is down, and healthy if it has finished or
    /// declined to start.
    pub health: HealthStatus,
    /// The reason for its health status.
    pub detail: Label,
    /// The number of successful starts in this boot.
    pub starts: u64,
    /// The uptime of the current process.
    pub running_for: Option<Duration>,
}

/// The status of a boot and all its services.
///
/// [`Display`](fmt::Display) writes a line for the boot and one for each service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootStatus {
    /// The state of the boot.
    pub state: BootState,
    /// The services, in start order.
    pub services: Vec<ServiceStatus>,
}

impl BootStatus {
    /// Returns the worst health of all services, or unhealthy if the boot is not running.
    #[must_use]
    pub fn overall(&self) -> HealthStatus {
        match self.state {
            BootState::Running => {
                let services = self.services.iter();
                let worst = services.map(|service| service.health).max();
                worst.unwrap_or(HealthStatus::Healthy)
            }
            BootState::Waiting | BootState::Starting | BootState::Stopping | BootState::Stopped => {
                HealthStatus::Unhealthy
            }
        }
    }
}

impl fmt::Display for BootState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Waiting => "waiting",
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Stopping => "stopping",
            Self::Stopped => "stopped",
        })
    }
}

impl fmt::Display for ServiceState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Waiting => "waiting",
            Self::Running => "running",
            Self::Down => "down",
            Self::Finished => "finished",
            Self::Ignored => "ignored",
        })
    }
}

impl fmt::Display for BootStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "boot {}, {}", self.state, self.overall().name())?;
        for service in &self.services {
            let phase = &service.phase;
            let name = &service.name;
            let state = service.state;
            let health = service.health.name();
            let detail = &service.detail;
            write!(f, "\n{phase}/{name} {state}, {health}: {detail}")?;
        }
        Ok(())
    }
}
