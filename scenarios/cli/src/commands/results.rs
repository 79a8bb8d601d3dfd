//! The accumulated results of a sweep.

use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use steadfast_sim::Outcome;
use steadfast_sim::sweep::{
    FaultFigures, Figures, ScenarioFigures, SeedResult, Seeds, SweepDigest,
};
use steadfast_sim::trace::Digest;

use super::kinds::{FailedRun, Kinds};
use super::runs::{OneRun, Runs};
use crate::cli::Shard;

/// A batch of consecutive runs, stored as one line of a journal.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Portion {
    /// The digests of the runs, in run order.
    digests: Digests,
    /// The failed runs, in run order.
    failed: Vec<FailedRun>,
    /// Statistics of the scenarios that were run.
    scenarios: Vec<ScenarioFigures>,
    faults: BTreeMap<String, FaultFigures>,
    /// Wall-clock time of the batch.
    wall: Duration,
}

/// Digests, serialized as a single hexadecimal string.
#[derive(Debug, Clone, Default, PartialEq)]
struct Digests(Vec<Digest>);

/// Collects runs into a batch.
pub(super) struct Collector {
    names: Vec<&'static str>,
    figures: Figures,
    digests: Vec<Digest>,
    failed: Vec<FailedRun>,
}

/// The results of all completed runs of a sweep.
pub(super) struct Results {
    /// The planned runs.
    runs: Runs,
    /// The last completed run. All earlier runs are complete, too.
    last: Option<OneRun>,
    pub(super) done: u64,
    /// The seed before which the sweep stopped as requested. All earlier runs are complete.
    ended_before: Option<u64>,
    scenarios: Vec<ScenarioFigures>,
    faults: BTreeMap<String, FaultFigures>,
    pub(super) kinds: Kinds,
    pub(super) wall: Duration,
    /// The digests of each scenario, in ascending order of seed.
    digests: Vec<Vec<Digest>>,
    /// The outcome keys of failed runs, by scenario and seed.
    outcomes: BTreeMap<(usize, u64), String>,
}

/// The combined results of all parts of a sweep.
pub(super) struct Total {
    pub(super) seeds: Seeds,
    pub(super) shard: Shard,
    pub(super) scenarios: Vec<ScenarioFigures>,
    pub(super) faults: BTreeMap<String, FaultFigures>,
    pub(super) kinds: Kinds,
    pub(super) wall: Duration,
    pub(super) digest: Digest,
}

impl Collector {
    pub(super) fn new(names: Vec<&'static str>) -> Self {
        Self {
            figures: Figures::new(names.iter().copied()),
            names,
            digests: Vec::new(),
            failed: Vec::new(),
        }
    }

    /// Adds the next run, with its details if it failed.
    pub(super) fn add(&mut self, result: &SeedResult, failed: Option<FailedRun>) {
        self.figures.add(result);
        self.digests.push(result.planned.run.report.digest);
        self.failed.extend(failed);
    }

    pub(super) const fn count(&self) -> usize {
        self.digests.len()
    }

    /// Takes the runs collected since the previous batch.
    pub(super) fn portion(&mut self, wall: Duration) -> Portion {
        let names = self.names.iter().copied();
        let figures = mem::replace(&mut self.figures, Figures::new(names));
        Portion {
            digests: Digests(mem::take(&mut self.digests)),
            failed: mem::take(&mut self.failed),
            scenarios: (figures.scenarios.into_iter())
                .filter(|scenario| scenario.runs > 0)
                .collect(),
            faults: figures.faults,
            wall,
        }
    }
}

impl Results {
    /// Creates empty results.
    pub(super) fn new<'a>(runs: Runs, names: impl IntoIterator<Item = &'a str>) -> Self {
        let figures = Figures::new(names);
        Self {
            runs,
            last: None,
            done: 0,
            ended_before: None,
            digests: vec![Vec::new(); figures.scenarios.len()],
            scenarios: figures.scenarios,
            faults: figures.faults,
            kinds: Kinds::default(),
            wall: Duration::ZERO,
            outcomes: BTreeMap::new(),
        }
    }

    /// Returns the last completed run.
    pub(super) const fn last(&self) -> Option<OneRun> {
        self.last
    }

    /// Returns the planned runs.
    pub(super) const fn planned(&self) -> Runs {
        self.runs
    }

    /// Removes the seeds that a time-limited sweep never started from the planned runs.
    pub(super) fn forget_rest(&mut self) {
        let begun = self.last.map_or(0, |last| last.seed.saturating_add(1));
        self.runs = self.runs.before(begun);
    }

    /// Returns the planned runs, up to the seed at which the sweep stopped, if any.
    pub(super) fn runs(&self) -> Runs {
        self.ended_before
            .map_or(self.runs, |seed| self.runs.before(seed))
    }

    /// Returns `true` if no run is missing.
    pub(super) fn are_complete(&self) -> bool {
        self.done == self.runs().count()
    }

    /// Records that the sweep stopped before `seed`, as requested. Adding more runs clears
    /// this.
    pub(super) fn end_before(&mut self, seed: u64) -> Result<(), String> {
        if self.runs.before(seed).count() != self.done {
            return Err(format!("runs of seeds before {seed} are missing"));
        }
        self.ended_before = Some(seed);
        Ok(())
    }

    /// Adds the next batch. Fails if the batch does not belong to this sweep.
    pub(super) fn absorb(&mut self, portion: Portion) -> Result<(), String> {
        let mut order = self.runs.after(self.last);
        for digest in &portion.digests.0 {
            let run = order
                .next()
                .ok_or("the batch has more runs than the sweep")?;
            self.digests[run.scenario].push(*digest);
            self.last = Some(run);
            self.done += 1;
            self.ended_before = None;
        }
        self.wall += portion.wall;
        for failed in portion.failed {
            let mut names = self.scenarios.iter().map(|scenario| &scenario.name);
            let scenario = names.position(|name| *name == failed.scenario);
            let scenario = scenario.ok_or("the batch has a scenario that is not in the sweep")?;
            let outcome = failed.outcome.clone();
            self.outcomes.insert((scenario, failed.seed), outcome);
            self.kinds.add(failed);
        }
        add_up(&mut self.scenarios, &portion.scenarios);
        add_up_faults(&mut self.faults, &portion.faults);
        Ok(())
    }
}

