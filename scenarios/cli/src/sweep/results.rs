//! The accumulated results of a sweep.
//!
//! The digest of every run is kept, at 16 bytes each, and the sweep's digest is computed from
//! them in scenario and seed order. Resumed and sharded sweeps can thus be compared with
//! uninterrupted ones.

use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use steadfast_sim::__private::host::{MomentCounts, OperationCounts, RunCounts};
use steadfast_sim::__private::{Doubt, PROCESS_GAPS, kind_of};
use steadfast_sim::Outcome;
use steadfast_sim::sweep::{
    FaultFigures, Figures, ScenarioFigures, SeedResult, Seeds, SweepDigest,
};
use steadfast_sim::trace::Digest;

use super::failure_groups::{FailedRun, FailureGroups};
use super::inputs::Inputs;
use super::rounds::{Candidate, next_round};
use super::runs::{RunId, RunSet};
use super::shard::Shard;
use crate::output::note;

/// Reachability assertions, and whether each has held in some run.
pub(crate) type Assertions = BTreeMap<String, bool>;

/// The results of a test file's examination for leaks, orphans and swallowed errors.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Findings {
    /// Whether the leaks have yet to be counted.
    pub(crate) is_undecided: bool,
    #[serde(rename = "warnings")]
    pub(crate) doubts: Vec<Doubt>,
    /// The checks that have not run.
    pub(crate) notes: Vec<String>,
}

impl Findings {
    fn absorb(&mut self, other: Self) {
        self.is_undecided |= other.is_undecided;
        add_new(&mut self.doubts, other.doubts);
        add_new(&mut self.notes, other.notes);
    }

    /// Prints the notes. Only `verbose` adds the one that is the same for every sweep.
    pub(crate) fn print(&self, verbose: bool) {
        for text in (self.notes.iter()).filter(|text| verbose || *text != PROCESS_GAPS) {
            note(text);
        }
    }
}

fn add_new<T: PartialEq>(known: &mut Vec<T>, mut new: Vec<T>) {
    new.retain(|item| !known.contains(item));
    known.extend(new);
}

/// A batch of consecutive runs, stored as one line of a journal.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Batch {
    /// The digests of the runs, in run order.
    digests: Digests,
    /// The failed runs, in run order.
    failed: Vec<FailedRun>,
    /// Statistics of the scenarios that were run.
    scenarios: Vec<ScenarioFigures>,
    faults: BTreeMap<String, FaultFigures>,
    /// The results of reachability assertions that earlier batches lack.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) assertions: Assertions,
    /// The operations of a test file's histories.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    operations: Option<OperationCounts>,
    /// The moments of a test file's hosts.
    #[serde(default, skip_serializing_if = "MomentCounts::is_empty")]
    moments: MomentCounts,
    /// The real paths that the runs have used since the previous batch. They share its line, so that a
    /// crash cannot keep the results without them.
    #[serde(default, skip_serializing_if = "Inputs::is_empty")]
    pub(crate) inputs: Inputs,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) findings: Option<Findings>,
    /// The number of runs that the sweep had started when it was interrupted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) started: Option<u64>,
    /// Wall-clock time of the batch.
    wall: Duration,
}

/// Digests, serialized as a single hexadecimal string.
#[derive(Debug, Clone, Default, PartialEq)]
struct Digests(Vec<Digest>);

/// Collects runs into a batch.
pub(crate) struct BatchBuilder {
    names: Vec<&'static str>,
    figures: Figures,
    digests: Vec<Digest>,
    failed: Vec<FailedRun>,
    operations: Option<OperationCounts>,
    moments: MomentCounts,
}

