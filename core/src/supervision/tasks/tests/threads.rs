//! Tests of the same guarantees on parallel threads.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::fixture::{LONG, exit_reasons};
use crate::event::Event;
use crate::process::{Context, ExitReason, Node, ProcessSpec};
use crate::runtime::tokio::TokioRuntime;
use crate::runtime::{Clock, NodeId};
use crate::supervision::ShutdownPolicy;
use crate::supervision::tasks::*;
use crate::testing::{assert_all_settled, assert_matches};

type TaskContext = Context;

const CALLERS: u32 = 8;
const ROUNDS: u32 = 60;

async fn run_each_kind_of_task(context: &TaskContext, tasks: &TaskSupervisorRef, round: u32) {
    let value = tasks.spawn_async(context, "value", move |_| async move { round });
    assert_eq!(value.unwrap().wait(LONG).await, Ok(round));

    let bad = tasks.spawn_async_nolink(context, "bad", |_| async { panic!("injected failure") });
    let bad: Result<(), _> = bad.unwrap().wait(LONG).await;
    assert_matches!(bad, Err(TaskError::Exited { .. }));

    // The task's completion races with its cancellation on drop.
    drop(tasks.spawn_async(context, "raced", |_| async {}));
    let raced =
        tasks.spawn_async_nolink(context, "raced", |_| async { panic!("injected failure") });
    let raced: Task = raced.unwrap();
    raced.ignore();
    let raced = tasks.spawn_async(context, "raced", |_| async { 1 });
    let raced = raced.unwrap().kill().await;
    assert_matches!(raced, Ok(None | Some(1)));

    let idle = tasks.spawn_async(context, "idle", |_| std::future::pending::<()>());
    let policy = ShutdownPolicy::Timeout(LONG);
    assert_eq!(idle.unwrap().shutdown(policy).await, Ok(None));

    let detached = tasks.start_child(context, "detached", |_| async {
        ExitReason::failed("injected failure")
    });
    detached.unwrap();
}

async fn run_stream(context: &TaskContext, tasks: &TaskSupervisorRef) {
    let options = StreamOptions::new(4).timeout(LONG, OnTimeout::Kill);
    let work = |_: TaskContext, number: u32| async move { number };
    let mut stream = tasks.stream(context, 0..100, options, work).unwrap();
    for expected in 0..50 {
        assert_eq!(stream.next().await, Some(Ok(expected)));
    }
}

#[test]
fn concurrent_callers_leak_no_task_and_lose_no_failure() {
    let executor = crate::runtime::tokio::tests::executor(4);
    let events = Arc::new(Mutex::new(Vec::new()));
    let seen = events.clone();
    let callers = executor.block_on(async {
        let runtime = TokioRuntime::builder(NodeId(1))
            .observer(move |event: &Event| seen.lock().unwrap().push(event.clone()))
            .build();
        let node = Node::new(runtime.unwrap());
        let tasks =
            TaskSupervisor::start(&node, "tasks", TaskSupervisorOptions::default()).unwrap();
        let mut callers = Vec::new();
        for _ in 0..CALLERS {
            let tasks = tasks.clone();
            let body = move |context: TaskContext| async move {
                for round in 0..ROUNDS {
                    run_each_kind_of_task(&context, &tasks, round).await;
                }
                run_stream(&context, &tasks).await;
            };
            callers.push(node.start(ProcessSpec::new("caller"), body).unwrap());
        }
        for caller in &callers {
            node.exited(*caller).await;
        }
        tasks.stop().await;
        // The supervisor is stopped while a caller still starts tasks.
        let tasks = TaskSupervisor::start(&node, "more", TaskSupervisorOptions::default()).unwrap();
        let busy = tasks.clone();
        let body = move |context: TaskContext| async move {
            while busy.start_child(&context, "late", |_| async {}).is_ok() {
                context.runtime().sleep(Duration::ZERO).await;
            }
        };
        let busy = node.start(ProcessSpec::new("busy"), body).unwrap();
        node.runtime().sleep(Duration::from_millis(5)).await;
        tasks.stop().await;
        node.exited(busy).await;
        assert!(node.stop(LONG).await);
        assert_eq!(node.process_count(), 0);
        callers
    });
    let events = std::mem::take(&mut *events.lock().unwrap());
    for (process, reason) in exit_reasons(&events) {
        let is_expected = reason == ExitReason::Normal || !callers.contains(&process);
        assert!(is_expected, "{process}: {reason}");
    }
    assert_all_settled(events);
}
