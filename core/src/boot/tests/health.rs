//! Tests of health checks.

use super::fixture::*;
use crate::boot::*;
use crate::event::{BootEvent, Event, HealthStatus};
use crate::process::{ExitReason, Node};
use crate::runtime::Clock;
use crate::testing::PanicOnDrop;

const WEB_FAILED: Step<'_> =
    Step::HealthChanged("web", HealthStatus::Healthy, HealthStatus::Unhealthy);
const WEB_RECOVERED: Step<'_> =
    Step::HealthChanged("web", HealthStatus::Unhealthy, HealthStatus::Healthy);

async fn checked(node: &Node, control: &ServiceControl) -> BootRef {
    let mut spec = BootSpec::new(["base"]).intensity(10, seconds(60));
    for name in ["web", "mail"] {
        let service = control.service(name, "base", &[]);
        spec = spec.service(service.health(control.check(name)));
    }
    Boot::start(node, "shop", spec).await.unwrap()
}

#[track_caller]
fn assert_health_changes(node: &Node, expected: &[Step<'_>]) {
    let events = node.test_runtime().events();
    let mut changes = steps(&events);
    changes.retain(|step| matches!(step, Step::HealthChanged(..)));
    assert_eq!(changes, expected);
}

fn details(node: &Node) -> Vec<String> {
    let mut details = Vec::new();
    for event in node.test_runtime().events() {
        if let Event::Boot(BootEvent::HealthChanged { detail, .. }) = event {
            details.push(detail.to_string());
        }
    }
    details
}

#[test]
fn healthy_service_emits_no_health_event() {
    for_all_seeds(|node, control| async move {
        let boot = checked(&node, &control).await;
        node.runtime().sleep(seconds(10)).await;
        assert_eq!(boot.status().overall(), HealthStatus::Healthy);
        assert_eq!(boot.service("web").unwrap().detail, "good");
        boot.stop(seconds(60)).await.unwrap();
        assert_health_changes(&node, &[]);
    });
}

#[test]
fn status_changes_at_its_threshold_and_is_emitted_once() {
    for_all_seeds(|node, control| async move {
        let boot = checked(&node, &control).await;
        node.runtime().sleep(millis(500)).await;
        control.set("web?", Action::Exit(ExitReason::failed("no route")));
        node.runtime().sleep(seconds(1)).await;
        // One failure is below the threshold.
        assert_eq!(boot.status().overall(), HealthStatus::Healthy);
        node.runtime().sleep(seconds(8)).await;
        assert_eq!(boot.status().overall(), HealthStatus::Unhealthy);
        control.release("web?");
        node.runtime().sleep(seconds(8)).await;
        assert_eq!(boot.status().overall(), HealthStatus::Healthy);
        assert_health_changes(&node, &[WEB_FAILED, WEB_RECOVERED]);
        assert_eq!(details(&node), ["check failed: error: no route", "good"]);
    });
}

#[test]
fn degraded_service_reports_its_detail_and_degrades_the_boot() {
    for_all_seeds(|node, control| async move {
        let boot = checked(&node, &control).await;
        control.set("mail?", Action::Degraded("queue of 7,000"));
        node.runtime().sleep(seconds(5)).await;
        let mail = boot.service("mail").unwrap();
        assert_eq!(mail.health, HealthStatus::Degraded);
        assert_eq!(mail.detail, "queue of 7,000");
        assert_eq!(boot.service("web").unwrap().health, HealthStatus::Healthy);
        assert_eq!(boot.status().overall(), HealthStatus::Degraded);
        let degraded = Step::HealthChanged("mail", HealthStatus::Healthy, HealthStatus::Degraded);
        assert_health_changes(&node, &[degraded]);
    });
}

#[test]
fn check_that_hangs_panics_or_fails_is_reported_and_runs_again() {
    for (action, detail) in [
        (Action::Hang, "check timed out after 100ms"),
        (Action::Panic, "check failed: panic: injected"),
        (
            Action::Exit(ExitReason::failed("no route")),
            "check failed: error: no route",
        ),
    ] {
        let action = &action;
        for_all_seeds(|node, control| async move {
            let boot = checked(&node, &control).await;
            control.set("web?", action.clone());
            node.runtime().sleep(seconds(20)).await;
            assert_eq!(boot.service("web").unwrap().detail, detail);
            let tree = boot.supervisor().unwrap().tree().await.unwrap();
            let runs = tree.to_string().matches("web#").count();
            assert!(runs <= 1, "checks accumulate:\n{tree}");
            assert_eq!(boot.service("mail").unwrap().health, HealthStatus::Healthy);
            control.release("web?");
            node.runtime().sleep(seconds(2)).await;
            assert_eq!(boot.status().overall(), HealthStatus::Healthy);
            assert_health_changes(&node, &[WEB_FAILED, WEB_RECOVERED]);
            assert_eq!(details(&node), [detail, "good"]);
        });
    }
}

#[test]
fn crashed_service_is_unhealthy_regardless_of_its_check() {
    for_all_seeds(|node, control| async move {
        let boot = checked(&node, &control).await;
        node.runtime().sleep(millis(1500)).await;
        control.crash("web");
        node.runtime().sleep(millis(100)).await;
        assert_health_changes(&node, &[WEB_FAILED, WEB_RECOVERED]);
        assert_eq!(details(&node), ["not running: error: crash", "running"]);
        assert_eq!(boot.status().overall(), HealthStatus::Healthy);
    });
}

#[test]
fn restarted_service_does_not_inherit_check_failures() {
    for_all_seeds(|node, control| async move {
        let boot = checked(&node, &control).await;
        control.set("web?", Action::Exit(ExitReason::failed("no route")));
        node.runtime().sleep(seconds(3)).await;
        control.crash("web");
        node.runtime().sleep(millis(100)).await;
        assert_eq!(boot.service("web").unwrap().health, HealthStatus::Healthy);
        node.runtime().sleep(seconds(3)).await;
        assert_eq!(boot.service("web").unwrap().health, HealthStatus::Unhealthy);
        assert_health_changes(&node, &[WEB_FAILED, WEB_RECOVERED, WEB_FAILED]);
    });
}

#[test]
fn status_reports_the_uptime_of_the_current_process() {
    for_all_seeds(|node, control| async move {
        let boot = checked(&node, &control).await;
        let running_for = |name| boot.service(name).unwrap().running_for;
        node.runtime().sleep(seconds(5)).await;
        let web = running_for("web").unwrap();
        let mail = running_for("mail").unwrap();
        assert!(web > mail && mail >= seconds(5), "{web:?} {mail:?}");
        control.crash("web");
        node.runtime().sleep(millis(100)).await;
        assert!(running_for("web").unwrap() < millis(100));
        boot.stop(seconds(60)).await.unwrap();
        assert_eq!(running_for("web"), None);
        let text = boot.status().to_string();
        assert!(text.starts_with("boot stopped, unhealthy\nbase/web down, unhealthy: not running"));
    });
}

#[test]
fn killed_boot_is_reported_as_stopped() {
    for_all_seeds(|node, control| async move {
        let boot = checked(&node, &control).await;
        node.runtime().sleep(seconds(1)).await;
        let top = boot.supervisor().unwrap();
        node.kill(top.id());
        node.exited(top.id()).await;
        assert_eq!(node.process_count(), 0);
        assert_eq!(boot.status().state, BootState::Stopped);
        assert_eq!(boot.service("web").unwrap().process, None);
        assert_eq!(boot.status().overall(), HealthStatus::Unhealthy);
    });
}

#[test]
fn panic_of_a_check_that_is_killed_for_its_timeout_is_the_detail() {
    for_all_seeds(|node, control| async move {
        let check = HealthCheck::new(seconds(1), |_context, _process| async {
            let _destructor = PanicOnDrop;
            std::future::pending::<Result<Health, ExitReason>>().await
        });
        let web = control.service("web", "base", &[]);
        let spec = BootSpec::new(["base"]).service(web.health(check.limit(millis(100))));
        let boot = Boot::start(&node, "shop", spec).await.unwrap();
        node.runtime().sleep(seconds(20)).await;
        let detail = boot.service("web").unwrap().detail;
        assert_eq!(detail, "check failed: panic: injected");
    });
}
