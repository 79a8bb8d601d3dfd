//! Calls to a supervisor from processes that it waits for.

use std::sync::{Arc, Mutex, OnceLock};

use super::fixture::*;
use crate::process::{Context, ExitReason, Node};
use crate::runtime::Clock;
use crate::supervision::error::CallError;
use crate::supervision::{
    ChildSpec, ChildStatus, DeleteChildError, DynamicSupervisorSpec, ReconfigureError,
    RestartChildError, RestartGroupError, ShutdownPolicy, StartChildError, StopError,
    SupervisorRef, SupervisorSpec, TerminateChildError,
};

/// The supervisor that a child calls, once it is known.
type Parent = Arc<OnceLock<SupervisorRef>>;

/// The results that callers received.
type Results<T> = Arc<Mutex<Vec<T>>>;

/// Starts a supervisor and publishes its handle.
async fn start_parent(node: &Node, parent: &Parent, spec: SupervisorSpec) -> SupervisorRef {
    let supervisor = start(node, spec).await;
    parent.set(supervisor.clone()).unwrap();
    supervisor
}

/// A child that does `work` between its second start and its acknowledgement, which must
/// take no time.
fn runs_during_restart<W, F>(parent: &Parent, work: W) -> ChildSpec
where
    W: Fn(SupervisorRef) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    let parent = parent.clone();
    worker("caller", |context| async move {
        if let Some(parent) = parent.get() {
            let started_at = context.runtime().now();
            work(parent.clone()).await;
            assert_eq!(context.runtime().now(), started_at);
        }
        context.ready();
        std::future::pending::<()>().await;
    })
    .acknowledged(seconds(60))
}

/// Returns a child that runs `work` on an exit request and then exits.
fn runs_during_stop<W, F>(id: &str, work: W) -> ChildSpec
where
    W: FnOnce(Context) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    let child = worker(id, |context| async move {
        context.exit_requested().await;
        work(context).await;
    });
    child.trap_exit(true).shutdown(ShutdownPolicy::Infinite)
}

/// Requests every kind of change; each must be rejected because the supervisor is waiting
/// for the caller.
async fn assert_changes_rejected(parent: SupervisorRef) {
    let rejected = CallError::WouldDeadlock;
    let started = parent.start_child(idle("new")).await.map(drop);
    assert_eq!(started, Err(StartChildError::Call(rejected)));
    let started = parent.restart_child("other").await.map(drop);
    assert_eq!(started, Err(RestartChildError::Call(rejected)));
    let restarted = parent.restart_group("other").await;
    assert_eq!(restarted, Err(RestartGroupError::Call(rejected)));
    let stopped = parent.terminate_child("other").await;
    assert_eq!(stopped, Err(TerminateChildError::Call(rejected)));
    let deleted = parent.delete_child("other").await;
    assert_eq!(deleted, Err(DeleteChildError::Call(rejected)));
    let reconfigured = parent.reconfigure(one_for_one().flags()).await;
    assert_eq!(reconfigured, Err(ReconfigureError::Call(rejected)));
    let upgraded = parent.upgrade(one_for_one()).await;
    assert_eq!(upgraded, Err(ReconfigureError::Call(rejected)));
    // Read-only calls succeed.
    parent.count_children().await.unwrap();
}

#[test]
fn changes_requested_during_start_fail_without_blocking() {
    for_all_seeds(|node| async move {
        let parent = Parent::default();
        let caller = runs_during_restart(&parent, assert_changes_rejected);
        let spec = one_for_one().child(caller).child(idle("other"));
        let supervisor = start_parent(&node, &parent, spec).await;
        let other = process(&supervisor, "other").await;
        let started_at = node.runtime().now();
        node.kill(process(&supervisor, "caller").await);
        // Another caller waits for the same start, and is served after it.
        supervisor.start_child(idle("outer")).await.unwrap();
        while status(&supervisor, "caller").await != ChildStatus::Running {
            sleep(&node, std::time::Duration::ZERO).await;
        }
        assert_eq!(node.runtime().now(), started_at);
        assert_eq!(process(&supervisor, "other").await, other);
    });
}

#[test]
fn changes_requested_during_stop_fail_immediately() {
    for_all_seeds(|node| async move {
        let parent = Parent::default();
        let slot = parent.clone();
        let caller = runs_during_stop("caller", move |_| {
            assert_changes_rejected(slot.get().unwrap().clone())
        });
        let spec = one_for_one().child(caller).child(idle("other"));
        let supervisor = start_parent(&node, &parent, spec).await;
        let started_at = node.runtime().now();
        supervisor.terminate_child("caller").await.unwrap();
        assert_eq!(node.runtime().now(), started_at);
        process(&supervisor, "other").await;
    });
}

#[test]
fn queued_call_fails_once_its_caller_must_stop() {
    with_control(|node, control| async move {
        let parent = Parent::default();
        let results = Results::default();
        let (slot, writer) = (parent.clone(), results.clone());
        let caller = worker("caller", |context| async move {
            context.runtime().sleep(seconds(3)).await;
            let result = slot.get().unwrap().start_child(idle("new")).await;
            writer.lock().unwrap().push(result.map(drop));
        });
        let caller = caller.trap_exit(true).shutdown(ShutdownPolicy::Infinite);
        let spec = one_for_one().child(control.scripted("slow")).child(caller);
        let supervisor = start_parent(&node, &parent, spec).await;
        control.plan("slow", &[Start::Ready(seconds(10))]);
        control.crash_and_sleep("slow", &node, seconds(1)).await;
        // Both wait for the slow start: first the stop, then the call from the child being
        // stopped.
        supervisor.terminate_child("caller").await.unwrap();
        assert_eq!(node.runtime().now().0, 10_000_000_000);
        let rejected = StartChildError::Call(CallError::WouldDeadlock);
        assert_eq!(*results.lock().unwrap(), [Err(rejected)]);
    });
}

