//! Calls to a supervisor from processes that it waits for.

use std::sync::{Arc, Mutex, OnceLock};

use super::fixture::*;
use crate::process::{Context, ExitReason, Node};
use crate::runtime::Clock;
use crate::supervision::error::CallError;
use crate::supervision::{
    ChildSpec, ChildStatus, DeleteChildError, DynamicSupervisor, DynamicSupervisorRef,
    DynamicSupervisorSpec, ReconfigureError, RestartChildError, RestartGroupError, ShutdownPolicy,
    StartChildError, StopError, Strategy, SupervisorRef, SupervisorSpec, TerminateChildError,
};

/// The supervisor that a child calls, once it is known.
type Above = Arc<OnceLock<SupervisorRef<Rt>>>;

/// The results that callers received.
type Told<T> = Arc<Mutex<Vec<T>>>;

fn one_for_one() -> SupervisorSpec<Rt> {
    SupervisorSpec::new(Strategy::OneForOne).intensity(1000, seconds(1))
}

/// Starts a supervisor and publishes its handle.
async fn start_above(
    node: &Node<Rt>,
    above: &Above,
    spec: SupervisorSpec<Rt>,
) -> SupervisorRef<Rt> {
    let supervisor = start(node, spec).await;
    above.set(supervisor.clone()).unwrap();
    supervisor
}

/// A child that does `work` between its second start and its acknowledgement, which must
/// take no time.
fn works_in_its_restart<W, F>(above: &Above, work: W) -> ChildSpec<Rt>
where
    W: Fn(SupervisorRef<Rt>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    let above = above.clone();
    ChildSpec::worker("asks", move |context: Context<Rt>| {
        let (above, work) = (above.clone(), work.clone());
        async move {
            if let Some(above) = above.get() {
                let begun = context.runtime().now();
                work(above.clone()).await;
                assert_eq!(context.runtime().now(), begun);
            }
            context.ready();
            std::future::pending::<()>().await;
        }
    })
    .acknowledged(seconds(60))
}

/// Returns a child that runs `work` on an exit request and then exits.
fn works_in_its_stop<W, F>(id: &str, work: W) -> ChildSpec<Rt>
where
    W: Fn(Context<Rt>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    ChildSpec::worker(id, move |context: Context<Rt>| {
        let work = work.clone();
        async move {
            context.exit_requested().await;
            work(context).await;
        }
    })
    .trap_exit(true)
    .shutdown(ShutdownPolicy::Infinite)
}

/// Requests every kind of change; each must be rejected because the supervisor is waiting
/// for the caller.
async fn every_change_is_refused(above: SupervisorRef<Rt>) {
    let refused = CallError::WouldDeadlock;
    let started = above.start_child(idle("new")).await.map(drop);
    assert_eq!(started, Err(StartChildError::Call(refused)));
    let started = above.restart_child("other").await.map(drop);
    assert_eq!(started, Err(RestartChildError::Call(refused)));
    let restarted = above.restart_group("other").await;
    assert_eq!(restarted, Err(RestartGroupError::Call(refused)));
    let stopped = above.terminate_child("other").await;
    assert_eq!(stopped, Err(TerminateChildError::Call(refused)));
    let deleted = above.delete_child("other").await;
    assert_eq!(deleted, Err(DeleteChildError::Call(refused)));
    let reconfigured = above.reconfigure(one_for_one().flags()).await;
    assert_eq!(reconfigured, Err(ReconfigureError::Call(refused)));
    let upgraded = above.upgrade(one_for_one()).await;
    assert_eq!(upgraded, Err(ReconfigureError::Call(refused)));
    // Read-only calls succeed.
    above.count_children().await.unwrap();
}

