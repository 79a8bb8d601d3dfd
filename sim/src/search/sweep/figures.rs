//! Sweep statistics.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use super::driver::SeedResult;
use crate::record::{Outcome, RunReport};
use crate::trace::Digest;

/// Totals over all runs of a sweep. Its size does not depend on the number of seeds.
#[derive(Clone)]
pub struct Figures {
    /// The totals per scenario, in sweep order.
    pub scenarios: Vec<ScenarioFigures>,
    /// The totals per fault, by fault name.
    pub faults: BTreeMap<String, FaultFigures>,
    digests: SweepDigest,
}

/// Totals over the runs of one scenario.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScenarioFigures {
    /// The name of the scenario.
    pub name: String,
    /// The number of runs.
    pub runs: u64,
    /// The number of runs that passed.
    pub passed: u64,
    /// The number of runs that violated a check.
    pub violated: u64,
    /// The number of runs that stalled.
    pub stalled: u64,
    /// The number of runs that diverged.
    pub diverged: u64,
    /// The number of runs that panicked.
    pub panicked: u64,
    /// The total simulated time.
    pub simulated: Duration,
    /// The number of messages delivered.
    pub messages: u64,
    /// The number of tasks spawned.
    pub tasks: u64,
    /// The number of trace records.
    pub records: u64,
    /// The number of effective fault episodes.
    pub effective: u64,
}

/// Totals over the episodes of one fault.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultFigures {
    /// The number of episodes in the plans.
    pub planned: u64,
    /// The number of episodes that started.
    pub fired: u64,
    /// The number of episodes that had an effect.
    pub effective: u64,
    /// The number of episodes that ended before their run did.
    pub healed: u64,
}

impl Figures {
    /// Creates empty totals for these scenarios.
    #[must_use]
    pub fn new<'a>(scenarios: impl IntoIterator<Item = &'a str>) -> Self {
        Self {
            scenarios: scenarios.into_iter().map(ScenarioFigures::new).collect(),
            faults: BTreeMap::new(),
            digests: SweepDigest::new(),
        }
    }

    /// Adds the next result. Results must be added in sweep order.
    ///
    /// # Panics
    ///
    /// Panics if the result's scenario index is out of range.
    pub fn add(&mut self, result: &SeedResult) {
        let report = &result.planned.run.report;
        let outcome = report.outcome.key();
        self.digests
            .add(result.scenario, result.seed, report.digest, &outcome);
        self.scenarios[result.scenario].add(report);
        for episode in &report.episodes {
            let figures = self.faults.entry(episode.fault.clone()).or_default();
            figures.planned += 1;
            figures.fired += u64::from(episode.fired);
            figures.effective += u64::from(episode.effective);
            figures.healed += u64::from(episode.healed);
        }
    }

    /// Returns the totals over all scenarios, under the name `all`.
    #[must_use]
    pub fn total(&self) -> ScenarioFigures {
        let mut total = ScenarioFigures::new("all");
        for scenario in &self.scenarios {
            total.absorb(scenario);
        }
        total
    }

    /// Returns a digest of all run digests and outcomes, in sweep order. It depends only on
    /// the build, scenarios and seeds, not on the number of jobs.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.digests.digest()
    }
}

impl ScenarioFigures {
    fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            runs: 0,
            passed: 0,
            violated: 0,
            stalled: 0,
            diverged: 0,
            panicked: 0,
            simulated: Duration::ZERO,
            messages: 0,
            tasks: 0,
            records: 0,
            effective: 0,
        }
    }

    /// Adds the totals of other runs, keeping the name.
    pub fn absorb(&mut self, other: &Self) {
        self.runs += other.runs;
        self.passed += other.passed;
        self.violated += other.violated;
        self.stalled += other.stalled;
        self.diverged += other.diverged;
        self.panicked += other.panicked;
        self.simulated += other.simulated;
        self.messages += other.messages;
        self.tasks += other.tasks;
        self.records += other.records;
        self.effective += other.effective;
    }

    fn add(&mut self, report: &RunReport) {
        self.runs += 1;
        match report.outcome {
            Outcome::Passed => self.passed += 1,
            Outcome::Violated(_) => self.violated += 1,
            Outcome::Stalled { .. } => self.stalled += 1,
            Outcome::Diverged { .. } => self.diverged += 1,
            Outcome::Panicked { .. } => self.panicked += 1,
        }
        self.simulated += report.simulated;
        self.messages += report.messages;
        self.tasks += report.tasks;
        self.records += report.records;
        self.effective += report.episodes.iter().filter(|e| e.effective).count() as u64;
    }
}

impl FaultFigures {
    /// Adds the totals of other episodes.
    pub const fn absorb(&mut self, other: &Self) {
        self.planned += other.planned;
        self.fired += other.fired;
        self.effective += other.effective;
        self.healed += other.healed;
    }
}

/// A digest over the trace digests and outcomes of a sweep's runs, which are added in
/// scenario order and then seed order.
#[derive(Clone)]
pub struct SweepDigest(Xxh3);

impl SweepDigest {
    /// Creates the digest of no runs.
    #[must_use]
    pub fn new() -> Self {
        Self(Xxh3::new())
    }

    /// Adds the next run: the index of its scenario, its seed, the digest of its trace, and
    /// the [key](crate::Outcome::key) of its outcome.
    pub fn add(&mut self, scenario: usize, seed: u64, digest: Digest, outcome: &str) {
        self.0.update(&(scenario as u64).to_le_bytes());
        self.0.update(&seed.to_le_bytes());
        self.0.update(&digest.0.to_le_bytes());
        self.0.update(outcome.as_bytes());
    }

    /// Returns the digest of all runs added so far.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest(self.0.digest128())
    }
}

impl Default for SweepDigest {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for SweepDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SweepDigest").field(&self.digest()).finish()
    }
}
