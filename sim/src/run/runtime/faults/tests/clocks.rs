//! Faults on clocks.

use std::time::Duration;

use steadfast::runtime::{Clock, Identity, NodeId, Timestamp};

use super::{episode, ms, node, plan, runtime};
use crate::fault::Fault;
use crate::run::script::{run_workload, script};

/// The start of the clock fault in the tests that sample clocks, in milliseconds.
const FAULT_START_MS: u64 = 200;

/// The end of that fault, in milliseconds.
const FAULT_END_MS: u64 = 600;

/// The tolerance for the time that a drifting clock gains between two samples.
const DRIFT_TOLERANCE: Duration = Duration::from_micros(20);

/// One sample of a node's clocks.
#[derive(Clone, Copy)]
struct Reading {
    /// The true time of the sample.
    simulated: Duration,
    monotonic: Timestamp,
    wall: Duration,
}

/// Returns the time of a sample in milliseconds. Samples are offset by half an interval, so that
/// none coincides with the start or end of the fault.
const fn sample_time_ms(step: u64) -> u64 {
    100 * step + 50
}

/// Injects a fault into n2, and returns ten samples of the clocks of n1 and of n2.
fn sample_clocks(fault: Fault) -> [Vec<Reading>; 2] {
    let plan = plan([episode(fault, node(2), FAULT_START_MS, FAULT_END_MS)]);
    let (run, readings) = run_workload(&plan, |world| async move {
        let mut readings = [Vec::new(), Vec::new()];
        for step in 0..10 {
            world.sleep_until(ms(sample_time_ms(step))).await;
            for (id, readings) in (1..).zip(&mut readings) {
                let runtime = runtime(&world, id);
                assert_eq!(runtime.node(), NodeId(id));
                readings.push(Reading {
                    monotonic: runtime.now(),
                    wall: runtime.unix_time(),
                    simulated: world.time(),
                });
            }
        }
        Ok(readings)
    });
    assert!(run.report.episodes[0].effective);
    readings
}

#[test]
fn active_offset_moves_only_the_wall_clock_of_its_node() {
    let [healthy, skewed] = sample_clocks(Fault::ClockOffset { offset_ms: -5_000 });
    let healthy_start = healthy[0].simulated;
    let skewed_start = skewed[0].monotonic;
    for (step, (healthy, skewed)) in (0..).zip(healthy.iter().zip(&skewed)) {
        let behind = if (FAULT_START_MS..FAULT_END_MS).contains(&sample_time_ms(step)) {
            ms(5_000)
        } else {
            Duration::ZERO
        };
        assert_eq!(skewed.wall + behind, healthy.wall, "step {step}");
        assert_eq!(
            skewed.monotonic.since(skewed_start),
            healthy.simulated - healthy_start,
            "the monotonic clock moved too"
        );
    }
}

#[test]
fn active_drift_changes_the_clock_rate_of_its_node() {
    let [healthy, fast] = sample_clocks(Fault::ClockDrift { rate_ppm: 100_000 });
    for (step, [before, after]) in fast.array_windows().enumerate() {
        let simulated = after.simulated - before.simulated;
        let measured = after.monotonic.since(before.monotonic);
        let gained = measured.abs_diff(simulated);
        // The clock gains 10% while the fault is active.
        let full_gain = simulated / 10;
        let expected = match step {
            // The fault starts or ends halfway through these intervals.
            1 | 5 => full_gain / 2,
            2..=4 => full_gain,
            _ => Duration::ZERO,
        };
        assert!(
            gained.abs_diff(expected) < DRIFT_TOLERANCE,
            "step {step}: {gained:?}, not {expected:?}"
        );
    }
    for [before, after] in healthy.array_windows() {
        assert_eq!(
            after.monotonic.since(before.monotonic),
            after.simulated - before.simulated
        );
    }
}

#[test]
fn timer_on_a_fast_clock_fires_early_only_in_simulated_time() {
    let script = script()
        .process(|context| async move {
            let runtime = context.runtime();
            let before = runtime.now();
            runtime.sleep(ms(900)).await;
            assert!(runtime.now().since(before) >= ms(900), "early");
            context.node().runtime().clone().sleep(ms(600_000)).await;
        })
        .drive(|world| async move {
            runtime(&world, 1).sleep(ms(900)).await;
            world.note("fired");
            Ok(())
        });
    let drift = Fault::ClockDrift { rate_ppm: 500_000 };
    let run = script.run_passing(&plan([episode(drift, node(1), 300, 1_000)]));
    let fired = run.trace.iter().find(|record| record.note().is_some());
    // 300 ms pass at the healthy rate, and the other 600 ms in two thirds of the time.
    assert_eq!(fired.expect("it fired").time / 1_000_000, 700);
}

#[test]
fn fault_on_an_unread_clock_is_not_effective() {
    let idle = script();
    let offset = episode(Fault::ClockOffset { offset_ms: 1_000 }, node(1), 100, 900);
    let drift = episode(Fault::ClockDrift { rate_ppm: 1_000 }, node(1), 100, 900);
    let slow = episode(Fault::Slow { factor: 3.0 }, node(1), 100, 900);
    let run = idle.run(&plan([offset, drift, slow]));
    for report in &run.report.episodes {
        assert!(report.fired && !report.effective, "{report:?}");
    }
}
