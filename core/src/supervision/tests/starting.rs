//! Tests of supervisor startup and its failures.

use super::fixture::*;
use crate::process::{Context, ExitReason};
use crate::supervision::{
    ChildSpec, DynamicSupervisor, DynamicSupervisorSpec, SpecError, StartError, Strategy,
    Supervisor, SupervisorSpec,
};
use crate::sync::join;

fn empty() -> SupervisorSpec {
    SupervisorSpec::new(Strategy::OneForOne)
}

#[test]
fn supervisor_start_waits_for_each_child_in_order() {
    with_control(|node, control| async move {
        control.plan("a", &[Start::Ready(seconds(3))]);
        let inner = empty().child(idle("deep"));
        let spec = empty()
            .child(control.scripted("a"))
            .child(ChildSpec::supervisor("inner", inner))
            .child(idle("b"));
        let mut cursor = EventCursor::at_end(&node);
        let _supervisor = start(&node, spec).await;
        let expected = "supervisor [a [inner [b +a supervisor [deep +deep +inner +b";
        assert_eq!(cursor.read(), expected);
    });
}

#[test]
fn unacknowledged_start_is_killed_and_fails() {
    with_control(|node, control| async move {
        control.plan("a", &[Start::Hang]);
        let spec = empty().child(control.scripted("a").acknowledged(seconds(2)));
        let mut cursor = EventCursor::at_end(&node);
        let error = Supervisor::start(&node, "top", spec).await.unwrap_err();
        assert_contains(error, "not acknowledged in time");
        assert_eq!(cursor.read(), "supervisor [a .a -a xa stopping stopped");
    });
}

#[test]
fn nested_start_failure_fails_the_parent() {
    with_control(|node, control| async move {
        control.plan("deep", &[Start::Fail]);
        let inner = empty().child(control.scripted("deep"));
        let spec = empty().child(ChildSpec::supervisor("inner", inner));
        let error = Supervisor::start(&node, "top", spec).await.unwrap_err();
        assert_contains(&error, "`inner`");
        assert_contains(&error, "`deep`");
        assert_eq!(node.process_count(), 0);
    });
}

#[test]
fn panic_after_ignore_fails_the_start() {
    for_all_seeds(|node| async move {
        let child = ChildSpec::worker("a", |context: Context| async move {
            drop(context.ignore());
            panics("after all")
        });
        let spec = empty().child(child.acknowledged(seconds(1)));
        let error = Supervisor::start(&node, "top", spec).await.unwrap_err();
        assert!(error.to_string().contains("after all"), "{error}");
    });
}

#[test]
fn nested_init_runs_at_each_start() {
    with_control(|node, control| async move {
        let below = control.clone();
        let calls = std::sync::Arc::new(std::sync::atomic::AtomicUsize::new(0));
        let counted = calls.clone();
        let inner = ChildSpec::supervisor_with("inner", move || {
            counted.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            let spec = empty().intensity(0, seconds(1));
            spec.child(below.worker("a")).into()
        });
        let _supervisor = start(&node, empty().child(inner)).await;
        control.crash_and_sleep("a", &node, seconds(1)).await;
        assert_eq!(calls.load(std::sync::atomic::Ordering::Relaxed), 2);
    });
}

#[test]
fn exit_request_during_start_fails_the_start() {
    with_control(|node, control| async move {
        control.plan("a", &[Start::Hang]);
        let spec = empty().child(control.scripted("a"));
        let stop = async {
            sleep(&node, seconds(1)).await;
            node.stop(seconds(10)).await
        };
        let (started, stopped) = join(Supervisor::start(&node, "top", spec), stop).await;
        assert!(stopped);
        let reason = ExitReason::SHUTDOWN;
        assert_eq!(started.unwrap_err(), StartError::Exited(reason));
    });
}

#[test]
fn invalid_dynamic_spec_is_rejected() {
    crate::testing::run(0, |node| async move {
        let spec = DynamicSupervisorSpec::new().intensity(1, seconds(0));
        let rejected = DynamicSupervisor::start(&node, "top", spec).await;
        let expected = StartError::Invalid(SpecError::ZeroPeriod);
        assert_eq!(rejected.unwrap_err(), expected);
    });
}
