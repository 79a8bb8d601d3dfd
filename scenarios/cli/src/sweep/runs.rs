//! The set of runs in a sweep, and their order.

use std::num::NonZeroU64;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use steadfast_sim::sweep::Seeds;

use super::shard::Shard;

/// The combinations of seed and scenario, or one shard of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RunSet {
    /// Number of scenarios.
    pub(crate) scenarios: usize,
    pub(crate) seeds: Seeds,
    pub(crate) shard: Shard,
    pub(crate) division: Division,
}

/// The way in which a sweep divides its runs among the scenarios.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Division {
    /// Every scenario runs every seed.
    Equal,
    /// Every scenario runs as many of its first seeds as the [rounds](super::rounds) assign to it.
    Rounds,
    /// Occurs only in the journals of releases up to 0.1.5.
    Weighted(Weight),
}

/// A scenario that runs every seed, while the others run only one in `factor`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Weight {
    pub(crate) scenario: usize,
    pub(crate) factor: NonZeroU64,
}

/// One run: a seed and a scenario index. Without rounds, runs are executed in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RunId {
    pub(crate) seed: u64,
    pub(crate) scenario: usize,
}

impl RunSet {
    /// Returns the runs after `last`, or all runs, in execution order. Each seed is run
    /// with all scenarios before the next seed, so the first runs cover every scenario.
    pub(crate) fn after(self, last: Option<RunId>) -> impl Iterator<Item = RunId> {
        let range = self.seeds.range();
        let first = last.map_or(range.start, |last| last.seed);
        let runs = (first..range.end).flat_map(move |seed| {
            (0..self.scenarios).map(move |scenario| RunId { seed, scenario })
        });
        runs.filter(move |run| Some(*run) > last && self.contains(*run))
    }

    /// Returns the runs of a round in execution order, given the positions of each scenario's runs
    /// among its seeds.
    pub(crate) fn of_round(self, positions: Vec<Range<usize>>) -> impl Iterator<Item = RunId> {
        let positions = positions.into_iter().enumerate();
        positions.flat_map(move |(scenario, range)| {
            let seeds = self.seeds_of(scenario).take(range.end).skip(range.start);
            seeds.map(move |seed| RunId { seed, scenario })
        })
    }

    pub(crate) const fn has_rounds(self) -> bool {
        matches!(self.division, Division::Rounds)
    }

    /// Returns the seeds of one scenario, in ascending order.
    pub(crate) fn seeds_of(self, scenario: usize) -> impl Iterator<Item = u64> {
        let range = self.seeds.range();
        let to_usize = |count| usize::try_from(count).unwrap_or(usize::MAX);
        range
            .step_by(to_usize(self.stride_of(scenario)))
            .skip(to_usize(self.offset_of(scenario)))
            .step_by(to_usize(self.shard.count()))
    }

    /// Returns the runs with seeds below `seed`, which must not be the first seed.
    pub(crate) fn before(self, seed: u64) -> Self {
        let first = self.seeds.range().start;
        let seeds = Seeds::new(first..seed.min(self.seeds.range().end));
        let seeds = seeds.unwrap_or(self.seeds);
        Self { seeds, ..self }
    }

    /// Returns the number of runs.
    pub(crate) fn count(self) -> u64 {
        (0..self.scenarios)
            .map(|scenario| self.count_of(scenario))
            .fold(0, u64::saturating_add)
    }

    /// Returns the number of runs of one scenario.
    pub(crate) fn count_of(self, scenario: usize) -> u64 {
        let seeds = self.seeds.count().div_ceil(self.stride_of(scenario));
        let seeds = seeds.saturating_sub(self.offset_of(scenario));
        seeds.div_ceil(self.shard.count())
    }

    /// Returns the distance between two seeds of a scenario, in all shards together.
    fn stride_of(self, scenario: usize) -> u64 {
        match self.division {
            Division::Weighted(weight) if weight.scenario != scenario => weight.factor.get(),
            Division::Equal | Division::Rounds | Division::Weighted(_) => 1,
        }
    }

    /// Returns the number of the scenario's seeds that precede its first one in this shard.
    const fn offset_of(self, scenario: usize) -> u64 {
        let shards = self.shard.count();
        (self.shard.number() - 1 + shards - scenario as u64 % shards) % shards
    }

