//! Queries about a supervisor's children, especially while they change.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use steadfast::event::SupervisionEvent;
use steadfast::process::{ExitReason, ProcessId, ProcessSpec};
use steadfast::supervision::tasks::{TaskSupervisor, TaskSupervisorOptions};
use steadfast::supervision::{
    ChildInfo, ChildKind, ChildSpec, ChildStatus, DynamicSupervisorSpec, Restart,
    RestartChildError, StartChildError, SupervisorCallError, SupervisorRef, SupervisorSpec,
    WhichChildError,
};

use crate::conformance::harness::{
    Bench, JournalEntry, LONG, LONG_BACKOFF, Mark, OnStart, STRATEGIES, SharedLog, cases,
    cases_on_threads, lenient, one_for_one,
};

cases! {
    which_child_reports_the_current_state,
    children_are_listed_newest_first,
    dynamic_children_are_listed_newest_first,
    which_child_never_returns_the_old_process_after_a_restart,
    which_child_returns_the_new_process_after_a_restart,
    restarted_nested_supervisor_has_a_new_handle,
    task_supervisor_handle_follows_restarts,
    child_in_backoff_is_inactive_and_cannot_be_started_again,
    child_in_a_failing_restart_loop_cannot_be_started_again,
}

cases_on_threads! {
    which_child_reports_the_current_state,
    dynamic_children_are_listed_newest_first,
    which_child_never_returns_the_old_process_after_a_restart,
    which_child_returns_the_new_process_after_a_restart,
    restarted_nested_supervisor_has_a_new_handle,
    task_supervisor_handle_follows_restarts,
}

fn ids(children: &[ChildInfo]) -> Vec<String> {
    children.iter().map(|child| child.id.to_string()).collect()
}

async fn which_child_reports_the_current_state(bench: Bench) {
    let spec = one_for_one()
        .child(bench.worker("a"))
        .child(bench.worker("b").restart(Restart::Transient));
    let top = bench.supervise(spec).await;
    let running = top.which_child("b").await.unwrap();
    let process = running.process.unwrap();
    let path = bench.node().path(process).map(|path| path.to_string());
    assert_eq!(path.as_deref(), Some("top/b"));
    let described = ChildInfo {
        id: "b".into(),
        process: Some(process),
        status: ChildStatus::Running,
        kind: ChildKind::Worker,
        restart: Restart::Transient,
        starts: 1,
    };
    assert_eq!(running, described);

    assert_eq!(top.terminate_child("b").await, Ok(()));
    let stopped = ChildInfo {
        process: None,
        status: ChildStatus::Stopped,
        ..described
    };
    assert_eq!(top.which_child("b").await, Ok(stopped));

    assert_eq!(top.delete_child("b").await, Ok(()));
    for unknown in ["b", "never"] {
        let result = top.which_child(unknown).await;
        assert_eq!(result, Err(WhichChildError::NotFound));
    }
}

async fn children_are_listed_newest_first(bench: Bench) {
    let spec = bench.with_workers(one_for_one(), &["a", "b", "c"]);
    let top = bench.supervise(spec).await;
    let listed = || async { ids(&top.which_children().await.unwrap()) };
    assert_eq!(listed().await, ["c", "b", "a"]);

    top.start_child(bench.worker("d")).await.unwrap();
    assert_eq!(listed().await, ["d", "c", "b", "a"]);

    // Neither a restart nor a stop moves a child.
    bench.assert_crash(&top, "a", &["start a"]).await;
    assert_eq!(top.terminate_child("b").await, Ok(()));
    assert_eq!(listed().await, ["d", "c", "b", "a"]);

    assert_eq!(top.delete_child("b").await, Ok(()));
    assert_eq!(listed().await, ["d", "c", "a"]);
    top.start_child(bench.worker("b")).await.unwrap();
    assert_eq!(listed().await, ["b", "d", "c", "a"]);
}

