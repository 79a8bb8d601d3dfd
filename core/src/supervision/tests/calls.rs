//! Tests of calls to a static supervisor.

use super::fixture::*;
use crate::supervision::{
    ChildKind, ChildSpec, ChildStatus, DeleteChildError, DynamicSupervisorSpec, Restart,
    RestartChildError, StartChildError, Strategy, SupervisorCallError, SupervisorFlags,
    SupervisorSpec, WhichChildError,
};
use crate::sync::join;

#[test]
fn hung_restart_does_not_block_calls() {
    with_control(|node, control| async move {
        let child = control.scripted("a");
        let spec = one_for_one().child(child.clone()).child(idle("b"));
        let supervisor = start(&node, spec).await.with_limit(millis(1));
        control.plan("a", &[Start::Hang]);
        control.crash_and_sleep("a", &node, millis(10)).await;
        assert_eq!(status(&supervisor, "a").await, ChildStatus::Starting);
        assert_eq!(supervisor.which_children().await.unwrap().len(), 2);
        let rejected = supervisor.start_child(child).await.unwrap_err();
        assert_eq!(rejected, StartChildError::AlreadyPresent);
        let rejected = supervisor.restart_child("a").await.unwrap_err();
        assert_eq!(rejected, RestartChildError::Restarting);
        let rejected = supervisor.delete_child("a").await.unwrap_err();
        assert_eq!(rejected, DeleteChildError::Restarting);
        let mut cursor = EventCursor::at_end(&node);
        supervisor.terminate_child("a").await.unwrap();
        assert_eq!(cursor.read(), "^a .a -a");
        assert_eq!(status(&supervisor, "a").await, ChildStatus::Stopped);
        supervisor.restart_child("a").await.unwrap();
    });
}

#[test]
fn cancelled_start_in_a_group_restart_still_starts_siblings() {
    with_control(|node, control| async move {
        let spec = SupervisorSpec::new(Strategy::OneForAll)
            .intensity(1000, seconds(1))
            .child(control.scripted("a"))
            .child(idle("b"));
        let supervisor = start(&node, spec).await;
        control.plan("a", &[Start::Hang]);
        control.crash_and_sleep("a", &node, millis(10)).await;
        let mut cursor = EventCursor::at_end(&node);
        supervisor.terminate_child("a").await.unwrap();
        sleep(&node, millis(1)).await;
        assert_eq!(cursor.read(), "^a .a -a +b");
    });
}

#[test]
fn call_that_times_out_in_the_queue_has_no_effect() {
    with_control(|node, control| async move {
        let spec = one_for_one().child(control.scripted("a"));
        let supervisor = start(&node, spec).await;
        control.plan("a", &[Start::Ready(seconds(10))]);
        control.crash_and_sleep("a", &node, seconds(1)).await;
        let short_timeout = supervisor.clone().with_limit(seconds(1));
        let limit = seconds(1);
        let late = short_timeout.start_child(idle("b")).await.unwrap_err();
        assert_eq!(late, SupervisorCallError::TimedOut { limit }.into());
        sleep(&node, seconds(20)).await;
        assert_eq!(
            supervisor.which_child("b").await,
            Err(WhichChildError::NotFound)
        );
        process(&supervisor, "a").await;
    });
}

#[test]
fn tree_lists_all_descendants() {
    for_all_seeds(|node| async move {
        let inner = one_for_one().child(idle("deep")).child(idle("other"));
        let pool = DynamicSupervisorSpec::new();
        let spec = one_for_one()
            .child(idle("a"))
            .child(ChildSpec::supervisor("inner", inner))
            .child(ChildSpec::dynamic_supervisor("pool", pool));
        let supervisor = start(&node, spec).await;
        let pool = supervisor.child_dynamic_supervisor("pool").await.unwrap();
        pool.start_child(idle("job")).await.unwrap();
        let inner = supervisor.child_supervisor("inner").await.unwrap();
        inner.terminate_child("other").await.unwrap();
        let tree = supervisor.tree().await.unwrap().to_string();
        assert_eq!(
            tree,
            "top <n1.1.1> supervisor\n\
             ├─ a <n1.1.2> worker, running\n\
             ├─ inner <n1.1.3> supervisor, running\n\
             │  ├─ deep <n1.1.4> worker, running\n\
             │  └─ other worker, stopped\n\
             └─ pool <n1.1.6> supervisor, running\n\
             \u{20}  └─ job#1 <n1.1.7> worker, running"
        );
    });
}

#[test]
fn child_handle_of_the_wrong_kind_is_not_found() {
    for_all_seeds(|node| async move {
        let inner = ChildSpec::supervisor("inner", one_for_one());
        let supervisor = start(&node, one_for_one().child(idle("a")).child(inner)).await;
        for (id, kind) in [("a", ChildKind::Worker), ("inner", ChildKind::Supervisor)] {
            assert_eq!(supervisor.which_child(id).await.unwrap().kind, kind);
            let found = supervisor.child_dynamic_supervisor(id).await;
            assert_eq!(found.unwrap_err(), WhichChildError::NotFound);
        }
    });
}

#[test]
fn due_restarts_are_interleaved_with_calls() {
    with_control(|node, control| async move {
        let wait = constant_backoff(millis(500));
        let spec = one_for_one().child(control.worker("a").backoff(wait));
        let supervisor = start(&node, spec).await;
        control.crash_and_sleep("a", &node, millis(1)).await;
        let slow = |id| {
            control.plan(id, &[Start::Ready(seconds(1))]);
            let supervisor = supervisor.clone();
            let child = control.scripted(id);
            async move { supervisor.start_child(child).await.unwrap() }
        };
        let calls = join(slow("b"), join(slow("c"), slow("d")));
        let check = async {
            sleep(&node, millis(1500)).await;
            assert_eq!(status(&supervisor, "a").await, ChildStatus::Running);
        };
        Box::pin(join(calls, check)).await;
    });
}

#[test]
fn new_strategy_releases_siblings_stopped_for_a_pending_restart() {
    with_control(|node, control| async move {
        let backoff = constant_backoff(seconds(5));
        let spec = SupervisorSpec::new(Strategy::OneForAll)
            .intensity(3, seconds(60))
            .backoff(backoff)
            .child(idle("a"))
            .child(control.worker("b"))
            .child(idle("c"));
        let supervisor = start(&node, spec).await;
        let running = async || supervisor.count_children().await.unwrap().active;
        control.crash_and_sleep("b", &node, seconds(1)).await;
        assert_eq!(running().await, 0);
        let mut flags = SupervisorFlags::new(Strategy::OneForOne);
        flags.backoff = Some(backoff);
        supervisor.reconfigure(flags).await.unwrap();
        sleep(&node, seconds(1)).await;
        assert_eq!(running().await, 2);
        sleep(&node, seconds(5)).await;
        assert_eq!(running().await, 3);
    });
}

#[test]
fn temporary_child_of_an_upgrade_is_removed_after_a_failed_start() {
    for_all_seeds(|node| async move {
        let supervisor = start(&node, one_for_one()).await;
        let child = ChildSpec::worker("a", |_| async { crash() })
            .restart(Restart::Temporary)
            .acknowledged(seconds(1));
        let spec = one_for_one().child(child);
        supervisor.upgrade(spec).await.unwrap();
        let failed = RestartChildError::Failed(crash());
        for expected in [failed, RestartChildError::NotFound] {
            assert_eq!(supervisor.restart_child("a").await.err(), Some(expected));
        }
    });
}
