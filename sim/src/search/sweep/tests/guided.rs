//! The results of a guided sweep do not depend on the number of workers.

use super::scripted::{Behavior, scripted};
use super::{WATCHDOG, collect};
use crate::record::Outcome;
use crate::run::isolation::relay;
use crate::sweep::{CoveredResult, Exploration, Explored, Hunt, Seeds, Sweep};

fn sweep(behavior: Behavior, workers: usize) -> Sweep {
    Sweep::new(vec![scripted(behavior); 2], workers, WATCHDOG)
}

fn explore(exploration: Exploration, workers: usize) -> (Vec<CoveredResult>, Vec<Explored>) {
    relay(|_| {
        let seeds = Seeds::new(5..85).unwrap();
        let sweep = sweep(Behavior::FailSometimes, workers);
        let mut explored = Vec::new();
        let results = collect(|take| {
            explored = sweep.explore(exploration, seeds, |_| (), take).unwrap();
        });
        (results, explored)
    })
    .unwrap()
}

#[test]
fn guided_runs_are_the_same_with_any_number_of_workers() {
    let (results, explored) = explore(Exploration::guided(), 1);
    let parallel = explore(Exploration::guided(), 3);
    assert_eq!(parallel, (results.clone(), explored.clone()));
    let runs = Vec::from_iter(explored.iter().map(|one| one.runs));
    assert_eq!(runs, [80, 80]);
    let drawn = results.iter().filter(|result| result.is_drawn).count();
    assert!((60..140).contains(&drawn), "{drawn}");
    for result in &results {
        let planned = &result.result.planned;
        let fails = planned.plan.seed % 3 == 2;
        assert_eq!(planned.run.report.outcome != Outcome::Passed, fails);
        // A failed run is reported as in any other sweep.
        assert_eq!(!planned.run.report.tail.is_empty(), fails);
        assert!(!result.coverage.features.is_empty());
    }
}

#[test]
fn exploration_stops_early_once_coverage_is_stable() {
    let (results, explored) = explore(Exploration::of_seeds().until_stable(30), 2);
    let ended_early = |one: &Explored| one.is_stable && one.runs < 80;
    assert!(explored.iter().all(ended_early), "{explored:?}");
    let runs: u64 = explored.iter().map(|one| one.runs).sum();
    assert_eq!(results.len() as u64, runs);
    assert!(results.iter().all(|result| result.is_drawn));
}

#[test]
fn guided_search_stops_at_the_first_failure_and_counts_its_runs() {
    let (run, seed) = relay(|_| {
        let hunt = Hunt {
            scenario: 1,
            first: 3,
            seeds_max: 50,
        };
        let sweep = sweep(Behavior::FailSometimes, 1);
        let results = collect(|take| sweep.hunt_guided([hunt], |_| (), take).unwrap());
        let found = results.last().unwrap();
        (found.run, found.result.seed)
    })
    .unwrap();
    assert_eq!((run, seed), (3, 5));
}
