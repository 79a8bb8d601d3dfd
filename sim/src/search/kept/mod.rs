//! Replays a stored run, for tests and for the command.
//!
//! Any change to a program can make one plan pass, so a kept failure passes only if its
//! `neighbourhood` does. `recording` measures how many of those runs that takes.

mod changes;
mod neighbourhood;
mod recording;

use serde::{Deserialize, Serialize};
use steadfast::__private::collections::SortedSet;

use self::changes::{changed_inputs, missing_premises};
use self::neighbourhood::{DELAYS, Neighbour, Neighbourhood, plan_of_seed};
use super::capsule::{FailureRate, StoredRun, preconditions};
use super::comparison::repeat_failure;
use super::work::Budget;
use crate::plan::Plan;
use crate::record::{Outcome, PlannedRun, RunReport, StallBound};
use crate::report::headline;
use crate::run::isolation::IsolationError;
use crate::run::{Keep, Scenario, Source, Watchdog, run_reaching};
use crate::trace::without_locations;

/// The number of random neighbours if the capsule has no [`FailureRate`].
const SAMPLES_DEFAULT: u32 = 20;

const BUDGET: Budget = Budget {
    records: 1_500_000,
    runs_min: 50,
};

/// The maximum number of missing events that a warning lists.
const LISTED_MAX: usize = 3;

/// The result of a replay. For `steadfast-cli`; not public API.
#[derive(Debug, Serialize, Deserialize)]
pub enum Replayed {
    /// No run has shown the failure.
    Passed {
        /// The runs that passed.
        reports: Vec<RunReport>,
        /// For a kept failure, the runs that were tried and the inputs that have changed.
        note: Option<String>,
        /// The reasons why the bug may remain.
        warnings: Vec<String>,
    },
    /// A run failed.
    Failed {
        /// That run.
        planned: Box<PlannedRun>,
        /// Lines for its report.
        remarks: Vec<String>,
    },
    /// The plan passed, but an assertion in its `reaches` did not hold. Contains the message.
    Unreached(String),
}

/// Runs a stored plan and, if it is a kept failure, its neighbours, up to the first that fails.
///
/// # Errors
///
/// Returns an [`IsolationError`] if a plan cannot be run.
pub fn replay_stored(
    scenario: &dyn Scenario,
    stored: &StoredRun,
    watchdog: Watchdog,
) -> Result<Replayed, IsolationError> {
    let watchdog = watchdog.with_model(stored.model());
    let mut plan = stored.plan.clone();
    let (mut first, mut held) = run_reaching(scenario, &plan, watchdog)?;
    // Shrinking may have cut the duration to what the failure needed.
    if first.run.report.outcome.is_stalled_on(StallBound::Safety) && extend(scenario, &mut plan) {
        (first, held) = run_reaching(scenario, &plan, watchdog)?;
    }
    let failed = |planned: PlannedRun, variant: Option<String>| {
        let remark = variant.map(|it| format!("the stored plan passes, but {it} fails"));
        Ok(Replayed::Failed {
            planned: Box::new(repeat_failure(
                scenario,
                Source::Plan(&planned.plan),
                planned.clone(),
                watchdog,
            )?),
            remarks: remark
                .into_iter()
                .chain(missing_premises(scenario, stored))
                .collect(),
        })
    };
    if first.run.report.outcome != Outcome::Passed {
        return failed(first, None);
    }
    let name = format!("{} seed {}", plan.scenario, plan.seed);
    if let Some(assertion) = stored.reaches.iter().find(|it| !held.contains(it)) {
        return Ok(Replayed::Unreached(format!(
            "the stored run of {name} no longer tests its fix, because the assertion {assertion:?} did \
             not hold: record it again, or replace it with a directed test"
        )));
    }
    let reports = vec![first.run.report];
    let Some(capsule) = stored.failure() else {
        return Ok(Replayed::Passed {
            reports,
            note: None,
            warnings: Vec::new(),
        });
    };
    let origin = stored.origin.as_ref();
    let anchors = origin.map_or(&[][..], |it| &it.anchors);
    let mut search = Search {
        scenario,
        stored,
        near: Neighbourhood::new(scenario, &plan, anchors, watchdog),
        failure: without_locations(&capsule.outcome),
        missing: origin.map(|it| it.depends_on.clone()).unwrap_or_default(),
        reports,
        samples: 0,
        other_failure: None,
    };
    search.find_preconditions(&plan);
    match search.find_failure()? {
        Some((planned, variant)) => failed(planned, Some(variant)),
        None => Ok(search.into_pass(&name)),
    }
}

/// Gives a plan the scenario's full duration, and returns `true` if that is longer.
fn extend(scenario: &dyn Scenario, plan: &mut Plan) -> bool {
    let full = plan_of_seed(scenario, plan.seed).map(|it| it.limits.safety);
    let longer = full.filter(|full| *full > plan.limits.safety);
    plan.limits.safety = longer.unwrap_or(plan.limits.safety);
    longer.is_some()
}

/// The search for a kept failure whose own plan passes.
struct Search<'a> {
    scenario: &'a dyn Scenario,
    stored: &'a StoredRun,
    near: Neighbourhood<'a>,
    /// The recorded [`Outcome::key`], without its location.
    failure: String,
    /// The preconditions of the failure that no run has met.
    missing: SortedSet<String>,
    reports: Vec<RunReport>,
    /// The number of random neighbours that have passed.
    samples: u32,
    other_failure: Option<String>,
}

