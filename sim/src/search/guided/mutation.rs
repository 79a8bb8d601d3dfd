//! Mutation and crossover of plans.

use std::time::Duration;

use steadfast::collections::CompactSort;

use crate::fault::{Episode, Start};
use crate::plan::{Key, Plan};

/// Maximum number of mutations per plan.
const CHANGES_MAX: u64 = 4;

/// Maximum number of episodes that a plan can grow to.
const EPISODES_MAX: usize = 200;

/// Returns a copy of `plan` with a few mutations, some of which copy from `other`.
pub(super) fn mutate(plan: &Plan, other: &Plan, key: Key) -> Plan {
    let mut plan = plan.clone();
    let end = latest_end(&plan).max(latest_end(other));
    for change in 0..1 + key.with_text("changes").below(CHANGES_MAX) {
        let key = key.with(change);
        match key.below(10) {
            0 => remove_random(&mut plan.episodes, key),
            1..=2 => copy_episode(&mut plan, other, key),
            3 => retarget(&mut plan, other, key),
            4..=5 => move_episode(&mut plan, end, key),
            6 => stretch(&mut plan, end, key),
            7 => remove_random(&mut plan.operations, key),
            8 => move_operation(&mut plan, key),
            _ => plan.scheduler_seed = key.with_text("scheduler").bits() >> 1,
        }
    }
    plan
}

fn any<T>(items: &[T], key: Key) -> Option<usize> {
    (!items.is_empty()).then(|| key.with_text("which").below(items.len() as u64) as usize)
}

fn remove_random<T>(items: &mut Vec<T>, key: Key) {
    if let Some(index) = any(items, key) {
        items.remove(index);
    }
}

/// Copies an episode from `other`, if both plans have the same number of nodes.
fn copy_episode(plan: &mut Plan, other: &Plan, key: Key) {
    let fits = plan.topology.nodes == other.topology.nodes && plan.episodes.len() < EPISODES_MAX;
    if let Some(index) = any(&other.episodes, key)
        && fits
    {
        plan.episodes.push(other.episodes[index].clone());
    }
}

/// Gives an episode the target of another compatible episode.
fn retarget(plan: &mut Plan, other: &Plan, key: Key) {
    let Some(index) = any(&plan.episodes, key) else {
        return;
    };
    let episode = &plan.episodes[index];
    let is_compatible = |known: &&Episode| {
        known.is_on_links() == episode.is_on_links()
            && known.target.is_disk() == episode.target.is_disk()
            && !(known.target.needs_event() && matches!(episode.start, Start::At(_)))
    };
    let mut targets = plan
        .episodes
        .iter()
        .filter(is_compatible)
        .collect::<Vec<_>>();
    if plan.topology.nodes == other.topology.nodes {
        targets.extend(other.episodes.iter().filter(is_compatible));
    }
    if let Some(chosen) = any(&targets, key.with(1)) {
        let target = targets[chosen].target.clone();
        plan.episodes[index].target = target;
    }
}

/// Moves an episode's start to another time or another occurrence of its trigger event.
fn move_episode(plan: &mut Plan, end: Duration, key: Key) {
    let Some(index) = any(&plan.episodes, key) else {
        return;
    };
    let episode = &mut plan.episodes[index];
    match &mut episode.start {
        Start::At(at) => {
            let latest = end.saturating_sub(episode.duration.unwrap_or_default());
            *at = latest.mul_f64(key.with_text("time").unit());
        }
        Start::On { count, .. } => {
            let factor = 4.0_f64.powf(2.0 * key.with_text("count").unit() - 1.0);
            *count = ((f64::from(*count) * factor).round() as u32).max(1);
        }
    }
}

/// Lengthens or shortens an episode.
fn stretch(plan: &mut Plan, end: Duration, key: Key) {
    let Some(index) = any(&plan.episodes, key) else {
        return;
    };
    let episode = &mut plan.episodes[index];
    let longest = match episode.start {
        Start::At(at) => end.saturating_sub(at),
        Start::On { .. } => end,
    };
    if let Some(duration) = &mut episode.duration {
        let factor = 8.0_f64.powf(2.0 * key.with_text("length").unit() - 1.0);
        *duration = duration.mul_f64(factor).min(longest);
    }
}

/// Moves an operation to the time of another one.
fn move_operation(plan: &mut Plan, key: Key) {
    let (Some(from), Some(to)) = (
        any(&plan.operations, key),
        any(&plan.operations, key.with(1)),
    ) else {
        return;
    };
    plan.operations[from].at = plan.operations[to].at;
    plan.operations
        .compact_sort_by_key(|operation| operation.at);
}

/// Returns the latest end among episodes with a fixed start time and duration. No mutated
/// episode ends later, so faults that heal in time still do.
fn latest_end(plan: &Plan) -> Duration {
    let ends = plan
        .episodes
        .iter()
        .filter_map(|episode| match episode.start {
            Start::At(at) => Some(at + episode.duration?),
            Start::On { .. } => None,
        });
    ends.max().unwrap_or(plan.limits.safety / 2)
}
