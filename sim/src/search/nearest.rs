//! Finds the passing run that is most similar to a failed run.

use std::time::Duration;

use crate::explain::explain;
use crate::fault::Start;
use crate::plan::Plan;
use crate::record::{Outcome, PlannedRun};
use crate::report::describe_episode;
use crate::run::isolation::{IsolationError, Stopwatch};
use crate::run::runtime::Reseed;
use crate::run::{Keep, Scenario, Watchdog, run_reseeded};
use crate::trace::Record;

/// Maximum number of episodes and operations to try removing, one at a time.
const CHANGES_MAX: usize = 60;

/// Number of reseeded runs per point in time.
const RESEEDS: u32 = 4;

/// Number of points in time at which to reseed.
const TIMES: u32 = 6;

/// Wall-clock time limit for the search.
const TIME_MAX: Duration = Duration::from_secs(30);

/// A time after the end of any run.
const NEVER: Duration = Duration::from_secs(100 * 365 * 24 * 60 * 60);

/// A passing run that differs minimally from a failed run.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Nearest {
    /// A description of the difference, such as `without fault 2: crash on n2 at 1.2s`.
    pub change: String,
    /// The run, with its trace.
    pub planned: PlannedRun,
    /// Number of runs that the search took.
    pub runs: u64,
}

/// A plan with a single change.
struct Candidate {
    change: String,
    plan: Plan,
    reseed: Option<Reseed>,
}

/// Searches for the passing run that shares the longest prefix with a failed run. Each
/// candidate removes one fault, removes one operation, or reseeds the same plan at some
/// point in time. Returns `None` if no candidate passes.
///
/// # Errors
///
/// Returns [`IsolationError`] if a run cannot be executed in its own process.
pub fn nearest_passing(
    scenario: &dyn Scenario,
    failed: &PlannedRun,
    watchdog: Watchdog,
) -> Result<Option<Nearest>, IsolationError> {
    let stopwatch = Stopwatch::start();
    let mut best: Option<(usize, Candidate)> = None;
    let mut runs = 0;
    let run = |candidate: &Candidate, keep| {
        run_reseeded(scenario, &candidate.plan, candidate.reseed, keep, watchdog)
    };
    for candidate in candidates(failed) {
        if stopwatch.elapsed() > TIME_MAX {
            break;
        }
        runs += 1;
        let found = run(&candidate, Keep::Report)?;
        if found.run.report.outcome != Outcome::Passed {
            continue;
        }
        let left = &failed.run.prefix_digests;
        let right = &found.run.prefix_digests;
        let same = left.iter().zip(right).take_while(|(l, r)| l == r).count();
        if best.as_ref().is_none_or(|(most, _)| same > *most) {
            best = Some((same, candidate));
        }
    }
    let Some((_, candidate)) = best else {
        return Ok(None);
    };
    let planned = run(&candidate, Keep::Trace)?;
    // Capturing the trace takes time, so the watchdog may have killed the repetition.
    let has_passed = planned.run.report.outcome == Outcome::Passed;
    Ok(has_passed.then_some(Nearest {
        change: candidate.change,
        planned,
        runs: runs + 1,
    }))
}

/// Returns the candidates, most informative first.
fn candidates(failed: &PlannedRun) -> Vec<Candidate> {
    let plan = &failed.plan;
    let status = |index: usize| failed.run.report.episodes.get(index);
    let effective = (0..plan.episodes.len())
        .filter(|index| status(*index).is_none_or(|episode| episode.effective));
    let faults = effective.map(|index| {
        let mut changed = plan.clone();
        // Disable the episode instead of removing it, so that the others keep their
        // indices.
        changed.episodes[index].start = Start::At(NEVER);
        Candidate {
            change: format!(
                "without fault {index}: {}",
                describe_episode(&plan.episodes[index])
            ),
            plan: changed,
            reseed: None,
        }
    });
    let operations = (0..plan.operations.len()).rev().map(|index| {
        let mut changed = plan.clone();
        let operation = changed.operations.remove(index);
        Candidate {
            change: format!(
                "without operation {index}: {} on {} at {:?}",
                operation.action, operation.node, operation.at
            ),
            plan: changed,
            reseed: None,
        }
    });
    let changes = faults.chain(operations).take(CHANGES_MAX);
    let failure_time = failure_time(failed);
    let reseeds = (0..TIMES).flat_map(|step| {
        // The points in time are denser near the end of the run.
        let after = failure_time.saturating_sub(failure_time / 3_u32.pow(TIMES - 1 - step));
        (0..RESEEDS).map(move |variant| (after, variant))
    });
    let reseeds = reseeds.map(|(after, variant)| Candidate {
        change: format!("when reseeded after {after:?}"),
        plan: plan.clone(),
        reseed: Some(Reseed::new(after, variant)),
    });
    changes.chain(reseeds).collect()
}

/// Returns the simulated time at which a run failed.
pub(super) fn failure_time(failed: &PlannedRun) -> Duration {
    let trace = &failed.run.trace;
    let explained = explain(trace, &failed.run.report.outcome);
    let last = explained.records().last().copied();
    let record = last.and_then(|index| {
        let position = trace.binary_search_by_key(&index, |record: &Record| record.index);
        position.ok().map(|position| &trace[position])
    });
    match (record, &failed.run.report.outcome) {
        (Some(record), _) => Duration::from_nanos(record.time),
        (None, Outcome::Violated(violation)) => Duration::from_nanos(violation.time),
        (None, _) => failed.run.report.simulated,
    }
}