#[test]
fn a_child_that_asks_for_a_change_in_its_start_is_refused_at_once_and_keeps_nobody_waiting() {
    story(|node| async move {
        let above = Above::default();
        let asks = works_in_its_restart(&above, every_change_is_refused);
        let spec = one_for_one().child(asks).child(idle("other"));
        let supervisor = start_above(&node, &above, spec).await;
        let other = process(&supervisor, "other").await;
        let begun = node.runtime().now();
        node.kill(process(&supervisor, "asks").await);
        // Another caller waits for the same start, and is served after it.
        supervisor.start_child(idle("outer")).await.unwrap();
        while status(&supervisor, "asks").await != ChildStatus::Running {
            pass(&node, std::time::Duration::ZERO).await;
        }
        assert_eq!(node.runtime().now(), begun);
        assert_eq!(process(&supervisor, "other").await, other);
    });
}

#[test]
fn a_child_that_asks_for_a_change_in_its_stop_is_refused_at_once() {
    story(|node| async move {
        let above = Above::default();
        let place = above.clone();
        let asks = works_in_its_stop("asks", move |_| {
            every_change_is_refused(place.get().unwrap().clone())
        });
        let spec = one_for_one().child(asks).child(idle("other"));
        let supervisor = start_above(&node, &above, spec).await;
        let begun = node.runtime().now();
        supervisor.terminate_child("asks").await.unwrap();
        assert_eq!(node.runtime().now(), begun);
        process(&supervisor, "other").await;
    });
}

#[test]
fn a_call_that_waits_when_its_caller_is_to_be_stopped_is_refused_then() {
    story(|node| async move {
        let (control, starts) = (ChildControl::default(), Starts::default());
        let (above, told) = (Above::default(), Told::default());
        let (place, answers) = (above.clone(), told.clone());
        let asks = ChildSpec::worker("asks", move |context: Context<Rt>| {
            let (above, answers) = (place.clone(), answers.clone());
            async move {
                context.runtime().sleep(seconds(3)).await;
                let answer = above.get().unwrap().start_child(idle("new")).await;
                answers.lock().unwrap().push(answer.map(drop));
            }
        });
        let asks = asks.trap_exit(true).shutdown(ShutdownPolicy::Infinite);
        let spec = one_for_one()
            .child(starts.child("slow", &control))
            .child(asks);
        let supervisor = start_above(&node, &above, spec).await;
        starts.plan("slow", &[Start::Ready(seconds(10))]);
        control.end("slow", crash());
        pass(&node, seconds(1)).await;
        // Both wait for the slow start: first the stop, then the call from the child being
        // stopped.
        supervisor.terminate_child("asks").await.unwrap();
        assert_eq!(node.runtime().now().0, 10_000_000_000);
        let refused = StartChildError::Call(CallError::WouldDeadlock);
        assert_eq!(*told.lock().unwrap(), [Err(refused)]);
    });
}

#[test]
fn a_child_that_stops_or_restarts_itself_is_answered_and_goes_on_to_be_stopped() {
    for restarts in [false, true] {
        story(|node| async move {
            let above = Above::default();
            let place = above.clone();
            let child = ChildSpec::worker("self", move |context: Context<Rt>| {
                let above = place.clone();
                async move {
                    context.runtime().sleep(seconds(1)).await;
                    let above = above.get().unwrap();
                    let refused = CallError::WouldDeadlock;
                    if restarts {
                        let answer = above.restart_group("self").await;
                        assert_eq!(answer, Err(RestartGroupError::Call(refused)));
                    } else {
                        let answer = above.terminate_child("self").await;
                        assert_eq!(answer, Err(TerminateChildError::Call(refused)));
                    }
                    context.exit_requested().await;
                }
            });
            let child = child.trap_exit(true).shutdown(ShutdownPolicy::Infinite);
            let supervisor = start_above(&node, &above, one_for_one().child(child)).await;
            let mut news = News::of(&node);
            pass(&node, millis(1500)).await;
            let story = if restarts {
                ".self -self +self"
            } else {
                ".self -self"
            };
            assert_eq!(news.read(), story);
            supervisor.terminate_child("self").await.unwrap();
        });
    }
}

