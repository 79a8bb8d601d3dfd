//! Manual clock control for tests. On a simulated node, time is always virtual.

#![cfg(feature = "test-util")]

use std::time::Duration;

use steadfast_base::runtime::Clock as _;
use steadfast_sim::SimRuntime;

/// Pauses the clock, so that it advances only when the runtime is idle. Has no effect on a
/// simulated node, whose clock always behaves this way.
#[track_caller]
pub fn pause() {
    if SimRuntime::current().is_none() {
        tokio::time::pause();
    }
}

/// Resumes the clock. Has no effect on a simulated node.
#[track_caller]
pub fn resume() {
    if SimRuntime::current().is_none() {
        tokio::time::resume();
    }
}

/// Advances the clock by `duration`. On a simulated node, waits for `duration` without
/// rounding to milliseconds. Each task that runs at the deadline adds up to 100 nanoseconds.
pub async fn advance(duration: Duration) {
    /// The resolution of the simulator's timers.
    const TICK: Duration = Duration::from_micros(1);
    let Some(node) = SimRuntime::current() else {
        return tokio::time::advance(duration).await;
    };
    let start = node.now();
    node.sleep(duration.saturating_sub(TICK)).await;
    // Simulated time advances with each poll, so a few yields cover the last tick.
    loop {
        tokio::task::yield_now().await;
        if node.now().since(start) >= duration {
            return;
        }
    }
}
