//! Tasks: ownership, failure propagation and termination.

use steadfast::failure::{Settlement, Severity};
use steadfast::process::{Context, ExitReason, ProcessId, ProcessSpec, Signal};
use steadfast::runtime::Clock as _;
use steadfast::supervision::tasks::{StreamOptions, TaskError};

use super::{forever, run_caller, task_supervisor};
use crate::conformance::harness::{
    Bench, LONG, SECOND, STEP, SharedLog, assert_matches, cases, cases_on_threads, panicked,
};

cases! {
    task_runs_under_its_supervisor_and_returns_its_value,
    task_is_linked_to_its_caller_until_ignored,
    linked_task_panic_fails_its_caller,
    linked_task_panic_signals_a_caller_that_traps_exits,
    unlinked_task_panic_is_returned_only_to_its_caller,
    task_sees_its_chain_of_callers,
    killed_supervisor_kills_all_its_tasks,
}

cases_on_threads! {
    task_runs_under_its_supervisor_and_returns_its_value,
    linked_task_panic_fails_its_caller,
    unlinked_task_panic_is_returned_only_to_its_caller,
    task_sees_its_chain_of_callers,
}

async fn task_runs_under_its_supervisor_and_returns_its_value(bench: Bench) {
    run_caller(&bench, |context, tasks, bench| async move {
        let task = tasks.spawn_async(&context, "compute", |ctx| async move {
            ctx.runtime().sleep(SECOND).await;
            ctx.id()
        });
        let task = task.unwrap();
        let process = task.id();
        let name = task.name().to_string();
        assert_eq!(name, "compute");
        assert_eq!(bench.parent_of(process), tasks.id());
        assert_eq!(tasks.tasks(), [(process, "compute#1".into())]);
        let path = context.node().path(process).map(|path| path.to_string());
        assert_eq!(path.as_deref(), Some("tasks/compute#1"));
        assert_eq!(task.wait(LONG).await, Ok(process));
        // The value is returned only after the task's process has exited.
        assert!(!context.node().is_alive(process));
    })
    .await;
}

async fn task_is_linked_to_its_caller_until_ignored(bench: Bench) {
    let tasks = task_supervisor(&bench);
    let processes = SharedLog::default();
    let started = tasks.clone();
    let writer = processes.clone();
    let caller = bench.start(ProcessSpec::new("caller"), |context| async move {
        let spawn = || started.spawn_async(&context, "linked", |_| forever());
        let linked = spawn().unwrap();
        writer.write(linked.id());
        linked.ignore();
        let linked = spawn().unwrap();
        writer.write(linked.id());
        forever().await;
        drop(linked);
    });
    bench.settle().await;
    let processes: Vec<ProcessId> = processes.take();
    let mark = bench.mark();
    bench.node().exit(caller, &ExitReason::failed("no"));
    bench.settle().await;
    // The task that was handed over to the supervisor is no longer linked.
    let ended: Vec<_> = bench.exits(mark);
    assert!(ended.contains(&(caller, ExitReason::failed("no"))));
    let task = ended.iter().find(|(process, _)| *process == processes[1]);
    assert!(task.is_some(), "{ended:?}");
    assert_eq!(ended.len(), 2);
    assert_eq!(tasks.task_count(), 1);
}

async fn linked_task_panic_fails_its_caller(bench: Bench) {
    let tasks = task_supervisor(&bench);
    let mark = bench.mark();
    let caller = bench.start(ProcessSpec::new("caller"), |context| async move {
        let task = tasks.spawn_async(&context, "bad", |_| async { panic!("boom") });
        let _never: Result<(), _> = task.unwrap().wait(LONG).await;
    });
    assert_eq!(bench.exit_of(caller).await, panicked("boom"));
    bench.settle().await;
    // The link delivered the failure, so no incident is reported.
    assert_eq!(bench.exits(mark).len(), 2);
    assert_eq!(bench.incidents(mark), []);
    assert_eq!(bench.settlements(mark), [Settlement::Escalated]);
}

async fn linked_task_panic_signals_a_caller_that_traps_exits(bench: Bench) {
    run_caller(&bench, |context, tasks, _| async move {
        context.trap_exit(true);
        let task = tasks.spawn_async(&context, "bad", |_| async { panic!("boom") });
        let task = task.unwrap();
        let process = task.id();
        let result: Result<(), _> = task.wait(LONG).await;
        assert_matches!(result, Err(TaskError::Exited { .. }));
        let signal = Signal::Exit {
            from: Some(process),
            reason: panicked("boom"),
            linked: true,
        };
        assert_eq!(context.try_signal(), Some(signal));
        assert_eq!(context.try_signal(), None);
    })
    .await;
}