async fn dynamic_children_are_listed_newest_first(bench: Bench) {
    let top = bench.supervise_dynamic(DynamicSupervisorSpec::new()).await;
    let mut processes = Vec::new();
    for name in ["a", "b", "a"] {
        let started = top.start_child(bench.worker(name)).await;
        processes.push(started.unwrap().process);
    }
    let children = top.which_children().await.unwrap();
    assert_eq!(ids(&children), ["a#3", "b#2", "a#1"]);
    let listed: Vec<_> = children.iter().rev().map(|child| child.process).collect();
    let expected: Vec<_> = processes.iter().copied().map(Some).collect();
    assert_eq!(listed, expected);

    assert_eq!(top.terminate_child(processes[1]).await, Ok(()));
    let children = top.which_children().await.unwrap();
    assert_eq!(ids(&children), ["a#3", "a#1"]);
}

/// Returns the last process started for `child` before `mark`.
fn last_start(bench: &Bench, mark: Mark, child: &str) -> Option<ProcessId> {
    bench.before(mark, |entries| {
        let mut events = entries.iter().rev().filter_map(JournalEntry::supervision);
        events.find_map(|event| started(event, child))
    })
}

fn started(event: &SupervisionEvent, of: &str) -> Option<ProcessId> {
    let SupervisionEvent::ChildStarted { child, process, .. } = event else {
        return None;
    };
    (child == of).then_some(*process)
}

/// Waits for a start event of `child` after `mark`.
async fn restart_of(bench: &Bench, mark: Mark, child: &str) -> ProcessId {
    let find = |entries: &[JournalEntry]| {
        let mut events = entries.iter().filter_map(JournalEntry::supervision);
        events.find_map(|event| started(event, child))
    };
    bench.until_since(mark, "the restart", find).await
}

/// Crashes `child` and waits for its restart event.
async fn crash(bench: &Bench, child: &'static str) -> ProcessId {
    let mark = bench.mark();
    bench.crash(child);
    restart_of(bench, mark, child).await
}

async fn which_child_never_returns_the_old_process_after_a_restart(bench: Bench) {
    const CRASHES: usize = 30;
    let top = bench.supervise(lenient().child(bench.worker("a"))).await;
    let is_done = Arc::new(AtomicBool::new(false));
    let results = SharedLog::default();
    let mut callers = Vec::new();
    for _ in 0..4 {
        let observer = bench.clone();
        let top = top.clone();
        let is_done = is_done.clone();
        let results: SharedLog<Option<ProcessId>> = results.clone();
        let caller = bench.start(ProcessSpec::new("asker"), |_| async move {
            let mut last = None;
            while !is_done.load(Ordering::Relaxed) {
                let mark = observer.mark();
                let returned = top.which_child("a").await.unwrap().process;
                let known = last_start(&observer, mark, "a");
                // Later processes have higher numbers.
                assert!(returned.is_none() || returned >= known, "{returned:?}");
                if returned != last {
                    results.write(returned);
                    last = returned;
                }
            }
        });
        callers.push(caller);
    }
    for _ in 0..CRASHES {
        crash(&bench, "a").await;
    }
    is_done.store(true, Ordering::Relaxed);
    for caller in callers {
        assert_eq!(bench.exit_of(caller).await, ExitReason::Normal);
    }
    // The queries overlapped with the restarts.
    let results: BTreeSet<_> = results.take().into_iter().flatten().collect();
    assert!(results.len() > 1, "only {results:?} was ever returned");
}

async fn which_child_returns_the_new_process_after_a_restart(bench: Bench) {
    for strategy in STRATEGIES {
        let spec = SupervisorSpec::new(strategy).intensity(100, LONG);
        let top = bench.supervise(bench.with_workers(spec, &["a", "b"])).await;
        for _ in 0..10 {
            let new = crash(&bench, "a").await;
            let result = top.which_child("a").await;
            assert_eq!(result.map(|child| child.process), Ok(Some(new)));
        }
        let starts = top.which_child("a").await.map(|child| child.starts);
        assert_eq!(starts, Ok(11));
        top.stop(LONG).await.unwrap();
    }
}

