//! Termination of whole trees (graceful, forced and automatic), and the operations rejected
//! during it.

use steadfast::event::SupervisionEvent;
use steadfast::process::{Context, ExitReason, ProcessId, ProcessSpec, SpawnError};
use steadfast::runtime::Clock as _;
use steadfast::supervision::tasks::{
    StartTaskError, TaskSupervisor, TaskSupervisorOptions, TaskSupervisorRef,
};
use steadfast::supervision::{
    ChildSpec, DynamicSupervisorSpec, Restart, ShutdownPolicy, StartChildError, StopError,
    Strategy, SupervisorCallError, SupervisorRef, SupervisorSpec,
};

use crate::conformance::harness::{
    Bench, Command, JournalEntry, LONG, LONG_BACKOFF, Mark, OnStart, OnStop, SECOND, STEP,
    STOP_LIMIT, SharedLog, cases, one_for_one,
};

cases! {
    stop_returns_after_all_descendants_exit,
    terminating_a_nested_supervisor_stops_only_its_subtree,
    stop_timeout_kills_all_descendants,
    killing_a_supervisor_kills_all_descendants,
    killed_subtree_exits_before_it_restarts,
    stopping_supervisor_rejects_changes,
    stopping_dynamic_supervisor_rejects_changes,
    stop_cancels_a_start_in_progress,
    stopping_task_supervisor_rejects_tasks,
    stopping_node_rejects_processes,
    stop_when_all_ended_stops_an_empty_supervisor,
    stop_when_all_ended_stops_after_the_last_child,
    stop_when_all_ended_waits_for_a_restarting_child,
}

/// A task that exits one second after an exit request.
async fn stop_slowly(context: Context) -> ExitReason {
    context.trap_exit(true);
    let reason = context.exit_requested().await;
    context.runtime().sleep(SECOND).await;
    reason
}

/// Asserts that the 13 processes of the tree have exited since `mark` with `reason`, `top` last.
#[track_caller]
fn assert_tree_exited(bench: &Bench, top: &SupervisorRef, mark: Mark, reason: &ExitReason) {
    let exits = bench.exits(mark);
    assert_eq!(exits.len(), 13);
    assert_eq!(exits[12].0, top.id());
    assert!(exits.iter().all(|exit| exit.1 == *reason), "{exits:?}");
}

/// Starts a tree with every kind of descendant, each slow to stop.
async fn start_tree(bench: &Bench) -> (SupervisorRef, TaskSupervisorRef) {
    let slow = OnStop::ExitAfter(SECOND);
    let deep = SupervisorSpec::new(Strategy::OneForAll).child(bench.scripted("deep", slow.clone()));
    let inner = SupervisorSpec::new(Strategy::RestForOne)
        .child(bench.scripted("b", slow.clone()))
        .child(ChildSpec::supervisor("deeper", deep));
    let (tasks, started) = TaskSupervisor::child_spec("tasks", TaskSupervisorOptions::default());
    let pool = ChildSpec::dynamic_supervisor("pool", DynamicSupervisorSpec::new());
    let spec = one_for_one()
        .child(bench.scripted("a", slow.clone()))
        .child(ChildSpec::supervisor("inner", inner))
        .child(pool)
        .child(tasks);
    let top = bench.supervise(spec).await;
    let pool = top.child_dynamic_supervisor("pool").await.unwrap();
    for name in ["p", "q"] {
        let child = bench.scripted(name, slow.clone());
        pool.start_child(child).await.unwrap();
    }
    let tasks = started.clone();
    let start_tasks = |context: Context| async move {
        for _ in 0..3 {
            started.start_child(&context, "t", stop_slowly).unwrap();
        }
    };
    bench.run_process(start_tasks).await;
    bench.settle().await;
    // Five supervisors, five workers, three tasks.
    assert_eq!(bench.live_processes().len(), 13);
    (top, tasks)
}

