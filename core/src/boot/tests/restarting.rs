//! Automatic and requested restarts along dependencies.

use super::fixture::Step::{RestartedWith, Started, Stopped};
use super::fixture::*;
use crate::boot::*;
use crate::event::HealthStatus;
use crate::process::{ExitReason, Node, ProcessSpec};
use crate::runtime::Clock;
use crate::supervision::{Restart, RestartLimit};

/// Starts a boot, and returns it with the number of events so far.
async fn booted(node: &Node, control: &ServiceControl) -> (BootRef, usize) {
    let boot = Boot::start(node, "shop", shop(control)).await.unwrap();
    (boot, node.test_runtime().events().len())
}

/// The starts of `disk` and its dependents, after all three have stopped.
const CHAIN_STARTS: [Step<'_>; 5] = [
    Started("disk"),
    RestartedWith("store", "disk"),
    Started("store"),
    RestartedWith("web", "store"),
    Started("web"),
];

#[test]
fn dependents_are_restarted_with_their_dependency_in_order() {
    for (stops, starts) in [
        (&["disk", "web", "store"][..], &CHAIN_STARTS[..]),
        (&["store", "web"], &CHAIN_STARTS[2..]),
        (&["web"], &[Started("web")]),
        (&["mail"], &[Started("mail")]),
    ] {
        let victim = stops[0];
        let stops = stops.iter().map(|service| Stopped(service));
        let expected = &Vec::from_iter(stops.chain(starts.to_vec()));
        for_all_seeds(|node, control| async move {
            let (_boot, before) = booted(&node, &control).await;
            control.crash(victim);
            node.runtime().sleep(seconds(1)).await;
            assert_eq!(
                lifecycle(&node.test_runtime().events()[before..]),
                *expected
            );
        });
    }
}

#[test]
fn requested_restart_includes_the_dependents() {
    for_all_seeds(|node, control| async move {
        let (boot, before) = booted(&node, &control).await;
        let bystander = boot.service("mail").unwrap().process;
        assert_eq!(boot.restart_service("disk", seconds(60)).await, Ok(()));
        let stops = ["web", "store", "disk"].map(Stopped);
        let expected = [&stops[..], &CHAIN_STARTS].concat();
        assert_eq!(lifecycle(&node.test_runtime().events()[before..]), expected);
        assert_eq!(boot.service("disk").unwrap().starts, 2);
        assert_eq!(boot.service("mail").unwrap().process, bystander);
    });
}

#[test]
fn concurrent_restart_requests_all_succeed() {
    for_all_seeds(|node, control| async move {
        let (boot, _) = booted(&node, &control).await;
        let callers = ["disk", "store"].map(|name| {
            let boot = boot.clone();
            let restart = |_| async move {
                assert_eq!(boot.restart_service(name, seconds(60)).await, Ok(()));
            };
            node.start(ProcessSpec::new(name), restart).unwrap()
        });
        for caller in callers {
            node.exited(caller).await;
        }
        assert_eq!(boot.service("store").unwrap().starts, 3);
    });
}

#[test]
fn unknown_service_is_rejected() {
    for_all_seeds(|node, control| async move {
        let (boot, before) = booted(&node, &control).await;
        let error = boot.restart_service("lamp", seconds(1)).await.unwrap_err();
        assert_eq!(error.to_string(), "unknown service `lamp`");
        let unknown = boot.service("lamp").unwrap_err();
        assert_eq!(unknown.service, "lamp");
        assert!(boot.plan().dependents("lamp").is_empty());
        assert_eq!(lifecycle(&node.test_runtime().events()[before..]), []);
    });
}

#[test]
fn failed_restart_names_the_service_and_is_retried() {
    for_all_seeds(|node, control| async move {
        let (boot, _) = booted(&node, &control).await;
        let reason = ExitReason::failed("no room");
        // It hangs until it is stopped by request, and fails when it starts again.
        control.set("store once", Action::Hang);
        node.runtime().sleep(millis(20)).await;
        control.set("store once", Action::Exit(reason.clone()));
        let failed = boot.restart_service("disk", seconds(60)).await;
        let service = "store".into();
        assert_eq!(failed, Err(RestartServiceError::Failed { service, reason }));
        assert_eq!(boot.status().overall(), HealthStatus::Unhealthy);
        node.runtime().sleep(millis(100)).await;
        assert_eq!(boot.status().overall(), HealthStatus::Healthy);
        assert_eq!(boot.service("store").unwrap().starts, 2);
    });
}

/// Starts a boot, and requests a restart that times out because a dependent does not stop.
async fn time_out_restart(node: &Node, control: &ServiceControl) -> BootRef {
    let (boot, _) = booted(node, control).await;
    control.set("web once", Action::Hang);
    node.runtime().sleep(millis(20)).await;
    let limit = seconds(1);
    let result = boot.restart_service("disk", limit).await;
    assert_eq!(result, Err(RestartServiceError::TimedOut { limit }));
    boot
}

#[test]
fn restart_continues_after_the_request_times_out() {
    for_all_seeds(|node, control| async move {
        let boot = time_out_restart(&node, &control).await;
        node.runtime().sleep(seconds(3)).await;
        assert_eq!(boot.service("web").unwrap().starts, 2);
        assert_eq!(boot.status().overall(), HealthStatus::Healthy);
    });
}

#[test]
fn stop_interrupts_a_restart() {
    for_all_seeds(|node, control| async move {
        let boot = time_out_restart(&node, &control).await;
        boot.stop(seconds(60)).await.unwrap();
        let result = boot.restart_service("disk", seconds(1)).await;
        assert_eq!(result, Err(RestartServiceError::NotRunning));
    });
}

#[test]
fn service_that_exceeds_its_own_limit_stays_down_alone() {
    for_all_seeds(|node, control| async move {
        let own = RestartLimit {
            intensity: 3,
            period: seconds(60),
        };
        let flapping = control.child("flapping").limit(own);
        let spec = shop(&control).service(ServiceSpec::new("rest", flapping));
        let boot = Boot::start(&node, "shop", spec).await.unwrap();
        for _ in 0..4 {
            control.crash("flapping");
            node.runtime().sleep(millis(100)).await;
        }
        let flapping = boot.service("flapping").unwrap();
        assert_eq!(flapping.state, ServiceState::Down);
        assert_eq!(flapping.starts, 4);
        assert_eq!(flapping.detail, "not running: error: crash");
        assert_eq!(boot.service("mail").unwrap().starts, 1);
        assert_eq!(boot.status().overall(), HealthStatus::Unhealthy);
    });
}

#[test]
fn exceeding_the_restart_limit_stops_the_boot() {
    for_all_seeds(|node, control| async move {
        let spec = shop(&control).intensity(1, seconds(60));
        let boot = Boot::start(&node, "shop", spec).await.unwrap();
        for _ in 0..2 {
            control.crash("mail");
            node.runtime().sleep(millis(100)).await;
        }
        assert_eq!(boot.status().state, BootState::Stopped);
        assert_eq!(node.process_count(), 0);
    });
}

#[test]
fn finished_transient_service_is_healthy() {
    for_all_seeds(|node, control| async move {
        let job = control.child("migrate").restart(Restart::Transient);
        let spec = shop(&control).service(ServiceSpec::new("rest", job));
        let boot = Boot::start(&node, "shop", spec).await.unwrap();
        control.set("migrate once", Action::Exit(ExitReason::Normal));
        node.runtime().sleep(millis(100)).await;
        let job = boot.service("migrate").unwrap();
        assert_eq!(job.state, ServiceState::Finished);
        assert_eq!(boot.status().overall(), HealthStatus::Healthy);
    });
}
