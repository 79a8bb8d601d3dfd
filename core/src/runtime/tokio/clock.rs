//! The system clock.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "this file is the one that reads the machine's clock"
)]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use tokio::runtime::Handle;
use tokio::time::{Instant, Sleep};

use crate::runtime::{Clock, Timestamp};

/// The longest that a system task sleeps before it rechecks the clock. Timers stop while
/// the machine is suspended, and a lock holder must detect the loss of its lock soon after
/// resuming.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Reference readings of the system clocks.
struct SystemClocks {
    /// A clock that stops during suspend.
    awake: std::time::Instant,
    /// A clock that keeps running during suspend, where available.
    #[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
    boot_time: (nix::time::ClockId, Duration),
    /// Simulated suspend time, for tests.
    #[cfg(test)]
    suspended: AtomicU64,
}

#[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
impl SystemClocks {
    fn new() -> Self {
        use nix::time::ClockId;

        #[cfg(not(target_vendor = "apple"))]
        const BOOT_TIME: ClockId = ClockId::CLOCK_BOOTTIME;
        #[cfg(target_vendor = "apple")]
        const BOOT_TIME: ClockId = ClockId::from_raw(nix::libc::CLOCK_MONOTONIC_RAW);

        // Read this clock first, so that a suspend is never detected spuriously.
        let awake = std::time::Instant::now();
        let known = nix::time::clock_gettime(BOOT_TIME).is_ok();
        let clock = if known {
            BOOT_TIME
        } else {
            ClockId::CLOCK_MONOTONIC
        };
        Self {
            awake,
            boot_time: (clock, read(clock)),
            #[cfg(test)]
            suspended: AtomicU64::new(0),
        }
    }

    /// Returns the elapsed time, including time spent suspended.
    fn elapsed(&self) -> Duration {
        let (clock, start) = self.boot_time;
        let elapsed = read(clock).saturating_sub(start);
        #[cfg(test)]
        let elapsed = elapsed + Duration::from_nanos(self.suspended.load(Ordering::Relaxed));
        elapsed
    }
}

#[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
fn read(clock: nix::time::ClockId) -> Duration {
    // Reading a clock that has worked once cannot fail.
    nix::time::clock_gettime(clock).map_or(Duration::ZERO, Duration::from)
}

#[cfg(not(any(target_os = "linux", target_os = "android", target_vendor = "apple")))]
impl SystemClocks {
    fn new() -> Self {
        Self {
            awake: std::time::Instant::now(),
            #[cfg(test)]
            suspended: AtomicU64::new(0),
        }
    }

    fn elapsed(&self) -> Duration {
        let elapsed = self.awake.elapsed();
        #[cfg(test)]
        let elapsed = elapsed + Duration::from_nanos(self.suspended.load(Ordering::Relaxed));
        elapsed
    }
}

struct Shared {
    /// The executor that provides timers, and whose clock is followed if it can be paused.
    executor: Handle,
    /// The executor of the dedicated thread, whose tasks must not depend on the main
    /// executor's timers.
    dedicated: Option<Handle>,
    epoch: Instant,
    system: SystemClocks,
    /// The known suspend time, in nanoseconds. Counted only when following tokio's clock,
    /// which stops during suspend.
    suspended: AtomicU64,
}

/// A monotonic clock with its own epoch that includes time spent suspended.
///
/// Without a dedicated thread it follows tokio's clock, which tests can pause.
#[derive(Clone)]
pub(super) struct TokioClock(Arc<Shared>);

impl TokioClock {
    pub(super) fn new(executor: Handle, dedicated: Option<Handle>) -> Self {
        // Read before the system clocks. See `SystemClocks::new`.
        let epoch = {
            let _entered = executor.enter();
            Instant::now()
        };
        Self(Arc::new(Shared {
            executor,
            dedicated,
            epoch,
            system: SystemClocks::new(),
            suspended: AtomicU64::new(0),
        }))
    }

    /// Returns a timer for the current task, which may fire before `rest` has elapsed.
    fn timer(&self, rest: Duration) -> Sleep {
        let Shared {
            executor,
            dedicated,
            ..
        } = &*self.0;
        let here = |dedicated: &Handle| {
            Handle::try_current().is_ok_and(|here| here.id() == dedicated.id())
        };
        if dedicated.as_ref().is_some_and(here) {
            return tokio::time::sleep(rest.min(RECHECK_INTERVAL));
        }
        let _entered = executor.enter();
        tokio::time::sleep(rest)
    }

    /// Updates and returns the suspend time when tokio's clock lags the system clock. A lag
    /// caused by pausing tokio's clock does not count.
    fn update_suspend_time(&self, elapsed: Duration) -> Duration {
        let suspended = elapsed.saturating_sub(self.0.system.awake.elapsed());
        let suspended = u64::try_from(suspended.as_nanos()).unwrap_or(u64::MAX);
        let before = self.0.suspended.fetch_max(suspended, Ordering::Relaxed);
        Duration::from_nanos(before.max(suspended))
    }
}

impl Clock for TokioClock {
    fn now(&self) -> Timestamp {
        let elapsed = self.0.system.elapsed();
        if self.0.dedicated.is_some() {
            return Timestamp::ZERO + elapsed;
        }
        let awake = {
            let _entered = self.0.executor.enter();
            self.0.epoch.elapsed()
        };
        let mut suspended = Duration::from_nanos(self.0.suspended.load(Ordering::Relaxed));
        if elapsed > awake + suspended {
            suspended = self.update_suspend_time(elapsed);
        }
        Timestamp::ZERO + awake + suspended
    }

    fn unix_time(&self) -> Duration {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        // Clamp a system time before 1970 to the epoch.
        now.unwrap_or(Duration::ZERO)
    }

    fn sleep_until(&self, deadline: Timestamp) -> impl Future<Output = ()> + Send + 'static {
        let clock = self.clone();
        async move {
            // Recheck after the timer, which has millisecond resolution and is late after a
            // suspend.
            while clock.now() < deadline {
                let timer = clock.timer(deadline.since(clock.now()));
                timer.await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;
    use tokio::runtime::Builder;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    impl TokioClock {
        /// Simulates a suspend.
        fn simulate_suspend(&self, time: Duration) {
            let nanoseconds = u64::try_from(time.as_nanos()).unwrap();
            let suspended = &self.0.system.suspended;
            suspended.fetch_add(nanoseconds, Ordering::Relaxed);
        }
    }

    #[test]
    fn clock_includes_time_spent_suspended() {
        let executor = Builder::new_current_thread().enable_time().build().unwrap();
        let handle = executor.handle();
        for dedicated in [None, Some(handle.clone())] {
            let clock = TokioClock::new(handle.clone(), dedicated);
            let before = clock.now();
            clock.simulate_suspend(HOUR);
            let passed = clock.now().since(before);
            assert!(HOUR / 2 < passed && passed < HOUR * 2, "{passed:?}");
            // The sleep completes without a timer.
            let sleep = clock.sleep_until(before + HOUR / 2);
            assert!(sleep.now_or_never().is_some());
        }
    }

    #[tokio::test]
    async fn sleep_of_a_system_task_completes_soon_after_resume() {
        let clock = TokioClock::new(Handle::current(), Some(Handle::current()));
        let mut sleep = pin!(clock.sleep_until(clock.now() + HOUR));
        assert!(sleep.as_mut().now_or_never().is_none());
        clock.simulate_suspend(HOUR);
        // Without the recheck, this would take an hour.
        sleep.await;
    }
}
