//! The health monitor process, and the pure functions that derive a health status from its
//! observations.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use super::metrics::{Operation, OperationStats};
use super::registry::Registry;
use super::switch::SwitchOptions;
use crate::event::{Event, FailureEvent, HealthStatus, RegistryEvent};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, ErrorCause};
use crate::registry::backend::BackendHealth;
use crate::registry::config::{FailOver, MonitorConfig};
use crate::runtime::{Clock, panic_text};

/// Checks the backend periodically. Never returns.
pub(super) async fn run(context: Context, registry: Registry, monitor: MonitorConfig) {
    let mut counted = registry.operation_stats();
    let mut kind = registry.backend_kind();
    let mut verdict = Verdict::new(monitor.threshold);
    loop {
        let interval = Duration::from_millis(monitor.interval_ms);
        context.runtime().sleep(interval).await;
        if kind != registry.backend_kind() {
            // The backend was switched, so discard the earlier measurements.
            kind = registry.backend_kind();
            counted = registry.operation_stats();
            verdict = Verdict::new(monitor.threshold);
        }
        let now = registry.operation_stats();
        let mut window = Window::between(&counted, &now);
        counted = now;
        let latency_max = Duration::from_millis(monitor.latency_max_ms);
        let begin = context.runtime().now();
        let asked = ask(&registry);
        window.look = context.runtime().now().since(begin);
        let observation = match asked {
            Ok(health) => observe(&health, window, latency_max),
            Err(detail) => Observation {
                status: HealthStatus::Unhealthy,
                detail,
            },
        };
        if let Some(turn) = verdict.see(observation) {
            announce(&registry, turn);
        }
        if let Some(fail_over) = &monitor.fail_over
            && verdict.status() == HealthStatus::Unhealthy
            && kind != fail_over.to.kind()
        {
            replace(&context, &registry, fail_over).await;
        }
    }
}

/// Returns the backend's health. A panic in the backend is caught and returned as an error.
fn ask(registry: &Registry) -> Result<BackendHealth, Label> {
    let asked = catch_unwind(AssertUnwindSafe(|| registry.health()));
    asked.map_err(|panic| format!("the check panicked: {}", panic_text(&*panic)).into())
}

fn announce(registry: &Registry, turn: Turn) {
    registry.announce(RegistryEvent::BackendHealthChanged {
        registry: registry.name().clone(),
        backend: registry.backend_kind().into(),
        from: turn.from,
        to: turn.to,
        detail: turn.detail,
    });
}

