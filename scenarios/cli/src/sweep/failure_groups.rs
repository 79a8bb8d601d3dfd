//! Groups failed runs by scenario and outcome. Each group is one distinct failure.

use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use steadfast_host::__private::Inconclusive;
use steadfast_sim::shrink::{PlanSize, Shrunk};
use steadfast_sim::sweep::PlannedRun;

use crate::shell::{capsule_command, program, shell_quote};
use crate::target::Replay;
use crate::test_file::inconclusive_run;

/// Maximum number of distinct failures that are listed.
pub(super) const GROUPS_MAX: usize = 100;

/// Maximum number of seeds per failure in JSON output.
const SEEDS_MAX: usize = 1_000;

/// Number of smallest runs that are kept per failure.
const SMALLEST_MAX: usize = 3;

/// A run that did not pass.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct FailedRun {
    pub(crate) scenario: String,
    pub(crate) seed: u64,
    /// The key of the outcome.
    pub(crate) outcome: String,
    /// Total number of faults, operations and nodes in the plan.
    size: u64,
    pub(crate) capsule: Option<PathBuf>,
    /// Whether the plan is the one generated from the seed.
    #[serde(rename = "is_drawn")]
    is_from_seed: bool,
    /// The run itself, if it was among the smallest of its group when it was found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) planned: Option<Box<PlannedRun>>,
}

/// The result of shrinking a failed run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ShrunkRun {
    /// The seed whose run was shrunk.
    pub(crate) seed: u64,
    #[serde(rename = "shrunk")]
    pub(crate) result: Shrunk,
    pub(crate) capsule: Option<PathBuf>,
    /// Path of the generated test that replays the capsule.
    pub(crate) test: Option<PathBuf>,
}

/// Runs of one scenario that failed the same way.
#[derive(Debug, Clone)]
pub(crate) struct FailureGroup {
    pub(crate) scenario: String,
    /// The key of the outcome.
    pub(crate) outcome: String,
    /// Number of runs that failed this way.
    pub(crate) count: u64,
    /// The seeds of the first such runs.
    pub(crate) seeds: Vec<u64>,
    /// The capsule of the first run.
    pub(crate) capsule: Option<PathBuf>,
    /// The command that replays the first run.
    pub(crate) command: String,
    /// The smallest few runs, in ascending order of size.
    pub(crate) smallest: Vec<FailedRun>,
    /// The result of shrinking the smallest run.
    pub(crate) shrunk: Option<ShrunkRun>,
    /// The replay of the [reported](Self::reported) run, if its report needs one.
    pub(crate) replay: Option<Arc<Replay>>,
}

/// The distinct failures of a sweep, in order of discovery.
#[derive(Debug, Clone, Default)]
pub(crate) struct FailureGroups(Vec<FailureGroup>);

impl FailedRun {
    /// Creates an entry with `capsule` and `planned` unset.
    pub(crate) fn new(planned: &PlannedRun, is_from_seed: bool) -> Self {
        let plan = &planned.plan;
        Self {
            scenario: plan.scenario.to_string(),
            seed: plan.seed,
            outcome: planned.run.report.outcome.key(),
            size: size(PlanSize::of(plan)),
            capsule: None,
            is_from_seed,
            planned: None,
        }
    }

    /// Returns the command line that runs `subcommand` on this run.
    pub(crate) fn command(&self, subcommand: &str) -> String {
        match &self.capsule {
            Some(capsule) if !self.is_from_seed => capsule_command(subcommand, capsule),
            _ => format!(
                "{} {subcommand} {} --seed {}",
                program(),
                shell_quote(&self.scenario),
                self.seed
            ),
        }
    }
}

/// Returns a single number for comparing plan sizes.
const fn size(plan: PlanSize) -> u64 {
    plan.episodes + plan.operations + plan.nodes as u64
}

impl FailureGroups {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &FailureGroup> {
        self.0.iter()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut FailureGroup> {
        self.0.iter_mut()
    }

    pub(crate) const fn len(&self) -> usize {
        self.0.len()
    }

    fn find(&mut self, scenario: &str, outcome: &str) -> Option<&mut FailureGroup> {
        self.0.iter_mut().find(|group| group.is(scenario, outcome))
    }

