//! The driver of a sweep.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use serde::{Deserialize, Serialize};

use super::pool::{Pool, PoolError};
use super::seeds::Seeds;
use crate::coverage::{RunCoverage, run_covered};
use crate::record::{Outcome, PlannedRun};
use crate::run::isolation::IsolationError;
use crate::run::{Scenario, Source, Watchdog, error_chain};
use crate::sweep::run_seed;

/// A set of scenarios to run with many seeds on a pool of workers.
pub struct Sweep {
    scenarios: Vec<Arc<dyn Scenario>>,
    workers: usize,
    watchdog: Watchdog,
    stop: Arc<AtomicBool>,
}

/// A search for a failing seed: consecutive seeds of one scenario, run until one fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hunt {
    /// The index of the scenario in the sweep.
    pub scenario: usize,
    /// The first seed.
    pub first: u64,
    /// The maximum number of seeds to run. At least one is always run.
    pub seeds_max: u64,
}

/// The result of one seed. The report's tail is empty if the run passed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SeedResult {
    /// The index of the scenario in the sweep.
    pub scenario: usize,
    /// The seed.
    pub seed: u64,
    /// The run, without its trace.
    pub planned: PlannedRun,
}

/// A run of a sweep, with its coverage.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CoveredResult {
    /// The run and its seed.
    pub result: SeedResult,
    /// The coverage of the run.
    pub coverage: RunCoverage,
}

impl Sweep {
    /// The maximum number of workers.
    pub const WORKERS_MAX: usize = 256;

    /// Creates a sweep over these scenarios. `workers` is clamped to the range from 1 to
    /// [`Sweep::WORKERS_MAX`].
    #[must_use]
    pub fn new(scenarios: Vec<Arc<dyn Scenario>>, workers: usize, watchdog: Watchdog) -> Self {
        Self {
            scenarios,
            workers: workers.clamp(1, Self::WORKERS_MAX),
            watchdog,
            stop: Arc::default(),
        }
    }

    /// Stops the sweep without an error soon after `stop` is set. Runs in progress are
    /// abandoned.
    #[must_use]
    pub fn stopped_by(self, stop: Arc<AtomicBool>) -> Self {
        Self { stop, ..self }
    }

    /// Runs every scenario with every seed. `take` receives the results in scenario and
    /// seed order, and may stop the sweep. `tick` is called for each result as it arrives.
    /// The calling process must be single-threaded.
    ///
    /// # Errors
    ///
    /// Returns a [`PoolError`] if a worker cannot be started or fails.
    pub fn run(
        &self,
        seeds: Seeds,
        tick: impl FnMut(&SeedResult),
        take: impl FnMut(SeedResult) -> ControlFlow<()>,
    ) -> Result<(), PoolError> {
        let hunts = (0..self.scenarios.len()).flat_map(|scenario| {
            seeds.range().map(move |first| Hunt {
                scenario,
                first,
                seeds_max: 1,
            })
        });
        self.hunt(hunts, tick, take)
    }

    /// Runs searches for failing seeds. The result of each search is its first failing run,
    /// or its last run if all passed. Otherwise behaves like [`Sweep::run`].
    ///
    /// # Errors
    ///
    /// Returns a [`PoolError`] if a worker cannot be started or fails.
    pub fn hunt(
        &self,
        hunts: impl IntoIterator<Item = Hunt>,
        tick: impl FnMut(&SeedResult),
        take: impl FnMut(SeedResult) -> ControlFlow<()>,
    ) -> Result<(), PoolError> {
        let pool = Pool::fork(self.workers, |hunt| {
            self.search_seeds(hunt).map_err(|error| error_chain(&error))
        })?;
        pool.stopped_by(self.stop.clone())
            .run(hunts.into_iter(), tick, take)
    }

    /// Runs every scenario with every seed, and collects the coverage of each run. `take` receives
    /// the results in seed and scenario order, so that a sweep that is stopped early has covered
    /// every scenario. Otherwise behaves like [`Sweep::run`].
    ///
    /// # Errors
    ///
    /// Returns a [`PoolError`] if a worker cannot be started or fails.
    pub fn cover(
        &self,
        seeds: Seeds,
        tick: impl FnMut(&CoveredResult),
        take: impl FnMut(CoveredResult) -> ControlFlow<()>,
    ) -> Result<(), PoolError> {
        let scenarios = self.scenarios.len();
        let runs = seeds
            .range()
            .flat_map(|seed| (0..scenarios).map(move |scenario| (scenario, seed)));
        let pool = Pool::fork(self.workers, |(scenario, seed)| {
            self.cover_seed(scenario, seed)
                .map_err(|error| error_chain(&error))
        })?;
        pool.stopped_by(self.stop.clone()).run(runs, tick, take)
    }

    /// Performs one run of [`Sweep::cover`] in a worker.
    fn cover_seed(&self, scenario: usize, seed: u64) -> Result<CoveredResult, IsolationError> {
        let source = Source::Seed(seed);
        let (planned, coverage) = run_covered(&*self.scenarios[scenario], source, self.watchdog)?;
        let result = SeedResult {
            scenario,
            seed,
            planned,
        };
        Ok(CoveredResult { result, coverage })
    }

    /// Performs one search in a worker.
    fn search_seeds(&self, hunt: Hunt) -> Result<SeedResult, IsolationError> {
        let scenario = &*self.scenarios[hunt.scenario];
        let mut seed = hunt.first;
        let last = hunt.first.saturating_add(hunt.seeds_max.saturating_sub(1));
        loop {
            let planned = run_seed(scenario, seed, self.watchdog)?;
            if seed == last || planned.run.report.outcome != Outcome::Passed {
                return Ok(SeedResult {
                    scenario: hunt.scenario,
                    seed,
                    planned,
                });
            }
            seed += 1;
        }
    }
}