#[test]
fn who_is_awaited_through_a_nested_supervisor_is_refused_and_who_is_not_is_served() {
    story(|node| async move {
        let (control, starts) = (ChildControl::default(), Starts::default());
        let (above, told) = (Above::default(), Told::default());
        let asks = works_in_its_restart(&above, |above| async move {
            let refused = above.start_child(idle("new")).await.map(drop);
            assert_eq!(
                refused,
                Err(StartChildError::Call(CallError::WouldDeadlock))
            );
        });
        let (place, answers) = (above.clone(), told.clone());
        // Its supervisor is not waiting for this child, so its call may block.
        let free = ChildSpec::worker("free", move |_context: Context<Rt>| {
            let (above, answers) = (place.clone(), answers.clone());
            async move {
                if let Some(above) = above.get() {
                    let answer = above.start_child(idle("free's")).await;
                    answers.lock().unwrap().push(answer.map(drop));
                }
                std::future::pending::<()>().await;
            }
        });
        let inner = one_for_one()
            .child(free)
            .child(starts.child("slow", &control))
            .child(asks);
        let spec = one_for_one().child(ChildSpec::supervisor("inner", inner));
        let supervisor = start_above(&node, &above, spec).await;
        starts.plan("slow", &[Start::Ready(seconds(1))]);
        node.kill(process(&supervisor, "inner").await);
        pass(&node, seconds(2)).await;
        assert_eq!(*told.lock().unwrap(), [Ok(())]);
        process(&supervisor, "free's").await;
    });
}

#[test]
fn a_child_that_stops_its_own_supervisor_does_not_wait_for_itself() {
    story(|node| async move {
        let above = Above::default();
        let place = above.clone();
        let child = ChildSpec::worker("last", move |context: Context<Rt>| {
            let above = place.clone();
            async move {
                context.runtime().sleep(seconds(1)).await;
                let stopped = above.get().unwrap().stop(seconds(60)).await;
                assert_eq!(stopped, Err(StopError::WouldDeadlock));
                context.exit_requested().await;
            }
        });
        let spec = one_for_one().child(child.trap_exit(true));
        let supervisor = start_above(&node, &above, spec).await;
        assert_eq!(supervisor.ended().await, ExitReason::SHUTDOWN);
        assert_eq!(node.runtime().now().0, 1_000_000_000);
        assert_eq!(incidents(&node), []);
    });
}

async fn pool(node: &Node<Rt>) -> DynamicSupervisorRef<Rt> {
    let spec = DynamicSupervisorSpec::new();
    DynamicSupervisor::start(node, "pool", spec).await.unwrap()
}

#[test]
fn a_dynamic_supervisor_that_stops_says_so_to_whoever_wants_a_child_stopped() {
    story(|node| async move {
        let (pool, told) = (pool(&node).await, Told::default());
        let (above, answers) = (pool.clone(), told.clone());
        let child = works_in_its_stop("self", move |context| {
            let (above, answers) = (above.clone(), answers.clone());
            async move {
                let answer = above.terminate_child(context.id()).await;
                answers.lock().unwrap().push(answer);
            }
        });
        pool.start_child(child).await.unwrap();
        let begun = node.runtime().now();
        assert_eq!(pool.stop(seconds(60)).await, Ok(ExitReason::SHUTDOWN));
        assert_eq!(node.runtime().now(), begun);
        let stopping = TerminateChildError::Call(CallError::Stopping);
        assert_eq!(*told.lock().unwrap(), [Err(stopping)]);
    });
}

#[test]
fn a_dynamic_child_that_stops_itself_is_answered_and_goes_on_to_be_stopped() {
    story(|node| async move {
        let pool = pool(&node).await;
        let above = pool.clone();
        let child = ChildSpec::worker("self", move |context: Context<Rt>| {
            let above = above.clone();
            async move {
                let answer = above.terminate_child(context.id()).await;
                let refused = TerminateChildError::Call(CallError::WouldDeadlock);
                assert_eq!(answer, Err(refused));
                context.exit_requested().await;
            }
        });
        let child = child.trap_exit(true).shutdown(ShutdownPolicy::Infinite);
        pool.start_child(child).await.unwrap();
        pass(&node, millis(1)).await;
        assert_eq!(pool.count_children().await.unwrap().specs, 0);
    });
}
