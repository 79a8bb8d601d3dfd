//! The health monitor process, and the pure functions that derive a health status from its
//! observations.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use super::metrics::{OperationStats, RegistryOperation};
use super::registry::Registry;
use super::switch::{Requester, SwitchOptions};
use crate::event::{Event, FailureEvent, HealthStatus, RegistryEvent};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, ErrorCause};
use crate::registry::backend::BackendHealth;
use crate::registry::config::{FailOver, MonitorConfig};
use crate::runtime::{Clock, panic_text};

/// Checks the backend periodically. Never returns.
pub(super) async fn run(context: Context, registry: Registry, monitor: MonitorConfig) {
    let read = || {
        (
            registry.operation_stats(),
            registry.shared.metrics.short_timeouts(),
        )
    };
    let (mut previous_stats, mut previous_short) = read();
    let mut kind = registry.backend_kind();
    let mut tracker = StatusTracker::new(monitor.threshold);
    if let Some(reported) = *registry.tree.health.lock() {
        (kind, tracker.status) = reported;
    }
    loop {
        let interval = Duration::from_millis(monitor.interval_ms);
        context.runtime().sleep(interval).await;
        if kind != registry.backend_kind() {
            // The backend was switched, so discard the earlier measurements.
            kind = registry.backend_kind();
            (previous_stats, previous_short) = read();
            tracker = StatusTracker::new(monitor.threshold);
        }
        let (now, short) = read();
        let mut window = Window::between(&previous_stats, &now);
        // A concurrent call may be in only one of the counts. It then belongs to the next window.
        window.short_timeouts = window.failed.min(short - previous_short);
        previous_short += window.short_timeouts;
        previous_stats = now;
        let latency_max = Duration::from_millis(monitor.latency_max_ms);
        let started_at = context.runtime().now();
        let checked = check_health(&registry);
        window.check_duration = context.runtime().now().since(started_at);
        let observation = match checked {
            Ok(health) => observe(&health, window, latency_max),
            Err(detail) => Observation {
                status: HealthStatus::Unhealthy,
                detail,
            },
        };
        if let Some(transition) = tracker.update(observation) {
            report_transition(&registry, transition);
        }
        *registry.tree.health.lock() = Some((kind, tracker.status()));
        if let Some(fail_over) = &monitor.fail_over
            && tracker.status() == HealthStatus::Unhealthy
            && kind != fail_over.to.kind()
            // A drained backend rejects changes on purpose, and a new one would accept them.
            && !registry.shared.backend.is_drained()
        {
            try_fail_over(&context, &registry, fail_over).await;
        }
    }
}

/// Returns the backend's health. A panic in the backend is caught and returned as an error.
fn check_health(registry: &Registry) -> Result<BackendHealth, Label> {
    let checked = catch_unwind(AssertUnwindSafe(|| {
        registry.shared.backend.read(|backend| backend.health())
    }));
    checked.map_err(|panic| format!("the check panicked: {}", panic_text(&*panic)).into())
}

fn report_transition(registry: &Registry, transition: Transition) {
    registry.emit(RegistryEvent::BackendHealthChanged {
        registry: registry.name().clone(),
        backend: registry.backend_kind().into(),
        from: transition.from,
        to: transition.to,
        detail: transition.detail,
    });
}

/// Attempts the failover. A failed switch is retried after the next check.
async fn try_fail_over(context: &Context, registry: &Registry, fail_over: &FailOver) {
    let mut options = SwitchOptions::within(fail_over.limit()).by(Requester::Monitor);
    if fail_over.gives_up_remote_entries {
        options = options.giving_up_remote_entries();
    }
    let backend = registry.config().backend_spec_for(&fail_over.to);
    if let Err(error) = registry.switch_to(backend, options).await {
        let name = registry.name();
        let why = ErrorCause::new(&error);
        context.emit(&Event::Failure(FailureEvent::Incident {
            severity: Severity::Error,
            failure: None,
            what: format!("fail-over of registry {name} was refused: {why}").into(),
        }));
    } else if let Some(peers) = registry.shared.peers.get()
        && peers.replicated.is_some()
    {
        // The store, in which the nodes compare their backends, may be unreachable.
        let split = format!(
            "this node has failed over to the backend {}, and its changes of registry-wide values are discarded when it returns",
            fail_over.to.kind()
        );
        registry.shared.report_split(Some(split.into()));
    }
}

