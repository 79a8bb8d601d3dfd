//! Manual clock control for tests. On a simulated node, time is always virtual.

#![cfg(feature = "test-util")]

use std::time::Duration;

use steadfast_base::runtime::Clock as _;
use steadfast_sim::__private::isolation::leave_simulation;
use steadfast_sim::SimRuntime;

use super::paused;
use crate::existing::is_current_thread;

/// Pauses the clock, so that it advances only when the runtime is idle. Has no effect on a
/// simulated host, whose clock always behaves this way.
#[track_caller]
pub fn pause() {
    if SimRuntime::current().is_none() {
        tokio::time::pause();
    } else if is_current_thread() {
        paused::pause();
    } else {
        leave_simulation(|| "it pauses the clock of a runtime with several threads".to_owned());
    }
}

/// Resumes the clock. Has no effect on a simulated node.
#[track_caller]
pub fn resume() {
    leave_simulation(|| "it resumes a paused clock".to_owned());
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
    if paused::now().is_some() {
        return paused::advance(duration).await;
    }
    leave_simulation(|| "it advances a clock that is not paused".to_owned());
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
