//! Tests of stopping supervisors and children.

use super::fixture::*;
use crate::process::ExitReason;
use crate::runtime::Clock;
use crate::supervision::{
    ChildSpec, ShutdownPolicy, StopError, Supervisor, SupervisorCallError, SupervisorSpec,
};

/// Returns a child that takes `time` to stop and then exits with `reason`.
fn slow(id: &str, time: std::time::Duration, reason: ExitReason) -> ChildSpec {
    worker(id, move |context| async move {
        context.exit_requested().await;
        context.runtime().sleep(time).await;
        reason
    })
    .trap_exit(true)
}

#[test]
fn children_stop_sequentially_in_reverse_order() {
    for_all_seeds(|node| async move {
        let spec = one_for_one()
            .child(idle("a"))
            .child(slow("b", seconds(1), ExitReason::SHUTDOWN))
            .child(slow("c", seconds(2), ExitReason::Normal));
        let (supervisor, mut cursor) = start_observed(&node, spec).await;
        let started_at = node.runtime().now();
        assert_eq!(supervisor.stop(seconds(60)).await, Ok(ExitReason::SHUTDOWN));
        assert_eq!(cursor.read(), "stopping .c -c .b -b .a -a stopped");
        assert_eq!(node.runtime().now().since(started_at), seconds(3));
        assert_eq!(node.process_count(), 0);
        assert_eq!(incidents(&node), []);
        assert_eq!(supervisor.stop(seconds(1)).await, Err(StopError::Gone));
        let children = supervisor.which_children().await;
        assert_eq!(children, Err(SupervisorCallError::Gone));
    });
}

#[test]
fn stop_succeeds_while_children_crash() {
    for strategy in OTP_STRATEGIES {
        with_control(|node, control| async move {
            let spec = SupervisorSpec::new(strategy)
                .intensity(100, seconds(60))
                .child(control.worker("a"))
                .child(control.worker("b"))
                .child(control.worker("c"));
            let supervisor = start(&node, spec).await;
            for id in ["a", "b", "c"] {
                control.exit(id, ExitReason::Panic("race".into()));
            }
            assert_eq!(supervisor.stop(seconds(60)).await, Ok(ExitReason::SHUTDOWN));
            assert_eq!(node.process_count(), 0);
        });
    }
}

#[test]
fn killed_supervisor_reports_a_failure_that_waits_for_its_operation() {
    with_control(|node, control| async move {
        let stubborn = slow("b", seconds(99), ExitReason::Normal);
        let spec = one_for_one().child(control.worker("a")).child(stubborn);
        let supervisor = start(&node, spec).await;
        node.exit(supervisor.id(), &ExitReason::SHUTDOWN);
        sleep(&node, millis(10)).await;
        control.crash_and_sleep("a", &node, millis(10)).await;
        node.kill(supervisor.id());
        supervisor.ended().await;
        let incidents = incidents(&node);
        let reports = incidents.iter().filter(|(_, what)| what.contains("crash"));
        assert_eq!(reports.count(), 1, "{incidents:?}");
    });
}

#[test]
fn stop_interrupts_a_hung_restart() {
    with_control(|node, control| async move {
        let spec = one_for_one().child(idle("a")).child(control.scripted("b"));
        let supervisor = start(&node, spec).await;
        control.plan("b", &[Start::Hang]);
        control.crash_and_sleep("b", &node, millis(10)).await;
        let mut cursor = EventCursor::at_end(&node);
        let started_at = node.runtime().now();
        assert_eq!(supervisor.stop(seconds(60)).await, Ok(ExitReason::SHUTDOWN));
        assert_eq!(node.runtime().now(), started_at);
        assert_eq!(cursor.read(), "stopping .b -b .a -a stopped");
    });
}

#[test]
fn dropping_the_start_future_stops_the_supervisor() {
    with_control(|node, control| async move {
        control.plan("b", &[Start::Hang]);
        let spec = one_for_one().child(idle("a")).child(control.scripted("b"));
        let start = Supervisor::start(&node, "top", spec);
        let limited = crate::runtime::timeout(node.runtime(), millis(10), start).await;
        assert!(limited.is_err());
        sleep(&node, millis(1)).await;
        assert_eq!(node.process_count(), 0);
    });
}

#[test]
fn second_exit_request_has_no_effect() {
    for_all_seeds(|node| async move {
        let stubborn = slow("b", seconds(99), ExitReason::Normal);
        let spec = one_for_one()
            .child(idle("a"))
            .child(stubborn.shutdown(ShutdownPolicy::Timeout(seconds(2))));
        let (supervisor, mut cursor) = start_observed(&node, spec).await;
        node.exit(supervisor.id(), &ExitReason::SHUTDOWN);
        sleep(&node, seconds(1)).await;
        node.exit(supervisor.id(), &crash());
        assert_eq!(supervisor.ended().await, ExitReason::SHUTDOWN);
        assert_eq!(cursor.read(), "stopping .b kb -b .a -a stopped");
    });
}

#[test]
fn call_racing_with_a_stop_starts_nothing() {
    for_all_seeds(|node| async move {
        let supervisor = start(&node, one_for_one()).await;
        node.exit(supervisor.id(), &ExitReason::SHUTDOWN);
        let rejected = supervisor.start_child(idle("a")).await.unwrap_err();
        let gone = [
            SupervisorCallError::Gone.into(),
            SupervisorCallError::Stopping.into(),
        ];
        assert!(gone.contains(&rejected), "{rejected}");
    });
}