/// The result of one health check.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Observation {
    status: HealthStatus,
    detail: Label,
}

/// Statistics of the changes between two checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Window {
    /// Number of completed changes.
    count: u64,
    /// Number of changes that failed in the backend.
    failed: u64,
    /// Number of those whose timeout was so short that a healthy backend can miss it.
    short_timeouts: u64,
    /// The operation with the highest mean latency among timed calls, and that latency.
    slowest: Option<(RegistryOperation, Duration)>,
    /// The duration of the check. It contends for the same locks as a query and stands in
    /// for read latency, because timing reads would cost more than a lookup.
    check_duration: Duration,
}

impl Window {
    /// Returns the difference between two readings of the counters.
    fn between(before: &[OperationStats], now: &[OperationStats]) -> Self {
        let mut window = Self::default();
        for (before, now) in before.iter().zip(now) {
            window.count += now.count.saturating_sub(before.count);
            window.failed += now.failed.saturating_sub(before.failed);
            let timed = now.timed.saturating_sub(before.timed);
            let timed = u32::try_from(timed).unwrap_or(u32::MAX);
            let total = now.time_total.saturating_sub(before.time_total);
            let mean = total.checked_div(timed);
            let slowest = window.slowest.map_or(Duration::ZERO, |(_, mean)| mean);
            if let Some(mean) = mean.filter(|mean| *mean > slowest) {
                window.slowest = Some((now.operation, mean));
            }
        }
        window
    }
}

/// Returns the worse of the backend's self-reported health and the status derived from
/// `window`. The latter is unhealthy if more than half of the changes failed, not counting
/// short timeouts. It is degraded if any failed, or if the check or an operation's mean
/// latency exceeded `latency_max`.
fn observe(health: &BackendHealth, window: Window, latency_max: Duration) -> Observation {
    let count = window.count;
    let failed = window.failed;
    let slow = window.slowest.filter(|(_, mean)| *mean > latency_max);
    let (status, detail) = if failed - window.short_timeouts > count.saturating_sub(failed) {
        let detail = format!("{failed} of {count} changes failed");
        (HealthStatus::Unhealthy, detail)
    } else if failed > 0 {
        let detail = format!("{failed} of {count} changes failed");
        (HealthStatus::Degraded, detail)
    } else if let Some((operation, mean)) = slow {
        let detail =
            format!("{operation} takes {mean:?} on average, above the limit of {latency_max:?}");
        (HealthStatus::Degraded, detail)
    } else if window.check_duration > latency_max {
        let check_duration = window.check_duration;
        let detail = format!(
            "the health check takes {check_duration:?}, above the limit of {latency_max:?}"
        );
        (HealthStatus::Degraded, detail)
    } else {
        (HealthStatus::Healthy, String::new())
    };
    if status > health.status {
        let detail = detail.into();
        Observation { status, detail }
    } else {
        Observation {
            status: health.status,
            detail: health.detail.clone(),
        }
    }
}

/// A transition of the health status.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Transition {
    from: HealthStatus,
    to: HealthStatus,
    detail: Label,
}

/// The health status with hysteresis. It changes only after `threshold` consecutive checks
/// that are all worse or all better, and then to the observed status closest to the current
/// one.
#[derive(Debug, Clone, PartialEq, Eq)]
struct StatusTracker {
    threshold: u32,
    status: HealthStatus,
    /// The current streak of worse or better checks.
    streak: Option<Streak>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Streak {
    worse: bool,
    checks: u32,
    nearest: HealthStatus,
}

impl StatusTracker {
    /// Creates the status of a newly activated backend, which starts as healthy.
    const fn new(threshold: u32) -> Self {
        Self {
            threshold,
            status: HealthStatus::Healthy,
            streak: None,
        }
    }

    const fn status(&self) -> HealthStatus {
        self.status
    }