/// The results of all completed runs of a sweep.
pub(crate) struct Results {
    /// The planned runs.
    runs: RunSet,
    /// The total number of runs that each scenario has after the current round, if there is one.
    round: Vec<u64>,
    /// The highest completed run. Without rounds, all lower runs are complete, too.
    last: Option<RunId>,
    pub(crate) done: u64,
    /// The number of runs that were started before an interruption. The sweep must not end before
    /// them, because one may have been reported as failed.
    pub(crate) started: u64,
    /// The seed before which the sweep stopped as requested. All started runs are complete.
    ended_before: Option<u64>,
    scenarios: Vec<ScenarioFigures>,
    faults: BTreeMap<String, FaultFigures>,
    pub(crate) assertions: Assertions,
    operations: Option<OperationCounts>,
    moments: MomentCounts,
    pub(crate) inputs: Inputs,
    pub(crate) findings: Findings,
    pub(crate) groups: FailureGroups,
    pub(crate) wall: Duration,
    /// The digests of each scenario, in ascending order of seed.
    digests: Vec<Vec<Digest>>,
    /// The outcome keys of failed runs, by scenario and seed.
    outcomes: BTreeMap<(usize, u64), String>,
}

/// The combined results of all parts of a sweep.
pub(crate) struct Totals {
    pub(crate) seeds: Seeds,
    pub(crate) shard: Shard,
    pub(crate) scenarios: Vec<ScenarioFigures>,
    pub(crate) faults: BTreeMap<String, FaultFigures>,
    pub(crate) assertions: Assertions,
    pub(crate) operations: Option<OperationCounts>,
    pub(crate) moments: MomentCounts,
    pub(crate) findings: Findings,
    pub(crate) groups: FailureGroups,
    pub(crate) wall: Duration,
    pub(crate) digest: Digest,
}

impl BatchBuilder {
    pub(crate) fn new(names: Vec<&'static str>) -> Self {
        Self {
            figures: Figures::new(names.iter().copied()),
            names,
            digests: Vec::new(),
            failed: Vec::new(),
            operations: None,
            moments: MomentCounts::default(),
        }
    }

    /// Adds the next run, with its details if it failed.
    pub(crate) fn add(&mut self, result: &SeedResult, failed: Option<FailedRun>) {
        self.figures.add(result);
        // The format needs a digest for every run. One without a trace has zero, and is in `failed`.
        self.digests.push(result.planned.run.report.digest);
        self.failed.extend(failed);
    }

    /// Adds a failed census run, which has no place in the order of the seeds.
    pub(crate) fn add_census(&mut self, result: &SeedResult, failed: Option<FailedRun>) {
        self.figures.add(result);
        self.failed.extend(failed);
    }

    pub(crate) fn add_counts(&mut self, counts: RunCounts) {
        accumulate_operations(&mut self.operations, counts.operations);
        self.moments.absorb(counts.moments);
    }

    pub(crate) const fn count(&self) -> usize {
        self.digests.len()
    }

    /// Takes the runs collected since the previous batch.
    pub(crate) fn take_batch(&mut self, wall: Duration) -> Batch {
        let names = self.names.iter().copied();
        let figures = mem::replace(&mut self.figures, Figures::new(names));
        Batch {
            digests: Digests(mem::take(&mut self.digests)),
            failed: mem::take(&mut self.failed),
            scenarios: (figures.scenarios.into_iter())
                .filter(|scenario| scenario.runs > 0)
                .collect(),
            faults: figures.faults,
            assertions: Assertions::new(),
            operations: self.operations.take(),
            moments: mem::take(&mut self.moments),
            inputs: Inputs::default(),
            findings: None,
            started: None,
            wall,
        }
    }
}

