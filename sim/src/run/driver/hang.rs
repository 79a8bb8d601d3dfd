//! Finds the task that makes a run hang.
//!
//! A hung run is killed and its state is lost. Because runs are deterministic, it is
//! repeated with an observer that samples where it is stuck.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;

use crate::isolation::{IsolationError, Stopwatch, isolate_watched};
use crate::run::os::wait_readable;
use crate::run::runtime::{Shared, polled_tasks};
use crate::sync::Mutex;

/// The wall-clock time without simulated progress after which a run counts as stuck.
const STUCK_AFTER: Duration = Duration::from_secs(2);

/// Extra time beyond the run's limit for producing the diagnosis on a loaded machine.
const DIAGNOSIS_MAX: Duration = Duration::from_secs(30);

/// The CPU time during a standstill below which the run is blocked rather than busy, in
/// microseconds. The observer uses a fraction of it.
const BLOCKED_CPU_MAX: i64 = 30_000;

/// The sampling interval.
const SAMPLING_INTERVAL: Duration = Duration::from_millis(20);

/// The world of this process, if it is being observed.
static WATCHED: OnceLock<Mutex<Weak<Shared>>> = OnceLock::new();

/// Whether the simulator is waiting for a thread of a process host.
pub(crate) static IS_PROCESS_RUNNING: AtomicBool = AtomicBool::new(false);

/// Publishes the world to this process's observer, if there is one.
pub(super) fn publish(shared: &Arc<Shared>) {
    if let Some(watched) = WATCHED.get() {
        *watched.lock() = Arc::downgrade(shared);
    }
}

/// Repeats `run`, which timed out after `limit`, and returns one line per busy task.
/// Returns no lines if the run completes this time.
pub(crate) fn busy_tasks(
    limit: Duration,
    run: impl FnOnce() + Send,
) -> Result<Vec<String>, IsolationError> {
    // The run may start before its observer does.
    let run = || {
        WATCHED.get_or_init(Mutex::default);
        run();
    };
    let busy = isolate_watched(limit.saturating_add(DIAGNOSIS_MAX), run, |has_ended| {
        let watched = WATCHED.get_or_init(Mutex::default);
        let since = Stopwatch::start();
        let mut last = 0;
        let mut stuck_since = Stopwatch::start();
        let mut cpu = cpu_time();
        while !has_ended() {
            // With no file descriptors, this only sleeps.
            drop(wait_readable(&[], Some(SAMPLING_INTERVAL)));
            let Some(world) = watched.lock().upgrade() else {
                continue;
            };
            let now = world.now();
            if now != last {
                last = now;
                stuck_since = Stopwatch::start();
                cpu = cpu_time();
            }
            if stuck_since.elapsed() > STUCK_AFTER {
                let used = cpu_time().zip(cpu).map(|(now, before)| now - before);
                let is_blocked = used.is_some_and(|used| used < BLOCKED_CPU_MAX);
                let cause = if IS_PROCESS_RUNNING.load(Ordering::Relaxed) {
                    COMPUTING
                } else if is_blocked {
                    BLOCKED
                } else {
                    BUSY
                };
                return describe(&world, now, Some(cause));
            }
            // Do not cut short the observation of a standstill.
            if since.elapsed() > limit && stuck_since.elapsed() < SAMPLING_INTERVAL {
                return describe(&world, now, None);
            }
        }
        Vec::new()
    })?;
    Ok(busy.unwrap_or_default())
}

const BUSY: &str = "a task runs without yielding";
const COMPUTING: &str = "a thread of a process host runs without a system call. To locate it, \
                         lower `spin_limit` or raise the watchdog";
const BLOCKED: &str = "a task blocks the simulation's only thread. `spawn_blocking` closures run \
                       on that thread too, so they must not wait for a channel, a lock or another \
                       task: use an async task instead";

/// Returns the CPU time of this process in microseconds.
fn cpu_time() -> Option<i64> {
    let usage = getrusage(UsageWho::RUSAGE_SELF).ok()?;
    Some((usage.user_time() + usage.system_time()).num_microseconds())
}

/// Describes the state of the run. `cause` is set if simulated time is stuck.
fn describe(world: &Shared, now: u64, cause: Option<&str>) -> Vec<String> {
    let seconds = format!("+{}.{:09}s", now / 1_000_000_000, now % 1_000_000_000);
    let mut lines = vec![match cause {
        Some(cause) => format!("simulated time is stuck at {seconds}: {cause}"),
        None => format!("simulated time had reached {seconds}"),
    }];
    let busy = world.try_lock().map(|state| polled_tasks(&state));
    lines.extend(match busy {
        None => vec!["the simulator itself is busy".to_owned()],
        Some(busy) if busy.is_empty() => {
            vec!["no node task is running: check the code outside the nodes".to_owned()]
        }
        Some(busy) => busy,
    });
    lines
}

#[cfg(test)]
mod tests {
    use steadfast::runtime::NodeId;

    use super::*;
    use crate::isolation;
    use crate::record::Outcome;
    use crate::run::script::script;
    use crate::sweep::{Watchdog, run_seed};

    #[test]
    fn busy_loop_is_reported_with_its_node_and_time() {
        let ended = isolation::relay(|separation| {
            let scenario = script()
                .process(|context| async move {
                    context.sleep(Duration::from_secs(3)).await;
                    while context.id().node == NodeId(2) {
                        std::hint::spin_loop();
                    }
                })
                .build();
            let watchdog = Watchdog::new(Duration::from_secs(1)).with_separation(separation);
            run_seed(&*scenario, 1, watchdog)
                .map(|planned| planned.run.report.outcome)
                .map_err(|error| error.to_string())
        });
        let Ok(Ok(Outcome::Stalled { bound, live })) = ended else {
            panic!("{ended:?}");
        };
        assert_eq!(bound, "wall clock");
        assert!(live[0].contains("+3.0"), "{live:?}");
        assert!(live[0].ends_with(BUSY), "{live:?}");
        assert!(live[1].starts_with("n2.1 main"), "{live:?}");
    }
}