#[test]
fn child_that_stops_or_restarts_itself_gets_an_error_and_is_stopped() {
    for (restarts, expected) in [(false, ".self -self"), (true, ".self -self +self")] {
        for_all_seeds(|node| async move {
            let parent = Parent::default();
            let slot = parent.clone();
            let child = worker("self", move |context| async move {
                context.runtime().sleep(seconds(1)).await;
                let parent = slot.get().unwrap();
                let rejected = CallError::WouldDeadlock;
                if restarts {
                    let result = parent.restart_group("self").await;
                    assert_eq!(result, Err(RestartGroupError::Call(rejected)));
                } else {
                    let result = parent.terminate_child("self").await;
                    assert_eq!(result, Err(TerminateChildError::Call(rejected)));
                }
                context.exit_requested().await;
            });
            let child = child.trap_exit(true).shutdown(ShutdownPolicy::Infinite);
            let supervisor = start_parent(&node, &parent, one_for_one().child(child)).await;
            let mut cursor = EventCursor::at_end(&node);
            sleep(&node, millis(1500)).await;
            assert_eq!(cursor.read(), expected);
            supervisor.terminate_child("self").await.unwrap();
        });
    }
}

#[test]
fn only_descendants_that_the_supervisor_awaits_are_rejected() {
    with_control(|node, control| async move {
        let parent = Parent::default();
        let results = Results::default();
        let caller = runs_during_restart(&parent, |parent| async move {
            let rejected = parent.start_child(idle("new")).await.map(drop);
            let expected = StartChildError::Call(CallError::WouldDeadlock);
            assert_eq!(rejected, Err(expected));
        });
        let (slot, writer) = (parent.clone(), results.clone());
        // Its supervisor is not waiting for this child, so its call may block.
        let free = worker("free", |_| async move {
            if let Some(parent) = slot.get() {
                let result = parent.start_child(idle("free's")).await;
                writer.lock().unwrap().push(result.map(drop));
            }
            std::future::pending::<()>().await;
        });
        let inner = one_for_one()
            .child(free)
            .child(control.scripted("slow"))
            .child(caller);
        let spec = one_for_one().child(ChildSpec::supervisor("inner", inner));
        let supervisor = start_parent(&node, &parent, spec).await;
        control.plan("slow", &[Start::Ready(seconds(1))]);
        node.kill(process(&supervisor, "inner").await);
        sleep(&node, seconds(2)).await;
        assert_eq!(*results.lock().unwrap(), [Ok(())]);
        process(&supervisor, "free's").await;
    });
}

#[test]
fn child_that_stops_its_supervisor_does_not_deadlock() {
    for_all_seeds(|node| async move {
        let parent = Parent::default();
        let slot = parent.clone();
        let child = worker("last", |context| async move {
            context.runtime().sleep(seconds(1)).await;
            let stopped = slot.get().unwrap().stop(seconds(60)).await;
            assert_eq!(stopped, Err(StopError::WouldDeadlock));
            context.exit_requested().await;
        });
        let spec = one_for_one().child(child.trap_exit(true));
        let supervisor = start_parent(&node, &parent, spec).await;
        assert_eq!(supervisor.ended().await, ExitReason::SHUTDOWN);
        assert_eq!(node.runtime().now().0, 1_000_000_000);
        assert_eq!(incidents(&node), []);
    });
}

#[test]
fn stopping_dynamic_supervisor_rejects_terminate_from_its_child() {
    for_all_seeds(|node| async move {
        let pool = pool(&node, DynamicSupervisorSpec::new()).await;
        let results = Results::default();
        let (parent, writer) = (pool.clone(), results.clone());
        let child = runs_during_stop("self", |context| async move {
            let result = parent.terminate_child(context.id()).await;
            writer.lock().unwrap().push(result);
        });
        pool.start_child(child).await.unwrap();
        let started_at = node.runtime().now();
        assert_eq!(pool.stop(seconds(60)).await, Ok(ExitReason::SHUTDOWN));
        assert_eq!(node.runtime().now(), started_at);
        let stopping = TerminateChildError::Call(CallError::Stopping);
        assert_eq!(*results.lock().unwrap(), [Err(stopping)]);
    });
}

#[test]
fn dynamic_child_that_stops_itself_gets_an_error_and_is_stopped() {
    for_all_seeds(|node| async move {
        let pool = pool(&node, DynamicSupervisorSpec::new()).await;
        let parent = pool.clone();
        let child = worker("self", |context| async move {
            let result = parent.terminate_child(context.id()).await;
            let rejected = TerminateChildError::Call(CallError::WouldDeadlock);
            assert_eq!(result, Err(rejected));
            context.exit_requested().await;
        });
        let child = child.trap_exit(true).shutdown(ShutdownPolicy::Infinite);
        pool.start_child(child).await.unwrap();
        sleep(&node, millis(1)).await;
        assert_eq!(pool.count_children().await.unwrap().specs, 0);
    });
}
