//! Smaller plans that differ from a given plan in one respect.

use std::time::Duration;

use steadfast_base::runtime::NodeId;

use super::{fewer_nodes, simpler};
use crate::fault::{Aim, Choice, Episode, Start};
use crate::plan::{Operation, Order, Plan};
use crate::record::{Outcome, RunReport, StallBound};
use crate::sweep::PlannedRun;

/// The granularity of the safety phase's duration.
const SAFETY_STEP: Duration = Duration::from_millis(100);

/// Returns plans without irrelevant parts: operations and faults after the failure, and
/// faults that had no effect.
pub(super) fn without_idle(failed: &PlannedRun) -> Vec<Plan> {
    let PlannedRun { plan, run } = failed;
    let end = end(&run.report);
    let without = |is_idle: &dyn Fn(usize, &Episode) -> bool| {
        let mut smaller = plan.clone();
        smaller.operations.retain(|operation| operation.at <= end);
        let episodes = plan.episodes.iter().enumerate();
        smaller.episodes = episodes
            .filter(|(index, episode)| !is_idle(*index, episode))
            .map(|(_, episode)| episode.clone())
            .collect();
        smaller
    };
    let reports = &run.report.episodes;
    vec![
        without(&|index, _| reports.get(index).is_some_and(|report| !report.effective)),
        without(&|index, _| reports.get(index).is_some_and(|report| !report.fired)),
        without(&|_, episode| matches!(episode.start, Start::At(at) if at > end)),
    ]
}

/// Returns plans with a single episode each, starting with the last.
pub(super) fn with_one_episode(plan: &Plan) -> Vec<Plan> {
    let episodes = plan.episodes.iter().rev();
    let plans = episodes.map(|episode| Plan {
        episodes: vec![episode.clone()],
        ..plan.clone()
    });
    plans.collect()
}

/// Returns plans whose safety phase ends at the failure, ends after the last scheduled
/// item, or is halved.
pub(super) fn with_shorter_safety(failed: &PlannedRun) -> Vec<Plan> {
    let PlannedRun { plan, run } = failed;
    // A run that stalls on this limit would trivially stall on a shorter one.
    if run.report.outcome.is_stalled_on(StallBound::Safety) {
        return Vec::new();
    }
    let mut lengths = [last_change(plan), end(&run.report), plan.limits.safety / 2];
    lengths.sort();
    lengths
        .into_iter()
        .filter_map(|length| with_safety(plan, length))
        .collect()
}

/// Returns the plan whose safety phase ends at the failure, if that is earlier.
pub(super) fn until_failure(PlannedRun { plan, run }: &PlannedRun) -> Vec<Plan> {
    Vec::from_iter(with_safety(plan, end(&run.report)))
}

/// Returns `true` if a run has failed after its safety phase, whose length may then be the cause.
pub(super) fn may_depend_on_duration(PlannedRun { plan, run }: &PlannedRun) -> bool {
    end(&run.report) >= plan.limits.safety
}

/// Returns the plan with a safety phase of about this length, if that is shorter.
fn with_safety(plan: &Plan, length: Duration) -> Option<Plan> {
    let steps = length.as_nanos() / SAFETY_STEP.as_nanos() + 1;
    let length = SAFETY_STEP.saturating_mul(u32::try_from(steps).unwrap_or(u32::MAX));
    (length < plan.limits.safety).then(|| {
        let mut shorter = plan.clone();
        shorter.limits.safety = length;
        shorter
    })
}

/// Returns the plan with the default scheduler seed, which equals the plan's seed, and the plan with the
/// default order.
pub(super) fn with_default_scheduler(plan: &Plan) -> Vec<Plan> {
    let with_default_seed = Plan {
        scheduler_seed: plan.seed,
        ..plan.clone()
    };
    let with_default_order = Plan {
        order: Order::Uniform,
        ..plan.clone()
    };
    vec![with_default_seed, with_default_order]
}

/// Returns plans with fewer nodes.
pub(super) fn with_fewer_nodes(failed: &PlannedRun) -> Vec<Plan> {
    let PlannedRun { plan, run } = failed;
    // With fewer nodes than it expects, even a correct system stalls on the same bound.
    if matches!(run.report.outcome, Outcome::Stalled { .. }) {
        return Vec::new();
    }
    let counts = fewer_nodes::counts(plan.topology.nodes).into_iter();
    counts
        .map(|count| fewer_nodes::with_nodes(plan, count))
        .collect()
}

/// Returns plans with a simpler fault in one episode.
pub(super) fn with_simpler_fault(plan: &Plan, index: usize) -> Vec<Plan> {
    with_episode(plan, index, |episode| {
        let faults = simpler::faults(&episode.fault, episode.target.is_disk()).into_iter();
        let faults = faults.map(|fault| Episode {
            fault,
            ..episode.clone()
        });
        faults.collect()
    })
}

/// Returns plans with a simpler target in one episode.
pub(super) fn with_simpler_target(plan: &Plan, index: usize) -> Vec<Plan> {
    with_episode(plan, index, |episode| {
        let targets = simpler::targets(&episode.target, plan.topology.nodes)
            .into_iter()
            .map(|target| Episode {
                target,
                ..episode.clone()
            });
        targets.collect()
    })
}

