//! The overhead of running each seed in its own process.

use std::ops::ControlFlow;
use std::time::Duration;

use steadfast_sim::__private::isolation::{Ending, Stopwatch, isolate};
use steadfast_sim::Outcome;
use steadfast_sim::sweep::{Seeds, Sweep, Watchdog};

use crate::load::SendTiming;
use crate::meter::{Spread, cpu_time, on_thread};
use crate::on_steadfast::{Concurrency, Mesh};

const MESH: Mesh = Mesh {
    concurrency: Concurrency::Tasks,
    timing: SendTiming::Simultaneous,
    checked: true,
};

/// Watchdog timeout for a run.
const WATCHDOG: Duration = Duration::from_secs(60);

/// Runs the same seeds alternately on fresh threads and as a sweep, and prints the sweep's
/// overhead.
#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
pub(crate) fn compare(rounds: u64, seeds: u64) {
    let mut processor = Vec::new();
    let mut wall = Vec::new();
    for round in 0..rounds {
        let seeds = round * seeds..(round + 1) * seeds;
        let seeds = Seeds::new(seeds).expect("the range is not empty");
        let threads = measure(|| on_threads(seeds));
        let forks = measure(|| in_a_sweep(seeds));
        processor.push(forks.processor / threads.processor);
        wall.push(forks.wall / threads.wall);
    }
    println!(
        "\nIsolation: {seeds} seeds, a sweep that forks a process for each (one worker) \
         against fresh threads, {rounds} rounds"
    );
    println!("{:<40} {:>10} {:>10} {:>10}", "", "min", "median", "max");
    for (name, ratios) in [
        ("processor time, ratio", processor),
        ("wall clock, ratio", wall),
    ] {
        let Spread { min, median, max } = Spread::from_measurements(ratios);
        println!("{name:<40} {min:>10.3} {median:>10.3} {max:>10.3}");
    }
}

/// Processor time and wall-clock time, in seconds.
struct Cost {
    processor: f64,
    wall: f64,
}

fn measure(work: impl FnOnce()) -> Cost {
    let watch = Stopwatch::start();
    let processor = cpu_time(work);
    Cost {
        processor: processor.as_secs_f64(),
        wall: watch.elapsed().as_secs_f64(),
    }
}

/// Runs in a separate process. Otherwise every fork of the sweep would copy the memory that
/// these runs leave behind.
fn on_threads(seeds: Seeds) {
    let ended = isolate(WATCHDOG, || {
        for seed in seeds.range() {
            on_thread(|| MESH.run(seed));
        }
    });
    assert!(matches!(ended, Ok(Ending::Returned(()))), "{ended:?}");
}

fn in_a_sweep(seeds: Seeds) {
    let sweep = Sweep::new(vec![MESH.scenario()], 1, Watchdog::new(WATCHDOG));
    let swept = sweep.run(
        seeds,
        |_| {},
        |result| {
            assert_eq!(result.planned.run.report.outcome, Outcome::Passed);
            ControlFlow::Continue(())
        },
    );
    swept.expect("a sweep can fork");
}