async fn unlinked_task_panic_is_returned_only_to_its_caller(bench: Bench) {
    let mark = bench.mark();
    run_caller(&bench, |context, tasks, _| async move {
        let bystander = tasks.spawn_async_nolink(&context, "good", |ctx| async move {
            ctx.runtime().sleep(SECOND).await;
            7
        });
        let bystander = bystander.unwrap();
        let bad = tasks.spawn_async_nolink(&context, "bad", |_| async { panic!("boom") });
        let bad = bad.unwrap();
        let expected = TaskError::Exited {
            name: "bad".into(),
            process: bad.id(),
            reason: panicked("boom"),
        };
        let result: Result<(), _> = bad.wait(LONG).await;
        assert_eq!(result, Err(expected));
        assert_eq!(context.try_signal(), None);
        assert_eq!(bystander.wait(LONG).await, Ok(7));
    })
    .await;
    assert_eq!(bench.incidents(mark), []);
    assert_eq!(bench.settlements(mark), [Settlement::Returned]);

    // Without a waiter, the supervisor reports the failure.
    let mark = bench.mark();
    run_caller(&bench, |context, tasks, _| async move {
        let bad = |_| async { Err::<(), _>(ExitReason::failed("no")) };
        tasks.start_child(&context, "bad", bad).unwrap();
    })
    .await;
    bench.settle().await;
    let reported = bench.incidents(mark);
    assert_eq!(reported.len(), 1);
    let (severity, text) = &reported[0];
    assert_eq!(*severity, Severity::Error);
    assert!(text.contains("error: no"), "{reported:?}");
}

/// Returns the callers of a task, nearest first.
fn callers_of(ctx: &Context) -> Vec<ProcessId> {
    ctx.callers().to_vec()
}

async fn task_sees_its_chain_of_callers(bench: Bench) {
    run_caller(&bench, |context, tasks, _| async move {
        assert!(context.callers().is_empty());
        let caller = context.id();
        let inner = tasks.clone();
        let task = tasks.spawn_async(&context, "outer", |ctx| async move {
            let below = inner.spawn_async(&ctx, "inner", |ctx| async move { callers_of(&ctx) });
            let below = below.unwrap().wait(LONG).await;
            (ctx.id(), callers_of(&ctx), below)
        });
        let result = task.unwrap().wait(LONG).await;
        let (process, outer, below) = result.unwrap();
        assert_eq!(outer, [caller]);
        assert_eq!(below, Ok(vec![process, caller]));

        // Children and the tasks of a stream see their callers too.
        let seen = SharedLog::default();
        let writer = seen.clone();
        let child = tasks.start_child(&context, "child", |ctx| async move {
            writer.write(callers_of(&ctx));
        });
        context.node().exited(child.unwrap()).await;
        let options = StreamOptions::new(2);
        let work = |ctx: Context, _: u32| async move { callers_of(&ctx) };
        let mut stream = tasks.stream(&context, 0..3, options, work).unwrap();
        while let Some(item) = stream.next().await {
            seen.write(item.unwrap());
        }
        assert_eq!(seen.take(), vec![vec![caller]; 4]);
    })
    .await;
}

async fn killed_supervisor_kills_all_its_tasks(bench: Bench) {
    let tasks = task_supervisor(&bench);
    let supervisor = tasks.id().unwrap();
    let started = tasks.clone();
    let results = SharedLog::default();
    let writer = results.clone();
    let waiting = bench.start(ProcessSpec::new("caller"), |context| async move {
        for _ in 0..5 {
            // Tasks that would not stop by themselves.
            let trapping = started.start_child(&context, "trapping", |ctx| async move {
                ctx.trap_exit(true);
                forever().await;
            });
            trapping.unwrap();
        }
        let task = started
            .spawn_async_nolink(&context, "task", |_| forever())
            .unwrap();
        let name = task.name().clone();
        let process = task.id();
        let result = task.wait(LONG).await;
        assert_eq!(result, Err(TaskError::SupervisorEnded { name, process }));
        writer.write(context.runtime().now());
    });
    bench.settle().await;
    assert_eq!(tasks.task_count(), 6);
    let mark = bench.mark();
    let started_at = bench.now();
    bench.node().kill(supervisor);
    assert_eq!(bench.exit_of(supervisor).await, ExitReason::Killed);
    // The waiting caller is notified, and no task outlives its supervisor.
    assert_eq!(bench.exit_of(waiting).await, ExitReason::Normal);
    assert!(results.take_one().since(started_at) < STEP);
    assert_eq!(bench.node().process_count(), 0);
    let exits = bench.exits(mark);
    let order = exits.iter().position(|(process, _)| *process == supervisor);
    assert!(order >= Some(6), "{exits:?}");
    assert_eq!(tasks.task_count(), 0);
}
