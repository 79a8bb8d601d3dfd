//! The division of a timed sweep among scenarios of different cost.
//!
//! Such a sweep proceeds in *rounds*. In a round, each scenario in turn runs its next seeds. Their
//! number depends only on the simulated work of the earlier rounds, so the order of the runs is the
//! same on every machine and after every interruption.
//!
//! A scenario's seeds are proportional to `weight / sqrt(cost)`. The square root minimizes the mean
//! time to find a bug, if bugs need equally many seeds in all scenarios. It also limits the effect
//! of a wrong estimate of the cost.
//!
//! Rejected: measured time, which is not reproducible, and a table of costs, which goes stale.

use steadfast_sim::sweep::ScenarioFigures;

/// The cost of starting a run, in trace records.
const START: f64 = 100.0;

/// The additional cost of a run that has stalled. It may have lasted until the watchdog killed it,
/// and then reports no records.
const LOST: f64 = 1_000_000.0;

/// The factor by which a round increases the total work. Workers are idle at the end of each round,
/// but a long last round, which is cut short, skews the shares.
const GROWTH: f64 = 1.3;

/// The maximum factor by which a round increases a scenario's runs, because the cost of a few
/// seeds is a poor estimate.
const RUNS_GROWTH_MAX: u64 = 8;

/// The state of a scenario between two rounds.
pub(crate) struct Candidate<'a> {
    /// The totals of its runs so far.
    pub(crate) figures: &'a ScenarioFigures,
    /// Its relative number of seeds among scenarios of the same cost. Not zero.
    pub(crate) weight: u32,
    /// The number of its seeds in this shard.
    pub(crate) runs_max: u64,
}

impl Candidate<'_> {
    fn work(&self) -> f64 {
        let figures = self.figures;
        figures.records as f64 + START * figures.runs as f64 + LOST * figures.stalled as f64
    }

    fn cost(&self) -> f64 {
        self.work() / self.figures.runs as f64
    }

    /// Returns its relative number of seeds.
    fn rate(&self) -> f64 {
        f64::from(self.weight) / self.cost().sqrt()
    }
}

/// Returns the total number of runs that each scenario has after the next round. The round is empty
/// only if no scenario has a seed left.
pub(crate) fn next_round(candidates: &[Candidate<'_>]) -> Vec<u64> {
    let active = || {
        let candidates = candidates.iter();
        candidates.filter(|candidate| (1..candidate.runs_max).contains(&candidate.figures.runs))
    };
    let budget = GROWTH * active().map(Candidate::work).sum::<f64>();
    let shares = active().map(|candidate| candidate.rate() * candidate.cost());
    let scale = budget / shares.sum::<f64>();
    let target = |candidate: &Candidate<'_>| match candidate.figures.runs {
        runs if runs >= candidate.runs_max => runs,
        0 => 1,
        runs => {
            let max = runs.saturating_mul(RUNS_GROWTH_MAX).min(candidate.runs_max);
            ((scale * candidate.rate()).ceil() as u64).clamp(runs, max)
        }
    };
    candidates.iter().map(target).collect()
}

#[cfg(test)]
mod tests {
    use steadfast_sim::sweep::Figures;

    use super::*;

    #[derive(Clone, Copy)]
    struct Case {
        /// The cost of a run, in multiples of [`START`].
        cost: u64,
        weight: u32,
        runs_max: u64,
        is_killed: bool,
    }

    const CHEAP: Case = Case {
        cost: 1,
        weight: 1,
        runs_max: u64::MAX,
        is_killed: false,
    };
    const HEAVY: Case = Case { cost: 400, ..CHEAP };

    /// Returns the runs of each scenario after some rounds.
    fn runs_after<const N: usize>(rounds: u32, cases: [Case; N]) -> [u64; N] {
        let mut all = Figures::new([""; N]).scenarios;
        for _ in 0..rounds {
            let candidates = all.iter().zip(cases).map(|(figures, case)| Candidate {
                figures,
                weight: case.weight,
                runs_max: case.runs_max,
            });
            let round = next_round(&Vec::from_iter(candidates));
            for ((figures, case), runs) in all.iter_mut().zip(cases).zip(round) {
                assert!(runs >= figures.runs);
                figures.runs = runs;
                figures.records = runs * (case.cost - 1) * START as u64;
                figures.stalled = runs * u64::from(case.is_killed);
            }
        }
        std::array::from_fn(|index| all[index].runs)
    }

    #[test]
    fn first_round_has_one_seed_of_each_and_the_second_only_a_few() {
        assert_eq!(runs_after(1, [CHEAP, HEAVY]), [1, 1]);
        assert_eq!(runs_after(2, [CHEAP, HEAVY]), [8, 2]);
    }

    #[test]
    fn seeds_follow_the_weight_and_the_square_root_of_the_cost() {
        let runs = runs_after(20, [HEAVY, CHEAP, Case { weight: 5, ..HEAVY }]);
        let ratios = runs.map(|count| (count + runs[0] / 2) / runs[0]);
        assert_eq!(ratios, [1, 20, 5]);
    }

    #[test]
    fn killed_runs_without_records_count_as_expensive() {
        let killed = Case {
            is_killed: true,
            ..CHEAP
        };
        let [killed, heavy] = runs_after(20, [killed, HEAVY]);
        assert!(killed < heavy, "{killed} and {heavy}");
    }

    #[test]
    fn rounds_continue_until_every_scenario_is_out_of_seeds() {
        let cases = [(HEAVY, 0), (HEAVY, 2), (CHEAP, 500)];
        let cases = cases.map(|(case, runs_max)| Case { runs_max, ..case });
        assert_eq!(runs_after(30, cases), [0, 2, 500]);
    }
}
