//! Interval ticks and missed-tick behaviour.

use tokio::time::{Instant, Interval, MissedTickBehavior, interval, interval_at, sleep};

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

/// Waits for a tick, and returns the steps since `start`.
async fn next_tick(ticks: &mut Interval, start: Instant) -> u128 {
    ticks.tick().await;
    steps(start.elapsed())
}

async fn first_tick_is_immediate() -> u128 {
    let start = Instant::now();
    next_tick(&mut interval(millis(500)), start).await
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
    let first = next_tick(&mut ticks, start).await;
    (first, next_tick(&mut ticks, start).await)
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
        seen.push(next_tick(&mut ticks, start).await);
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
    seen.push(next_tick(&mut ticks, start).await);
    ticks.reset_immediately();
    seen.push(next_tick(&mut ticks, start).await);
    ticks.reset_after(millis(30));
    seen.push(next_tick(&mut ticks, start).await);
    seen.push(next_tick(&mut ticks, start).await);
    seen
}
