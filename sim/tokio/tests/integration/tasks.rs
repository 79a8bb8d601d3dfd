//! Spawning, completing and aborting tasks.

use std::cell::Cell;
use std::future::pending;
use std::panic::panic_any;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::task::{self, JoinError, JoinHandle, LocalSet, spawn_local, yield_now};

crate::behaviours! {
    Paused:
    dropping_a_handle_detaches_the_task
    aborted_task_is_cancelled_and_dropped
    abort_before_first_poll_runs_nothing
    abort_after_completion_has_no_effect
    abort_handle_outlives_the_join_handle
    join_error_carries_the_panic_payload
    destructor_panic_is_reported_after_abort
    is_finished_reflects_completion
    exhausted_budget_yields
    blocking_task_returns_its_value
    blocking_task_can_spawn
    task_locals_are_not_inherited
    join_error_has_the_task_id
    local_set_runs_non_send_tasks
    local_set_completes_with_its_tasks
    runtime_handle_spawns_tasks
    task_can_await_many_others
}

mod real_clock {
    use super::blocking_task_sees_elapsed_time;

    crate::behaviours! { Real: blocking_task_sees_elapsed_time }
}

/// Spawns a task that never completes. It holds the only strong reference to the returned value.
fn spawn_pending() -> (JoinHandle<()>, Weak<()>) {
    let held = Arc::new(());
    let weak = Arc::downgrade(&held);
    let task = tokio::spawn(async move {
        let _held = held;
        pending::<()>().await;
    });
    (task, weak)
}

fn kind(end: Result<(), JoinError>) -> &'static str {
    match end {
        Ok(()) => "returned",
        Err(error) if error.is_cancelled() => "cancelled",
        Err(error) if error.is_panic() => "panicked",
        Err(_) => "neither",
    }
}

async fn dropping_a_handle_detaches_the_task() -> bool {
    let ran = Arc::new(AtomicBool::new(false));
    let shared = ran.clone();
    drop(tokio::spawn(async move {
        tokio::time::sleep(Duration::from_millis(10)).await;
        shared.store(true, Relaxed);
    }));
    tokio::time::sleep(Duration::from_millis(50)).await;
    ran.load(Relaxed)
}

async fn aborted_task_is_cancelled_and_dropped() -> (&'static str, bool) {
    let (task, held) = spawn_pending();
    tokio::time::sleep(Duration::from_millis(10)).await;
    task.abort();
    (kind(task.await), held.upgrade().is_none())
}

async fn abort_before_first_poll_runs_nothing() -> (&'static str, bool) {
    let ran = Arc::new(AtomicBool::new(false));
    let shared = ran.clone();
    let task = tokio::spawn(async move { shared.store(true, Relaxed) });
    task.abort();
    (kind(task.await), ran.load(Relaxed))
}

async fn abort_after_completion_has_no_effect() -> Option<u32> {
    let task = tokio::spawn(async { 3 });
    while !task.is_finished() {
        yield_now().await;
    }
    task.abort();
    task.await.ok()
}

async fn abort_handle_outlives_the_join_handle() -> (bool, bool) {
    let (task, held) = spawn_pending();
    let abort = task.abort_handle();
    drop(task);
    tokio::time::sleep(Duration::from_millis(10)).await;
    abort.abort();
    tokio::time::sleep(Duration::from_millis(10)).await;
    (abort.is_finished(), held.upgrade().is_none())
}

async fn join_error_carries_the_panic_payload() -> (Option<&'static str>, Option<String>, Option<u8>)
{
    let text = tokio::spawn(async { panic!("a text") }).await;
    let value = 5;
    let formatted = tokio::spawn(async move { panic!("formatted {value}") }).await;
    let other = tokio::spawn(async { panic_any(9_u8) }).await;
    let payload = |end: Result<(), JoinError>| end.unwrap_err().into_panic();
    (
        payload(text).downcast_ref::<&str>().copied(),
        payload(formatted).downcast_ref::<String>().cloned(),
        payload(other).downcast_ref::<u8>().copied(),
    )
}

async fn destructor_panic_is_reported_after_abort() -> &'static str {
    struct Panics;

    impl Drop for Panics {
        fn drop(&mut self) {
            panic!("in a destructor");
        }
    }

    let task = tokio::spawn(async {
        let _panics = Panics;
        pending::<()>().await;
    });
    tokio::time::sleep(Duration::from_millis(10)).await;
    task.abort();
    kind(task.await)
}

