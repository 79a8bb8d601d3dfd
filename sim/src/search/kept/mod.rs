//! Replays a stored run, for tests and for the command.
//!
//! Any change to a program can make one plan pass, so a kept failure passes only if its
//! `neighbourhood` does. `recording` measures how many of those runs that takes.

mod changes;
mod generated;
mod neighbourhood;
mod recording;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use self::changes::{changed_inputs, missing_premises};
pub(crate) use self::generated::{plan_of_seed, plans_of};
use self::neighbourhood::{DELAYS, Neighbour, Neighbourhood};
use super::capsule::{FailureRate, StoredRun, preconditions, signature};
use super::comparison::repeat_failure;
use super::confirmation::deciding_run;
use super::verdict::Doubt;
use super::work::Budget;
use crate::plan::{Operation, Plan};
use crate::record::{Outcome, PlannedRun, RunReport, StallBound};
use crate::report::headline;
use crate::run::isolation::IsolationError;
use crate::run::runtime::ownership::census_run::is_census;
use crate::run::{Keep, Scenario, Source, Watchdog, run_reaching};

const BUDGET: Budget = Budget {
    records: 750_000,
    runs_min: 50,
};

/// The maximum number of missing events that a doubt lists.
const LISTED_MAX: usize = 3;

/// The result of a replay. For `steadfast-cli`; not public API.
#[derive(Debug, Serialize, Deserialize)]
pub enum Replayed {
    /// No run has shown the failure.
    Passed {
        /// The runs that passed.
        reports: Vec<RunReport>,
        /// For a kept failure, the runs that were tried and the inputs that have changed. It also
        /// states if the replay is not exact.
        note: Option<String>,
        /// The reasons why the bug may remain.
        doubts: Vec<Doubt>,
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
    let mut plan = stored.plan.clone();
    let (mut first, mut held) = run_reaching(scenario, &plan, watchdog)?;
    if extend(scenario, &mut plan, &first.run.report.outcome) {
        (first, held) = run_reaching(scenario, &plan, watchdog)?;
    }
    let first = deciding_run(scenario, first, watchdog)?;
    let failed = |planned: PlannedRun, variant: Option<String>| {
        let remark = variant.map(|variant| format!("the stored plan passes, but {variant} fails"));
        let source = Source::Plan(&planned.plan);
        let repeated = repeat_failure(scenario, source, planned.clone(), watchdog)?;
        let remarks = remark.into_iter().chain(stored.mismatch_with(scenario));
        Ok(Replayed::Failed {
            planned: Box::new(repeated),
            remarks: remarks.chain(stored.earlier_simulator()).collect(),
        })
    };
    if first.run.report.outcome != Outcome::Passed {
        return failed(first, None);
    }
    let name = format!("{} seed {}", plan.scenario, plan.seed);
    if let Some(assertion) = stored.reaches.iter().find(|name| !held.contains(name)) {
        return Ok(Replayed::Unreached(format!(
            "the stored run of {name} no longer tests its fix, because the assertion {assertion:?} did \
             not hold: record it again, or replace it with a directed test"
        )));
    }
    let reports = vec![first.run.report];
    // A census run already repeats its workload, and with processes also its faults.
    let has_processes = scenario.policy().is_some_and(|policy| policy.has_processes);
    let is_repeated = is_census(&plan) && (plan.episodes.is_empty() || has_processes);
    let Some(capsule) = stored.failure().filter(|_| !is_repeated) else {
        return Ok(Replayed::Passed {
            reports,
            note: stored.earlier_simulator(),
            doubts: Vec::new(),
        });
    };
    let origin = stored.origin.as_ref();
    // A test that has become longer may reach its bug later.
    if let (Some(original), Some(now)) = (stored.original(), plan_of_seed(scenario, plan.seed))
        && now.limits.safety > original.limits.safety
    {
        plan.limits.safety = now.limits.safety;
    }
    let anchors = origin.map_or(&[][..], |origin| &origin.anchors);
    let mut search = Search {
        scenario,
        stored,
        near: Neighbourhood::new(scenario, &plan, anchors, watchdog),
        key: &capsule.outcome,
        missing: origin
            .map(|origin| origin.depends_on.clone())
            .unwrap_or_default(),
        reports,
        samples: 0,
        doubt: None,
    };
    search.find_preconditions(&plan)?;
    match search.find_failure()? {
        Some((planned, variant)) => failed(planned, Some(variant)),
        None => Ok(search.into_pass(&name)),
    }
}

/// Raises the limits of a stalled plan to the scenario's, and returns `true` if any was lower.
/// Shrinking may have cut the duration, or the fix may have raised a limit.
fn extend(scenario: &dyn Scenario, plan: &mut Plan, outcome: &Outcome) -> bool {
    let before = plan.limits.clone();
    if matches!(outcome, Outcome::Stalled { .. })
        && let Some(now) = plan_of_seed(scenario, plan.seed)
    {
        let limits = &mut plan.limits;
        if outcome.is_stalled_on(StallBound::Safety) {
            limits.safety = limits.safety.max(now.limits.safety);
        }
        limits.liveness = limits.liveness.max(now.limits.liveness);
        limits.stop = limits.stop.max(now.limits.stop);
        limits.records_max = limits.records_max.max(now.limits.records_max);
    }
    plan.limits != before
}

/// The search for a kept failure whose own plan passes.
struct Search<'a> {
    scenario: &'a dyn Scenario,
    stored: &'a StoredRun,
    near: Neighbourhood<'a>,
    /// The recorded [`Outcome::key`].
    key: &'a str,
    /// The preconditions of the failure that no run has met.
    missing: BTreeSet<String>,
    reports: Vec<RunReport>,
    /// The number of random neighbours that have passed.
    samples: u32,
    /// The first run that has neither passed nor confirmed the bug.
    doubt: Option<String>,
}

