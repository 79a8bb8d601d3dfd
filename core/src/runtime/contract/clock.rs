//! Guarantees of [`Clock`].

use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use super::case::contract_cases;
use super::harness::{Harness, NODES, TIMEOUT, WINDOW, eventually, poll_once, race};
use super::verdict::{Verdict, ensure, ensure_eq};
use crate::label::Label;
use crate::runtime::{Clock, Elapsed, Spawner, TaskEnd, Timestamp, timeout};

contract_cases! {
    "clock.monotonic" "The clock never goes back." monotonic;
    "clock.advances" "The clock advances as time passes." advances;
    "clock.shared" "All clones of a value read the same clock." shared;
    "clock.never_early" "A sleep never ends before its deadline." never_early;
    "clock.ends" "A sleep ends once its deadline has passed." ends;
    "clock.past" "A sleep whose deadline has passed ends at once." past;
    "clock.many" "Many sleeps at the same time all end, none of them early." many;
    "clock.far" "A sleep until the maximum timestamp never completes and does not affect other \
        sleeps." far;
    "clock.withdrawn" "A dropped sleep wakes no task and does not affect other sleeps." dropped_sleep;
    "clock.in_tasks" "Sleeps work inside spawned tasks." in_tasks;
    "clock.timeout" "A timeout cancels slower work, and never fires early." timeout_elapses;
    "clock.timeout_prefers_work" "Ready work takes precedence over its timeout, even a timeout \
        of zero." prefers_work;
}

async fn monotonic<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    let mut last = runtime.now();
    for round in 0..2_000_u32 {
        if round % 500 == 0 {
            harness.pass(Duration::from_millis(1)).await;
        }
        let now = runtime.now();
        ensure!(now >= last, "{now} was read after {last}");
        last = now;
    }
    Ok(())
}

async fn advances<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    let before = runtime.now();
    harness.pass(WINDOW).await;
    let passed = runtime.now().since(before);
    // Clocks can run at different rates, but must not stop.
    ensure!(passed >= WINDOW / 2, "{passed:?} went by in {WINDOW:?}");
    Ok(())
}

async fn shared<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    harness.pass(WINDOW / 10).await;
    let clone = runtime.clone();
    let first = runtime.now();
    let second = clone.now();
    let third = runtime.now();
    let ordered = first <= second && second <= third;
    ensure!(ordered, "{first}, on a clone {second}, then {third}");
    Ok(())
}

async fn never_early<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    for microseconds in [0, 1, 10, 300, 999, 1_000, 1_001, 2_500, 7_300, 15_000] {
        let deadline = runtime.now() + Duration::from_micros(microseconds);
        eventually(
            &*harness,
            "the end of a sleep",
            runtime.sleep_until(deadline),
        )
        .await?;
        let now = runtime.now();
        ensure!(now >= deadline, "a sleep until {deadline} ended at {now}");
    }
    Ok(())
}

async fn ends<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    eventually(&*harness, "the end of a sleep", runtime.sleep(WINDOW)).await?;
    // The future is `'static`, so it can outlive the runtime handle that created it.
    let sleep = {
        let clone = runtime.clone();
        clone.sleep(WINDOW / 10)
    };
    eventually(&*harness, "the end of a sleep", sleep).await
}

async fn past<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    harness.pass(WINDOW / 10).await;
    let now = runtime.now();
    for deadline in [Timestamp::ZERO, now - Duration::from_nanos(1), now] {
        let polled = poll_once(runtime.sleep_until(deadline));
        ensure_eq!(polled, Poll::Ready(()), "at {now} a sleep until {deadline}");
    }
    Ok(())
}

async fn many<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    let start = runtime.now();
    let tasks: Vec<_> = (0..200)
        .map(|number: u64| {
            // The deadlines are unordered, and some are equal.
            let deadline = start + WINDOW * ((number * 37 % 100) as u32) / 100;
            let clock = runtime.clone();
            let sleep = runtime.sleep_until(deadline);
            runtime.spawn(Label::from("sleeper"), async move {
                sleep.await;
                assert!(clock.now() >= deadline, "a sleep ended early");
            })
        })
        .collect();
    for task in &tasks {
        let end = eventually(&*harness, "the end of a sleep", task.ended()).await?;
        ensure_eq!(end, TaskEnd::Returned, "a sleeper");
    }
    Ok(())
}

async fn far<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    let ended = race(&*harness, WINDOW, runtime.sleep_until(Timestamp::MAX)).await;
    ensure_eq!(ended, None, "a sleep until the end of time");
    let ended = race(&*harness, WINDOW, runtime.sleep(Duration::MAX)).await;
    ensure_eq!(ended, None, "a sleep of the longest duration");
    eventually(&*harness, "the end of a sleep", runtime.sleep(WINDOW / 10)).await
}

async fn dropped_sleep<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    for _ in 0..100 {
        let sleep = runtime.sleep(TIMEOUT);
        ensure!(poll_once(sleep).is_pending(), "it ended at once");
    }
    let deadline = runtime.now() + WINDOW / 10;
    eventually(
        &*harness,
        "the end of a sleep",
        runtime.sleep_until(deadline),
    )
    .await?;
    let now = runtime.now();
    ensure!(now >= deadline, "a sleep until {deadline} ended at {now}");
    Ok(())
}

async fn in_tasks<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    let clock = runtime.clone();
    let task = runtime.spawn(Label::from("sleeper"), async move {
        for _ in 0..5 {
            let deadline = clock.now() + Duration::from_micros(700);
            clock.sleep_until(deadline).await;
            assert!(clock.now() >= deadline, "a sleep ended early");
        }
    });
    let end = eventually(&*harness, "the end of a task", task.ended()).await?;
    ensure_eq!(end, TaskEnd::Returned, "the task");
    Ok(())
}

async fn timeout_elapses<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    let limit = WINDOW / 3;
    let deadline = runtime.now() + limit;
    let limited = timeout(&runtime, limit, std::future::pending::<()>());
    let ended = eventually(&*harness, "the limit", limited).await?;
    ensure_eq!(ended, Err(Elapsed { limit }), "work without an end");
    let now = runtime.now();
    ensure!(now >= deadline, "a limit until {deadline} was met at {now}");
    Ok(())
}

async fn prefers_work<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    for limit in [Duration::ZERO, WINDOW] {
        let ended = timeout(&runtime, limit, std::future::ready(7)).await;
        ensure_eq!(ended, Ok(7), "ready work under a limit of {limit:?}");
    }
    Ok(())
}
