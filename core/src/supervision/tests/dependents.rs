//! Restarts along declared dependencies.

use super::fixture::*;
use crate::process::ExitReason;
use crate::supervision::error::CallError;
use crate::supervision::{
    Backoff, Restart, RestartGroupError, SpecError, Strategy, SupervisorSpec,
};
use crate::sync::join;

fn dependents_for_one() -> SupervisorSpec {
    SupervisorSpec::new(Strategy::DependentsForOne).intensity(10, seconds(60))
}

/// `d` needs `b`, which needs `a`; `c` stands between them and needs nothing.
fn four(control: &ChildControl) -> SupervisorSpec {
    dependents_for_one()
        .child(control.worker("a"))
        .child(control.worker("b").depends_on(["a"]))
        .child(control.worker("c"))
        .child(control.worker("d").depends_on(["b"]))
}

#[test]
fn dependent_restarts_even_if_its_dependency_is_removed_during_backoff() {
    for (upgrades, restart) in [(false, Restart::Temporary), (true, Restart::Permanent)] {
        with_control(|node, control| async move {
            let spec = || SupervisorSpec::new(Strategy::DependentsForOne).backoff(slow());
            let chain = spec()
                .child(control.worker("a"))
                .child(idle("b").restart(restart).depends_on(["a"]))
                .child(idle("c").depends_on(["b"]));
            let supervisor = start(&node, chain).await;
            for _ in 0..2 {
                control.crash_and_sleep("a", &node, millis(50)).await;
                if upgrades {
                    supervisor.upgrade(spec().child(idle("c"))).await.unwrap();
                }
                sleep(&node, seconds(10)).await;
                // The second restart does not affect it.
                let child = supervisor.which_child("c").await.unwrap();
                assert_eq!((child.process.is_some(), child.starts), (true, 2));
            }
        });
    }
}

#[test]
fn dependent_of_two_keeps_waiting_when_one_restart_is_cancelled() {
    with_control(|node, control| async move {
        let spec = dependents_for_one()
            .child(control.worker("a").backoff(constant_backoff(seconds(9))))
            .child(control.worker("b").backoff(constant_backoff(seconds(5))))
            .child(idle("c").depends_on(["a", "b"]));
        let (supervisor, mut cursor) = start_observed(&node, spec).await;
        control.crash_and_sleep("a", &node, seconds(1)).await;
        control.crash_and_sleep("b", &node, seconds(1)).await;
        supervisor.terminate_child("a").await.unwrap();
        sleep(&node, seconds(1)).await;
        assert_eq!(cursor.read(), "!a ~a .c -c !b ~b ^a");
        sleep(&node, seconds(9)).await;
        assert_eq!(cursor.read(), "+b +c");
    });
}

#[test]
fn dependency_must_be_an_earlier_sibling() {
    let child = |id| idle(id).depends_on(["b"]);
    let rejected = |spec: SupervisorSpec| spec.validate().unwrap_err();
    let spec = || SupervisorSpec::new(Strategy::DependentsForOne);
    let unknown = |child: &str| SpecError::UnknownDependency {
        child: child.into(),
        dependency: "b".into(),
    };
    assert_eq!(rejected(spec().child(child("a"))), unknown("a"));
    let later = spec().child(child("a")).child(idle("b"));
    assert_eq!(rejected(later), unknown("a"));
    assert_eq!(rejected(spec().child(child("b"))), unknown("b"));
    let earlier = spec().child(idle("b")).child(child("a"));
    assert_eq!(earlier.validate(), Ok(()));
}

#[test]
fn dependent_of_two_starts_once_both_have_restarted() {
    with_control(|node, control| async move {
        let spec = dependents_for_one()
            .backoff(slow())
            .child(control.worker("a"))
            .child(control.worker("b"))
            .child(control.worker("c").depends_on(["a", "b"]))
            .child(control.worker("d").depends_on(["c"]));
        let (_supervisor, mut cursor) = start_observed(&node, spec).await;
        control.crash_and_sleep("a", &node, millis(50)).await;
        control.crash_and_sleep("b", &node, seconds(1)).await;
        assert_eq!(cursor.read(), "!a ~a .d -d .c -c !b ~b +a +b +c +d");
    });
}

