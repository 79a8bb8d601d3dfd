//! The further runs that examine a test whose seeds have passed.
//!
//! `repetition` checks that a seed repeats, `census` finds the leaks, and `findings` collects what the
//! runs could not decide.

mod census;
mod findings;
mod repetition;

use std::collections::BTreeMap;

use crate::plan::Plan;
use crate::run::Scenario;
use crate::run::isolation::Separation;
use crate::run::runtime::ownership::{Observation, Policy};
use crate::search::verdict::Doubt;
use crate::sweep::{Keep, PlannedRun, Source, Watchdog, run_isolated};
use crate::trace::Digest;

pub use census::{PROCESS_GAPS, for_census};
use findings::add_findings;
pub(crate) use findings::first_findings;
pub(crate) use repetition::DETERMINISM;

/// The result of an examination.
#[derive(Debug, Default)]
pub struct Examination {
    /// A further run that has failed, because of a leak or because its seed does not repeat.
    pub failure: Option<PlannedRun>,
    /// The checks that could not run or could not decide.
    pub doubts: Vec<Doubt>,
    /// The findings that a correct program can cause, and the limits of the checks.
    pub notes: Vec<String>,
}

/// A test whose runs have left their observations.
pub(crate) struct Examiner<'a> {
    pub(crate) scenario: &'a dyn Scenario,
    pub(crate) policy: &'a Policy,
    /// Whether it makes census runs.
    pub(crate) counts_leaks: bool,
    pub(crate) watchdog: Watchdog,
    /// Returns the run of a seed.
    pub(crate) source: &'a dyn Fn(u64) -> Source<'a>,
    pub(crate) is_interrupted: &'a dyn Fn() -> bool,
}

impl Examiner<'_> {
    /// Examines the test. `first` is its first seed, with the digest that a repetition must have, if
    /// any. `kept` are further plans for census runs.
    pub(crate) fn examine(
        &self,
        (first, digest): (u64, Option<Digest>),
        kept: Vec<Plan>,
    ) -> Result<Examination, String> {
        let mut result = Examination::default();
        // On a thread, further runs would repeat the test's side effects in its own process.
        if self.watchdog.separation == Separation::Process {
            if let Some(digest) = digest {
                result.failure = self.repeat(first, digest)?;
            }
            if result.failure.is_some() {
                return Ok(result);
            }
            if !self.policy.checks_tasks {
                let note = "not checked: leaks, orphans and swallowed errors";
                result.notes.push(note.to_owned());
            } else if !self.counts_leaks {
                let option = self.policy.syntax.no_census_snippet();
                (result.notes).push(format!("not checked: leaks, because of {option}"));
            } else {
                result = self.find_leaks(first, kept)?;
            }
        }
        add_findings(self.policy, &mut result)?;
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
            let remedy = "call `owe` in the workload, with a node or process that has not ended";
            (result.doubts).push(Doubt::new("no obligation was checked", remedy));
        }
        result.doubts.extend(first_late.map(|(seed, what)| {
            let reason = format!(
                "seed {seed}: this obligation was recorded while the run ended, and was not \
                 checked: {what}"
            );
            Doubt::new(reason, "let the test wait until its requests have arrived")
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

/// The runs of a test file that have all passed, and the further ones to make.
#[derive(Debug, Clone, Copy)]
pub struct PassedRuns<'a> {
    /// The first seed.
    pub first: u64,
    /// The digest of that seed, if this process has run it and it must repeat.
    pub digest: Option<Digest>,
    /// The seeds whose results a journal has supplied, beginning with the first.
    pub resumed: &'a [u64],
    /// Whether to make census runs.
    pub counts_leaks: bool,
}

/// Examines a test file after its sweep. Unless that has `passed`, it makes no further run.
///
/// # Errors
///
/// Fails if a run cannot start, the observations cannot be read, or `is_interrupted` returns `true`.
pub fn examine(
    scenario: &dyn Scenario,
    passed: Option<PassedRuns<'_>>,
    watchdog: Watchdog,
    is_interrupted: &dyn Fn() -> bool,
) -> Result<Examination, String> {
    let Some(policy) = &scenario.policy() else {
        return Ok(Examination::default());
    };
    let Some(passed) = passed else {
        let mut result = Examination::default();
        add_findings(policy, &mut result)?;
        return Ok(result);
    };
    let examiner = Examiner {
        scenario,
        policy,
        counts_leaks: passed.counts_leaks && !policy.skips_census,
        watchdog,
        source: &Source::Seed,
        is_interrupted,
    };
    // The counts of the resumed seeds select the faults of the census runs.
    let needed = if policy.checks_tasks && examiner.counts_leaks {
        passed.resumed.len()
    } else {
        1
    };
    let mut digest = passed.digest;
    for seed in passed.resumed.iter().take(needed) {
        let planned = examiner.run(Source::Seed(*seed), watchdog.silent())?;
        // The journal's digest may differ without a fault of the test: files have been added to the
        // test's own directory since then, and a program can list them.
        digest = digest.or(Some(planned.run.report.digest));
    }
    examiner.examine((passed.first, digest), Vec::new())
}

/// Returns whether leaks, orphans and swallowed errors fail the runs of a scenario.
#[must_use]
pub fn checks_tasks(scenario: &dyn Scenario) -> bool {
    scenario.policy().is_some_and(|policy| policy.checks_tasks)
}

/// Returns the observations in the order of their arrival.
fn observations(policy: &Policy) -> Result<Vec<(u64, Observation)>, String> {
    let Some(list) = &policy.observations else {
        return Ok(Vec::new());
    };
    list.read()
        .map_err(|error| format!("cannot read the findings: {error}"))
}