async fn stop_returns_after_all_descendants_exit(bench: Bench) {
    let (top, tasks) = start_tree(&bench).await;
    let mark = bench.mark();
    let stopped = top.stop(STOP_LIMIT).await;
    // They are gone as soon as the stop returns.
    assert_eq!(bench.node().process_count(), 0);
    assert_eq!(bench.live_processes().len(), 0);
    assert_eq!(stopped, Ok(ExitReason::SHUTDOWN));
    assert_tree_exited(&bench, &top, mark, &ExitReason::SHUTDOWN);
    assert_eq!(tasks.task_count(), 0);
    assert_eq!(bench.incidents(Mark::default()), []);
}

async fn terminating_a_nested_supervisor_stops_only_its_subtree(bench: Bench) {
    let (top, _) = start_tree(&bench).await;
    let inner = top.child_supervisor("inner").await.unwrap();
    let mark = bench.mark();
    assert_eq!(top.terminate_child("inner").await, Ok(()));
    let exits = bench.exits(mark);
    // `inner`, `b`, `deeper` and `deep`.
    assert_eq!(exits.len(), 4);
    let last = exits.last().map(|(process, _)| *process);
    assert_eq!(last, Some(inner.id()));
    assert_eq!(bench.live_processes().len(), 9);
}

async fn stop_timeout_kills_all_descendants(bench: Bench) {
    let unresponsive = bench.scripted("b", OnStop::Ignore);
    let inner = one_for_one()
        .child(bench.worker("a"))
        .child(unresponsive.shutdown(ShutdownPolicy::Infinite));
    let spec = one_for_one().child(ChildSpec::supervisor("inner", inner));
    let top = bench.supervise(spec).await;
    let started_at = bench.now();
    let stopped = top.stop(5 * SECOND).await;
    assert_eq!(bench.node().process_count(), 0);
    let limit = 5 * SECOND;
    assert_eq!(stopped, Err(StopError::Killed { limit }));
    bench.assert_elapsed(started_at, limit);
    assert_eq!(top.stop(STOP_LIMIT).await, Err(StopError::Gone));
}

async fn killing_a_supervisor_kills_all_descendants(bench: Bench) {
    let (top, _) = start_tree(&bench).await;
    let mark = bench.mark();
    let started_at = bench.now();
    bench.node().kill(top.id());
    assert_eq!(top.ended().await, ExitReason::Killed);
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::Killed);
    // No descendant outlives it, not even those that are slow to stop.
    assert_eq!(bench.node().process_count(), 0);
    assert!(bench.now().since(started_at) < STEP);
    assert_tree_exited(&bench, &top, mark, &ExitReason::Killed);
    assert_eq!(top.count_children().await, Err(SupervisorCallError::Gone));
}

async fn killed_subtree_exits_before_it_restarts(bench: Bench) {
    let (top, _) = start_tree(&bench).await;
    let inner = top.child_supervisor("inner").await.unwrap();
    let mark = bench.mark();
    bench.node().kill(inner.id());
    let expected = ["exit inner: killed", "start inner"];
    bench.assert_log(top.id(), mark, &expected).await;
    let exits = bench.exits(mark);
    assert_eq!(exits.len(), 4);
    assert_eq!(bench.live_processes().len(), 13);
    // Every exit precedes the first start.
    let order = bench.since(mark, |entries| {
        let ends_and_starts = entries.iter().filter_map(|entry| match entry.exited() {
            Some(_) => Some("end"),
            None => entry.spawned().map(|_| "start"),
        });
        ends_and_starts.collect::<Vec<_>>()
    });
    assert_eq!(order, [["end"; 4], ["start"; 4]].concat());
}

/// Waits until `supervisor` has begun to stop.
async fn wait_until_stopping(bench: &Bench, supervisor: ProcessId) {
    let is_stopping = |entry: &JournalEntry| {
        matches!(
            entry.supervision(),
            Some(SupervisionEvent::SupervisorStopping { supervisor: id, .. }) if *id == supervisor
        )
    };
    let find = |entries: &[JournalEntry]| entries.iter().any(is_stopping).then_some(());
    bench.until("the supervisor stops", find).await;
}