impl Search<'_> {
    fn rate(&self) -> Option<FailureRate> {
        self.stored.origin.as_ref()?.nearby
    }

    fn find_failure(&mut self) -> Result<Option<(PlannedRun, String)>, IsolationError> {
        let original = match self.stored.original() {
            Some(plan) => Some((plan.clone(), "its original plan".to_owned())),
            None => plan_of_seed(self.scenario, self.stored.plan.seed)
                .map(|plan| (plan, "the plan of its seed".to_owned())),
        };
        let original = original.filter(|(plan, _)| *plan != self.stored.plan);
        for (plan, name) in original
            .into_iter()
            .chain(DELAYS.map(|it| self.near.delayed(it)))
        {
            if let Some(failed) = self.fails(plan)? {
                return Ok(Some((failed, name)));
            }
        }
        for neighbour in self.near.anchored() {
            if let Some(failed) = self.fails_alike(neighbour)? {
                return Ok(Some(failed));
            }
        }
        let before = self.reports.len();
        for number in 0..self.rate().map_or(SAMPLES_DEFAULT, FailureRate::samples) {
            if self.near.work.exceeds(BUDGET) {
                break;
            }
            let neighbour = self.near.sample(number);
            if let Some(failed) = self.fails_alike(neighbour)? {
                return Ok(Some(failed));
            }
        }
        self.samples = (self.reports.len() - before) as u32;
        Ok(None)
    }

    fn fails(&mut self, mut plan: Plan) -> Result<Option<PlannedRun>, IsolationError> {
        let mut planned = self.near.run(&plan, Keep::Report)?;
        if planned.run.report.outcome.is_stalled_on(StallBound::Safety)
            && extend(self.scenario, &mut plan)
        {
            planned = self.near.run(&plan, Keep::Report)?;
        }
        if planned.run.report.outcome != Outcome::Passed {
            return Ok(Some(planned));
        }
        self.reports.push(planned.run.report);
        self.find_preconditions(&plan);
        Ok(None)
    }

    /// Runs a plan that the test itself may never generate, so that another failure is only a warning.
    fn fails_alike(
        &mut self,
        (plan, name): Neighbour,
    ) -> Result<Option<(PlannedRun, String)>, IsolationError> {
        let Some(failed) = self.fails(plan)? else {
            return Ok(None);
        };
        if without_locations(&failed.run.report.outcome.key()) == self.failure {
            return Ok(Some((failed, name)));
        }
        self.other_failure
            .get_or_insert_with(|| format!("{name} has another failure: {}", headline(&failed)));
        Ok(None)
    }

    fn find_preconditions(&mut self, plan: &Plan) {
        if self.missing.is_empty() {
            return;
        }
        match self.near.run(plan, Keep::Trace) {
            Ok(traced) => {
                let met = preconditions(&traced.run, |_| true);
                self.missing.retain(|it| !met.contains(it));
            }
            // A trace that is too large to transfer proves nothing.
            Err(_) => self.missing.clear(),
        }
    }

    fn into_pass(mut self, name: &str) -> Replayed {
        let episodes = self.reports.iter().flat_map(|report| &report.episodes);
        let has_preconditions = self
            .stored
            .origin
            .as_ref()
            .is_some_and(|it| it.nearby.is_some() || !it.depends_on.is_empty());
        if !has_preconditions && episodes.clone().all(|it| !it.effective) {
            self.missing
                .extend(episodes.map(|it| format!("an effective {}", it.fault)));
        }
        let mut doubts = Vec::from_iter(self.other_failure.take());
        doubts.extend((!self.missing.is_empty()).then(|| missing_events(&self.missing)));
        if let Some(FailureRate { failed, runs }) =
            self.rate().filter(|it| !it.is_refuted_by(self.samples))
        {
            doubts.push(format!(
                "its bug may remain: only {failed} of {runs} nearby runs failed when it was recorded. \
                 Make the bug more likely or run more seeds, and then delete `origin.nearby` from the capsule"
            ));
        }
        let changed = match changed_inputs(self.scenario, self.stored)[..] {
            [] => "no recorded input has changed".to_owned(),
            ref inputs => format!("changed since its recording: {}", inputs.join(", ")),
        };
        let note = format!(
            "the kept failure of {name} occurs neither in its plan nor in {} nearby runs, with other \
             task schedules and fault times; {changed}",
            self.reports.len() - 1
        );
        let warnings = doubts
            .iter()
            .map(|it| format!("the kept failure of {name} passed, but {it}"));
        Replayed::Passed {
            warnings: warnings.collect(),
            note: Some(note),
            reports: self.reports,
        }
    }
}

fn missing_events(missing: &SortedSet<String>) -> String {
    let mut events: Vec<_> = missing.iter().take(LISTED_MAX).cloned().collect();
    if missing.len() > LISTED_MAX {
        events.push(format!("{} more", missing.len() - LISTED_MAX));
    }
    format!(
        "may no longer test its bug, because these events no longer occur: {}. Record it again or, \
         if the change is intended, edit the capsule",
        events.join("; ")
    )
}