    /// Returns `true` if the run is in this shard. Each scenario starts at a different
    /// shard, so both scenarios and seeds are spread evenly across shards.
    fn contains(self, run: RunId) -> bool {
        let shards = self.shard.count();
        let distance = run.seed - self.seeds.range().start;
        let stride = self.stride_of(run.scenario);
        distance.is_multiple_of(stride)
            && distance / stride % shards == self.offset_of(run.scenario)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn runs(scenarios: usize, seeds: &str, shard: &str) -> RunSet {
        RunSet {
            scenarios,
            seeds: seeds.parse().unwrap(),
            shard: shard.parse().unwrap(),
            division: Division::Equal,
        }
    }

    #[test]
    fn weight_thins_out_the_other_scenarios_in_every_shard() {
        let weighted = |shard| RunSet {
            division: Division::Weighted(Weight {
                scenario: 1,
                factor: NonZeroU64::new(3).unwrap(),
            }),
            ..runs(2, "5..15", shard)
        };
        assert!(weighted("1/1").seeds_of(0).eq([5, 8, 11, 14]));
        assert!(weighted("1/1").seeds_of(1).eq(5..15));
        assert!(weighted("2/3").seeds_of(0).eq([8]));
        for part in ["1/1", "1/3", "2/3", "3/3"].map(weighted) {
            assert_eq!(part.count(), part.after(None).count() as u64);
            for scenario in 0..2 {
                let runs = part.after(None).filter(|run| run.scenario == scenario);
                assert!(runs.map(|run| run.seed).eq(part.seeds_of(scenario)));
            }
        }
    }

    #[test]
    fn round_continues_the_seeds_of_each_scenario_in_its_shard() {
        let round = runs(3, "10..99", "2/2").of_round(vec![1..3, 0..1, 4..4]);
        let round = round.map(|run| (run.scenario, run.seed));
        assert!(round.eq([(0, 13), (0, 15), (1, 10)]));
    }

    #[test]
    fn first_runs_cover_all_scenarios() {
        let first = runs(3, "5..9", "1/1").after(None).take(4);
        let first: Vec<_> = first.map(|run| (run.scenario, run.seed)).collect();
        assert_eq!(first, [(0, 5), (1, 5), (2, 5), (0, 6)]);
    }

    #[test]
    fn shards_partition_the_runs_evenly() {
        for (scenarios, seeds, shards) in [(3, "7..17", 4), (4, "0..10", 2), (5, "3..5", 7)] {
            let whole = runs(scenarios, seeds, "1/1");
            assert_eq!(whole.count(), whole.after(None).count() as u64);
            let mut all = Vec::new();
            for number in 1..=shards {
                let shard = runs(scenarios, seeds, &format!("{number}/{shards}"));
                let part: Vec<_> = shard.after(None).collect();
                assert_eq!(shard.count(), part.len() as u64);
                assert!(shard.count().abs_diff(whole.count() / shards) <= scenarios as u64);
                for scenario in 0..scenarios {
                    let of_it = part.iter().filter(|run| run.scenario == scenario);
                    assert!(of_it.map(|run| run.seed).eq(shard.seeds_of(scenario)));
                    let even = whole.seeds.count() / shards;
                    let seeds = shard.seeds_of(scenario).count() as u64;
                    assert!((even..=even + 1).contains(&seeds));
                }
                all.extend(part);
            }
            all.sort();
            assert!(all.into_iter().eq(whole.after(None)));
        }
    }

    #[test]
    fn order_resumes_after_any_run() {
        let shard = runs(3, "5..12", "2/2");
        let all: Vec<_> = shard.after(None).collect();
        for (index, run) in all.iter().enumerate() {
            assert!(shard.after(Some(*run)).eq(all[index + 1..].iter().copied()));
        }
    }

    #[test]
    fn count_of_a_huge_range_saturates() {
        let all = format!("0..{}", u64::MAX);
        assert_eq!(runs(1, &all, "1/1").count(), u64::MAX);
        assert_eq!(runs(9, &all, "1/1").count(), u64::MAX);
        assert_eq!(runs(2, &all, "1/2").count(), u64::MAX);
    }
}