/// Counts the processes spawned since `mark`.
fn spawns(bench: &Bench, mark: Mark) -> usize {
    bench.since(mark, |entries| {
        entries.iter().filter_map(JournalEntry::spawned).count()
    })
}

async fn stopping_supervisor_rejects_changes(bench: Bench) {
    let slow = bench.scripted("slow", OnStop::ExitAfter(2 * SECOND));
    let spec = one_for_one().child(bench.worker("stopped")).child(slow);
    let top = bench.supervise(spec).await;
    assert_eq!(top.terminate_child("stopped").await, Ok(()));
    bench.node().exit(top.id(), &ExitReason::SHUTDOWN);
    wait_until_stopping(&bench, top.id()).await;
    let mark = bench.mark();

    let stopping = SupervisorCallError::Stopping;
    let started = top.start_child(bench.worker("new")).await;
    assert_eq!(started.err(), Some(stopping.into()));
    let restarted = top.restart_child("stopped").await;
    assert_eq!(restarted.err(), Some(stopping.into()));
    let deleted = top.delete_child("stopped").await;
    assert_eq!(deleted, Err(stopping.into()));
    let terminated = top.terminate_child("slow").await;
    assert_eq!(terminated, Err(stopping.into()));
    // Read-only calls are served until it exits.
    let children = top.which_children().await.unwrap();
    assert_eq!(children.len(), 2);

    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
    assert_eq!(spawns(&bench, mark), 0);
    let summary = bench.summary(mark);
    assert!(!summary.contains('['), "a spec was added: {summary}");
    let late = top.start_child(bench.worker("late")).await;
    assert_eq!(late.err(), Some(SupervisorCallError::Gone.into()));
}

async fn stopping_dynamic_supervisor_rejects_changes(bench: Bench) {
    let top = bench.supervise_dynamic(DynamicSupervisorSpec::new()).await;
    let slow = bench.scripted("slow", OnStop::ExitAfter(2 * SECOND));
    let slow = top.start_child(slow).await.unwrap().process;
    bench.node().exit(top.id(), &ExitReason::SHUTDOWN);
    wait_until_stopping(&bench, top.id()).await;
    let mark = bench.mark();
    let started = top.start_child(bench.worker("new")).await;
    assert_eq!(started.err(), Some(SupervisorCallError::Stopping.into()));
    let terminated = top.terminate_child(slow).await;
    assert_eq!(terminated, Err(SupervisorCallError::Stopping.into()));
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
    assert_eq!(spawns(&bench, mark), 0);
}