impl Search<'_> {
    fn rate(&self) -> Option<FailureRate> {
        self.stored.origin.as_ref()?.nearby
    }

    fn signature(&self) -> Option<&String> {
        self.stored.origin.as_ref()?.failure.as_ref()
    }

    fn find_failure(&mut self) -> Result<Option<(PlannedRun, String)>, IsolationError> {
        let original = self.stored.original().unwrap_or(&self.stored.plan);
        let current = plan_of_seed(self.scenario, original.seed).filter(|plan| plan != original);
        // The test may have lost an operation that shrinking had found irrelevant.
        let mut runnable = original.clone();
        let is_known = |operation: &Operation| self.scenario.knows_action(&operation.action);
        runnable.operations.retain(is_known);
        let mut plans = vec![(runnable, "its original plan".to_owned())];
        plans.extend(current.map(|plan| (plan, "the plan of its seed".to_owned())));
        plans.retain(|(plan, _)| *plan != self.stored.plan);
        // Without a signature, a failure of these runs cannot be compared with the recorded one.
        let delayed = DELAYS.map(|delay| self.near.delayed(delay)).into_iter();
        let (moved, unmoved): (Vec<_>, Vec<_>) = delayed.partition(|(plan, _)| {
            self.signature().is_some() && plan.episodes != self.stored.plan.episodes
        });
        plans.extend(unmoved);
        for (plan, name) in plans {
            if let Some(failed) = self.fails(plan)? {
                return Ok(Some((failed, name)));
            }
        }
        for neighbour in [moved, self.near.anchored()?].concat() {
            if let Some(failed) = self.fails_alike(neighbour)? {
                return Ok(Some(failed));
            }
        }
        let before = self.reports.len();
        for number in 0..self.rate().unwrap_or_default().samples() {
            if self.near.work.exceeds(BUDGET) {
                break;
            }
            let neighbour = self.near.sample(number)?;
            if let Some(failed) = self.fails_alike(neighbour)? {
                return Ok(Some(failed));
            }
        }
        self.samples = (self.reports.len() - before) as u32;
        Ok(None)
    }

    fn fails(&mut self, mut plan: Plan) -> Result<Option<PlannedRun>, IsolationError> {
        let mut planned = self.near.run(&plan, Keep::Report)?;
        if extend(self.scenario, &mut plan, &planned.run.report.outcome) {
            planned = self.near.run(&plan, Keep::Report)?;
        }
        let planned = deciding_run(self.scenario, planned, self.near.watchdog)?;
        if planned.run.report.outcome != Outcome::Passed {
            return Ok(Some(planned));
        }
        self.reports.push(planned.run.report);
        self.find_preconditions(&plan)?;
        Ok(None)
    }

    /// Runs a plan that the test itself may never generate, so that another failure is only a doubt.
    fn fails_alike(
        &mut self,
        (plan, name): Neighbour,
    ) -> Result<Option<(PlannedRun, String)>, IsolationError> {
        let Some(failed) = self.fails(plan)? else {
            return Ok(None);
        };
        let outcome = &failed.run.report.outcome;
        let is_alike = match self.signature() {
            Some(recorded) => signature(outcome) == *recorded,
            None => outcome.key() == self.key,
        };
        let doubt = if is_alike && self.near.breaks_premises(&failed.plan) {
            format!(
                "a scheduled fault may now miss the bug: {name} fails in the same way. Adjust the test's times"
            )
        } else if is_alike && self.near.is_in_window(&failed.plan, self.stored.original()) {
            return Ok(Some((failed, name)));
        } else {
            format!(
                "{name} fails in another way, or with a fault at an unusual time: {}",
                headline(&failed)
            )
        };
        self.doubt.get_or_insert(doubt);
        Ok(None)
    }

    fn find_preconditions(&mut self, plan: &Plan) -> Result<(), IsolationError> {
        if !self.missing.is_empty() {
            let trace = self.near.traced(plan)?;
            let met = trace.map(|trace| preconditions(&trace, |_| true));
            self.missing
                .retain(|event| met.as_ref().is_some_and(|met| !met.contains(event)));
        }
        Ok(())
    }

    fn into_pass(mut self, name: &str) -> Replayed {
        let episodes = self.reports.iter().flat_map(|report| &report.episodes);
        let has_preconditions = self
            .stored
            .origin
            .as_ref()
            .is_some_and(|origin| origin.failure.is_some() || !origin.depends_on.is_empty());
        if !has_preconditions && episodes.clone().all(|episode| !episode.effective) {
            self.missing
                .extend(episodes.map(|episode| format!("an effective {}", episode.fault)));
        }
        let mut doubts = Vec::from_iter(self.doubt.take());
        if self.near.lacks_trace {
            doubts.push("its trace is too large to find the recorded events in it".to_owned());
        }
        doubts.extend(missing_premises(self.scenario, self.stored));
        doubts.extend((!self.missing.is_empty()).then(|| missing_events(&self.missing)));
        if let Some(rate) = self.rate() {
            doubts.extend(weak_evidence(rate, self.samples));
        }
        let changed = match changed_inputs(self.scenario, self.stored)[..] {
            [] => "no recorded input has changed".to_owned(),
            ref inputs => format!("changed since its recording: {}", inputs.join(", ")),
        };
        let mut note = format!(
            "the kept failure of {name} occurs neither in its plan nor in {} nearby runs, with other \
             task schedules and fault times; {changed}",
            self.reports.len() - 1
        );
        if let Some(remark) = self.stored.earlier_simulator() {
            note += &format!("; {remark}");
        }
        let doubt = |reason| {
            let reason = format!("the kept failure of {name} passed, but {reason}");
            Doubt::new(
                reason,
                "to replay only its plan, keep only the capsule's `plan`",
            )
        };
        Replayed::Passed {
            doubts: doubts.iter().map(doubt).collect(),
            note: Some(note),
            reports: self.reports,
        }
    }
}

/// Returns a doubt if so many `passed` neighbours would be no surprise with the bug.
fn weak_evidence(rate: FailureRate, passed: u32) -> Option<String> {
    let FailureRate { failed, runs } = rate;
    let reason = if rate.is_refuted_by(passed) {
        return None;
    } else if runs == 0 {
        "it was recorded without shrinking, which measures how rare it is".to_owned()
    } else {
        format!(
            "{failed} of {runs} nearby runs failed when it was recorded, so {passed} passes prove little"
        )
    };
    Some(format!(
        "its bug may remain: {reason}. Check the fix with more seeds, and then delete `origin.nearby` from the capsule"
    ))
}

fn missing_events(missing: &BTreeSet<String>) -> String {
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
