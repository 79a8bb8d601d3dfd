//! Waiting for tasks: timeouts, late results, stops, and waiting for several tasks.

use std::time::Duration;

use steadfast::event::SupervisionEvent;
use steadfast::process::{Context, ExitReason, ProcessSpec};
use steadfast::runtime::Clock as _;
use steadfast::supervision::ShutdownPolicy;
use steadfast::supervision::tasks::{
    LateTasks, Task, TaskError, TaskSupervisorRef, WaitMany, Waited, wait_many,
};

use super::{forever, run_caller, task_supervisor};
use crate::conformance::harness::{
    Bench, LONG, Mark, SECOND, SharedLog, assert_matches, cases, panicked,
};

cases! {
    timed_out_wait_stops_the_task_silently,
    late_result_is_discarded,
    zero_timeout_returns_an_available_result,
    empty_poll_keeps_the_result_for_later,
    poll_of_an_exited_task_returns_its_result_or_failure,
    shutdown_returns_an_available_result,
    shutdown_without_a_result_returns_none,
    shutdown_of_a_failed_task_returns_its_failure,
    shutdown_timeout_kills_the_task,
    task_handle_can_be_moved_but_not_cloned,
    wait_many_returns_once_the_count_is_reached,
    late_tasks_are_kept_ignored_or_killed_by_policy,
}

/// Spawns a task that returns `number` after that many seconds.
fn spawn_sleeper(tasks: &TaskSupervisorRef, caller: &Context, number: u32) -> Task<u32> {
    let task = tasks.spawn_async(caller, "slow", move |ctx| async move {
        ctx.runtime().sleep(number * SECOND).await;
        number
    });
    task.unwrap()
}

/// Spawns a task that returns 7 immediately.
fn spawn_quick(tasks: &TaskSupervisorRef, caller: &Context) -> Task<u32> {
    tasks.spawn_async(caller, "quick", |_| async { 7 }).unwrap()
}

/// Returns the error that `task` has if it exits with `reason`.
fn exited(task: &Task<()>, reason: ExitReason) -> TaskError {
    TaskError::Exited {
        name: task.name().clone(),
        process: task.id(),
        reason,
    }
}

async fn timed_out_wait_stops_the_task_silently(bench: Bench) {
    run_caller(&bench, |context, tasks, bench| async move {
        let task = spawn_sleeper(&tasks, &context, 60);
        let process = task.id();
        let mark = bench.mark();
        let started_at = bench.now();
        let late = TaskError::TimedOut {
            name: "slow".into(),
            process,
            limit: 5 * SECOND,
        };
        assert_eq!(task.wait(5 * SECOND).await, Err(late));
        bench.assert_elapsed(started_at, 5 * SECOND);
        bench.settle().await;
        // The task was stopped silently.
        assert_eq!(bench.exits(mark), [(process, ExitReason::SHUTDOWN)]);
        assert_eq!(tasks.task_count(), 0);
        assert_eq!(context.try_signal(), None);
        bench.sleep(LONG).await;
        assert_eq!(context.try_signal(), None);
    })
    .await;
    assert_eq!(bench.incidents(Mark::default()), []);
}

async fn late_result_is_discarded(bench: Bench) {
    run_caller(&bench, |context, tasks, bench| async move {
        // This task returns a result despite the stop request.
        let task = tasks.spawn_async(&context, "trapping", |ctx| async move {
            ctx.trap_exit(true);
            ctx.runtime().sleep(3 * SECOND).await;
            7
        });
        let task = task.unwrap();
        let process = task.id();
        let result = task.wait(SECOND).await;
        assert_matches!(result, Err(TaskError::TimedOut { .. }));
        assert_eq!(bench.exit_of(process).await, ExitReason::Normal);
        bench.settle().await;
        assert_eq!(context.try_signal(), None);
        assert_eq!(tasks.task_count(), 0);
    })
    .await;
    assert_eq!(bench.incidents(Mark::default()), []);
}

async fn zero_timeout_returns_an_available_result(bench: Bench) {
    run_caller(&bench, |context, tasks, bench| async move {
        let task = spawn_quick(&tasks, &context);
        bench.settle().await;
        assert_eq!(task.wait(Duration::ZERO).await, Ok(7));
    })
    .await;
}

async fn empty_poll_keeps_the_result_for_later(bench: Bench) {
    run_caller(&bench, |context, tasks, _| async move {
        let mut task = spawn_sleeper(&tasks, &context, 3);
        let process = task.id();
        assert_eq!(task.poll_for(Duration::ZERO).await, None);
        assert_eq!(task.poll_for(SECOND).await, None);
        assert!(context.node().is_alive(process));
        assert_eq!(task.poll_for(LONG).await, Some(Ok(3)));
        // The result can be taken only once.
        let again = task.poll_for(LONG).await;
        let taken = TaskError::AnswerTaken {
            name: "slow".into(),
            process,
        };
        assert_eq!(again, Some(Err(taken.clone())));
        assert_eq!(task.wait(LONG).await, Err(taken));
    })
    .await;
}