    fn update(&mut self, observation: Observation) -> Option<Transition> {
        let Observation { status, detail } = observation;
        if status == self.status {
            self.streak = None;
            return None;
        }
        let worse = status > self.status;
        let streak = self.streak.take().filter(|streak| streak.worse == worse);
        let mut streak = streak.unwrap_or(Streak {
            worse,
            checks: 0,
            nearest: status,
        });
        streak.checks += 1;
        streak.nearest = if worse {
            streak.nearest.min(status)
        } else {
            streak.nearest.max(status)
        };
        if streak.checks < self.threshold {
            self.streak = Some(streak);
            return None;
        }
        let from = std::mem::replace(&mut self.status, streak.nearest);
        Some(Transition {
            from,
            to: streak.nearest,
            detail,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn statuses(threshold: u32, checks: &str) -> String {
        let mut tracker = StatusTracker::new(threshold);
        let checks = checks.chars().map(|check| {
            let status = match check {
                'h' => HealthStatus::Healthy,
                'd' => HealthStatus::Degraded,
                _ => HealthStatus::Unhealthy,
            };
            let before = tracker.status();
            let detail = "".into();
            let transition = tracker.update(Observation { status, detail });
            let after = transition.map_or(before, |transition| transition.to);
            assert_eq!(after, tracker.status());
            match tracker.status() {
                HealthStatus::Healthy => 'H',
                HealthStatus::Degraded => 'D',
                HealthStatus::Unhealthy => 'U',
            }
        });
        checks.collect()
    }

    #[test]
    fn flapping_backend_keeps_its_status() {
        assert_eq!(statuses(3, "uhuuhuuhdd"), "HHHHHHHHHH");
        assert_eq!(statuses(2, "uuhuhuhu"), "HUUUUUUU");
    }

    #[test]
    fn streak_changes_the_status_to_the_nearest_observed_one() {
        assert_eq!(statuses(3, "uuuhhh"), "HHUUUH");
        assert_eq!(statuses(3, "uduuuu"), "HHDDDU");
        assert_eq!(statuses(1, "uhd"), "UHD");
        assert_eq!(statuses(2, "uudh"), "HUUD");
    }

    fn window(count: u64, failed: u64, mean_ms: u64) -> Window {
        Window {
            count,
            failed,
            short_timeouts: 0,
            slowest: Some((RegistryOperation::Update, Duration::from_millis(mean_ms))),
            check_duration: Duration::ZERO,
        }
    }

    #[test]
    fn worse_of_reported_and_observed_status_applies() {
        let reported = |status| BackendHealth::new(status, "reported", 0);
        let limit = Duration::from_millis(50);
        let status = |health, window| observe(&reported(health), window, limit).status;
        use HealthStatus::{Degraded, Healthy, Unhealthy};
        assert_eq!(status(Healthy, window(10, 0, 1)), Healthy);
        assert_eq!(status(Healthy, window(10, 5, 1)), Degraded);
        assert_eq!(status(Healthy, window(10, 6, 1)), Unhealthy);
        let mut short = window(10, 6, 1);
        short.short_timeouts = 2;
        assert_eq!(status(Healthy, short), Degraded);
        assert_eq!(status(Healthy, window(10, 0, 51)), Degraded);
        assert_eq!(status(Unhealthy, window(10, 0, 1)), Unhealthy);
        assert_eq!(status(Healthy, Window::default()), Healthy);
        let slow = observe(&reported(Healthy), window(10, 0, 51), limit);
        assert!(slow.detail.contains("update takes 51ms"), "{}", slow.detail);
        let mut slow = window(10, 0, 1);
        slow.check_duration = Duration::from_millis(51);
        assert_eq!(status(Healthy, slow), Degraded);
    }

    #[test]
    fn window_reports_the_slowest_operation() {
        let stats = |operation, timed: u32, mean_ms| OperationStats {
            operation,
            count: timed.into(),
            refused: 0,
            failed: 0,
            timed: timed.into(),
            time_total: Duration::from_millis(mean_ms) * timed,
            time_max: Duration::ZERO,
        };
        let before = [
            stats(RegistryOperation::Register, 0, 0),
            stats(RegistryOperation::Update, 1, 900),
        ];
        let now = [
            stats(RegistryOperation::Register, 1_000, 1),
            stats(RegistryOperation::Update, 3, 400),
        ];
        let window = Window::between(&before, &now);
        let slowest = Some((RegistryOperation::Update, Duration::from_millis(150)));
        assert_eq!((window.count, window.slowest), (1_002, slowest));
    }
}
