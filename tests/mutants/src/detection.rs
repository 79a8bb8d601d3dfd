//! Detects the mutants that make a run fail, by group testing.
//!
//! Mutants that are not caught yet are switched on together, so that all survivors cost one
//! sweep. A mutant counts as caught only if a run fails with it alone and passes without it.
//! One mutant can hide another, so the number of those caught is a lower bound.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use super::error::ToolError;

/// Maximum number of runs per step.
const BATCH: usize = 200;

/// One seed of one scenario, with these mutants switched on.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Run<'a> {
    /// The scenario's cumulative cost after this seed. Runs are sorted by it, so cheap
    /// scenarios run before expensive ones.
    spent: u64,
    cost: u64,
    pub(crate) seed: u64,
    pub(crate) scenario: &'a str,
    pub(crate) mutants: Vec<u32>,
}

impl Run<'_> {
    /// Returns the real-time timeout of the run. Groups often hang and get a short timeout:
    /// if a group was only slow, its members pass individually. A single mutant gets more time
    /// than the run without any, so that a seed that is merely slow catches nothing.
    pub(crate) fn limit_ms(&self) -> u64 {
        let of_group = 500 + self.cost / 10;
        match self.mutants.len() {
            0 => 5 * of_group,
            1 => 15 * of_group,
            _ => of_group,
        }
    }

    fn next(&self) -> Self {
        Self {
            spent: self.spent + self.cost,
            seed: self.seed + 1,
            ..self.clone()
        }
    }

    fn with(&self, mutants: &[u32]) -> Self {
        let mutants = mutants.to_vec();
        Self { mutants, ..*self }
    }
}

pub(crate) struct RunResult {
    /// The key of the outcome, unless the run passed.
    pub(crate) failure: Option<String>,
    /// The mutants whose code was executed, switched on or not.
    pub(crate) reached: BTreeSet<u32>,
}

/// A run that did not pass.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) scenario: String,
    pub(crate) seed: u64,
    pub(crate) key: String,
}

impl Failure {
    fn new(run: &Run<'_>, key: String) -> Self {
        Self {
            scenario: run.scenario.to_owned(),
            seed: run.seed,
            key,
        }
    }
}

#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) caught: BTreeMap<u32, Failure>,
    /// The mutants whose code was executed in a run that passed.
    pub(crate) reached: BTreeSet<u32>,
    /// Runs that fail without any mutant. They catch nothing.
    pub(crate) false_alarms: Vec<Failure>,
}

pub(crate) struct Detector<'a, F> {
    run: F,
    jobs: usize,
    /// The next run of each group of mutants in each scenario.
    pending: BTreeSet<Run<'a>>,
    pub(crate) findings: Findings,
}

