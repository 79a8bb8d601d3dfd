//! A seed produces the same run alone, in a batch, and with any number of workers.

use super::scripted::{Behavior, scripted};
use super::{WATCHDOG, collect};
use crate::record::Outcome;
use crate::run::isolation::{Separation, relay};
use crate::run::{Keep, Source, run_isolated};
use crate::sweep::{Figures, Hunt, SeedResult, Seeds, Sweep};
use crate::trace::Digest;

const SEEDS: u64 = 40;

/// The results of a sweep in a process of its own.
fn sweep(behavior: Behavior, workers: usize) -> Vec<SeedResult> {
    relay(|_| {
        let scenarios = vec![scripted(behavior)];
        let sweep = Sweep::new(scenarios, workers, WATCHDOG);
        let seeds = Seeds::new(0..SEEDS).unwrap();
        collect(|take| sweep.run(seeds, |_| (), take).unwrap())
    })
    .unwrap()
}

fn digests(results: &[SeedResult]) -> Vec<(u64, Digest)> {
    let digest = |result: &SeedResult| (result.seed, result.planned.run.report.digest);
    results.iter().map(digest).collect()
}

/// The digest of each seed when it is the only one.
fn alone(behavior: Behavior, separation: Separation) -> Vec<(u64, Digest)> {
    relay(|_| {
        let watchdog = WATCHDOG.with_separation(separation);
        let run = |seed| {
            let source = Source::Seed(seed);
            let planned =
                run_isolated(&*scripted(behavior), source, Keep::Report, watchdog).unwrap();
            (seed, planned.run.report.digest)
        };
        (0..SEEDS).map(run).collect()
    })
    .unwrap()
}

#[test]
fn process_global_state_is_the_same_alone_and_in_any_batch() {
    let behavior = Behavior::RecordGlobalState;
    let expected = alone(behavior, Separation::Process);
    assert!(expected.windows(2).all(|pair| pair[0].1 != pair[1].1));
    assert_eq!(alone(behavior, Separation::Process), expected);
    for workers in [1, 2, 3] {
        let batch = digests(&sweep(behavior, workers));
        assert_eq!(batch, expected, "{workers} workers");
    }
    // A fresh thread does not reset process-global counters; if it did, this test could not
    // fail.
    assert_ne!(alone(behavior, Separation::Thread), expected);
}

#[test]
fn only_failing_seeds_have_an_explanation() {
    let results = sweep(Behavior::FailSometimes, 2);
    assert_eq!(results.len() as u64, SEEDS);
    for result in results {
        let report = &result.planned.run.report;
        let fails = result.seed % 3 == 2;
        assert_eq!(matches!(report.outcome, Outcome::Violated(_)), fails);
        let note = format!("seed {} begins", result.seed);
        assert_eq!(report.tail.iter().any(|line| line.contains(&note)), fails);
    }
}

#[test]
fn figures_add_up_and_their_digest_covers_every_run() {
    let results = sweep(Behavior::FailSometimes, 2);
    let figures = |results: &[SeedResult]| {
        let mut figures = Figures::new(["scripted"]);
        for result in results {
            figures.add(result);
        }
        figures
    };
    let all = figures(&results);
    let total = all.total();
    assert_eq!(total.runs, SEEDS);
    assert_eq!((total.passed, total.violated), (27, 13));
    let one_worker = sweep(Behavior::FailSometimes, 1);
    assert_eq!(all.digest(), figures(&one_worker).digest());
    let mut changed = results.clone();
    changed[7].planned.run.report.digest = Digest(1);
    assert_ne!(all.digest(), figures(&changed).digest());
    assert_ne!(all.digest(), figures(&results[1..]).digest());
}

#[test]
fn aborting_and_panicking_seeds_do_not_end_the_sweep() {
    for behavior in [Behavior::Abort, Behavior::Panic] {
        let results = sweep(behavior, 2);
        assert_eq!(results.len() as u64, SEEDS);
        for result in &results {
            result.planned.run.report.outcome.unwrap_panic();
        }
    }
}

#[test]
fn search_stops_at_the_first_failing_seed() {
    let hunted = relay(|_| {
        let scenarios = vec![scripted(Behavior::FailSometimes), scripted(Behavior::Pass)];
        let sweep = Sweep::new(scenarios, 2, WATCHDOG);
        let hunts = [(0, 0), (0, 3), (0, 5), (1, 0)].map(|(scenario, first)| Hunt {
            scenario,
            first,
            seeds_max: 4,
        });
        collect(|take| sweep.hunt(hunts, |_| (), take).unwrap())
    });
    let passed = |result: &SeedResult| result.planned.run.report.outcome == Outcome::Passed;
    let results = hunted.unwrap();
    let ends = Vec::from_iter(results.iter().map(|result| (result.seed, passed(result))));
    assert_eq!(ends, [(2, false), (5, false), (5, false), (3, true)]);
}