impl Results {
    /// Creates empty results.
    pub(crate) fn new<'a>(runs: RunSet, names: impl IntoIterator<Item = &'a str>) -> Self {
        let figures = Figures::new(names);
        Self {
            runs,
            round: Vec::new(),
            last: None,
            done: 0,
            started: 0,
            ended_before: None,
            digests: vec![Vec::new(); figures.scenarios.len()],
            scenarios: figures.scenarios,
            faults: figures.faults,
            assertions: Assertions::new(),
            operations: None,
            moments: MomentCounts::default(),
            inputs: Inputs::default(),
            findings: Findings::default(),
            groups: FailureGroups::default(),
            wall: Duration::ZERO,
            outcomes: BTreeMap::new(),
        }
    }

    /// Returns the highest completed run.
    pub(crate) const fn last(&self) -> Option<RunId> {
        self.last
    }

    /// Returns the digest of the first scenario's lowest seed, if that has run.
    pub(crate) fn first_digest(&self) -> Option<Digest> {
        self.digests.first()?.first().copied()
    }

    /// Returns the planned runs.
    pub(crate) const fn planned(&self) -> RunSet {
        self.runs
    }

    /// Returns the remaining runs of the current round, or of a sweep without rounds, in execution
    /// order.
    pub(crate) fn remaining(&self) -> Box<dyn Iterator<Item = RunId>> {
        if !self.runs.has_rounds() {
            return Box::new(self.runs.after(self.last));
        }
        let scenarios = self.digests.iter().zip(&self.round);
        let positions = scenarios.map(|(done, target)| done.len()..*target as usize);
        Box::new(self.runs.of_round(positions.collect()))
    }

    fn is_between_rounds(&self) -> bool {
        self.runs.has_rounds() && self.remaining().next().is_none()
    }

    /// Returns the next round, if one is due.
    pub(crate) fn next_round(&self, weight_of: fn(&str) -> u32) -> Option<Vec<u64>> {
        let scenarios = self.scenarios.iter().enumerate();
        let candidates = scenarios.map(|(scenario, figures)| Candidate {
            figures,
            weight: weight_of(&figures.name),
            runs_max: self.runs.count_of(scenario),
        });
        self.is_between_rounds()
            .then(|| next_round(&Vec::from_iter(candidates)))
    }

    /// Starts a round. Fails if it does not continue this sweep.
    pub(crate) fn start_round(&mut self, round: Vec<u64>) -> Result<(), String> {
        if self.is_between_rounds() && round.len() == self.scenarios.len() {
            self.round = round;
            if !self.is_between_rounds() {
                return Ok(());
            }
        }
        Err("the round does not continue the sweep".to_owned())
    }

    /// Removes the seeds that a time-limited sweep never started from the planned runs.
    pub(crate) fn drop_unstarted_seeds(&mut self) {
        let failed = self
            .groups
            .iter()
            .flat_map(|group| group.seeds.iter().copied());
        let last = failed.chain(self.last.map(|last| last.seed)).max();
        let last = last.unwrap_or_else(|| self.runs.seeds.range().start);
        self.runs = self.runs.before(last.saturating_add(1));
    }

    /// Returns the planned runs, up to the seed at which the sweep stopped, if any.
    pub(crate) fn runs(&self) -> RunSet {
        self.ended_before
            .map_or(self.runs, |seed| self.runs.before(seed))
    }

    /// Returns `true` if no run is missing.
    pub(crate) fn is_complete(&self) -> bool {
        self.ended_before.is_some() || self.done == self.runs.count()
    }

    /// Returns the number of runs that an incomplete sweep should have had. One with rounds lacks
    /// the rest of its round, or at least one run of the next.
    pub(crate) fn expected(&self) -> u64 {
        if self.runs.has_rounds() {
            let round = self.round.iter().copied().fold(0, u64::saturating_add);
            round.max(self.done + 1)
        } else {
            self.runs.count().max(self.started)
        }
    }

    /// Records that the sweep stopped before `seed`, as requested. Adding more runs clears
    /// this.
    pub(crate) fn end_before(&mut self, seed: u64) -> Result<(), String> {
        let is_reached = if self.runs.has_rounds() {
            self.last.is_some_and(|last| last.seed + 1 == seed)
        } else {
            self.runs.before(seed).count() == self.done
        };
        if !is_reached {
            return Err(format!("runs of seeds before {seed} are missing"));
        }
        self.ended_before = Some(seed);
        Ok(())
    }

    /// Adds a failure whose predecessors have not all completed. It is not part of the digest or the
    /// journal, so a resumed sweep repeats it.
    pub(crate) fn add_out_of_order(&mut self, result: &SeedResult, failed: FailedRun) {
        let mut figures =
            Figures::new(self.scenarios.iter().map(|scenario| scenario.name.as_str()));
        figures.add(result);
        accumulate(&mut self.scenarios, &figures.scenarios);
        self.groups.add(failed);
    }

    /// Adds the next batch. Fails if the batch does not belong to this sweep.
    pub(crate) fn add_batch(&mut self, batch: Batch) -> Result<(), String> {
        let mut order = self.remaining();
        for digest in &batch.digests.0 {
            let run = order
                .next()
                .ok_or("the batch has more runs than the sweep")?;
            self.digests[run.scenario].push(*digest);
            self.last = self.last.max(Some(run));
            self.done += 1;
            self.ended_before = None;
        }
        if let Some(started) = batch.started {
            self.started = self.started.max(started);
            self.ended_before = None;
        }
        self.wall += batch.wall;
        for figures in &batch.scenarios {
            let scenario = self.position_of(&figures.name)?;
            self.scenarios[scenario].absorb(figures);
        }
        for failed in batch.failed {
            let scenario = self.position_of(&failed.scenario)?;
            let outcome = failed.outcome.clone();
            self.outcomes.insert((scenario, failed.seed), outcome);
            self.groups.add(failed);
        }
        accumulate_faults(&mut self.faults, &batch.faults);
        accumulate_assertions(&mut self.assertions, batch.assertions);
        accumulate_operations(&mut self.operations, batch.operations);
        self.moments.absorb(batch.moments);
        self.inputs.absorb(batch.inputs);
        if let Some(findings) = batch.findings {
            // A later examination replaces the verdict, but does not see the earlier runs' warnings.
            self.findings.is_undecided = false;
            self.findings.notes.clear();
            self.findings.absorb(findings);
        }
        Ok(())
    }

    /// Returns the position of a scenario that a batch names.
    fn position_of(&self, name: &str) -> Result<usize, &'static str> {
        let mut scenarios = self.scenarios.iter();
        let position = scenarios.position(|scenario| *scenario.name == *name);
        position.ok_or("the batch has a scenario that is not in the sweep")
    }
}

