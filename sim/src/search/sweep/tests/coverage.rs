//! The coverage of a sweep does not depend on the number of workers.

use super::scripted::{Behavior, scripted};
use super::{WATCHDOG, collect};
use crate::record::Outcome;
use crate::run::isolation::relay;
use crate::sweep::{CoveredResult, Seeds, Sweep};

fn cover(workers: usize) -> Vec<CoveredResult> {
    relay(|_| {
        let seeds = Seeds::new(5..25).unwrap();
        let scenarios = vec![scripted(Behavior::FailSometimes); 2];
        let sweep = Sweep::new(scenarios, workers, WATCHDOG);
        collect(|take| sweep.cover(seeds, |_| (), take).unwrap())
    })
    .unwrap()
}

#[test]
fn covered_runs_are_the_same_with_any_number_of_workers() {
    let results = cover(1);
    assert_eq!(cover(3), results);
    assert_eq!(results.len(), 40);
    for CoveredResult { result, coverage } in &results {
        let report = &result.planned.run.report;
        let fails = result.seed % 3 == 2;
        assert_eq!(report.outcome != Outcome::Passed, fails);
        // A failed run is reported as in any other sweep.
        assert_eq!(!report.tail.is_empty(), fails);
        assert!(!coverage.events.is_empty());
    }
}
