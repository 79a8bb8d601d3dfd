//! Coverage-guided sweeps.

use std::ops::ControlFlow;

use serde::{Deserialize, Serialize};

use super::driver::{Hunt, SeedResult, Sweep};
use super::pool::{Pool, PoolError};
use super::seeds::Seeds;
use crate::coverage::{RunCoverage, run_covered};
use crate::record::{Outcome, PlannedRun};
use crate::run::isolation::IsolationError;
use crate::run::{Source, error_chain};
use crate::search::guided::{Choice, Guide};

/// The number of plans chosen per round. Their coverage only affects later rounds, so the
/// choice does not depend on the number of workers.
const ROUND: u64 = 32;

/// A run of a sweep, with its coverage.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CoveredResult {
    /// The run and the seed of its plan. The plan may be a mutation that no seed generates.
    pub result: SeedResult,
    /// The coverage of the run.
    pub coverage: RunCoverage,
    /// Whether the plan was generated from its seed rather than by mutation.
    pub is_drawn: bool,
    /// The position of the run within its scenario or search, starting at 1.
    pub run: u64,
}

/// The strategy for choosing plans in a sweep, and its stop condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub struct Exploration {
    guided: bool,
    stable_after: Option<u64>,
}

impl Exploration {
    /// Returns the strategy that generates each plan from the next seed.
    pub const fn of_seeds() -> Self {
        Self {
            guided: false,
            stable_after: None,
        }
    }

    /// Returns the strategy that favors mutations of plans that found new coverage; see
    /// [`Guide`](crate::search::guided::Guide).
    pub const fn guided() -> Self {
        Self {
            guided: true,
            stable_after: None,
        }
    }

    /// Stops a scenario after `runs` consecutive runs without new coverage.
    pub const fn until_stable(mut self, runs: u64) -> Self {
        self.stable_after = Some(runs);
        self
    }
}

/// A pending run of a seed or a plan.
#[derive(Serialize, Deserialize)]
struct Job {
    scenario: usize,
    choice: Choice,
    run: u64,
}

/// The result of exploring one scenario.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Explored {
    /// The number of runs.
    pub runs: u64,
    /// The number of distinct features covered by all runs.
    pub features: u64,
    /// The number of consecutive runs without new coverage at the end.
    pub runs_without_news: u64,
    /// Whether the exploration stopped because coverage stopped growing.
    pub is_stable: bool,
}

impl Sweep {
    /// Runs each scenario as many times as there are seeds, in rounds over all scenarios,
    /// and collects the coverage of each run. Otherwise behaves like [`Sweep::run`]. The
    /// results depend only on the seeds, not on the number of workers.
    ///
    /// # Errors
    ///
    /// Returns a [`PoolError`] if a worker cannot be started or fails.
    pub fn explore(
        &self,
        exploration: Exploration,
        seeds: Seeds,
        mut tick: impl FnMut(&CoveredResult),
        mut take: impl FnMut(CoveredResult) -> ControlFlow<()>,
    ) -> Result<Vec<Explored>, PoolError> {
        let scenarios = self.scenarios.len();
        let mut guides = vec![Guide::new(seeds.range().start); scenarios];
        let mut explored = vec![Explored::new(); scenarios];
        let mut pool = Pool::fork(self.workers, |job: Job| {
            self.run_job(job).map_err(|error| error_chain(&error))
        })?
        .stopped_by(self.stop.clone());
        let mut is_over = false;
        while !is_over && !self.is_stopped() {
            let mut jobs = Vec::new();
            for (scenario, (guide, explored)) in guides.iter_mut().zip(&explored).enumerate() {
                if explored.is_stable {
                    continue;
                }
                let left = seeds.count() - explored.runs;
                jobs.extend((1..=left.min(ROUND)).map(|index| Job {
                    scenario,
                    run: explored.runs + index,
                    choice: if exploration.guided {
                        guide.choose()
                    } else {
                        Choice::Seed(seeds.range().start + explored.runs + index - 1)
                    },
                }));
            }
            if jobs.is_empty() {
                break;
            }
            let learn = |covered: CoveredResult| {
                let scenario = covered.result.scenario;
                let guide = &mut guides[scenario];
                guide.learn(&covered.result.planned, &covered.coverage);
                explored[scenario].update(guide, exploration);
                let flow = take(covered);
                is_over = flow.is_break();
                flow
            };
            pool.run_batch(jobs.into_iter(), &mut tick, learn)?;
        }
        Ok(explored)
    }

    /// Searches for failures like [`Sweep::hunt`], with coverage guidance. Each search
    /// starts with the plan of its first seed and continues with mutations of plans that
    /// found new coverage.
    ///
    /// # Errors
    ///
    /// Returns a [`PoolError`] if a worker cannot be started or fails.
    pub fn hunt_guided(
        &self,
        hunts: impl IntoIterator<Item = Hunt>,
        tick: impl FnMut(&CoveredResult),
        take: impl FnMut(CoveredResult) -> ControlFlow<()>,
    ) -> Result<(), PoolError> {
        let pool = Pool::fork(self.workers, |hunt| {
            self.search_guided(hunt)
                .map_err(|error| error_chain(&error))
        })?;
        pool.stopped_by(self.stop.clone())
            .run(hunts.into_iter(), tick, take)
    }

    /// Performs one run in a worker.
    fn run_job(&self, job: Job) -> Result<CoveredResult, IsolationError> {
        let Job {
            scenario,
            choice,
            run,
        } = job;
        let (source, seed, is_drawn) = match &choice {
            Choice::Plan(plan) => (Source::Plan(plan), plan.seed, false),
            Choice::Seed(seed) => (Source::Seed(*seed), *seed, true),
        };
        let (planned, coverage) = run_covered(&*self.scenarios[scenario], source, self.watchdog)?;
        Ok(CoveredResult {
            result: SeedResult {
                scenario,
                seed,
                planned,
            },
            coverage,
            is_drawn,
            run,
        })
    }

    /// Performs one guided search in a worker.
    fn search_guided(&self, hunt: Hunt) -> Result<CoveredResult, IsolationError> {
        let mut guide = Guide::new(hunt.first);
        let mut run = 1;
        loop {
            let covered = self.run_job(Job {
                scenario: hunt.scenario,
                choice: guide.choose(),
                run,
            })?;
            let planned: &PlannedRun = &covered.result.planned;
            if run >= hunt.seeds_max || planned.run.report.outcome != Outcome::Passed {
                return Ok(covered);
            }
            guide.learn(planned, &covered.coverage);
            run += 1;
        }
    }
}

impl Explored {
    const fn new() -> Self {
        Self {
            runs: 0,
            features: 0,
            runs_without_news: 0,
            is_stable: false,
        }
    }

    fn update(&mut self, guide: &Guide, exploration: Exploration) {
        self.runs += 1;
        self.features = guide.features();
        self.runs_without_news = guide.runs_without_new_coverage();
        let stable = exploration.stable_after;
        self.is_stable = stable.is_some_and(|runs| self.runs_without_news >= runs);
    }
}