impl Totals {
    /// Combines the parts of one sweep. `parts` must not be empty.
    pub(crate) fn of(parts: Vec<Results>) -> Self {
        let digest = digest(&parts);
        let ranges = || parts.iter().map(|part| part.runs().seeds.range());
        let first = ranges().map(|range| range.start).min();
        let end = ranges().map(|range| range.end).max();
        let seeds = Seeds::new(first.unwrap_or(0)..end.unwrap_or(1));
        let shard = match parts.as_slice() {
            [part] => part.runs.shard,
            _ => Shard::WHOLE,
        };
        let mut parts = parts.into_iter();
        let first = parts.next().expect("a sweep has at least one part");
        let mut total = Self {
            seeds: seeds.expect("no part has an empty range"),
            shard,
            scenarios: first.scenarios,
            faults: first.faults,
            assertions: first.assertions,
            operations: first.operations,
            moments: first.moments,
            findings: first.findings,
            groups: first.groups,
            wall: first.wall,
            digest,
        };
        let names: Vec<_> = (total.scenarios.iter())
            .map(|scenario| scenario.name.clone())
            .collect();
        for part in parts {
            accumulate(&mut total.scenarios, &part.scenarios);
            accumulate_faults(&mut total.faults, &part.faults);
            accumulate_assertions(&mut total.assertions, part.assertions);
            accumulate_operations(&mut total.operations, part.operations);
            total.moments.absorb(part.moments);
            total.groups.merge(part.groups, &names);
            total.findings.absorb(part.findings);
            total.wall += part.wall;
        }
        total
    }