/// Returns plans in which one episode is shorter.
pub(super) fn with_shorter_episode(plan: &Plan, index: usize) -> Vec<Plan> {
    with_episode(plan, index, |episode| {
        // An episode without a duration lasts until it is healed.
        let length = episode.duration.unwrap_or(plan.limits.safety);
        let lengths = simpler::durations(length)
            .into_iter()
            .map(|length| Episode {
                duration: Some(length),
                ..episode.clone()
            });
        lengths.collect()
    })
}

/// Returns plans in which one episode starts earlier.
pub(super) fn with_earlier_episode(plan: &Plan, index: usize) -> Vec<Plan> {
    let start = plan.episodes.get(index).map(|episode| &episode.start);
    if let Some(aim) = start.and_then(Aim::of) {
        return with_earlier_aim(plan, &aim);
    }
    with_episode(plan, index, |episode| {
        let starts: Vec<_> = match &episode.start {
            Start::At(at) => earlier(*at).into_iter().map(Start::At).collect(),
            Start::On { event, count } => smaller_counts(*count)
                .map(|count| Start::On {
                    event: event.clone(),
                    count,
                })
                .collect(),
        };
        let starts = starts.into_iter().map(|start| Episode {
            start,
            ..episode.clone()
        });
        starts.collect()
    })
}

/// Returns plans in which the episodes with this aim start at an earlier moment of the same kind.
/// They move together, because a torn write has no effect without its crash.
fn with_earlier_aim(plan: &Plan, aim: &Aim) -> Vec<Plan> {
    let Choice::Named(kind, count) = &aim.moment else {
        return Vec::new();
    };
    let windows = earlier(aim.window.start).into_iter().map(|start| Aim {
        window: start..aim.window.end,
        ..aim.clone()
    });
    let counts = smaller_counts(*count).map(|count| Aim {
        moment: Choice::Named(kind.clone(), count),
        ..aim.clone()
    });
    let start = aim.to_start();
    let plans = windows.chain(counts).map(|earlier| {
        let mut smaller = plan.clone();
        for episode in &mut smaller.episodes {
            if episode.start == start {
                episode.start = earlier.to_start();
            }
        }
        smaller
    });
    plans.collect()
}

/// Returns the numbers of earlier occurrences, which count from 1.
fn smaller_counts(count: u32) -> impl Iterator<Item = u32> {
    let smaller = simpler::numbers(u64::from(count)).into_iter();
    smaller
        .filter_map(|count| u32::try_from(count).ok())
        .filter(|count| *count > 0)
}

/// Returns plans in which one operation runs on the first node, runs earlier, or has a
/// smaller value. The value is kept if `value_is_id` is set, because it identifies the
/// operation.
pub(super) fn with_simpler_operation(plan: &Plan, index: usize, value_is_id: bool) -> Vec<Plan> {
    let Some(operation) = plan.operations.get(index) else {
        return Vec::new();
    };
    let named = if value_is_id { 0 } else { operation.value };
    let values = simpler::numbers(named).into_iter().map(|value| Operation {
        value,
        ..operation.clone()
    });
    let first = (operation.node != NodeId(1)).then(|| Operation {
        node: NodeId(1),
        ..operation.clone()
    });
    let times = earlier(operation.at).into_iter().map(|at| Operation {
        at,
        ..operation.clone()
    });
    let simpler = values.chain(first).chain(times);
    let plans = simpler.map(|operation| {
        let mut smaller = plan.clone();
        smaller.operations[index] = operation;
        smaller.operations.sort_by_key(|operation| operation.at);
        smaller
    });
    plans.collect()
}

fn with_episode(
    plan: &Plan,
    index: usize,
    simpler: impl Fn(&Episode) -> Vec<Episode>,
) -> Vec<Plan> {
    let Some(episode) = plan.episodes.get(index) else {
        return Vec::new();
    };
    let plans = simpler(episode).into_iter().map(|episode| {
        let mut smaller = plan.clone();
        smaller.episodes[index] = episode;
        smaller
    });
    plans.collect()
}

/// Returns earlier times, including the start of the run.
fn earlier(time: Duration) -> Vec<Duration> {
    let mut earlier = simpler::durations(time);
    if !time.is_zero() {
        earlier.insert(0, Duration::ZERO);
    }
    earlier
}

/// Returns the time of the failure, measured from the start of the run.
fn end(report: &RunReport) -> Duration {
    match &report.outcome {
        Outcome::Violated(violation) => Duration::from_nanos(violation.time),
        // The time is unknown if the run's process was killed or crashed.
        _ if report.known_digest().is_none() => Duration::MAX,
        Outcome::Passed
        | Outcome::Stalled { .. }
        | Outcome::Diverged { .. }
        | Outcome::Panicked { .. } => report.simulated,
    }
}

/// Returns the time of the last scheduled operation or episode change.
fn last_change(plan: &Plan) -> Duration {
    let operations = plan.operations.iter().map(|operation| operation.at);
    let episodes = plan.episodes.iter().filter_map(|episode| {
        let Start::At(at) = episode.start else {
            return None;
        };
        Some(at.saturating_add(episode.duration.unwrap_or_default()))
    });
    operations.chain(episodes).max().unwrap_or_default()
}
