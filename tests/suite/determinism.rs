//! For every scenario and specimen, a seed produces the same run alone and in a two-job
//! batch in another process. Every scenario must also pass that run.
//!
//! Unless `STEADFAST_ALL_SEEDS` is set, every scenario runs in the batch, but
//! only the first few scenarios and specimens are compared.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::Duration;

use steadfast::__private::few_or_all;
use steadfast_scenarios::{catalogue, specimens};
use steadfast_sim::__private::isolation::{Separation, relay};
use steadfast_sim::sweep::{Keep, Seeds, Source, Sweep, Watchdog, run_isolated};
use steadfast_sim::trace::Digest;
use steadfast_sim::{Outcome, Scenario};
use steadfast_tests::seeds;

/// The seeds of each scenario and specimen.
const SEEDS: Range<u64> = 0..2;

/// A scenario's name, a seed, the digest and the key of the outcome.
type RunSummary = (String, u64, Digest, String);

fn watchdog() -> Watchdog {
    Watchdog::new(Duration::from_secs(120))
}

/// Returns the scenarios that run both alone and in a sweep.
fn compared(mut scenarios: Vec<Arc<dyn Scenario>>) -> Vec<Arc<dyn Scenario>> {
    scenarios.truncate(few_or_all(3, usize::MAX));
    scenarios
}

/// Runs each seed of the compared scenarios in its own inner process.
fn run_separately(scenarios: fn() -> Vec<Arc<dyn Scenario>>) -> Vec<RunSummary> {
    relay(|separation| {
        assert_eq!(separation, Separation::Process);
        let mut runs = Vec::new();
        for scenario in compared(scenarios()) {
            for seed in seeds(SEEDS) {
                let source = Source::Seed(seed);
                let planned = run_isolated(&*scenario, source, Keep::Report, watchdog()).unwrap();
                let report = planned.run.report;
                let name = scenario.name().to_owned();
                runs.push((name, seed, report.digest, report.outcome.key()));
            }
        }
        runs
    })
    .unwrap()
}

/// Runs all seeds in one sweep, in one inner process.
fn run_in_a_sweep(scenarios: fn() -> Vec<Arc<dyn Scenario>>, jobs: usize) -> Vec<RunSummary> {
    relay(|_| {
        let mut runs = Vec::new();
        let scenarios = scenarios();
        let names: Vec<_> = scenarios.iter().map(|scenario| scenario.name()).collect();
        let sweep = Sweep::new(scenarios, jobs, watchdog());
        let record = |result: steadfast_sim::sweep::SeedResult| {
            let report = result.planned.run.report;
            let name = names[result.scenario].to_owned();
            runs.push((name, result.seed, report.digest, report.outcome.key()));
            ControlFlow::Continue(())
        };
        let seeds = Seeds::new(seeds(SEEDS)).unwrap();
        sweep.run(seeds, |_| (), record).unwrap();
        runs
    })
    .unwrap()
}

/// Compares the runs of `scenarios`, and returns those of the sweep.
fn compare(scenarios: fn() -> Vec<Arc<dyn Scenario>>) -> Vec<RunSummary> {
    let expected = run_separately(scenarios);
    assert_eq!(
        expected.len(),
        compared(scenarios()).len() * seeds(SEEDS).count()
    );
    let swept = run_in_a_sweep(scenarios, 2);
    assert_eq!(swept.len(), scenarios().len() * seeds(SEEDS).count());
    assert_eq!(
        swept[..expected.len()],
        expected,
        "in another process, in a batch, with two jobs"
    );
    swept
}

#[test]
fn scenarios_pass_with_the_same_digest_alone_and_in_a_sweep() {
    let mut failed = compare(catalogue);
    failed.retain(|(.., outcome)| *outcome != Outcome::Passed.key());
    assert!(failed.is_empty(), "{failed:#?}");
}

#[test]
fn specimen_digests_match_alone_and_in_a_sweep() {
    compare(|| {
        let specimens = specimens().into_iter();
        compared(specimens.map(|specimen| specimen.scenario).collect())
    });
}