    /// Returns the reachability assertions that held in no run.
    pub(crate) fn never_held(&self) -> Vec<String> {
        let unmet = self.assertions.iter().filter(|(_, has_held)| !**has_held);
        unmet.map(|(name, _)| name.clone()).collect()
    }

    /// Returns the totals over all scenarios.
    pub(crate) fn sum(&self) -> ScenarioFigures {
        let mut figures = Figures::new([]);
        figures.scenarios.clone_from(&self.scenarios);
        figures.total()
    }
}

/// Returns the number of effective episodes for each kind of fault, as a test file names it.
pub(crate) fn effects_by_kind(faults: &BTreeMap<String, FaultFigures>) -> BTreeMap<&str, u64> {
    let mut effects = BTreeMap::new();
    for (fault, figures) in faults {
        *effects.entry(kind_of(fault)).or_default() += figures.effective;
    }
    effects
}

/// Adds `figures` to the totals of the matching scenarios.
fn accumulate(sums: &mut [ScenarioFigures], figures: &[ScenarioFigures]) {
    for scenario in figures {
        if let Some(sum) = sums.iter_mut().find(|sum| sum.name == scenario.name) {
            sum.absorb(scenario);
        }
    }
}

/// Adds `figures` to the totals of the matching faults.
fn accumulate_faults(
    sums: &mut BTreeMap<String, FaultFigures>,
    figures: &BTreeMap<String, FaultFigures>,
) {
    for (fault, figures) in figures {
        sums.entry(fault.clone()).or_default().absorb(figures);
    }
}

fn accumulate_assertions(sums: &mut Assertions, assertions: Assertions) {
    for (name, has_held) in assertions {
        *sums.entry(name).or_default() |= has_held;
    }
}

fn accumulate_operations(sum: &mut Option<OperationCounts>, counts: Option<OperationCounts>) {
    if let Some(counts) = counts {
        *sum.get_or_insert_default() += counts;
    }
}

/// Returns the digest of all runs, ordered by scenario and seed. It is independent of
/// execution order and of how the sweep was divided.
fn digest(parts: &[Results]) -> Digest {
    let passed = Outcome::Passed.key();
    let mut digest = SweepDigest::new();
    let scenarios = parts.iter().map(|part| part.digests.len()).max();
    for scenario in 0..scenarios.unwrap_or(0) {
        let mut runs: Vec<(u64, Digest, &str)> = Vec::new();
        for part in parts {
            let seeds = part.runs.seeds_of(scenario);
            runs.extend(seeds.zip(&part.digests[scenario]).map(|(seed, digest)| {
                let outcome = part.outcomes.get(&(scenario, seed));
                (seed, *digest, outcome.map_or(&*passed, String::as_str))
            }));
        }
        runs.sort_by_key(|(seed, ..)| *seed);
        for (seed, of_run, outcome) in runs {
            digest.add(scenario, seed, of_run, outcome);
        }
    }
    digest.digest()
}

impl Serialize for Digests {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let digits: String = self.0.iter().map(Digest::to_string).collect();
        serializer.serialize_str(&digits)
    }
}

impl<'de> Deserialize<'de> for Digests {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        const DIGITS: usize = 32;
        let digits = String::deserialize(deserializer)?;
        let digests = digits.as_bytes().chunks(DIGITS).map(|digits| {
            let digits = str::from_utf8(digits).map_err(serde::de::Error::custom)?;
            digits.parse().map_err(serde::de::Error::custom)
        });
        digests.collect::<Result<_, _>>().map(Self)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use steadfast_sim::sweep::PlannedRun;
    use steadfast_sim::{Plan, Run, RunReport};

    use super::*;

    use crate::sweep::runs::tests::runs;

    const NAMES: [&str; 3] = ["a", "b", "c"];

