//! Sleeps and timeouts.

use std::future::{pending, ready};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, advance, sleep, sleep_until, timeout, timeout_at};

crate::behaviours! {
    Paused:
    advance_is_not_rounded_to_milliseconds
    a_sleep_lasts_its_time
    a_sleep_is_never_too_short
    a_sleep_of_nothing_ends
    a_deadline_in_the_past_has_passed
    sleeps_end_in_the_order_of_their_deadlines
    a_sleep_can_be_moved
    a_moved_sleep_wakes_who_waits
    a_sleep_knows_its_deadline
    a_limit_lets_an_answer_pass
    a_limit_ends_what_takes_too_long
    a_limit_drops_what_it_ends
    a_limit_in_the_past_still_asks_once
    a_limit_ends_a_future_that_is_always_busy
    the_longest_time_is_no_error
    a_limit_is_an_error_of_io
    readings_of_the_clock_can_be_compared
}

/// In steps of ten milliseconds: timers may be one millisecond late.
pub(crate) fn steps(duration: Duration) -> u128 {
    (duration.as_millis() + 2) / 10
}

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

async fn advance_is_not_rounded_to_milliseconds() -> u128 {
    let start = Instant::now();
    advance(Duration::from_micros(1_500)).await;
    start.elapsed().as_micros()
}

async fn a_sleep_lasts_its_time() -> u128 {
    let start = Instant::now();
    sleep(millis(70)).await;
    steps(start.elapsed())
}

async fn a_sleep_is_never_too_short() -> bool {
    let mut enough = true;
    for micros in [1, 999, 1_000, 1_001, 2_500] {
        let wait = Duration::from_micros(micros);
        let start = Instant::now();
        sleep(wait).await;
        enough &= start.elapsed() >= wait;
    }
    enough
}

async fn a_sleep_of_nothing_ends() -> u128 {
    let start = Instant::now();
    for _ in 0..3 {
        sleep(Duration::ZERO).await;
    }
    steps(start.elapsed())
}

async fn a_deadline_in_the_past_has_passed() -> u128 {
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

async fn a_sleep_can_be_moved() -> (u128, u128) {
    let start = Instant::now();
    let mut waiting = Box::pin(sleep(millis(20)));
    waiting.as_mut().reset(start + millis(60));
    waiting.as_mut().await;
    let later = start.elapsed();
    waiting.as_mut().reset(Instant::now() + millis(30));
    waiting.await;
    (steps(later), steps(start.elapsed()))
}

async fn a_moved_sleep_wakes_who_waits() -> u128 {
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

async fn a_sleep_knows_its_deadline() -> (bool, bool, bool) {
    let deadline = Instant::now() + millis(20);
    let mut waiting = Box::pin(sleep_until(deadline));
    let before = waiting.is_elapsed();
    waiting.as_mut().await;
    (waiting.deadline() == deadline, before, waiting.is_elapsed())
}

async fn a_limit_lets_an_answer_pass() -> Option<u32> {
    let answer = async {
        sleep(millis(10)).await;
        2
    };
    timeout(millis(50), answer).await.ok()
}

async fn a_limit_ends_what_takes_too_long() -> (String, u128) {
    let start = Instant::now();
    let error = timeout(millis(50), pending::<()>()).await.unwrap_err();
    (error.to_string(), steps(start.elapsed()))
}

async fn a_limit_drops_what_it_ends() -> usize {
    let held = Arc::new(());
    let inner = held.clone();
    let work = async move {
        pending::<()>().await;
        drop(inner);
    };
    timeout(millis(10), work).await.unwrap_err();
    Arc::strong_count(&held)
}

async fn a_limit_in_the_past_still_asks_once() -> (bool, bool) {
    let past = Instant::now();
    sleep(millis(10)).await;
    (
        timeout_at(past, ready(())).await.is_ok(),
        timeout_at(past, pending::<()>()).await.is_ok(),
    )
}

async fn a_limit_ends_a_future_that_is_always_busy() -> bool {
    let turns = Arc::new(AtomicU64::new(0));
    let count = turns.clone();
    let busy = async move {
        loop {
            count.fetch_add(1, Relaxed);
            tokio::task::consume_budget().await;
            // Without this sleep, tokio's paused clock would never advance.
            if count.load(Relaxed).is_multiple_of(1_000) {
                sleep(millis(1)).await;
            }
        }
    };
    let limited: Result<(), _> = timeout(millis(20), busy).await;
    limited.is_err() && turns.load(Relaxed) > 1_000
}

async fn the_longest_time_is_no_error() -> (bool, bool) {
    let long = timeout(Duration::MAX, sleep(millis(10))).await;
    let short = timeout(millis(10), sleep(Duration::MAX)).await;
    (long.is_ok(), short.is_ok())
}

async fn a_limit_is_an_error_of_io() -> Option<io::ErrorKind> {
    async fn limited() -> io::Result<()> {
        timeout(millis(10), pending::<()>()).await?;
        Ok(())
    }
    limited().await.err().map(|error| error.kind())
}

async fn readings_of_the_clock_can_be_compared() -> (bool, Duration, Option<Duration>, u128) {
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