impl Total {
    /// Combines the parts of one sweep. `parts` must not be empty.
    pub(super) fn of(parts: Vec<Results>) -> Self {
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
            kinds: first.kinds,
            wall: first.wall,
            digest,
        };
        let names: Vec<_> = (total.scenarios.iter())
            .map(|scenario| scenario.name.clone())
            .collect();
        for part in parts {
            add_up(&mut total.scenarios, &part.scenarios);
            add_up_faults(&mut total.faults, &part.faults);
            total.kinds.absorb(part.kinds, &names);
            total.wall += part.wall;
        }
        total
    }

    /// Returns the totals over all scenarios.
    pub(super) fn sum(&self) -> ScenarioFigures {
        let mut figures = Figures::new([]);
        figures.scenarios.clone_from(&self.scenarios);
        figures.total()
    }
}

/// Adds `figures` to the totals of the matching scenarios.
fn add_up(sums: &mut [ScenarioFigures], figures: &[ScenarioFigures]) {
    for scenario in figures {
        if let Some(sum) = sums.iter_mut().find(|sum| sum.name == scenario.name) {
            sum.absorb(scenario);
        }
    }
}

/// Adds `figures` to the totals of the matching faults.
fn add_up_faults(
    sums: &mut BTreeMap<String, FaultFigures>,
    figures: &BTreeMap<String, FaultFigures>,
) {
    for (fault, figures) in figures {
        sums.entry(fault.clone()).or_default().absorb(figures);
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
mod tests {
    use steadfast_sim::sweep::PlannedRun;
    use steadfast_sim::{Plan, Run, RunReport};

    use super::*;

    const NAMES: [&str; 3] = ["a", "b", "c"];

    fn result(run: OneRun) -> SeedResult {
        let outcome = match (run.seed + run.scenario as u64) % 4 {
            0 => Outcome::Stalled {
                bound: "liveness".to_owned(),
                live: Vec::new(),
            },
            _ => Outcome::Passed,
        };
        let report = RunReport {
            digest: Digest(u128::from(run.seed) * 1_000 + run.scenario as u128),
            messages: run.seed,
            ..RunReport::lost(outcome)
        };
        SeedResult {
            scenario: run.scenario,
            seed: run.seed,
            planned: PlannedRun {
                plan: Plan::new(NAMES[run.scenario], run.seed, 3),
                run: Run {
                    report,
                    trace: Vec::new(),
                    prefix_digests: Vec::new(),
                },
            },
        }
    }

    /// Completes all runs, in small batches.
    fn done(runs: Runs) -> Results {
        let mut results = Results::new(runs, NAMES);
        let mut collector = Collector::new(NAMES.to_vec());
        for run in runs.after(None) {
            let result = result(run);
            let has_failed = result.planned.run.report.outcome != Outcome::Passed;
            let failed = has_failed.then(|| FailedRun::new(&result.planned, true));
            collector.add(&result, failed);
            if collector.count() == 4 {
                let portion = collector.portion(Duration::from_secs(1));
                // Round-trip through the journal format.
                let line = serde_json::to_string(&portion).unwrap();
                assert_eq!(serde_json::from_str::<Portion>(&line).unwrap(), portion);
                results.absorb(portion).unwrap();
            }
        }
        results.absorb(collector.portion(Duration::ZERO)).unwrap();
        assert!(results.are_complete());
        results
    }

    #[test]
    fn the_digest_is_that_of_runs_in_the_order_of_scenarios_and_seeds() {
        let runs = |shard: &str| Runs {
            scenarios: NAMES.len(),
            seeds: "5..16".parse().unwrap(),
            shard: shard.parse().unwrap(),
        };
        let mut figures = Figures::new(NAMES);
        for scenario in 0..NAMES.len() {
            for seed in 5..16 {
                figures.add(&result(OneRun { seed, scenario }));
            }
        }
        let whole = Total::of(vec![done(runs("1/1"))]);
        let shards = ["4/4", "1/4", "3/4", "2/4"].map(|shard| done(runs(shard)));
        let merged = Total::of(shards.into());
        for total in [whole, merged] {
            assert_eq!(total.digest, figures.digest());
            assert_eq!(total.scenarios, figures.scenarios);
            let kinds = total.kinds.iter();
            let kinds: Vec<_> = kinds.map(|kind| (&*kind.scenario, &*kind.seeds)).collect();
            let expected: [(&str, &[u64]); 3] =
                [("c", &[6, 10, 14]), ("b", &[7, 11, 15]), ("a", &[8, 12])];
            assert_eq!(kinds, expected);
        }
    }

    #[test]
    fn batch_of_another_sweep_is_rejected() {
        let runs = Runs {
            scenarios: NAMES.len(),
            seeds: "0..1".parse().unwrap(),
            shard: Shard::WHOLE,
        };
        let mut results = done(runs);
        let mut collector = Collector::new(NAMES.to_vec());
        collector.add(
            &result(OneRun {
                seed: 1,
                scenario: 0,
            }),
            None,
        );
        assert!(results.absorb(collector.portion(Duration::ZERO)).is_err());
    }
}