    /// Returns a run that stalls if the sum of its scenario and its seed is a multiple of 4.
    pub(crate) fn result(scenario: usize, seed: u64) -> SeedResult {
        let outcome = match (seed + scenario as u64) % 4 {
            0 => Outcome::Stalled {
                bound: steadfast_sim::StallBound::Liveness,
                live: Vec::new(),
            },
            _ => Outcome::Passed,
        };
        let report = RunReport {
            digest: Digest(u128::from(seed) * 1_000 + scenario as u128),
            messages: seed,
            ..RunReport::lost(outcome)
        };
        SeedResult {
            scenario,
            seed,
            planned: PlannedRun {
                plan: Plan::new(NAMES[scenario], seed, 3),
                run: Run {
                    report,
                    trace: Vec::new(),
                    prefix_digests: Vec::new(),
                },
            },
        }
    }

    #[test]
    fn failure_out_of_order_is_reported_but_not_resumed_from() {
        let runs = runs(NAMES.len(), "0..100", "1/1");
        let mut results = Results::new(runs, NAMES);
        let stalled = result(0, 8);
        results.add_out_of_order(&stalled, FailedRun::new(&stalled.planned, true));
        assert!(results.last().is_none());
        results.drop_unstarted_seeds();
        let totals = Totals::of(vec![results]);
        assert_eq!((totals.sum().stalled, totals.groups.len()), (1, 1));
        assert_eq!(totals.seeds.range(), 0..9);
    }

    #[test]
    fn timed_sweep_without_a_result_keeps_only_its_first_seed() {
        let mut results = Results::new(runs(NAMES.len(), "5..100", "1/1"), NAMES);
        results.drop_unstarted_seeds();
        assert_eq!(results.runs().seeds.range(), 5..6);
    }

    /// Completes all runs, in small batches.
    fn completed(runs: RunSet) -> Results {
        let mut results = Results::new(runs, NAMES);
        let mut builder = BatchBuilder::new(NAMES.to_vec());
        for run in runs.after(None) {
            let result = result(run.scenario, run.seed);
            let has_failed = result.planned.run.report.outcome != Outcome::Passed;
            let failed = has_failed.then(|| FailedRun::new(&result.planned, true));
            builder.add(&result, failed);
            if builder.count() == 4 {
                let batch = builder.take_batch(Duration::from_secs(1));
                // Round-trip through the journal format.
                let line = serde_json::to_string(&batch).unwrap();
                assert_eq!(serde_json::from_str::<Batch>(&line).unwrap(), batch);
                results.add_batch(batch).unwrap();
            }
        }
        let rest = builder.take_batch(Duration::ZERO);
        results.add_batch(rest).unwrap();
        assert!(results.is_complete());
        results
    }

    #[test]
    fn digest_is_independent_of_sharding_and_execution_order() {
        let runs = |shard: &str| runs(NAMES.len(), "5..16", shard);
        let mut figures = Figures::new(NAMES);
        for scenario in 0..NAMES.len() {
            for seed in 5..16 {
                figures.add(&result(scenario, seed));
            }
        }
        let whole = Totals::of(vec![completed(runs("1/1"))]);
        let shards = ["4/4", "1/4", "3/4", "2/4"].map(|shard| completed(runs(shard)));
        let merged = Totals::of(shards.into());
        for total in [whole, merged] {
            assert_eq!(total.digest, figures.digest());
            assert_eq!(total.scenarios, figures.scenarios);
            let groups = total.groups.iter();
            let groups: Vec<_> = groups
                .map(|group| (&*group.scenario, &*group.seeds))
                .collect();
            let expected: [(&str, &[u64]); 3] =
                [("c", &[6, 10, 14]), ("b", &[7, 11, 15]), ("a", &[8, 12])];
            assert_eq!(groups, expected);
        }
    }

    #[test]
    fn batch_of_another_sweep_is_rejected() {
        let runs = runs(NAMES.len(), "0..1", "1/1");
        let mut results = completed(runs);
        let mut builder = BatchBuilder::new(NAMES.to_vec());
        builder.add(&result(0, 1), None);
        let batch = builder.take_batch(Duration::ZERO);
        assert!(results.add_batch(batch).is_err());
    }
}
