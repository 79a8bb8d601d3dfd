//! For every scenario and specimen, a seed produces the same run alone and in a two-job
//! batch in another process.
//!
//! One seed each, since this build is slow; `.ci/run` compares more seeds, with one and
//! with two jobs, in the release build.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use steadfast_scenarios::{catalogue, specimens};
use steadfast_sim::Scenario;
use steadfast_sim::isolation::{Separation, relay};
use steadfast_sim::sweep::{Keep, Seeds, Source, Sweep, Watchdog, run_isolated};
use steadfast_sim::trace::Digest;

/// Number of seeds per scenario and specimen.
const SEEDS: u64 = 1;

/// A scenario's name, a seed, the digest and the key of the outcome.
type Line = (String, u64, Digest, String);

fn watchdog() -> Watchdog {
    Watchdog::new(Duration::from_secs(120))
}

/// Runs each seed in its own inner process.
fn alone(scenarios: fn() -> Vec<Arc<dyn Scenario>>) -> Vec<Line> {
    relay(|separation| {
        assert_eq!(separation, Separation::Process);
        let mut lines = Vec::new();
        for scenario in scenarios() {
            for seed in 0..SEEDS {
                let source = Source::Seed(seed);
                let planned = run_isolated(&*scenario, source, Keep::Report, watchdog()).unwrap();
                let report = planned.run.report;
                let name = scenario.name().to_owned();
                lines.push((name, seed, report.digest, report.outcome.key()));
            }
        }
        lines
    })
    .unwrap()
}

/// Runs all seeds in one sweep, in one inner process.
fn together(scenarios: fn() -> Vec<Arc<dyn Scenario>>, jobs: usize) -> Vec<Line> {
    relay(|_| {
        let mut lines = Vec::new();
        let scenarios = scenarios();
        let names: Vec<_> = scenarios.iter().map(|scenario| scenario.name()).collect();
        let sweep = Sweep::new(scenarios, jobs, watchdog());
        let take = |result: steadfast_sim::sweep::SeedResult| {
            let report = result.planned.run.report;
            let name = names[result.scenario].to_owned();
            lines.push((name, result.seed, report.digest, report.outcome.key()));
            ControlFlow::Continue(())
        };
        let seeds = Seeds::new(0..SEEDS).unwrap();
        sweep.run(seeds, |_| (), take).unwrap();
        lines
    })
    .unwrap()
}

/// Compares the runs of `scenarios`.
fn compare(scenarios: fn() -> Vec<Arc<dyn Scenario>>) {
    let expected = alone(scenarios);
    assert_eq!(expected.len() as u64, scenarios().len() as u64 * SEEDS);
    assert_eq!(
        together(scenarios, 2),
        expected,
        "in another process, in a batch, with two jobs"
    );
}

#[test]
fn a_seed_of_a_scenario_is_the_same_run_everywhere() {
    compare(catalogue);
}

#[test]
fn a_seed_of_a_specimen_is_the_same_run_everywhere() {
    compare(|| {
        let specimens = specimens().into_iter();
        specimens.map(|specimen| specimen.scenario).collect()
    });
}
