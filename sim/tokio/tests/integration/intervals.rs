//! Interval ticks and missed-tick behaviour.

use tokio::time::{Instant, MissedTickBehavior, interval, interval_at, sleep};

use crate::time::{millis, steps};

crate::behaviours! {
    Paused:
    first_tick_is_immediate
    ticks_do_not_drift
    interval_at_starts_at_its_instant
    missed_ticks_come_in_a_burst
    missed_ticks_delay_the_others
    missed_ticks_are_skipped
    cancelled_tick_is_not_lost
    interval_can_be_reset
}

async fn first_tick_is_immediate() -> u128 {
    let start = Instant::now();
    interval(millis(500)).tick().await;
    steps(start.elapsed())
}

async fn ticks_do_not_drift() -> Vec<u128> {
    let start = Instant::now();
    let mut ticks = interval(millis(20));
    let mut seen = Vec::new();
    for _ in 0..5 {
        seen.push(steps(ticks.tick().await - start));
        // Less than a period: no tick is late.
        sleep(millis(7)).await;
    }
    seen
}

async fn interval_at_starts_at_its_instant() -> (u128, u128) {
    let start = Instant::now();
    let mut ticks = interval_at(start + millis(50), millis(20));
    ticks.tick().await;
    let first = start.elapsed();
    ticks.tick().await;
    (steps(first), steps(start.elapsed()))
}

/// Returns the tick times after more than two ticks were missed.
async fn after_a_break(behavior: MissedTickBehavior) -> Vec<u128> {
    let start = Instant::now();
    let mut ticks = interval(millis(100));
    ticks.set_missed_tick_behavior(behavior);
    ticks.tick().await;
    sleep(millis(350)).await;
    let mut seen = Vec::new();
    for _ in 0..6 {
        ticks.tick().await;
        seen.push(steps(start.elapsed()));
    }
    seen
}

async fn missed_ticks_come_in_a_burst() -> Vec<u128> {
    after_a_break(MissedTickBehavior::Burst).await
}

async fn missed_ticks_delay_the_others() -> Vec<u128> {
    after_a_break(MissedTickBehavior::Delay).await
}

async fn missed_ticks_are_skipped() -> Vec<u128> {
    after_a_break(MissedTickBehavior::Skip).await
}

async fn cancelled_tick_is_not_lost() -> Vec<u128> {
    let start = Instant::now();
    let mut ticks = interval(millis(50));
    ticks.tick().await;
    let mut seen = Vec::new();
    while seen.len() < 3 {
        tokio::select! {
            _ = ticks.tick() => seen.push(steps(start.elapsed())),
            () = sleep(millis(20)) => {}
        }
    }
    seen
}

async fn interval_can_be_reset() -> Vec<u128> {
    let start = Instant::now();
    let mut ticks = interval(millis(100));
    ticks.tick().await;
    sleep(millis(50)).await;
    let mut seen = Vec::new();
    ticks.reset();
    ticks.tick().await;
    seen.push(steps(start.elapsed()));
    ticks.reset_immediately();
    ticks.tick().await;
    seen.push(steps(start.elapsed()));
    ticks.reset_after(millis(30));
    ticks.tick().await;
    seen.push(steps(start.elapsed()));
    ticks.tick().await;
    seen.push(steps(start.elapsed()));
    seen
}
