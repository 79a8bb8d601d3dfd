//! Start order, reverse stop order, and start failures.

use super::fixture::Step::{Completed, Failed, Phase, Planned, Started, Stopped};
use super::fixture::*;
use crate::boot::*;
use crate::event::HealthStatus;
use crate::process::{ExitReason, Node};
use crate::runtime::{Clock, timeout};
use crate::supervision::{ChildSpec, Restart, Strategy, Supervisor, SupervisorSpec};

#[track_caller]
fn assert_ends_with(node: &Node, expected: &[Step<'_>]) {
    let events = node.test_runtime().events();
    let steps = steps(&events);
    assert!(steps.ends_with(expected), "{steps:?}");
}

#[test]
fn hanging_service_is_killed_and_the_others_stop_in_order() {
    for_all_seeds(|node, control| async move {
        let boot = Boot::start(&node, "shop", shop(&control)).await.unwrap();
        control.set("store", Action::Hang);
        node.runtime().sleep(millis(20)).await;
        let before = node.runtime().now();
        boot.stop(seconds(60)).await.unwrap();
        assert_eq!(node.runtime().now().since(before), seconds(2));
        let expected = ["web", "store", "mail", "clock", "disk"].map(Stopped);
        assert_ends_with(&node, &expected);
    });
}

#[test]
fn panicking_or_hanging_start_fails_the_boot() {
    let timed_out = "error: the start was not acknowledged in time";
    for (action, reason) in [
        (Action::Panic, "panic: injected"),
        (Action::Hang, timed_out),
    ] {
        let action = &action;
        for_all_seeds(|node, control| async move {
            control.set("disk", action.clone());
            let failed = Boot::start(&node, "shop", shop(&control)).await;
            let text = failed.unwrap_err().to_string();
            assert_eq!(text, format!("service `disk` failed to start: {reason}"));
            assert_ends_with(&node, &[Phase("base"), Failed("disk")]);
            assert_eq!(node.process_count(), 0);
        });
    }
}

#[test]
fn cancelled_boot_stops_its_services_in_reverse() {
    for_all_seeds(|node, control| async move {
        control.set("store", Action::Hang);
        let start = Boot::start(&node, "shop", shop(&control));
        assert!(timeout(node.runtime(), seconds(1), start).await.is_err());
        node.runtime().sleep(seconds(3)).await;
        let mut expected = vec![Phase("rest"), Started("mail")];
        expected.extend(["mail", "clock", "disk"].map(Stopped));
        assert_ends_with(&node, &expected);
        assert_eq!(node.process_count(), 0);
    });
}

#[test]
fn service_that_declines_to_start_is_skipped() {
    for_all_seeds(|node, control| async move {
        control.set("clock", Action::Ignore);
        control.set("mail", Action::Ignore);
        let boot = Boot::start(&node, "shop", shop(&control)).await.unwrap();
        let expected = [
            Phase("base"),
            Started("disk"),
            Phase("rest"),
            Started("store"),
            Started("web"),
            Completed,
        ];
        assert_ends_with(&node, &expected);
        assert_eq!(boot.service("mail").unwrap().state, ServiceState::Ignored);
        assert_eq!(boot.status().overall(), HealthStatus::Healthy);
    });
}

#[test]
fn empty_phases_begin_and_an_empty_boot_completes() {
    for_all_seeds(|node, control| async move {
        let spec = BootSpec::new(["a", "b", "c"]).service(control.service("only", "b", &[]));
        Boot::start(&node, "one", spec).await.unwrap();
        let expected = [
            Planned(vec!["only"]),
            Phase("a"),
            Phase("b"),
            Started("only"),
            Phase("c"),
            Completed,
        ];
        assert_eq!(steps(&node.test_runtime().events()), expected);
        let empty = BootSpec::new(["x"]);
        Boot::start(&node, "none", empty).await.unwrap();
        assert_ends_with(&node, &[Completed, Planned(vec![]), Phase("x"), Completed]);
    });
}

#[test]
fn invalid_spec_is_rejected_before_anything_starts() {
    for_all_seeds(|node, control| async move {
        let temporary = control.child("job").restart(Restart::Temporary);
        let check = control.check("web").limit(seconds(0));
        let pool = SupervisorSpec::new(Strategy::OneForOne).child(control.child("a"));
        let twice = ChildSpec::supervisor("pool", pool.child(control.child("a")));
        let empty = || BootSpec::new(["base"]);
        for (spec, text) in [
            (
                shop(&control).service(control.service("till", "rest", &["web", "lamp"])),
                "the services have no valid start order: \
                 service `till` depends on the unknown service `lamp`",
            ),
            (
                empty().service(ServiceSpec::new("base", temporary)),
                "service `job` is temporary, but must be permanent or transient",
            ),
            (
                empty().service(control.service("web", "base", &[]).health(check)),
                "invalid health check for service `web`: the timeout is zero",
            ),
            (
                empty().service(ServiceSpec::new("base", twice)),
                "invalid service specs: invalid spec for nested supervisor `pool`: child id `a` \
                 is used twice",
            ),
            (
                empty().intensity(1, seconds(0)),
                "invalid service specs: the period of a restart limit is zero",
            ),
        ] {
            let error = Boot::start(&node, "shop", spec).await.unwrap_err();
            let whole = ExitReason::error(&error).to_string();
            let expected = format!("error: invalid boot spec: {text}");
            assert_eq!(whole, expected);
        }
        assert_eq!(steps(&node.test_runtime().events()), []);
    });
}

#[test]
fn nested_boot_restarts_from_the_first_service() {
    for_all_seeds(|node, control| async move {
        let spec = shop(&control).intensity(0, seconds(60));
        let (child, boot) = Boot::child_spec("shop", spec).unwrap();
        assert_eq!(boot.status().state, BootState::Waiting);
        let early = boot.restart_service("web", seconds(1)).await;
        assert_eq!(early, Err(RestartServiceError::NotRunning));
        let top = SupervisorSpec::new(Strategy::OneForOne).child(child);
        Supervisor::start(&node, "node", top).await.unwrap();
        let first = boot.service("clock").unwrap().process;
        control.crash("mail");
        node.runtime().sleep(seconds(1)).await;
        let mut expected = Vec::from(["mail", "web", "store", "clock", "disk"].map(Stopped));
        expected.push(Planned(vec!["disk", "clock", "mail", "store", "web"]));
        expected.extend([Phase("base"), Started("disk"), Started("clock")]);
        expected.extend([Phase("rest"), Started("mail"), Started("store")]);
        expected.extend([Started("web"), Completed]);
        let events = node.test_runtime().events();
        let steps = lifecycle(&events);
        assert!(steps.ends_with(&expected), "{steps:?}");
        assert_ne!(boot.service("clock").unwrap().process, first);
        assert_eq!(boot.service("mail").unwrap().starts, 1);
        assert_eq!(boot.status().state, BootState::Running);
        assert_eq!(boot.restart_service("web", seconds(1)).await, Ok(()));
    });
}
