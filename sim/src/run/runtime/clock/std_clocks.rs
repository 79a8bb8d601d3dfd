//! The values of `SystemTime` and `std::time::Instant` inside a simulation.
//!
//! Code on a node reads the node's clocks. The simulator's own code reads madsim's clocks, which
//! no fault affects.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "implements the standard clocks"
)]
#![cfg_attr(
    not(target_os = "linux"),
    expect(dead_code, reason = "the clock functions are replaced only on Linux")
)]

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use madsim::time::TimeHandle;

use crate::plan::Plan;
use crate::run::runtime::task::current;

/// Set when a read of the machine's clock passes through [`libc_clocks`](super::libc_clocks).
pub(super) static IS_LINKED: AtomicBool = AtomicBool::new(false);

/// A clock of the standard library.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StdClock {
    Wall,
    Monotonic,
}

/// Returns the reading of a clock, or `None` outside a simulation.
///
/// Allocators and loggers read clocks at times that the seed does not determine, so this
/// function neither allocates nor records an event.
pub(super) fn read(clock: StdClock) -> Option<Duration> {
    let time = TimeHandle::try_current()?;
    Some(read_on_node(clock).unwrap_or_else(|| match clock {
        StdClock::Wall => {
            let since_epoch = time.now_time().duration_since(SystemTime::UNIX_EPOCH);
            since_epoch.unwrap_or_default()
        }
        StdClock::Monotonic => time.elapsed(),
    }))
}

fn read_on_node(clock: StdClock) -> Option<Duration> {
    let instance = current()?.0;
    let now = match clock {
        StdClock::Wall => instance.shared.read_wall_clock(),
        StdClock::Monotonic => instance.shared.read_clock(),
    };
    if clock == StdClock::Monotonic && instance.fast_clock(now).is_some() {
        return Some(Duration::from_nanos(now));
    }
    // Code under test never runs under the lock, so a locked world is reading the time itself.
    let state = &mut *instance.shared.try_lock()?;
    let node = &state.nodes[instance.node.0 as usize - 1];
    let (reading, offsets) = match clock {
        StdClock::Wall => (node.clock.wall(now), &node.faults.offset[..]),
        StdClock::Monotonic => (Duration::from_nanos(node.clock.run_time(now)), &[][..]),
    };
    for episode in node.faults.drift.iter().chain(offsets) {
        state.injector.mark_effective_untraced(*episode);
    }
    Some(reading)
}

/// Fails if a plan has a clock fault that cannot reach the standard clocks in this build. Call
/// it outside a simulation.
pub(crate) fn check_std_clocks(plans: impl Iterator<Item = Plan>) -> Result<(), String> {
    if supports_clock_faults() {
        return Ok(());
    }
    reject_clock_faults(plans)
}

/// Returns `true` if this build can run clock faults. Call it outside a simulation.
pub(crate) fn supports_clock_faults() -> bool {
    std::hint::black_box(Instant::now());
    option_env!("STEADFAST_STD_CLOCKS") == Some("off") || IS_LINKED.load(Ordering::Relaxed)
}

fn reject_clock_faults(mut plans: impl Iterator<Item = Plan>) -> Result<(), String> {
    let has_clock_fault =
        |plan: &Plan| plan.episodes.iter().any(|episode| episode.fault.is_clock());
    plans.find(has_clock_fault).map_or(Ok(()), |plan| {
        Err(format!(
            "seed {} has a clock fault, which cannot affect `SystemTime` and \
             `std::time::Instant` in this build: that needs Linux and a linker that applies \
             linker scripts. If the code under test reads neither, build with \
             STEADFAST_STD_CLOCKS=off",
            plan.seed
        ))
    })
}

#[cfg(test)]
mod tests {
    use steadfast::runtime::Clock;

    use super::*;
    use crate::Simulated as _;
    use crate::fault::{Episode, Fault, Target};
    use crate::record::Run;
    use crate::run::scenario::ScenarioBuilder;
    use crate::run::script::script;

    const SECOND: Duration = Duration::from_secs(1);
    const OFFSET: Fault = Fault::ClockOffset { offset_ms: 60_000 };
    const DRIFT: Fault = Fault::ClockDrift { rate_ppm: 500_000 };

    fn plan(faults: &[Fault]) -> Plan {
        let mut plan = Plan::new("script", 1, 1);
        let during = |fault: &Fault| Episode::during(*fault, Target::All, SECOND..9 * SECOND);
        plan.episodes = faults.iter().map(during).collect();
        plan
    }

    fn run(script: &ScenarioBuilder, faults: &[Fault]) -> Run {
        script.run_passing(&plan(faults))
    }

    /// Returns a script that checks how many milliseconds pass on the wall clock and on the
    /// monotonic clock during a sleep of 4 seconds.
    fn measuring(expected: (u128, u128)) -> ScenarioBuilder {
        script().process(move |context| async move {
            let wall = SystemTime::now();
            let monotonic = Instant::now();
            context.sleep(4 * SECOND).await;
            let elapsed = (wall.elapsed().unwrap(), monotonic.elapsed());
            assert_eq!((elapsed.0.as_millis(), elapsed.1.as_millis()), expected);
        })
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn all_clocks_of_a_node_agree_under_clock_faults() {
        let script = script().process(|context| async move {
            let runtime = context.simulator();
            let start = runtime.now();
            let instant = Instant::now();
            for _ in 0..10 {
                context.sleep(SECOND).await;
                assert_eq!(
                    SystemTime::now(),
                    SystemTime::UNIX_EPOCH + runtime.unix_time()
                );
                assert_eq!(instant.elapsed(), runtime.now().since(start));
                assert_eq!(Instant::now(), runtime.instant());
                assert_eq!(tokio::time::Instant::now().into_std(), runtime.instant());
            }
        });
        run(&script, &[OFFSET, DRIFT]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn reading_the_standard_clocks_makes_an_offset_effective_without_changing_the_trace() {
        let read = run(&measuring((64_000, 4_000)), &[OFFSET]);
        let sleeper = script().process(|context| async move { context.sleep(4 * SECOND).await });
        let unread = run(&sleeper, &[OFFSET]);
        assert!(read.report.episodes[0].effective && !unread.report.episodes[0].effective);
        assert_eq!(read.report.digest, unread.report.digest);
    }

    #[test]
    fn clock_faults_are_rejected_only_without_the_linker_script() {
        let plans = || [plan(&[Fault::Pause]), plan(&[DRIFT])].into_iter();
        assert_eq!(check_std_clocks(plans()).is_ok(), cfg!(target_os = "linux"));
        assert_eq!(reject_clock_faults(plans().take(1)), Ok(()));
        let error = reject_clock_faults(plans()).unwrap_err();
        assert!(error.contains("STEADFAST_STD_CLOCKS=off"), "{error}");
    }
}