async fn poll_of_an_exited_task_returns_its_result_or_failure(bench: Bench) {
    run_caller(&bench, |context, tasks, bench| async move {
        let mut task = spawn_quick(&tasks, &context);
        let monitor = context.monitor(task.id());
        bench.exit_of(task.id()).await;
        bench.settle().await;
        assert_eq!(task.poll_for(Duration::ZERO).await, Some(Ok(7)));
        context.demonitor(monitor);
        assert_eq!(context.try_signal(), None);

        let mut bad = tasks
            .spawn_async_nolink(&context, "bad", |_| async { panic!("boom") })
            .unwrap();
        bench.exit_of(bad.id()).await;
        bench.settle().await;
        let result: Option<Result<(), _>> = bad.poll_for(Duration::ZERO).await;
        assert_matches!(result, Some(Err(TaskError::Exited { .. })));
    })
    .await;
}

async fn shutdown_returns_an_available_result(bench: Bench) {
    run_caller(&bench, |context, tasks, bench| async move {
        for policy in [
            ShutdownPolicy::Brutal,
            ShutdownPolicy::Timeout(SECOND),
            ShutdownPolicy::Infinite,
        ] {
            let task = spawn_quick(&tasks, &context);
            bench.settle().await;
            assert_eq!(task.shutdown(policy).await, Ok(Some(7)));
        }
        // A result returned during the stop is also delivered.
        let task = tasks.spawn_async(&context, "obliging", |ctx| async move {
            ctx.trap_exit(true);
            ctx.exit_requested().await;
            8
        });
        let task = task.unwrap();
        bench.settle().await;
        let result = task.shutdown(ShutdownPolicy::Timeout(SECOND)).await;
        assert_eq!(result, Ok(Some(8)));
    })
    .await;
    assert_eq!(bench.settlements(Mark::default()), []);
}

async fn shutdown_without_a_result_returns_none(bench: Bench) {
    run_caller(&bench, |context, tasks, bench| async move {
        for (policy, reason) in [
            (ShutdownPolicy::Brutal, ExitReason::Killed),
            (ShutdownPolicy::Timeout(SECOND), ExitReason::SHUTDOWN),
            (ShutdownPolicy::Infinite, ExitReason::SHUTDOWN),
        ] {
            let task = tasks.spawn_async(&context, "idle", |_| forever()).unwrap();
            let process = task.id();
            bench.settle().await;
            assert_eq!(task.shutdown(policy).await, Ok(None));
            // It is gone when the stop returns, and the link sent no signal.
            assert!(!context.node().is_alive(process));
            assert_eq!(bench.exit_of(process).await, reason);
            assert_eq!(context.try_signal(), None);
        }
    })
    .await;
    assert_eq!(bench.incidents(Mark::default()), []);
    assert_eq!(bench.settlements(Mark::default()), []);
}

async fn shutdown_of_a_failed_task_returns_its_failure(bench: Bench) {
    run_caller(&bench, |context, tasks, bench| async move {
        let task = tasks.spawn_async_nolink(&context, "bad", |_| async { panic!("boom") });
        let task: Task<()> = task.unwrap();
        let failed = exited(&task, panicked("boom"));
        bench.settle().await;
        assert_eq!(task.shutdown(ShutdownPolicy::Infinite).await, Err(failed));
        // The same holds for a task that fails during the stop.
        let task = tasks.spawn_async(&context, "rude", |ctx| async move {
            ctx.trap_exit(true);
            let reason = ctx.exit_requested().await;
            assert!(reason.is_abnormal(), "not now");
        });
        let task = task.unwrap();
        let failed = exited(&task, panicked("not now"));
        bench.settle().await;
        assert_eq!(task.shutdown(ShutdownPolicy::Infinite).await, Err(failed));
        assert_eq!(context.try_signal(), None);
    })
    .await;
    assert_eq!(bench.incidents(Mark::default()), []);
}

async fn shutdown_timeout_kills_the_task(bench: Bench) {
    run_caller(&bench, |context, tasks, bench| async move {
        let task = tasks.spawn_async(&context, "trapping", |ctx| async move {
            ctx.trap_exit(true);
            forever().await;
        });
        let task = task.unwrap();
        // As in Elixir, a task that had to be killed exits with `Killed`.
        let failed = exited(&task, ExitReason::Killed);
        bench.settle().await;
        let started_at = bench.now();
        let result = task.shutdown(ShutdownPolicy::Timeout(3 * SECOND)).await;
        bench.assert_elapsed(started_at, 3 * SECOND);
        assert_eq!(result, Err(failed));
        assert_eq!(context.try_signal(), None);
    })
    .await;
    let is_kill = |event: &SupervisionEvent| matches!(event, SupervisionEvent::ChildKilled { .. });
    assert_eq!(bench.count_supervision(Mark::default(), is_kill), 1);
}