impl<'a, F: Fn(&Run<'_>) -> Result<RunResult, ToolError> + Sync> Detector<'a, F> {
    pub(crate) fn new(
        scenarios: &'a [(String, u64)],
        mutants: &[u32],
        jobs: usize,
        run: F,
    ) -> Self {
        let first = scenarios.iter().map(|(scenario, cost)| Run {
            seed: 0,
            spent: *cost,
            cost: *cost,
            scenario,
            mutants: mutants.to_vec(),
        });
        Self {
            run,
            jobs,
            pending: first.collect(),
            findings: Findings::default(),
        }
    }

    /// Returns the number of seeds completed by every scenario, or `None` once all mutants
    /// are caught.
    pub(crate) fn seeds(&self) -> Option<u64> {
        self.pending.iter().map(|run| run.seed).min()
    }

    /// Executes the next runs with seeds below `seeds`, up to the first that fails.
    pub(crate) fn step(&mut self, seeds: u64) -> Result<(), ToolError> {
        let mut ahead = self.pending.clone();
        let mut runs = Vec::new();
        while runs.len() < BATCH
            && let Some(run) = ahead.pop_first()
        {
            if run.seed < seeds {
                ahead.insert(run.next());
                runs.push(run);
            }
        }
        let results = self.run_all(&runs, true)?;
        for (run, result) in runs.into_iter().zip(results) {
            self.pending.remove(&run);
            if result.failure.is_some() {
                self.attribute(run, &result.reached)?;
            } else {
                self.findings.reached.extend(result.reached);
                self.pending.insert(run.next());
            }
        }
        Ok(())
    }

    /// Identifies the mutants that caused a failure, and schedules the next runs.
    fn attribute(&mut self, run: Run<'a>, reached: &BTreeSet<u32>) -> Result<(), ToolError> {
        let baseline = (self.run)(&run.with(&[]))?;
        if let Some(key) = baseline.failure {
            self.findings.false_alarms.push(Failure::new(&run, key));
            self.pending.insert(run.next());
            return Ok(());
        }
        // A single mutant affects only runs that reach its code.
        let suspects = run
            .mutants
            .iter()
            .filter(|mutant| baseline.reached.contains(mutant));
        let culprits = self.culprits(&run, &Vec::from_iter(suspects.copied()))?;
        if culprits.is_empty() {
            self.split(&run, reached);
        } else {
            let caught = &mut self.findings.caught;
            caught.extend(
                culprits
                    .into_iter()
                    .map(|(run, key)| (run.mutants[0], Failure::new(&run, key))),
            );
            self.pending.insert(run);
            let pending = std::mem::take(&mut self.pending).into_iter();
            let left = pending.filter_map(|mut run| {
                run.mutants.retain(|mutant| !caught.contains_key(mutant));
                (!run.mutants.is_empty()).then_some(run)
            });
            self.pending = left.collect();
        }
        Ok(())
    }

    /// Returns the runs that fail with a single suspect. Small groups are tried first;
    /// members of passing groups are tried only if that finds no culprit.
    fn culprits(
        &self,
        run: &Run<'a>,
        suspects: &[u32],
    ) -> Result<Vec<(Run<'a>, String)>, ToolError> {
        let failing = |mutants: &[u32], size: usize| -> Result<Vec<_>, ToolError> {
            let runs: Vec<_> = mutants.chunks(size).map(|group| run.with(group)).collect();
            let results = self.run_all(&runs, false)?;
            let all = runs.into_iter().zip(results);
            Ok(all
                .filter_map(|(run, result)| Some((run, result.failure?)))
                .collect())
        };
        let groups = failing(suspects, suspects.len().isqrt().max(1))?;
        let is_likely = |mutant: &u32| groups.iter().any(|(run, _)| run.mutants.contains(mutant));
        let (likely, others): (Vec<u32>, Vec<u32>) = suspects.iter().copied().partition(is_likely);
        let found = failing(&likely, 1)?;
        if found.is_empty() {
            failing(&others, 1)
        } else {
            Ok(found)
        }
    }

    /// Splits a group that fails only with several mutants enabled. One may be at fault
    /// while the others change the schedule, so testing continues in two groups.
    fn split(&mut self, run: &Run<'a>, reached: &BTreeSet<u32>) {
        let suspects = run.mutants.iter().filter(|mutant| reached.contains(mutant));
        let half: Vec<u32> = suspects.skip(1).step_by(2).copied().collect();
        if half.is_empty() {
            // The rerun passed, so the watchdog killed the first run on a busy machine.
            self.pending.insert(run.next());
            return;
        }
        let mut rest = run.clone();
        rest.mutants.retain(|mutant| !half.contains(mutant));
        self.pending.extend([run.with(&half), rest]);
    }

    /// Returns the results in run order; with `fail_fast`, up to the first failure.
    fn run_all(&self, runs: &[Run<'_>], fail_fast: bool) -> Result<Vec<RunResult>, ToolError> {
        let next = AtomicUsize::new(0);
        let end = AtomicUsize::new(runs.len());
        let work = || {
            let mut results = Vec::new();
            loop {
                let index = next.fetch_add(1, Ordering::Relaxed);
                if index >= end.load(Ordering::Relaxed) {
                    return results;
                }
                let result = (self.run)(&runs[index]);
                if !result
                    .as_ref()
                    .is_ok_and(|ended| !fail_fast || ended.failure.is_none())
                {
                    end.fetch_min(index + 1, Ordering::Relaxed);
                }
                results.push((index, result));
            }
        };
        let results: BTreeMap<_, _> = thread::scope(|scope| {
            let workers: Vec<_> = (0..self.jobs.max(1)).map(|_| scope.spawn(work)).collect();
            let ended = workers.into_iter().map(thread::ScopedJoinHandle::join);
            ended
                .flat_map(|joined| joined.expect("a worker does not panic"))
                .collect()
        });
        results.into_values().take(end.into_inner()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Twenty seeds of two scenarios, with mutants 1 to 8, of which 8 is never reached.
    fn detect(jobs: usize, fails: impl Fn(&Run<'_>) -> bool + Sync) -> (Findings, usize) {
        let scenarios = [("a".to_owned(), 1), ("b".to_owned(), 3)];
        let runs = AtomicUsize::new(0);
        let mut detector = Detector::new(&scenarios, &Vec::from_iter(1..=8), jobs, |run| {
            runs.fetch_add(1, Ordering::Relaxed);
            Ok(RunResult {
                failure: fails(run).then(|| "violated".to_owned()),
                reached: (1..=7).collect(),
            })
        });
        while detector.seeds().is_some_and(|seeds| seeds < 20) {
            detector.step(20).unwrap();
        }
        (detector.findings, runs.into_inner())
    }

    fn caught(findings: &Findings) -> Vec<(u32, &str, u64)> {
        let all = findings.caught.iter();
        all.map(|(mutant, by)| (*mutant, &*by.scenario, by.seed))
            .collect()
    }

    #[test]
    fn all_survivors_cost_one_sweep() {
        let (findings, runs) = detect(1, |_| false);
        assert_eq!((caught(&findings), runs), (vec![], 40));
        assert_eq!(findings.reached, (1..=7).collect());
    }

    #[test]
    fn mutants_are_caught_by_their_first_seed_with_any_number_of_jobs() {
        for jobs in [1, 4] {
            let (findings, _) = detect(jobs, |run| {
                let on = |mutant| run.mutants.contains(&mutant);
                on(2) || on(5) && run.scenario == "b" && run.seed >= 7 || on(6) && run.seed >= 20
            });
            assert_eq!(caught(&findings), [(2, "a", 0), (5, "b", 7)]);
        }
    }

    #[test]
    fn mutants_that_fail_only_together_are_not_caught_and_hide_no_other() {
        let (findings, _) = detect(2, |run| {
            let on = |mutant| run.mutants.contains(&mutant);
            on(1) && on(3) || on(4) && run.seed == 19
        });
        assert_eq!(caught(&findings), [(4, "a", 19)]);
    }

    #[test]
    fn seed_that_barely_meets_its_timeout_catches_nothing() {
        let (findings, _) = detect(1, |run| {
            let needed_ms = run.with(&[]).limit_ms() + run.mutants.len() as u64;
            run.seed == 3 && needed_ms > run.limit_ms()
        });
        assert_eq!(caught(&findings), []);
    }

    #[test]
    fn failure_without_mutants_is_a_false_alarm() {
        let (findings, _) = detect(2, |run| run.scenario == "b" && run.seed == 3);
        assert_eq!(caught(&findings), []);
        let alarms = findings.false_alarms.iter();
        assert!(
            alarms
                .map(|alarm| (&*alarm.scenario, alarm.seed))
                .eq([("b", 3)])
        );
    }
}
