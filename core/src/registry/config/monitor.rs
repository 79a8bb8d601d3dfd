//! Configuration of the health monitor and of failover.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::backend::BackendConfig;
use super::registry::RegistryConfigError;

/// A policy that replaces an unhealthy backend with another one.
///
/// It switches one node, which no longer shares names with the others. In a
/// [`System`](crate::System) with a shared store, the node returns to the cluster's backend as soon
/// as it can. It then gives up the names that other nodes hold, and replaces its registry-wide
/// values with the cluster's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct FailOver {
    /// The backend to switch to. All registrations are migrated to it. If that fails, the
    /// old backend stays active and an incident reports the cause.
    pub to: BackendConfig,
    /// Whether the failover may drop entries of other nodes.
    #[serde(default)]
    pub gives_up_remote_entries: bool,
    /// Timeout for the switch, in milliseconds. Defaults to 5 s.
    #[serde(default = "limit_ms")]
    pub limit_ms: u64,
}

const fn limit_ms() -> u64 {
    5_000
}

impl FailOver {
    /// Creates a failover to the given backend that drops no entries.
    #[must_use]
    pub const fn to(to: BackendConfig) -> Self {
        Self {
            to,
            gives_up_remote_entries: false,
            limit_ms: limit_ms(),
        }
    }

    /// Allows the failover to drop entries of other nodes.
    #[must_use]
    pub const fn giving_up_remote_entries(mut self) -> Self {
        self.gives_up_remote_entries = true;
        self
    }

    pub(crate) const fn limit(&self) -> Duration {
        Duration::from_millis(self.limit_ms)
    }
}

/// The configuration of a backend's health monitor.
///
/// A change that exceeds a timeout of less than 100 ms makes the backend degraded, but never
/// unhealthy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct MonitorConfig {
    /// Interval between checks, in milliseconds. Defaults to 1 s.
    pub interval_ms: u64,
    /// Number of consecutive checks that must disagree with the current status to change
    /// it. Defaults to 3.
    pub threshold: u32,
    /// Maximum mean latency of changes, and maximum duration of a check, before the backend
    /// is degraded, in milliseconds. Defaults to 1 s.
    pub latency_max_ms: u64,
    /// The failover for an unhealthy backend. Disabled by default.
    pub fail_over: Option<FailOver>,
}

impl Default for MonitorConfig {
    fn default() -> Self {
        Self {
            interval_ms: 1_000,
            threshold: 3,
            latency_max_ms: 1_000,
            fail_over: None,
        }
    }
}

impl MonitorConfig {
    /// Returns the default configuration.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the interval between checks, in milliseconds.
    #[must_use]
    pub const fn interval_ms(mut self, interval_ms: u64) -> Self {
        self.interval_ms = interval_ms;
        self
    }

    /// Sets the number of consecutive checks required to change the status.
    #[must_use]
    pub const fn threshold(mut self, threshold: u32) -> Self {
        self.threshold = threshold;
        self
    }

    /// Sets the latency limit for changes and checks, in milliseconds.
    #[must_use]
    pub const fn latency_max_ms(mut self, latency_max_ms: u64) -> Self {
        self.latency_max_ms = latency_max_ms;
        self
    }

    /// Enables failover.
    #[must_use]
    pub fn fail_over(mut self, fail_over: FailOver) -> Self {
        self.fail_over = Some(fail_over);
        self
    }

    pub(crate) fn validate(&self) -> Result<(), RegistryConfigError> {
        let zero = |field: &str| RegistryConfigError::Zero {
            field: field.into(),
        };
        if self.interval_ms == 0 {
            return Err(zero("monitor.interval_ms"));
        }
        if self.threshold == 0 {
            return Err(zero("monitor.threshold"));
        }
        if self.latency_max_ms == 0 {
            return Err(zero("monitor.latency_max_ms"));
        }
        let Some(fail_over) = &self.fail_over else {
            return Ok(());
        };
        if fail_over.limit_ms == 0 {
            return Err(zero("monitor.fail_over.limit_ms"));
        }
        fail_over.to.validate("monitor.fail_over.to")
    }
}