/// Proves at compile time that a type is not `Clone`. A cloned handle would let two owners
/// wait for one result.
trait AmbiguousIfClone<A> {
    const CHECK: () = ();
}

struct Cloneable;

impl<T> AmbiguousIfClone<()> for T {}
impl<T: Clone> AmbiguousIfClone<Cloneable> for T {}

async fn task_handle_can_be_moved_but_not_cloned(bench: Bench) {
    // Ambiguous, and so an error, if a task could be cloned.
    let () = <Task<u32> as AmbiguousIfClone<_>>::CHECK;
    let tasks = task_supervisor(&bench);
    let results = SharedLog::default();
    let handles = SharedLog::default();
    let result = results.clone();
    let writer = handles.clone();
    let first = bench.start(ProcessSpec::new("first"), |context| async move {
        writer.write(spawn_sleeper(&tasks, &context, 3));
        forever().await;
    });
    bench.settle().await;
    let task: Task<u32> = handles.take_one();
    // The holder of the handle owns the task, and waiting consumes the handle.
    let second = bench.start(ProcessSpec::new("second"), |_| async move {
        result.write(task.wait(LONG).await);
    });
    assert_eq!(bench.exit_of(second).await, ExitReason::Normal);
    assert_eq!(results.take_one(), Ok(3));
    assert!(bench.node().is_alive(first));
}

/// Returns a short description of each task's outcome.
fn outcomes(waited: &[Waited<u32>]) -> Vec<String> {
    let outcomes = waited.iter().map(|waited| match waited {
        Waited::Done(Ok(number)) => number.to_string(),
        Waited::Done(Err(error)) => error.to_string(),
        Waited::Pending(_) => "pending".to_owned(),
        Waited::Ignored => "ignored".to_owned(),
        Waited::Killed(TaskError::TimedOut { .. }) => "killed".to_owned(),
        Waited::Killed(error) => format!("killed: {error}"),
    });
    outcomes.collect()
}

async fn wait_many_returns_once_the_count_is_reached(bench: Bench) {
    run_caller(&bench, |context, tasks, bench| async move {
        let started = [5, 1, 9, 3, 7].map(|number| spawn_sleeper(&tasks, &context, number));
        let started_at = bench.now();
        let options = WaitMany::new(LONG).count(3).late(LateTasks::Kill);
        let waited = wait_many(started.into(), options).await;
        bench.assert_elapsed(started_at, 5 * SECOND);
        assert_eq!(outcomes(&waited), ["5", "1", "pending", "3", "pending"]);
        // Pending tasks keep running and can be awaited again.
        let left = waited.into_iter().filter_map(|waited| match waited {
            Waited::Pending(task) => Some(task),
            Waited::Done(_) | Waited::Ignored | Waited::Killed(_) => None,
        });
        let waited = wait_many(left.collect(), WaitMany::new(LONG)).await;
        assert_eq!(outcomes(&waited), ["9", "7"]);
        bench.assert_elapsed(started_at, 9 * SECOND);
        let waited = wait_many::<u32>(Vec::new(), options).await;
        assert!(waited.is_empty());
    })
    .await;
}

async fn late_tasks_are_kept_ignored_or_killed_by_policy(bench: Bench) {
    run_caller(&bench, |context, tasks, bench| async move {
        for (late, word, left) in [
            (LateTasks::Keep, "pending", 2),
            (LateTasks::Ignore, "ignored", 2),
            (LateTasks::Kill, "killed", 0),
        ] {
            let started = [1, 50, 2, 60].map(|number| spawn_sleeper(&tasks, &context, number));
            let processes = started.each_ref().map(Task::id);
            let started_at = bench.now();
            let options = WaitMany::new(10 * SECOND).late(late);
            let waited = wait_many(started.into(), options).await;
            bench.assert_elapsed(started_at, 10 * SECOND);
            assert_eq!(outcomes(&waited), ["1", word, "2", word]);
            assert_eq!(tasks.task_count(), left, "{late:?}");
            // Ignored tasks run to completion; dropped tasks are stopped.
            drop(waited);
            bench.sleep(LONG).await;
            assert_eq!(tasks.task_count(), 0);
            let reason = match late {
                LateTasks::Keep => ExitReason::SHUTDOWN,
                LateTasks::Ignore => ExitReason::Normal,
                LateTasks::Kill => ExitReason::Killed,
            };
            assert_eq!(bench.exit_of(processes[3]).await, reason);
            assert_eq!(context.try_signal(), None);
        }
    })
    .await;
    assert_eq!(bench.incidents(Mark::default()), []);
}
