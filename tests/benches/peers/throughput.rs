//! Messages per second per core in Steadfast, madsim and turmoil.

use std::hint::black_box;

use crate::load::{self, SendTiming};
use crate::meter::{Spread, cpu_time, on_thread};
use crate::on_steadfast::{Concurrency, Mesh};
use crate::{on_madsim, on_turmoil};

/// A simulator under test.
struct Contender {
    name: &'static str,
    run: fn(u64, SendTiming) -> u64,
    /// Seeds in one measurement.
    seeds: u64,
}

const CONTENDERS: [Contender; 6] = [
    Contender {
        name: "steadfast, digest on, checkers on",
        run: |seed, timing| mesh(Concurrency::Tasks, true, timing).run(seed),
        seeds: 20,
    },
    Contender {
        name: "steadfast, digest on, checkers off",
        run: |seed, timing| mesh(Concurrency::Tasks, false, timing).run(seed),
        seeds: 20,
    },
    Contender {
        name: "steadfast, as processes, checkers on",
        run: |seed, timing| mesh(Concurrency::Processes, true, timing).run(seed),
        seeds: 20,
    },
    Contender {
        name: "steadfast, as processes, checkers off",
        run: |seed, timing| mesh(Concurrency::Processes, false, timing).run(seed),
        seeds: 20,
    },
    Contender {
        name: MADSIM,
        run: on_madsim::run,
        seeds: 6,
    },
    Contender {
        name: TURMOIL,
        run: on_turmoil::run,
        seeds: 2,
    },
];

const MADSIM: &str = "madsim 0.2.34, bare Endpoint";
const TURMOIL: &str = "turmoil 0.7, tick of 1 ms";

/// Measures all contenders in turns, and prints a table.
#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
pub(crate) fn compare(rounds: u64, timing: SendTiming) {
    let mut rates = CONTENDERS.map(|_| Vec::new());
    for round in 0..rounds {
        for (contender, rates) in CONTENDERS.iter().zip(&mut rates) {
            rates.push(contender.measure(round, timing));
        }
    }
    let spreads = rates.map(Spread::from_measurements);
    let median = |name| {
        let found = CONTENDERS
            .iter()
            .position(|contender| contender.name == name);
        found.map_or(f64::NAN, |index| spreads[index].median)
    };
    let madsim = median(MADSIM);
    let turmoil = median(TURMOIL);
    println!(
        "Throughput, pairs sending {}: {} messages in 10 simulated seconds, a fresh \
         thread per seed, {rounds} rounds; messages per second of processor time",
        match timing {
            SendTiming::Simultaneous => "together",
            SendTiming::Staggered => "a millisecond apart",
        },
        load::MESSAGES
    );
    println!(
        "{:<40} {:>10} {:>10} {:>10} {:>9} {:>9}",
        "", "min", "median", "max", "x madsim", "x turmoil"
    );
    for (contender, spread) in CONTENDERS.iter().zip(spreads) {
        println!(
            "{:<40} {:>10.0} {:>10.0} {:>10.0} {:>9.2} {:>9.1}",
            contender.name,
            spread.min,
            spread.median,
            spread.max,
            spread.median / madsim,
            spread.median / turmoil
        );
    }
}

const fn mesh(concurrency: Concurrency, checked: bool, timing: SendTiming) -> Mesh {
    Mesh {
        concurrency,
        timing,
        checked,
    }
}

impl Contender {
    /// Messages per second of processor time.
    fn measure(&self, round: u64, timing: SendTiming) -> f64 {
        let first = round * self.seeds;
        let mut arrived = 0;
        let time = cpu_time(|| {
            for seed in first..first + self.seeds {
                arrived += on_thread(|| (self.run)(black_box(seed), timing));
            }
        });
        assert_eq!(arrived, load::MESSAGES * self.seeds, "{}", self.name);
        arrived as f64 / time.as_secs_f64()
    }
}