/// Attempts the failover. A failed switch is retried after the next check.
async fn replace(context: &Context, registry: &Registry, fail_over: &FailOver) {
    let mut options = SwitchOptions::within(fail_over.limit());
    if fail_over.gives_up_remote_entries {
        options = options.giving_up_remote_entries();
    }
    let backend = registry.config().backend_spec_for(&fail_over.to);
    if let Err(error) = registry.switch_to(backend, options).await {
        let (name, why) = (registry.name(), ErrorCause::new(&error));
        context.announce(&Event::Failure(FailureEvent::Incident {
            severity: Severity::Error,
            failure: None,
            what: format!("fail-over of registry {name} was refused: {why}").into(),
        }));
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
    /// The operation with the highest mean latency among timed calls, and that latency.
    slowest: Option<(Operation, Duration)>,
    /// The duration of the check. It contends for the same locks as a query and stands in
    /// for read latency, because timing reads would cost more than a lookup.
    look: Duration,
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
/// `window`. The latter is unhealthy if more than half of the changes failed. It is
/// degraded if any failed, or if the check or an operation's mean latency exceeded
/// `latency_max`.
fn observe(health: &BackendHealth, window: Window, latency_max: Duration) -> Observation {
    let (count, failed) = (window.count, window.failed);
    let slow = window.slowest.filter(|(_, mean)| *mean > latency_max);
    let (status, detail) = if failed * 2 > count {
        let detail = format!("{failed} of {count} changes failed");
        (HealthStatus::Unhealthy, detail)
    } else if failed > 0 {
        let detail = format!("{failed} of {count} changes failed");
        (HealthStatus::Degraded, detail)
    } else if let Some((operation, mean)) = slow {
        let detail =
            format!("{operation} takes {mean:?} on average, above the limit of {latency_max:?}");
        (HealthStatus::Degraded, detail)
    } else if window.look > latency_max {
        let look = window.look;
        let detail = format!("the health check takes {look:?}, above the limit of {latency_max:?}");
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
struct Turn {
    from: HealthStatus,
    to: HealthStatus,
    detail: Label,
}

/// The health status with hysteresis. It changes only after `threshold` consecutive checks
/// that are all worse or all better, and then to the observed status closest to the current
/// one.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Verdict {
    threshold: u32,
    status: HealthStatus,
    /// The current streak of worse or better checks.
    run: Option<Run>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Run {
    worse: bool,
    looks: u32,
    nearest: HealthStatus,
}

impl Verdict {
    /// Creates the status of a newly activated backend, which starts as healthy.
    const fn new(threshold: u32) -> Self {
        Self {
            threshold,
            status: HealthStatus::Healthy,
            run: None,
        }
    }

    const fn status(&self) -> HealthStatus {
        self.status
    }

    fn see(&mut self, observation: Observation) -> Option<Turn> {
        let Observation { status, detail } = observation;
        if status == self.status {
            self.run = None;
            return None;
        }
        let worse = status > self.status;
        let run = self.run.take().filter(|run| run.worse == worse);
        let mut run = run.unwrap_or(Run {
            worse,
            looks: 0,
            nearest: status,
        });
        run.looks += 1;
        run.nearest = if worse {
            run.nearest.min(status)
        } else {
            run.nearest.max(status)
        };
        if run.looks < self.threshold {
            self.run = Some(run);
            return None;
        }
        let from = std::mem::replace(&mut self.status, run.nearest);
        Some(Turn {
            from,
            to: run.nearest,
            detail,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdicts(threshold: u32, looks: &str) -> String {
        let mut verdict = Verdict::new(threshold);
        let looks = looks.chars().map(|look| {
            let status = match look {
                'h' => HealthStatus::Healthy,
                'd' => HealthStatus::Degraded,
                _ => HealthStatus::Unhealthy,
            };
            let before = verdict.status();
            let turn = verdict.see(Observation {
                status,
                detail: "".into(),
            });
            assert_eq!(turn.map_or(before, |turn| turn.to), verdict.status());
            match verdict.status() {
                HealthStatus::Healthy => 'H',
                HealthStatus::Degraded => 'D',
                HealthStatus::Unhealthy => 'U',
            }
        });
        looks.collect()
    }

    #[test]
    fn a_backend_that_flaps_changes_no_verdict() {
        assert_eq!(verdicts(3, "uhuuhuuhdd"), "HHHHHHHHHH");
        assert_eq!(verdicts(2, "uuhuhuhu"), "HUUUUUUU");
    }

    #[test]
    fn looks_in_a_row_that_say_otherwise_change_it_to_what_all_of_them_bear_out() {
        assert_eq!(verdicts(3, "uuuhhh"), "HHUUUH");
        assert_eq!(verdicts(3, "uduuuu"), "HHDDDU");
        assert_eq!(verdicts(1, "uhd"), "UHD");
        assert_eq!(verdicts(2, "uudh"), "HUUD");
    }

    fn window(count: u64, failed: u64, mean_ms: u64) -> Window {
        Window {
            count,
            failed,
            slowest: Some((Operation::Update, Duration::from_millis(mean_ms))),
            look: Duration::ZERO,
        }
    }

    #[test]
    fn the_worse_of_what_is_said_and_what_is_seen_counts() {
        let said = |status| BackendHealth::new(status, "said", 0);
        let limit = Duration::from_millis(50);
        let status = |health, window| observe(&said(health), window, limit).status;
        use HealthStatus::{Degraded, Healthy, Unhealthy};
        assert_eq!(status(Healthy, window(10, 0, 1)), Healthy);
        assert_eq!(status(Healthy, window(10, 5, 1)), Degraded);
        assert_eq!(status(Healthy, window(10, 6, 1)), Unhealthy);
        assert_eq!(status(Healthy, window(10, 0, 51)), Degraded);
        assert_eq!(status(Unhealthy, window(10, 0, 1)), Unhealthy);
        assert_eq!(status(Healthy, Window::default()), Healthy);
        let slow = observe(&said(Healthy), window(10, 0, 51), limit);
        assert!(slow.detail.contains("update takes 51ms"), "{}", slow.detail);
        let look = Duration::from_millis(51);
        let slow = Window {
            look,
            ..window(10, 0, 1)
        };
        assert_eq!(status(Healthy, slow), Degraded);
    }

    #[test]
    fn one_slow_operation_does_not_hide_among_fast_ones() {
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
            stats(Operation::Register, 0, 0),
            stats(Operation::Update, 1, 900),
        ];
        let now = [
            stats(Operation::Register, 1_000, 1),
            stats(Operation::Update, 3, 400),
        ];
        let window = Window::between(&before, &now);
        let slowest = Some((Operation::Update, Duration::from_millis(150)));
        assert_eq!((window.count, window.slowest), (1_002, slowest));
    }
}