    /// Returns `true` if this run would be among the smallest of its group.
    pub(crate) fn would_keep(&self, failed: &FailedRun) -> bool {
        let mut groups = self.0.iter();
        match groups.find(|group| group.is(&failed.scenario, &failed.outcome)) {
            Some(group) => group.rank(failed) < SMALLEST_MAX,
            None => self.0.len() < GROUPS_MAX,
        }
    }

    /// Adds a failed run. Returns `true` if it is the first of its group.
    pub(crate) fn add(&mut self, failed: FailedRun) -> bool {
        let is_full = self.0.len() >= GROUPS_MAX;
        if let Some(group) = self.find(&failed.scenario, &failed.outcome) {
            group.add(failed);
            return false;
        }
        if is_full {
            return false;
        }
        let mut group = FailureGroup {
            scenario: failed.scenario.clone(),
            outcome: failed.outcome.clone(),
            count: 0,
            seeds: Vec::new(),
            capsule: failed.capsule.clone(),
            command: failed.command("replay"),
            smallest: Vec::new(),
            shrunk: None,
            replay: None,
        };
        group.add(failed);
        self.0.push(group);
        true
    }

    /// Records a shrunk run, unless a smaller one is already known.
    pub(crate) fn add_shrunk(&mut self, shrunk: ShrunkRun) {
        let planned = &shrunk.result.planned;
        let outcome = planned.run.report.outcome.key();
        if let Some(group) = self.find(&planned.plan.scenario, &outcome) {
            group.keep_shrunk(shrunk);
        }
    }

    /// Merges in the failures of another part of the same sweep. The result is ordered as
    /// in an undivided sweep: by first seed, then by position in `scenarios`.
    pub(crate) fn merge(&mut self, other: Self, scenarios: &[String]) {
        for incoming in other.0 {
            let is_full = self.0.len() >= GROUPS_MAX;
            match self.find(&incoming.scenario, &incoming.outcome) {
                Some(group) => group.merge(incoming),
                None if is_full => {}
                None => self.0.push(incoming),
            }
        }
        let rank = |name: &str| scenarios.iter().position(|scenario| scenario == name);
        self.0
            .sort_by_key(|group| (group.seeds.first().copied(), rank(&group.scenario)));
    }
}

impl FailureGroup {
    /// Returns the reason why these runs have no verdict, unless they have failed.
    pub(crate) fn inconclusive(&self) -> Option<Inconclusive> {
        inconclusive_run(&self.scenario, &self.outcome)
    }

    /// Returns the run that the report describes.
    pub(crate) fn reported(&self) -> Option<&PlannedRun> {
        match &self.shrunk {
            Some(shrunk) if shrunk.capsule.is_some() => Some(&shrunk.result.planned),
            Some(_) | None => self.smallest.first()?.planned.as_deref(),
        }
    }

    fn is(&self, scenario: &str, outcome: &str) -> bool {
        self.scenario == scenario && self.outcome == outcome
    }

    /// Returns the index that the run would have among the smallest runs.
    fn rank(&self, failed: &FailedRun) -> usize {
        let order = |failed: &FailedRun| (failed.size, failed.seed);
        self.smallest
            .partition_point(|existing| order(existing) < order(failed))
    }

    fn add(&mut self, failed: FailedRun) {
        self.count += 1;
        if self.seeds.len() < SEEDS_MAX {
            self.seeds.push(failed.seed);
        }
        self.keep(failed);
    }

    fn keep(&mut self, failed: FailedRun) {
        let rank = self.rank(&failed);
        if rank < SMALLEST_MAX {
            self.smallest.insert(rank, failed);
            self.smallest.truncate(SMALLEST_MAX);
        }
    }

    fn merge(&mut self, other: Self) {
        let first = |group: &Self| group.seeds.first().copied();
        if first(&other) < first(self) {
            self.capsule = other.capsule;
            self.command = other.command;
        }
        self.count += other.count;
        self.seeds.extend(other.seeds);
        self.seeds.sort_unstable();
        self.seeds.truncate(SEEDS_MAX);
        for failed in other.smallest {
            self.keep(failed);
        }
        if let Some(shrunk) = other.shrunk {
            self.keep_shrunk(shrunk);
        }
    }

    fn keep_shrunk(&mut self, shrunk: ShrunkRun) {
        let size = |shrunk: &ShrunkRun| size(shrunk.result.after);
        let best = self.shrunk.as_ref();
        if best.is_none_or(|best| size(&shrunk) < size(best)) {
            self.shrunk = Some(shrunk);
        }
    }
}
