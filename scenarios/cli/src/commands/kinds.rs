//! Groups failed runs by scenario and outcome. Each group is a kind of failure.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use steadfast_sim::shrink::{PlanSize, Shrunk};
use steadfast_sim::sweep::PlannedRun;

use super::failures::capsule_command;
use crate::cli::program;

/// Maximum number of distinct failures that are listed.
const KINDS_MAX: usize = 100;

/// Maximum number of seeds per failure in JSON output.
const SEEDS_MAX: usize = 1_000;

/// Number of smallest runs that are kept per failure.
const SMALLEST_MAX: usize = 3;

/// A run that did not pass.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct FailedRun {
    pub(super) scenario: String,
    pub(super) seed: u64,
    /// The key of the outcome.
    pub(super) outcome: String,
    /// Total number of faults, operations and nodes in the plan.
    size: u64,
    pub(super) capsule: Option<PathBuf>,
    /// Whether the plan is the one generated from the seed.
    is_drawn: bool,
    /// The run itself, if it was among the smallest of its kind when it was found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) planned: Option<Box<PlannedRun>>,
}

/// The result of shrinking a failed run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct SmallRun {
    /// The seed whose run was shrunk.
    pub(super) seed: u64,
    pub(super) shrunk: Shrunk,
    pub(super) capsule: Option<PathBuf>,
    /// Path of the generated test that replays the capsule.
    pub(super) test: Option<PathBuf>,
}

/// Runs of one scenario that failed the same way.
#[derive(Debug, Clone)]
pub(super) struct Kind {
    pub(super) scenario: String,
    /// The key of the outcome.
    pub(super) outcome: String,
    /// Number of runs that failed this way.
    pub(super) count: u64,
    /// The seeds of the first such runs.
    pub(super) seeds: Vec<u64>,
    /// The capsule of the first run.
    pub(super) capsule: Option<PathBuf>,
    /// The command that replays the first run.
    pub(super) command: String,
    /// The smallest few runs, in ascending order of size.
    pub(super) smallest: Vec<FailedRun>,
    /// The result of shrinking the smallest run.
    pub(super) small: Option<SmallRun>,
}

/// The distinct failures of a sweep, in order of discovery.
#[derive(Debug, Clone, Default)]
pub(super) struct Kinds(Vec<Kind>);

impl FailedRun {
    /// Creates an entry with `capsule` and `planned` unset.
    pub(super) fn new(planned: &PlannedRun, is_drawn: bool) -> Self {
        let plan = &planned.plan;
        Self {
            scenario: plan.scenario.to_string(),
            seed: plan.seed,
            outcome: planned.run.report.outcome.key(),
            size: size(PlanSize::of(plan)),
            capsule: None,
            is_drawn,
            planned: None,
        }
    }

    /// Returns the command line that runs subcommand `verb` on this run.
    pub(super) fn command(&self, verb: &str) -> String {
        match &self.capsule {
            Some(capsule) if !self.is_drawn => capsule_command(verb, capsule),
            _ => format!(
                "{} {verb} {} --seed {}",
                program(),
                self.scenario,
                self.seed
            ),
        }
    }
}

/// Returns a single number for comparing plan sizes.
const fn size(plan: PlanSize) -> u64 {
    plan.episodes + plan.operations + plan.nodes as u64
}

impl Kinds {
    pub(super) fn iter(&self) -> impl Iterator<Item = &Kind> {
        self.0.iter()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Kind> {
        self.0.iter_mut()
    }

    pub(super) const fn len(&self) -> usize {
        self.0.len()
    }

    fn find(&mut self, scenario: &str, outcome: &str) -> Option<&mut Kind> {
        self.0.iter_mut().find(|kind| kind.is(scenario, outcome))
    }

    /// Returns `true` if this run would be among the smallest of its kind.
    pub(super) fn would_keep(&self, failed: &FailedRun) -> bool {
        let mut kinds = self.0.iter();
        match kinds.find(|kind| kind.is(&failed.scenario, &failed.outcome)) {
            Some(kind) => kind.place(failed) < SMALLEST_MAX,
            None => self.0.len() < KINDS_MAX,
        }
    }

    /// Adds a failed run. Returns `true` if it is the first of its kind.
    pub(super) fn add(&mut self, failed: FailedRun) -> bool {
        let is_full = self.0.len() >= KINDS_MAX;
        if let Some(kind) = self.find(&failed.scenario, &failed.outcome) {
            kind.add(failed);
            return false;
        }
        if is_full {
            return false;
        }
        let mut kind = Kind {
            scenario: failed.scenario.clone(),
            outcome: failed.outcome.clone(),
            count: 0,
            seeds: Vec::new(),
            capsule: failed.capsule.clone(),
            command: failed.command("replay"),
            smallest: Vec::new(),
            small: None,
        };
        kind.add(failed);
        self.0.push(kind);
        true
    }

    /// Records a shrunk run, unless a smaller one is already known.
    pub(super) fn add_small(&mut self, small: SmallRun) {
        let planned = &small.shrunk.planned;
        let outcome = planned.run.report.outcome.key();
        if let Some(kind) = self.find(&planned.plan.scenario, &outcome) {
            kind.keep_small(small);
        }
    }

    /// Merges in the failures of another part of the same sweep. The result is ordered as
    /// in an undivided sweep: by first seed, then by position in `scenarios`.
    pub(super) fn absorb(&mut self, other: Self, scenarios: &[String]) {
        for theirs in other.0 {
            let is_full = self.0.len() >= KINDS_MAX;
            match self.find(&theirs.scenario, &theirs.outcome) {
                Some(kind) => kind.absorb(theirs),
                None if is_full => {}
                None => self.0.push(theirs),
            }
        }
        let place = |name: &str| scenarios.iter().position(|known| known == name);
        self.0
            .sort_by_key(|kind| (kind.seeds.first().copied(), place(&kind.scenario)));
    }
}

impl Kind {
    fn is(&self, scenario: &str, outcome: &str) -> bool {
        self.scenario == scenario && self.outcome == outcome
    }

    /// Returns the index that the run would have among the smallest runs.
    fn place(&self, failed: &FailedRun) -> usize {
        let order = |failed: &FailedRun| (failed.size, failed.seed);
        self.smallest
            .partition_point(|known| order(known) < order(failed))
    }

    fn add(&mut self, failed: FailedRun) {
        self.count += 1;
        if self.seeds.len() < SEEDS_MAX {
            self.seeds.push(failed.seed);
        }
        self.keep(failed);
    }

    fn keep(&mut self, failed: FailedRun) {
        let place = self.place(&failed);
        if place < SMALLEST_MAX {
            self.smallest.insert(place, failed);
            self.smallest.truncate(SMALLEST_MAX);
        }
    }

    fn absorb(&mut self, other: Self) {
        let first = |kind: &Self| kind.seeds.first().copied();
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
        if let Some(small) = other.small {
            self.keep_small(small);
        }
    }

    fn keep_small(&mut self, small: SmallRun) {
        let size = |small: &SmallRun| size(small.shrunk.after);
        if self
            .small
            .as_ref()
            .is_none_or(|known| size(&small) < size(known))
        {
            self.small = Some(small);
        }
    }
}
