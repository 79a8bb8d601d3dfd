//! Restart backoff, in virtual time.

use std::time::Duration;

use steadfast::event::SupervisionEvent;
use steadfast::process::ExitReason;
use steadfast::runtime::Timestamp;
use steadfast::supervision::{Backoff, DynamicSupervisorSpec, SupervisorSpec};

use crate::conformance::harness::{
    Bench, JournalEntry, LONG, LONG_BACKOFF, Mark, OnStart, SECOND, STEP, STOP_LIMIT, STRATEGIES,
    cases, one_for_one,
};

cases! {
    delay_grows_by_the_factor_up_to_the_cap,
    factor_one_keeps_the_delay_and_factor_zero_removes_it,
    jitter_only_shortens_the_delay,
    failed_start_increases_the_delay_and_uptime_resets_it,
    child_backoff_overrides_supervisor_backoff,
    stop_interrupts_backoff_immediately,
}

fn exponential(factor: f64, jitter: f64) -> Backoff {
    Backoff {
        base: SECOND,
        factor,
        cap: 8 * SECOND,
        jitter,
        reset_after: 60 * SECOND,
    }
}

fn with_backoff(backoff: Backoff) -> SupervisorSpec {
    one_for_one().intensity(1000, LONG).backoff(backoff)
}

/// Returns the next start time of `a` after `mark`, and the delay scheduled before it.
async fn next_start(bench: &Bench, mark: Mark) -> (Timestamp, Duration) {
    let find = |entries: &[JournalEntry]| {
        let mut scheduled_delay = Duration::ZERO;
        for entry in entries {
            if let Some(SupervisionEvent::RestartScheduled { delay, .. }) = entry.supervision() {
                scheduled_delay = *delay;
            }
            if let Some(SupervisionEvent::ChildStarted { .. }) = entry.supervision() {
                return Some((entry.at, scheduled_delay));
            }
        }
        None
    };
    bench.until_since(mark, "the restart", find).await
}

/// Crashes `a` and returns the delay before its restart.
async fn crash_and_measure_delay(bench: &Bench) -> Duration {
    let mark = bench.mark();
    let started_at = bench.now();
    bench.crash("a");
    let (started, scheduled_delay) = next_start(bench, mark).await;
    let waited = started.since(started_at);
    // The actual delay matches the scheduled one.
    assert!(
        waited >= scheduled_delay && waited < scheduled_delay + STEP,
        "{waited:?} instead of {scheduled_delay:?}"
    );
    scheduled_delay
}

async fn restart_delays(bench: &Bench, backoff: Backoff, times: usize) -> Vec<Duration> {
    let spec = with_backoff(backoff).child(bench.worker("a"));
    let top = bench.supervise(spec).await;
    let mut delays = Vec::new();
    for _ in 0..times {
        delays.push(crash_and_measure_delay(bench).await);
    }
    assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
    delays
}

async fn delay_grows_by_the_factor_up_to_the_cap(bench: Bench) {
    let delays = restart_delays(&bench, exponential(2.0, 0.0), 6).await;
    let expected = [1, 2, 4, 8, 8, 8].map(|seconds| seconds * SECOND);
    assert_eq!(delays, expected.to_vec());
}

async fn factor_one_keeps_the_delay_and_factor_zero_removes_it(bench: Bench) {
    let constant = restart_delays(&bench, exponential(1.0, 0.0), 4).await;
    assert_eq!(constant, [SECOND; 4]);
    let once = restart_delays(&bench, exponential(0.0, 0.0), 4).await;
    let zero = Duration::ZERO;
    assert_eq!(once, [SECOND, zero, zero, zero]);
}

async fn jitter_only_shortens_the_delay(bench: Bench) {
    let delays = restart_delays(&bench, exponential(1.0, 0.5), 40).await;
    for wait in &delays {
        assert!(*wait >= SECOND / 2 && *wait <= SECOND, "{wait:?}");
    }
    // Forty equal delays would mean that there is no jitter.
    assert!(delays.iter().any(|wait| *wait != delays[0]), "{delays:?}");
}

async fn failed_start_increases_the_delay_and_uptime_resets_it(bench: Bench) {
    let spec = with_backoff(exponential(2.0, 0.0)).child(bench.worker("a"));
    bench.supervise(spec).await;
    bench.script_starts("a", [OnStart::Fail("no"), OnStart::Fail("no")]);
    let mark = bench.mark();
    let started_at = bench.now();
    bench.crash("a");
    let (started, last) = next_start(&bench, mark).await;
    assert_eq!(last, 4 * SECOND);
    let waited = started.since(started_at);
    let expected = 7 * SECOND..7 * SECOND + STEP;
    assert!(expected.contains(&waited), "{waited:?}");
    bench.sleep(60 * SECOND).await;
    assert_eq!(crash_and_measure_delay(&bench).await, SECOND);
    // An uptime below the threshold does not reset the delay.
    bench.sleep(60 * SECOND - STEP).await;
    assert_eq!(crash_and_measure_delay(&bench).await, 2 * SECOND);
}

async fn child_backoff_overrides_supervisor_backoff(bench: Bench) {
    let own = exponential(2.0, 0.0);
    let spec = with_backoff(LONG_BACKOFF).child(bench.worker("a").backoff(own));
    bench.supervise(spec).await;
    assert_eq!(crash_and_measure_delay(&bench).await, SECOND);
}

/// Crashes `a` and waits until its restart is scheduled.
async fn crash_into_backoff(bench: &Bench) {
    let mark = bench.mark();
    bench.crash("a");
    let scheduled = |entry: &JournalEntry| {
        let event = entry.supervision();
        matches!(event, Some(SupervisionEvent::RestartScheduled { .. }))
    };
    let find = |entries: &[JournalEntry]| entries.iter().any(scheduled).then_some(());
    bench.until_since(mark, "a scheduled restart", find).await;
    bench.settle().await;
}

async fn stop_interrupts_backoff_immediately(bench: Bench) {
    for strategy in STRATEGIES {
        let spec = SupervisorSpec::new(strategy).backoff(LONG_BACKOFF);
        let top = bench.supervise(bench.with_workers(spec, &["a", "b"])).await;
        crash_into_backoff(&bench).await;
        bench.assert_stops_immediately(&top).await;
        assert_eq!(bench.node().process_count(), 0);
    }
    let spec = DynamicSupervisorSpec::new().backoff(LONG_BACKOFF);
    let top = bench.supervise_dynamic(spec).await;
    top.start_child(bench.worker("a")).await.unwrap();
    crash_into_backoff(&bench).await;
    let started_at = bench.now();
    assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
    assert!(bench.now().since(started_at) < STEP);
}