async fn restarted_nested_supervisor_has_a_new_handle(bench: Bench) {
    let inner = one_for_one().child(bench.worker("a"));
    let spec = lenient().child(ChildSpec::supervisor("inner", inner));
    let top = bench.supervise(spec).await;
    let mut old = top.child_supervisor("inner").await.unwrap();
    for _ in 0..10 {
        let mark = bench.mark();
        bench.node().kill(old.id());
        let new = restart_of(&bench, mark, "inner").await;
        let found = top.child_supervisor("inner").await.unwrap();
        assert_eq!(found.id(), new);
        let child = found.which_child("a").await;
        let process = child.map(|child| child.process);
        assert_eq!(process, Ok(last_start(&bench, bench.mark(), "a")));
        let gone = old.which_child("a").await;
        assert_eq!(gone, Err(SupervisorCallError::Gone.into()));
        old = found;
    }
}

async fn task_supervisor_handle_follows_restarts(bench: Bench) {
    let options = TaskSupervisorOptions::default();
    let (child, tasks) = TaskSupervisor::child_spec("tasks", options);
    let top = bench.supervise(lenient().child(child)).await;
    for _ in 0..10 {
        let mark = bench.mark();
        let old = tasks.id().unwrap();
        bench.node().kill(old);
        let new = restart_of(&bench, mark, "tasks").await;
        assert_eq!(tasks.id(), Some(new));
        let result = top.which_child("tasks").await;
        assert_eq!(result.map(|child| child.process), Ok(Some(new)));
    }
}

async fn child_in_backoff_is_inactive_and_cannot_be_started_again(bench: Bench) {
    let spec = one_for_one().backoff(LONG_BACKOFF).child(bench.worker("a"));
    let top = bench.supervise(spec.child(bench.worker("b"))).await;
    let mark = bench.assert_crash(&top, "a", &[]).await;
    let info = top.which_child("a").await.unwrap();
    assert_eq!((info.status, info.process), (ChildStatus::Restarting, None));
    let count = top.count_children().await.unwrap();
    assert_eq!((count.specs, count.active), (2, 1));
    assert_eq!((count.workers, count.supervisors), (2, 0));
    assert_restarting(&bench, &top).await;
    // None of these calls affected it.
    bench.sleep(LONG).await;
    let expected = ["exit a: panic: boom", "start a"];
    bench.assert_log(top.id(), mark, &expected).await;
    let count = top.count_children().await.unwrap();
    assert_eq!((count.specs, count.active), (2, 2));
}

async fn child_in_a_failing_restart_loop_cannot_be_started_again(bench: Bench) {
    /// More failures than can occur before the child is terminated.
    const FAILURES: u32 = 2000;
    let spec = one_for_one()
        .intensity(FAILURES, LONG)
        .child(bench.worker("a"));
    let top = bench.supervise(spec).await;
    let fails = (0..FAILURES).map(|_| OnStart::Fail("no"));
    bench.script_starts("a", fails);
    bench.crash("a");
    let failures = |entries: &[JournalEntry]| {
        let events = entries.iter().filter_map(JournalEntry::supervision);
        events
            .filter(|event| matches!(event, SupervisionEvent::ChildStartFailed { .. }))
            .count()
    };
    let looping = |entries: &[JournalEntry]| (failures(entries) >= 3).then_some(());
    bench.until("the loop", looping).await;
    assert_restarting(&bench, &top).await;
    top.start_child(bench.worker("b")).await.unwrap();
    assert_eq!(top.terminate_child("a").await, Ok(()));
    let failed = bench.since(Mark::default(), failures);
    assert!(failed < FAILURES as usize, "the loop was over");
    let result = top.which_child("a").await;
    let status = result.map(|child| child.status);
    assert_eq!(status, Ok(ChildStatus::Stopped));
    bench.settle().await;
    assert_eq!(bench.since(Mark::default(), failures), failed);
}

/// Asserts that every call that would start `a` fails while it is restarting.
async fn assert_restarting(bench: &Bench, top: &SupervisorRef) {
    let error = top.start_child(bench.worker("a")).await.unwrap_err();
    assert_eq!(error, StartChildError::AlreadyPresent);
    let error = top.restart_child("a").await.unwrap_err();
    assert_eq!(error, RestartChildError::Restarting);
}
