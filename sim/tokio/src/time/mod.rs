//! Clocks and timers, on a simulated node or on tokio.
//!
//! As in tokio, timers have a resolution of one millisecond and never fire early.
//!
//! All nodes share simulated time, which advances slightly whenever a task runs. `advance`
//! therefore waits on a node, and the timers that expire meanwhile fire in order.

mod instant;
mod interval;
pub(crate) mod paused;
mod pausing;
mod sleep;
mod timeout;

/// Timer errors.
pub mod error {
    pub use super::timeout::Elapsed;
    pub use tokio::time::error::Error;
}

pub use instant::Instant;
pub use interval::{Interval, MissedTickBehavior, interval, interval_at};
#[cfg(feature = "test-util")]
pub use pausing::{advance, pause, resume};
pub use sleep::{Sleep, sleep, sleep_until};
pub use std::time::Duration;
pub use timeout::{Timeout, timeout, timeout_at};
