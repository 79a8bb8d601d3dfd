//! Sleeps and timeouts.

use std::future::{pending, ready};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, advance, sleep, sleep_until, timeout, timeout_at};

crate::behaviours! {
    Paused:
    advance_is_not_rounded_to_milliseconds
    sleep_never_wakes_early
    zero_sleep_completes
    past_deadline_elapses_immediately
    sleeps_end_in_the_order_of_their_deadlines
    sleep_can_be_reset
    reset_sleep_wakes_its_task
    sleep_reports_its_deadline
    sleep_is_elapsed_before_it_is_polled_again
    timeout_returns_a_timely_result
    timeout_fires_on_a_pending_future
    timeout_drops_its_future
    expired_timeout_still_polls_once
    timeout_fires_on_a_busy_future
    maximum_duration_does_not_overflow
    elapsed_converts_to_an_io_error
    instants_compare_and_saturate
}

/// In steps of ten milliseconds: timers may be one millisecond late.
pub(crate) fn steps(duration: Duration) -> u128 {
    (duration.as_millis() + 2) / 10
}

pub(crate) fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

async fn advance_is_not_rounded_to_milliseconds() -> u128 {
    let start = Instant::now();
    advance(Duration::from_micros(1_500)).await;
    start.elapsed().as_micros()
}

async fn sleep_never_wakes_early() -> bool {
    let mut enough = true;
    for micros in [1, 999, 1_000, 1_001, 2_500] {
        let wait = Duration::from_micros(micros);
        let start = Instant::now();
        sleep(wait).await;
        enough &= start.elapsed() >= wait;
    }
    enough
}

async fn zero_sleep_completes() -> u128 {
    let start = Instant::now();
    for _ in 0..3 {
        sleep(Duration::ZERO).await;
    }
    steps(start.elapsed())
}

async fn past_deadline_elapses_immediately() -> u128 {
    let past = Instant::now();
    sleep(millis(50)).await;
    let start = Instant::now();
    sleep_until(past).await;
    steps(start.elapsed())
}

async fn sleeps_end_in_the_order_of_their_deadlines() -> Vec<u64> {
    let (sender, mut receiver) = mpsc::channel(8);
    for wait in [40, 10, 30, 20] {
        let sender = sender.clone();
        drop(tokio::spawn(async move {
            sleep(millis(wait)).await;
            sender.send(wait).await.unwrap();
        }));
    }
    drop(sender);
    let mut order = Vec::new();
    while let Some(wait) = receiver.recv().await {
        order.push(wait);
    }
    order
}

async fn sleep_can_be_reset() -> (u128, u128) {
    let start = Instant::now();
    let mut waiting = Box::pin(sleep(millis(20)));
    waiting.as_mut().reset(start + millis(60));
    waiting.as_mut().await;
    let later = start.elapsed();
    waiting.as_mut().reset(Instant::now() + millis(30));
    waiting.await;
    (steps(later), steps(start.elapsed()))
}

async fn reset_sleep_wakes_its_task() -> u128 {
    let start = Instant::now();
    let mut waiting = Box::pin(sleep(Duration::from_secs(60)));
    let mut moved = false;
    // It is polled once before it is moved, and never again by itself.
    std::future::poll_fn(|context| {
        if moved {
            return waiting.as_mut().poll(context);
        }
        moved = true;
        assert!(waiting.as_mut().poll(context).is_pending());
        waiting.as_mut().reset(start + millis(40));
        std::task::Poll::Pending
    })
    .await;
    steps(start.elapsed())
}

async fn sleep_reports_its_deadline() -> (bool, bool, bool) {
    let deadline = Instant::now() + millis(20);
    let mut waiting = Box::pin(sleep_until(deadline));
    let before = waiting.is_elapsed();
    waiting.as_mut().await;
    (waiting.deadline() == deadline, before, waiting.is_elapsed())
}

async fn sleep_is_elapsed_before_it_is_polled_again() -> (bool, bool) {
    let mut waiting = Box::pin(sleep(millis(20)));
    let polled = timeout(millis(10), waiting.as_mut()).await;
    let before = polled.is_ok() || waiting.is_elapsed();
    sleep(millis(20)).await;
    (before, waiting.is_elapsed())
}

async fn timeout_returns_a_timely_result() -> Option<u32> {
    let work = async {
        sleep(millis(10)).await;
        2
    };
    timeout(millis(50), work).await.ok()
}

async fn timeout_fires_on_a_pending_future() -> (String, u128) {
    let start = Instant::now();
    let error = timeout(millis(50), pending::<()>()).await.unwrap_err();
    (error.to_string(), steps(start.elapsed()))
}

async fn timeout_drops_its_future() -> usize {
    let held = Arc::new(());
    let inner = held.clone();
    let work = async move {
        pending::<()>().await;
        drop(inner);
    };
    timeout(millis(10), work).await.unwrap_err();
    Arc::strong_count(&held)
}

async fn expired_timeout_still_polls_once() -> (bool, bool) {
    let past = Instant::now();
    sleep(millis(10)).await;
    let is_polled = timeout_at(past, ready(())).await.is_ok();
    (is_polled, timeout_at(past, pending::<()>()).await.is_ok())
}

async fn timeout_fires_on_a_busy_future() -> bool {
    let mut turns = 0_u64;
    let busy = async {
        loop {
            turns += 1;
            tokio::task::consume_budget().await;
            // Without this sleep, tokio's paused clock would never advance.
            if turns.is_multiple_of(1_000) {
                sleep(millis(1)).await;
            }
        }
    };
    let limited: Result<(), _> = timeout(millis(20), busy).await;
    limited.is_err() && turns > 1_000
}

async fn maximum_duration_does_not_overflow() -> (bool, bool) {
    let long = timeout(Duration::MAX, sleep(millis(10))).await;
    let short = timeout(millis(10), sleep(Duration::MAX)).await;
    (long.is_ok(), short.is_ok())
}

async fn elapsed_converts_to_an_io_error() -> Option<io::ErrorKind> {
    async fn limited() -> io::Result<()> {
        timeout(millis(10), pending::<()>()).await?;
        Ok(())
    }
    limited().await.err().map(|error| error.kind())
}

async fn instants_compare_and_saturate() -> (bool, Duration, Option<Duration>, u128) {
    let early = Instant::now();
    sleep(millis(30)).await;
    let late = Instant::now();
    let standard: std::time::Instant = late.into();
    (
        early < late && Instant::from(standard) == late,
        early - late,
        early.checked_duration_since(late),
        steps(late - early),
    )
}
