//! The further runs that examine a test whose seeds have passed.
//!
//! `census` finds its leaks, and `findings` confirms its orphans and swallowed errors.

mod census;
mod findings;

use crate::plan::Plan;
use crate::run::Scenario;
use crate::run::isolation::Separation;
use crate::run::runtime::ownership::{Observation, Policy, Problem};
use crate::sweep::{Keep, PlannedRun, Source, Watchdog, run_isolated};
use steadfast::__private::collections::CompactSort;

pub use census::for_census;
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
}

impl Examiner<'_> {
    /// Examines the test. `first` is its first seed, and `kept` are further plans for census runs.
    pub(crate) fn examine(&self, first: u64, kept: Vec<Plan>) -> Result<Examination, String> {
        let mut result = Examination::default();
        // On a thread, further runs would repeat the test's side effects in its own process.
        if self.watchdog.separation == Separation::Process {
            result = self.find_leaks(first, kept)?;
            if result.leak.is_none() {
                result.warnings.extend(self.confirm_suspects()?);
                self.confirm_errors()?;
            }
        }
        let findings = first_findings(self.policy, |_| true)?;
        let has_doubt = (findings.iter()).any(|it| it.1.problem == Problem::UnexaminedGrowth);
        result.is_inconclusive |= self.policy.checks_tasks && has_doubt;
        result.warnings.extend(warnings(self.policy)?);
        Ok(result)
    }

    fn run(&self, source: Source<'_>, watchdog: Watchdog) -> Result<PlannedRun, String> {
        run_isolated(self.scenario, source, Keep::Report, watchdog).map_err(|it| it.to_string())
    }
}

/// Examines a test file after its sweep. Without the `first` seed of a sweep that has passed, it
/// makes no further run. `resumed` are seeds whose results a journal has supplied.
///
/// # Errors
///
/// Fails if a run cannot start, or the observations cannot be read.
pub fn examine(
    scenario: &dyn Scenario,
    first: Option<u64>,
    resumed: &[u64],
    watchdog: Watchdog,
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
    };
    // Their counts select the faults of the census runs.
    for seed in resumed.iter().filter(|_| policy.checks_tasks) {
        examiner.run(Source::Seed(*seed), watchdog.silent())?;
    }
    examiner.examine(first, Vec::new())
}

/// Returns the observations in the order of their seeds, and those of one seed in the order of its runs.
fn observations(policy: &Policy) -> Result<Vec<(u64, Observation)>, String> {
    let Some(list) = &policy.observations else {
        return Ok(Vec::new());
    };
    let mut all = list
        .read()
        .map_err(|error| format!("cannot read the warnings: {error}"))?;
    all.compact_sort_by_key(|(seed, _)| *seed);
    Ok(all)
}
