//! Manual clock control for tests. On a simulated node, time is always virtual.

#![cfg(feature = "test-util")]

use std::time::Duration;

use steadfast_sim::SimRuntime;

use super::sleep;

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

/// Advances the clock by `duration`. On a simulated node, sleeps for `duration`.
pub async fn advance(duration: Duration) {
    if SimRuntime::current().is_none() {
        tokio::time::advance(duration).await;
    } else {
        sleep(duration).await;
    }
}