async fn stop_cancels_a_start_in_progress(bench: Bench) {
    let fixed = bench.supervise_worker("a").await;
    let dynamic = bench.supervise_dynamic(DynamicSupervisorSpec::new()).await;
    bench.script_starts("hung", [OnStart::Hang, OnStart::Hang]);
    let results = SharedLog::<Option<StartChildError>>::default();

    let top = fixed.clone();
    let child = bench.worker("hung");
    let writer = results.clone();
    bench.start(ProcessSpec::new("starter"), |_| async move {
        writer.write(top.start_child(child).await.err());
    });
    let top = dynamic.clone();
    let child = bench.worker("hung");
    let writer = results.clone();
    bench.start(ProcessSpec::new("starter"), |_| async move {
        writer.write(top.start_child(child).await.err());
    });
    bench.spawned(Mark::default(), "top/hung").await;
    bench.spawned(Mark::default(), "dynamic/hung#1").await;
    bench.settle().await;

    let started_at = bench.now();
    assert_eq!(fixed.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
    assert_eq!(dynamic.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
    assert!(bench.now().since(started_at) < STEP);
    bench.settle().await;
    let cancelled = Some(StartChildError::Call(SupervisorCallError::Stopping));
    assert_eq!(results.take(), [cancelled.clone(), cancelled]);
    assert_eq!(bench.node().process_count(), 0);
}

async fn stopping_task_supervisor_rejects_tasks(bench: Bench) {
    let options = TaskSupervisorOptions::default().shutdown(ShutdownPolicy::Timeout(2 * SECOND));
    let tasks = TaskSupervisor::start(bench.node(), "tasks", options).unwrap();
    let supervisor = tasks.id().unwrap();
    let observer = bench.clone();
    let caller = |context: Context| async move {
        tasks.start_child(&context, "slow", stop_slowly).unwrap();
        for _ in 0..10 {
            let stubborn = tasks.start_child(&context, "stubborn", |ctx| async move {
                ctx.trap_exit(true);
                std::future::pending::<()>().await;
            });
            stubborn.unwrap();
        }
        observer.settle().await;
        let started_at = observer.now();
        context.exit(supervisor, &ExitReason::SHUTDOWN);
        wait_until_stopping(&observer, supervisor).await;
        let mark = observer.mark();
        let rejected = tasks.start_child(&context, "new", |_| async {});
        assert_eq!(rejected, Err(StartTaskError::Stopping));
        let rejected = tasks.spawn_async(&context, "new", |_| async {});
        assert_eq!(rejected.err(), Some(StartTaskError::Stopping));
        observer.exit_of(supervisor).await;
        // Tasks stop concurrently, so ten take as long as one.
        observer.assert_elapsed(started_at, 2 * SECOND);
        let rejected = tasks.spawn_async_nolink(&context, "new", |_| async {});
        assert_eq!(rejected.err(), Some(StartTaskError::NotRunning));
        assert_eq!(spawns(&observer, mark), 0);
    };
    bench.run_process(caller).await;
}

async fn stopping_node_rejects_processes(bench: Bench) {
    let results = SharedLog::default();
    let writer = results.clone();
    let spec = ProcessSpec::new("last").trap_exit(true);
    bench.start(spec, |context| async move {
        context.exit_requested().await;
        let rejected = context.node().start(ProcessSpec::new("late"), |_| async {});
        writer.write(rejected.err());
    });
    let is_graceful = bench.node().stop(STOP_LIMIT).await;
    assert!(is_graceful, "nothing had to be killed");
    assert_eq!(results.take_one(), Some(SpawnError::ParentEnding));
    let late = bench.node().start(ProcessSpec::new("late"), |_| async {});
    assert_eq!(late.err(), Some(SpawnError::ParentEnding));
}

async fn stop_when_all_ended_stops_an_empty_supervisor(bench: Bench) {
    let spec = one_for_one().stop_when_all_ended();
    let top = bench.supervise(spec).await;
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
    // A supervisor with default settings keeps running.
    let stays = bench.supervise(one_for_one()).await;
    bench.sleep(LONG).await;
    assert!(bench.node().is_alive(stays.id()));
}

async fn stop_when_all_ended_stops_after_the_last_child(bench: Bench) {
    let spec = one_for_one()
        .stop_when_all_ended()
        .child(bench.worker("a").restart(Restart::Transient))
        .child(bench.worker("b").restart(Restart::Temporary))
        .child(bench.worker("c"));
    let top = bench.supervise(spec).await;
    bench.exit_and_settle("a").await;
    // Terminating a child on request does not count as its own exit.
    assert_eq!(top.terminate_child("c").await, Ok(()));
    bench.settle().await;
    assert!(bench.node().is_alive(top.id()));
    bench.crash("b");
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
}

async fn stop_when_all_ended_waits_for_a_restarting_child(bench: Bench) {
    let spec = one_for_one()
        .stop_when_all_ended()
        .backoff(LONG_BACKOFF)
        .child(bench.worker("a").restart(Restart::Transient));
    let top = bench.supervise(spec).await;
    let mark = bench.mark();
    bench.crash("a");
    bench.sleep(LONG / 2).await;
    assert!(bench.node().is_alive(top.id()));
    bench.sleep(LONG).await;
    let expected = ["exit a: panic: boom", "start a"];
    bench.assert_log(top.id(), mark, &expected).await;
    bench.command("a", Command::Exit(ExitReason::Normal));
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
}
