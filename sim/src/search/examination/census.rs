//! Selects and runs the census runs of a test, which find its leaks.

use std::cmp::Reverse;

use steadfast::__private::collections::CompactSort;

use super::findings::{first_findings, observations};
use crate::plan::Plan;
use crate::run::Scenario;
use crate::run::runtime::ownership::census_run::with_census;
use crate::run::runtime::ownership::{Observation, Policy, is_orphan};
use crate::sweep::{Keep, PlannedRun, Source, Watchdog, run_isolated};

/// The number of seeds that are examined under `check_tasks`. By default, it is one.
const CHECKED_SEEDS_MAX: usize = 8;

/// The factor by which a census run may exceed the timeout of a run.
const TIMEOUT_FACTOR: u32 = 5;

pub(crate) const fn for_census(mut watchdog: Watchdog) -> Watchdog {
    watchdog.limit = watchdog.limit.saturating_mul(TIMEOUT_FACTOR);
    watchdog.is_extensible = false;
    watchdog.silent()
}

/// The result of a test's census runs.
pub(crate) enum Leaks {
    /// Any leak is among the test's findings.
    Allowed,
    Denied(Box<PlannedRun>),
    /// A run has not finished. Holds the warning.
    Unknown(String),
}

/// Returns the seeds that ended with the most live tasks, one for each number.
pub(crate) fn seeds_to_examine(policy: &Policy) -> Result<Vec<u64>, String> {
    let mut seeds = Vec::new();
    for (seed, observation) in observations(policy)? {
        if let Observation::LiveTasks(count) = observation {
            seeds.push((Reverse(count), seed));
        }
    }
    seeds.compact_sort();
    seeds.dedup_by_key(|(count, _)| *count);
    seeds.truncate(if policy.checks_tasks {
        CHECKED_SEEDS_MAX
    } else {
        1
    });
    Ok(seeds.into_iter().map(|(_, seed)| seed).collect())
}

/// Runs the plans as census runs, up to the first that finds a leak. The first plan also runs without
/// its faults, because most leaks need none.
pub(crate) fn find_leaks(
    policy: &Policy,
    scenario: &dyn Scenario,
    mut plans: Vec<Plan>,
    watchdog: Watchdog,
) -> Result<Leaks, String> {
    if let Some(mut plan) = plans.first().filter(|it| !it.episodes.is_empty()).cloned() {
        plan.episodes.clear();
        plans.insert(0, plan);
    }
    let mut leaks = Leaks::Allowed;
    for plan in plans.into_iter().map(with_census) {
        let planned = run_isolated(
            scenario,
            Source::Plan(&plan),
            Keep::Report,
            for_census(watchdog),
        )
        .map_err(|error| error.to_string())?;
        // Any other failure is that of a test which needs its faults, or of a repetition, for which
        // the run has reported the sites that it could not examine.
        let outcome = &planned.run.report.outcome;
        if is_orphan(outcome) {
            return Ok(Leaks::Denied(Box::new(planned)));
        }
        if planned.run.report.known_digest().is_none() {
            leaks = Leaks::Unknown(format!(
                "seed {}: cannot determine whether tasks leak, because a run that repeats the clients \
                 has crashed or reached the limit of `.watchdog(…)` ({})",
                plan.seed,
                outcome.key()
            ));
        }
        let findings = first_findings(policy, |seed| seed == plan.seed)?;
        if findings.iter().any(|(_, it)| it.problem.is_leak()) {
            break;
        }
    }
    Ok(leaks)
}
