//! Service health checks, and the derivation of a status from their results.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::error::HealthCheckError;
use crate::event::HealthStatus;
use crate::label::Label;
use crate::process::{Context, ExitReason, ProcessId};
use crate::runtime::BoxFuture;

/// The result of a health check that did not fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Health {
    /// The service is working normally.
    Good,
    /// The service is working with the described restrictions.
    Degraded(Label),
}

type CheckFuture = BoxFuture<'static, Result<Health, ExitReason>>;

/// Creates the body of a check for each run.
pub(super) type CheckBody = Arc<dyn Fn(Context, ProcessId) -> CheckFuture + Send + Sync>;

/// The numbers of consecutive results that change the status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Thresholds {
    pub(super) failures_to_unhealthy: u32,
    pub(super) successes_to_healthy: u32,
}

/// A periodic health check of one service.
///
/// Each run is a task with a timeout. A run that panics or times out counts as a failure,
/// and the next run follows after the interval. A run that could not begin before its
/// timeout, because the node was paused, is not counted.
#[derive(Clone)]
pub struct HealthCheck {
    pub(super) interval: Duration,
    pub(super) limit: Duration,
    pub(super) thresholds: Thresholds,
    pub(super) body: CheckBody,
}

impl HealthCheck {
    /// Creates a check that runs once all services have started, and then `interval` after
    /// each run finishes.
    ///
    /// `body` is an async function that takes the context of the check's own process and
    /// the service's process id. It is not called while the service is down.
    ///
    /// By default the timeout is 5 s, 3 consecutive failures make the service unhealthy,
    /// and 1 success makes it healthy again.
    pub fn new<B, F, E>(interval: Duration, body: B) -> Self
    where
        B: Fn(Context, ProcessId) -> F + Send + Sync + 'static,
        F: Future<Output = Result<Health, E>> + Send + 'static,
        E: Into<ExitReason>,
    {
        let body = Arc::new(body);
        Self {
            interval,
            limit: Duration::from_secs(5),
            thresholds: Thresholds {
                failures_to_unhealthy: 3,
                successes_to_healthy: 1,
            },
            body: Arc::new(move |context: Context, process| -> CheckFuture {
                let body = body.clone();
                Box::pin(async move { body(context, process).await.map_err(Into::into) })
            }),
        }
    }

    /// Sets the timeout of one run.
    #[must_use]
    pub fn limit(mut self, limit: Duration) -> Self {
        self.limit = limit;
        self
    }

    /// Sets the number of consecutive failures that make the service unhealthy.
    #[must_use]
    pub fn failures_to_unhealthy(mut self, failures: u32) -> Self {
        self.thresholds.failures_to_unhealthy = failures;
        self
    }

    /// Sets the number of consecutive successes that make an unhealthy service healthy.
    #[must_use]
    pub fn successes_to_healthy(mut self, successes: u32) -> Self {
        self.thresholds.successes_to_healthy = successes;
        self
    }

    pub(super) fn validate(&self) -> Result<(), HealthCheckError> {
        if self.interval.is_zero() {
            return Err(HealthCheckError::ZeroInterval);
        }
        if self.limit.is_zero() {
            return Err(HealthCheckError::ZeroLimit);
        }
        let thresholds = self.thresholds;
        if thresholds.failures_to_unhealthy == 0 || thresholds.successes_to_healthy == 0 {
            return Err(HealthCheckError::ZeroThreshold);
        }
        Ok(())
    }
}

impl fmt::Debug for HealthCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HealthCheck")
            .field("interval", &self.interval)
            .field("limit", &self.limit)
            .field("thresholds", &self.thresholds)
            .finish_non_exhaustive()
    }
}

/// The result of one run of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Observation {
    Good,
    Degraded(Label),
    /// The check failed, panicked or timed out, as described.
    Failed(Label),
}

/// Derives the health status of one process from its check results.
///
/// Transitions between good and degraded apply immediately. Becoming unhealthy and
/// recovering each require their threshold of consecutive results.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Tracker {
    thresholds: Thresholds,
    status: HealthStatus,
    detail: Label,
    failures: u32,
    successes: u32,
}

impl Tracker {
    /// Creates a tracker. A started service is healthy until its checks indicate otherwise.
    pub(super) fn new(thresholds: Thresholds) -> Self {
        Self {
            thresholds,
            status: HealthStatus::Healthy,
            detail: "running".into(),
            failures: 0,
            successes: 0,
        }
    }

    pub(super) const fn status(&self) -> HealthStatus {
        self.status
    }

    pub(super) const fn detail(&self) -> &Label {
        &self.detail
    }

    pub(super) fn observe(&mut self, observation: Observation) {
        let (status, detail) = match observation {
            Observation::Failed(reason) => {
                self.successes = 0;
                self.failures = self.failures.saturating_add(1);
                if self.failures >= self.thresholds.failures_to_unhealthy {
                    self.status = HealthStatus::Unhealthy;
                    self.detail = reason;
                }
                return;
            }
            Observation::Good => (HealthStatus::Healthy, "good".into()),
            Observation::Degraded(detail) => (HealthStatus::Degraded, detail),
        };
        self.failures = 0;
        self.successes = self.successes.saturating_add(1);
        let recovered = self.successes >= self.thresholds.successes_to_healthy;
        if self.status != HealthStatus::Unhealthy || recovered {
            self.status = status;
            self.detail = detail;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn statuses(failures: u32, successes: u32, observations: &str) -> String {
        let mut tracker = Tracker::new(Thresholds {
            failures_to_unhealthy: failures,
            successes_to_healthy: successes,
        });
        let mut statuses = String::new();
        for observation in observations.chars() {
            tracker.observe(match observation {
                'g' => Observation::Good,
                'd' => Observation::Degraded("slow".into()),
                _ => Observation::Failed("no".into()),
            });
            statuses.push(match tracker.status() {
                HealthStatus::Healthy => 'H',
                HealthStatus::Degraded => 'D',
                HealthStatus::Unhealthy => 'U',
            });
        }
        statuses
    }

    #[test]
    fn only_consecutive_failures_make_a_service_unhealthy() {
        assert_eq!(statuses(3, 1, "ffgffff"), "HHHHHUU");
        assert_eq!(statuses(1, 1, "fgf"), "UHU");
        assert_eq!(statuses(2, 1, "dffd"), "DDUD");
    }

    #[test]
    fn only_consecutive_successes_restore_health() {
        assert_eq!(statuses(1, 3, "fggfgggg"), "UUUUUUHH");
        assert_eq!(statuses(1, 2, "fddg"), "UUDH");
    }

    #[test]
    fn good_and_degraded_results_apply_immediately() {
        assert_eq!(statuses(3, 3, "gdgd"), "HDHD");
    }

    #[test]
    fn detail_comes_from_the_check_that_set_the_status() {
        let mut tracker = Tracker::new(Thresholds {
            failures_to_unhealthy: 2,
            successes_to_healthy: 1,
        });
        tracker.observe(Observation::Degraded("slow".into()));
        tracker.observe(Observation::Failed("first".into()));
        assert_eq!(tracker.detail(), &Label::from("slow"));
        tracker.observe(Observation::Failed("second".into()));
        assert_eq!(tracker.detail(), &Label::from("second"));
    }
}