#[test]
fn failed_start_delays_only_its_dependents() {
    for backoff in [None, Some(slow())] {
        with_control(|node, control| async move {
            let mut spec = dependents_for_one()
                .child(control.worker("a"))
                .child(control.scripted("b").depends_on(["a"]))
                .child(idle("c").depends_on(["b"]))
                .child(idle("d").depends_on(["a"]));
            spec.flags.backoff = backoff;
            let (_supervisor, mut cursor) = start_observed(&node, spec).await;
            control.plan("b", &[Start::Fail]);
            control.crash_and_sleep("a", &node, seconds(1)).await;
            let expected = "!a ~a .d -d .c -c .b -b +a !b xb ~b +d +b +c";
            assert_eq!(cursor.read(), expected);
        });
    }
}

#[test]
fn restart_group_follows_the_strategy_and_ignores_intensity() {
    for (strategy, expected) in [
        (Strategy::OneForOne, ".b -b +b"),
        (Strategy::OneForAll, ".d -d .c -c .b -b .a -a +a +b +c +d"),
        (Strategy::RestForOne, ".d -d .c -c .b -b +b +c +d"),
        (Strategy::DependentsForOne, ".d -d .b -b +b +d"),
    ] {
        for_all_seeds(|node| async move {
            let mut spec = four(&ChildControl::default()).intensity(0, seconds(60));
            spec.flags.strategy = strategy;
            let (supervisor, mut cursor) = start_observed(&node, spec).await;
            assert_eq!(supervisor.restart_group("b").await, Ok(()));
            assert_eq!(cursor.read(), expected);
            let unknown = supervisor.restart_group("x").await;
            assert_eq!(unknown, Err(RestartGroupError::NotFound));
        });
    }
}

#[test]
fn restart_group_starts_a_stopped_child() {
    for_all_seeds(|node| async move {
        let supervisor = start(&node, four(&ChildControl::default())).await;
        supervisor.terminate_child("b").await.unwrap();
        let mut cursor = EventCursor::at_end(&node);
        assert_eq!(supervisor.restart_group("b").await, Ok(()));
        assert_eq!(cursor.read(), ".d -d +b +d");
    });
}

#[test]
fn failed_restart_group_returns_an_error_and_retries() {
    with_control(|node, control| async move {
        let spec = SupervisorSpec::new(Strategy::RestForOne)
            .backoff(slow())
            .child(control.scripted("b"))
            .child(idle("c"));
        let (supervisor, mut cursor) = start_observed(&node, spec).await;
        control.plan("b", &[Start::Fail]);
        let child = "b".into();
        let reason = ExitReason::failed("no start");
        let failed = RestartGroupError::Failed { child, reason };
        assert_eq!(supervisor.restart_group("b").await, Err(failed));
        sleep(&node, seconds(1)).await;
        assert_eq!(cursor.read(), ".c -c .b -b !b xb ~b +b +c");
    });
}

#[test]
fn restart_group_fails_when_the_supervisor_stops() {
    for_all_seeds(|node| async move {
        let stubborn = idle("b").trap_exit(true);
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(stubborn);
        let supervisor = start(&node, spec).await;
        let stop = async {
            sleep(&node, seconds(1)).await;
            supervisor.stop(seconds(10)).await
        };
        let (restarted, stopped) = join(supervisor.restart_group("b"), stop).await;
        assert_eq!(restarted, Err(CallError::Stopping.into()));
        assert_eq!(stopped, Ok(ExitReason::SHUTDOWN));
    });
}

fn slow() -> Backoff {
    Backoff {
        base: millis(100),
        factor: 2.0,
        cap: seconds(1),
        jitter: 0.0,
        reset_after: seconds(10),
    }
}

#[test]
fn terminated_child_does_not_restart_with_a_dependency_that_an_upgrade_removed() {
    with_control(|node, control| async move {
        let spec = || SupervisorSpec::new(Strategy::DependentsForOne).child(control.worker("a"));
        let supervisor = start(&node, spec().child(idle("b").depends_on(["a"]))).await;
        supervisor.terminate_child("b").await.unwrap();
        supervisor.upgrade(spec().child(idle("b"))).await.unwrap();
        control.crash_and_sleep("a", &node, seconds(10)).await;
        let child = supervisor.which_child("b").await.unwrap();
        assert_eq!((child.process, child.starts), (None, 1));
    });
}
