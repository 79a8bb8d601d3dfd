//! The further runs that examine a test whose seeds have passed.
//!
//! `census` finds its leaks, and `findings` confirms its orphans and swallowed errors.

mod census;
mod findings;

use std::collections::BTreeMap;

use crate::plan::Plan;
use crate::run::Scenario;
use crate::run::isolation::Separation;
use crate::run::runtime::ownership::{Observation, Policy, Problem};
use crate::sweep::{Keep, PlannedRun, Source, Watchdog, run_isolated};

pub use census::{PROCESS_GAPS, for_census};
pub(crate) use findings::{first_findings, warnings};

/// The result of an examination.
#[derive(Debug, Default)]
pub struct Examination {
    /// The census run that has failed because of a leak.
    pub leak: Option<PlannedRun>,
    /// Whether the test checks its tasks, but its leaks could not all be decided.
    pub is_inconclusive: bool,
    /// The findings, and the requested checks that could not run.
    pub warnings: Vec<String>,
    /// Everything else that was not checked.
    pub notes: Vec<String>,
}

/// A test whose runs have left their observations.
pub(crate) struct Examiner<'a> {
    pub(crate) scenario: &'a dyn Scenario,
    pub(crate) policy: &'a Policy,
    pub(crate) watchdog: Watchdog,
    /// Returns the run of a seed.
    pub(crate) source: &'a dyn Fn(u64) -> Source<'a>,
    pub(crate) is_interrupted: &'a dyn Fn() -> bool,
}

impl Examiner<'_> {
    /// Examines the test. `first` is its first seed, and `kept` are further plans for census runs.
    pub(crate) fn examine(&self, first: u64, kept: Vec<Plan>) -> Result<Examination, String> {
        let mut result = Examination::default();
        // On a thread, further runs would repeat the test's side effects in its own process.
        if self.watchdog.separation == Separation::Process {
            if self.policy.skips_census {
                result
                    .notes
                    .push("not checked: leaks, because of `.no_census()`".to_owned());
            } else {
                result = self.find_leaks(first, kept)?;
            }
            if result.leak.is_none() {
                result.warnings.extend(self.confirm_suspects()?);
                result.notes.extend(self.confirm_errors()?);
            }
        }
        let findings = first_findings(self.policy, |_| true)?;
        let is_undecided =
            (findings.iter()).any(|entry| entry.1.problem == Problem::UnexaminedGrowth);
        result.is_inconclusive |= self.policy.denies_findings() && is_undecided;
        result.warnings.extend(warnings(self.policy)?);
        self.describe_obligations(&mut result)?;
        Ok(result)
    }

    /// Adds what the ledger has checked, because a pass says nothing about the rest.
    fn describe_obligations(&self, result: &mut Examination) -> Result<(), String> {
        // A replay of a seed repeats its observation.
        let (mut by_seed, mut first_late) = (BTreeMap::new(), None);
        for (seed, observation) in observations(self.policy)? {
            if let Observation::Obligations { counts, late } = observation {
                by_seed.insert(seed, counts);
                first_late = first_late.or(late.map(|what| (seed, what)));
            }
        }
        let recorded: usize = by_seed.values().map(|counts| counts.recorded).sum();
        let cancelled: usize = by_seed.values().map(|counts| counts.cancelled).sum();
        if recorded > 0 {
            let note =
                format!("obligations of all runs: {recorded} recorded, {cancelled} cancelled");
            result.notes.push(note);
        } else if !by_seed.is_empty() {
            let warning = "no obligation was checked: `owe` is never called, or only with a node or \
                process that has already ended";
            result.warnings.push(warning.to_owned());
        }
        result.warnings.extend(first_late.map(|(seed, what)| {
            format!(
                "seed {seed}: this obligation was recorded while the run ended, and was not \
                 checked: {what}\n  let the test wait until its requests have arrived"
            )
        }));
        Ok(())
    }

    fn run(&self, source: Source<'_>, watchdog: Watchdog) -> Result<PlannedRun, String> {
        if (self.is_interrupted)() {
            return Err("it was interrupted".to_owned());
        }
        run_isolated(self.scenario, source, Keep::Report, watchdog)
            .map_err(|error| error.to_string())
    }
}

/// Examines a test file after its sweep. Without the `first` seed of a sweep that has passed, it
/// makes no further run. `resumed` are seeds whose results a journal has supplied.
///
/// # Errors
///
/// Fails if a run cannot start, the observations cannot be read, or `is_interrupted` returns `true`.
pub fn examine(
    scenario: &dyn Scenario,
    first: Option<u64>,
    resumed: &[u64],
    watchdog: Watchdog,
    is_interrupted: &dyn Fn() -> bool,
) -> Result<Examination, String> {
    let policy = &scenario.policy().unwrap_or_default();
    let Some(first) = first else {
        return Ok(Examination {
            warnings: warnings(policy)?,
            ..Examination::default()
        });
    };
    let examiner = Examiner {
        scenario,
        policy,
        watchdog,
        source: &Source::Seed,
        is_interrupted,
    };
    // Their counts select the faults of the census runs.
    for seed in resumed.iter().filter(|_| policy.checks_tasks) {
        examiner.run(Source::Seed(*seed), watchdog.silent())?;
    }
    examiner.examine(first, Vec::new())
}

/// Returns whether leaks, orphans and swallowed errors fail the runs of a scenario.
#[must_use]
pub fn checks_tasks(scenario: &dyn Scenario) -> bool {
    scenario
        .policy()
        .is_some_and(|policy| policy.denies_findings())
}

/// Returns the observations in the order of their arrival.
fn observations(policy: &Policy) -> Result<Vec<(u64, Observation)>, String> {
    let Some(list) = &policy.observations else {
        return Ok(Vec::new());
    };
    list.read()
        .map_err(|error| format!("cannot read the warnings: {error}"))
}