async fn is_finished_reflects_completion() -> (bool, bool) {
    let task = tokio::spawn(tokio::time::sleep(Duration::from_millis(20)));
    let before = task.is_finished();
    tokio::time::sleep(Duration::from_millis(50)).await;
    (before, task.is_finished())
}

async fn exhausted_budget_yields() -> bool {
    let stop = Arc::new(AtomicBool::new(false));
    let shared = stop.clone();
    // The task never blocks: it yields only when its budget is exhausted.
    let busy = tokio::spawn(async move {
        while !shared.load(Relaxed) {
            task::consume_budget().await;
        }
    });
    drop(tokio::spawn(async move { stop.store(true, Relaxed) }));
    busy.await.is_ok()
}

async fn blocking_task_returns_its_value() -> (Option<u32>, &'static str) {
    let value = task::spawn_blocking(|| 11).await.ok();
    let panicked = task::spawn_blocking(|| panic!("in blocking work")).await;
    (value, kind(panicked))
}

async fn blocking_task_can_spawn() -> Option<u32> {
    let inner = task::spawn_blocking(|| Handle::current().spawn(async { 4 })).await;
    inner.ok()?.await.ok()
}

async fn blocking_task_sees_elapsed_time() -> bool {
    let start = tokio::time::Instant::now();
    tokio::time::sleep(Duration::from_millis(5)).await;
    let elapsed = task::spawn_blocking(move || start.elapsed()).await.unwrap();
    elapsed >= Duration::from_millis(5)
}

async fn task_locals_are_not_inherited() -> (u32, u32, bool) {
    tokio::task_local! {
        static NUMBER: u32;
    }
    let inner = NUMBER.scope(1, async {
        let nested = NUMBER.scope(2, async { NUMBER.get() }).await;
        (NUMBER.get(), nested)
    });
    let (outer, nested) = inner.await;
    let elsewhere = NUMBER.scope(3, async {
        tokio::spawn(async { NUMBER.try_with(|_| ()).is_err() }).await
    });
    (outer, nested, elsewhere.await.unwrap())
}

async fn join_error_has_the_task_id() -> (bool, bool) {
    let one = tokio::spawn(pending::<()>());
    let other = tokio::spawn(pending::<()>());
    let id = one.id();
    let other_id = other.id();
    one.abort();
    other.abort();
    let inside = tokio::spawn(async { task::id() });
    let known = inside.id() == inside.await.unwrap();
    (one.await.unwrap_err().id() == id && known, id != other_id)
}

async fn local_set_runs_non_send_tasks() -> u32 {
    let count = Rc::new(Cell::new(0));
    let set = LocalSet::new();
    let shared = count.clone();
    set.run_until(async move {
        let tasks = (0..3).map(|_| {
            let count = shared.clone();
            spawn_local(async move {
                tokio::time::sleep(Duration::from_millis(10)).await;
                count.set(count.get() + 1);
            })
        });
        for task in tasks.collect::<Vec<_>>() {
            task.await.unwrap();
        }
    })
    .await;
    count.get()
}

async fn local_set_completes_with_its_tasks() -> u32 {
    let count = Rc::new(Cell::new(0));
    let set = LocalSet::new();
    for wait in [30, 10, 20] {
        let count = count.clone();
        drop(set.spawn_local(async move {
            tokio::time::sleep(Duration::from_millis(wait)).await;
            count.set(count.get() + 1);
        }));
    }
    set.await;
    count.get()
}

async fn runtime_handle_spawns_tasks() -> (Option<u32>, bool) {
    let handle = Handle::current();
    let value = handle.spawn(async { 5 }).await.ok();
    (value, Handle::try_current().is_ok())
}

async fn task_can_await_many_others() -> u32 {
    let spawn = |number| {
        tokio::spawn(async move {
            yield_now().await;
            number
        })
    };
    let mut sum = 0;
    for task in Vec::from_iter((1..=100).map(spawn)) {
        sum += task.await.unwrap();
    }
    sum
}
