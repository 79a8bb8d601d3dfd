//! Sets of tasks.

use std::future::pending;
use std::sync::Arc;

use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::time::millis;

crate::behaviours! {
    Paused:
    tasks_are_joined_in_completion_order
    empty_set_has_nothing_to_join
    dropping_a_set_aborts_its_tasks
    aborted_tasks_are_still_joined
    shutdown_empties_the_set
    detached_tasks_keep_running
    panic_is_joined_and_other_tasks_continue
    join_all_returns_all_values
    try_join_next_does_not_block
}

/// Spawns tasks that sleep for these numbers of milliseconds, and return them.
fn sleepers(waits: [u64; 3]) -> JoinSet<u64> {
    let mut set = JoinSet::new();
    for wait in waits {
        set.spawn(async move {
            sleep(millis(wait)).await;
            wait
        });
    }
    set
}

async fn tasks_are_joined_in_completion_order() -> Vec<u64> {
    let mut set = sleepers([50, 10, 30]);
    let mut ends = Vec::new();
    while let Some(end) = set.join_next().await {
        ends.push(end.unwrap());
    }
    ends
}

async fn empty_set_has_nothing_to_join() -> (bool, bool, usize) {
    let mut set = JoinSet::<()>::new();
    (set.join_next().await.is_none(), set.is_empty(), set.len())
}

async fn dropping_a_set_aborts_its_tasks() -> usize {
    let held = Arc::new(());
    let mut set = JoinSet::new();
    for _ in 0..3 {
        let held = held.clone();
        set.spawn(async move {
            pending::<()>().await;
            drop(held);
        });
    }
    sleep(millis(10)).await;
    drop(set);
    sleep(millis(10)).await;
    Arc::strong_count(&held)
}

async fn aborted_tasks_are_still_joined() -> (usize, usize) {
    let mut set = JoinSet::new();
    set.spawn(async {});
    sleep(millis(10)).await;
    set.spawn(pending());
    set.spawn(pending());
    set.abort_all();
    let mut returned = 0;
    let mut cancelled = 0;
    while let Some(end) = set.join_next().await {
        match end {
            Ok(()) => returned += 1,
            Err(error) => cancelled += usize::from(error.is_cancelled()),
        }
    }
    (returned, cancelled)
}

async fn shutdown_empties_the_set() -> usize {
    let mut set = JoinSet::new();
    set.spawn(pending::<()>());
    set.spawn(pending::<()>());
    set.shutdown().await;
    set.len()
}

async fn detached_tasks_keep_running() -> (usize, usize) {
    let held = Arc::new(());
    let mut set = JoinSet::new();
    let inner = held.clone();
    set.spawn(async move {
        sleep(millis(30)).await;
        drop(inner);
    });
    set.detach_all();
    drop(set);
    sleep(millis(10)).await;
    let during = Arc::strong_count(&held);
    sleep(millis(50)).await;
    (during, Arc::strong_count(&held))
}

async fn panic_is_joined_and_other_tasks_continue() -> (usize, u32) {
    let mut set = JoinSet::new();
    set.spawn(async { panic!("one of them") });
    set.spawn(async {
        sleep(millis(10)).await;
        6
    });
    let mut panics = 0;
    let mut sum = 0;
    while let Some(end) = set.join_next().await {
        match end {
            Ok(value) => sum += value,
            Err(error) => panics += usize::from(error.is_panic()),
        }
    }
    (panics, sum)
}

async fn join_all_returns_all_values() -> Vec<u64> {
    sleepers([30, 20, 10]).join_all().await
}

async fn try_join_next_does_not_block() -> (bool, Option<u32>) {
    let mut set = JoinSet::new();
    set.spawn(async {
        sleep(millis(20)).await;
        8
    });
    let early = set.try_join_next().is_none();
    sleep(millis(50)).await;
    (early, set.try_join_next().and_then(Result::ok))
}
