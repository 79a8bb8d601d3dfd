//! Mutation of plans.
//!
//! A scenario's checks assume what its generator guarantees, such as that two delays never add up,
//! or that only one node is down at a time. Those premises are not declared, and they depend on the
//! seed. So a mutation only rearranges the plan's own episodes, and makes nothing more severe.

use std::mem::discriminant;
use std::ops::Range;
use std::time::Duration;

use crate::fault::{Aim, Episode, Fault, Start, Trigger};
use crate::plan::{Key, Plan};

/// Maximum number of mutations per plan.
const CHANGES_MAX: u64 = 4;

/// Maximum number of episodes that a plan can grow to.
const EPISODES_MAX: usize = 200;

/// Returns a copy of `plan` with a few mutations.
pub(super) fn mutate(plan: &Plan, key: Key) -> Plan {
    let mut mutated = plan.clone();
    for change in 0..1 + key.with_text("changes").below(CHANGES_MAX) {
        let key = key.with(change);
        match key.below(10) {
            0 => remove_random(&mut mutated.episodes, key, |episode| {
                is_required(episode, &plan.episodes)
            }),
            1..=6 => change_episode(&mut mutated.episodes, &plan.episodes, key),
            7 => remove_random(&mut mutated.operations, key, |_| false),
            8 => move_operation(&mut mutated, key),
            _ => mutated.scheduler_seed = key.with_text("scheduler").bits() >> 1,
        }
    }
    // Otherwise the run would repeat an earlier one.
    if mutated == *plan {
        mutated.scheduler_seed = key.with_text("scheduler").bits() >> 1;
    }
    mutated
}

fn any<T>(items: &[T], key: Key) -> Option<usize> {
    (!items.is_empty()).then(|| key.with_text("which").below(items.len() as u64) as usize)
}

fn remove_random<T>(items: &mut Vec<T>, key: Key, is_kept: impl Fn(&T) -> bool) {
    if let Some(index) = any(items, key).filter(|index| !is_kept(&items[*index])) {
        items.remove(index);
    }
}

fn is_same_kind(a: Fault, b: Fault) -> bool {
    match (a.extended(), b.extended()) {
        (Some(a), Some(b)) => discriminant(&a) == discriminant(&b),
        _ => discriminant(&a.decode()) == discriminant(&b.decode()),
    }
}

/// Returns the note at which an episode starts: a step of the driver, or an encoded event or aim.
fn note(episode: &Episode) -> Option<&Trigger> {
    match &episode.start {
        Start::On { event, .. } => matches!(event, Trigger::Note(_)).then_some(event),
        Start::At(_) => None,
    }
}

/// Returns whether an episode is a step that the driver may wait for: its note has started one at each
/// earlier occurrence. The checks that follow it, such as those of a final restart, need it too.
fn is_required(episode: &Episode, original: &[Episode]) -> bool {
    let Start::On { event, count } = &episode.start else {
        return false;
    };
    let has_step = |count| {
        let event = event.clone();
        let start = Start::On { event, count };
        original.iter().any(|other| other.start == start)
    };
    note(episode).is_some_and(|note| note.event_spec().is_none())
        && Aim::of(&episode.start).is_none()
        && (1..*count).all(has_step)
}

/// Returns whether `original` shows that the scenario permits the target and duration of `episode`.
///
/// A limit may depend on the kind of target, as for the downtime of one node and of all. A fault with
/// a permanent effect may be permitted only on one node.
fn is_permitted_by(episode: &Episode, original: &Episode) -> bool {
    let is_wipe = episode.fault == Fault::Crash { wipe_disk: true };
    let has_target = if is_wipe || episode.duration.is_none() {
        episode.fault == original.fault && episode.target == original.target
    } else {
        discriminant(&episode.target) == discriminant(&original.target)
    };
    let length = |episode: &Episode| episode.duration.unwrap_or(Duration::MAX);
    has_target && length(episode) <= length(original)
}

/// Returns the period in which an episode may be active.
fn period(episode: &Episode) -> Range<Duration> {
    match episode.start {
        Start::At(at) => at..episode.duration.map_or(Duration::MAX, |length| at + length),
        Start::On { .. } => Duration::ZERO..Duration::MAX,
    }
}

/// Returns the highest number of the selected episodes that may be active at once.
fn peak(episodes: &[Episode], is_selected: &dyn Fn(&Episode) -> bool) -> usize {
    let selected = episodes.iter().filter(|episode| is_selected(episode));
    let periods = Vec::from_iter(selected.map(period));
    let active_at = |time| {
        let is_active = |period: &&Range<Duration>| (period.start..=period.end).contains(&time);
        periods.iter().filter(is_active).count()
    };
    let counts = periods.iter().map(|period| active_at(period.start));
    counts.max().unwrap_or(0)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum EpisodeChange {
    Retarget,
    Stretch,
    Move,
    /// Adds a copy with another start.
    Repeat,
}

/// Repeats, retargets, moves or stretches an episode, within the bounds of the `original` ones.
fn change_episode(episodes: &mut Vec<Episode>, original: &[Episode], key: Key) {
    let Some(index) = any(episodes, key) else {
        return;
    };
    let mut episode = episodes[index].clone();
    let fault = episode.fault;
    let is_alike = |other: &Episode| is_same_kind(other.fault, fault);
    // The driver is prepared for the target and duration of a step only at that step.
    let is_bound = |other: &&Episode| is_alike(other) && note(other) == note(&episodes[index]);
    let alike = Vec::from_iter(original.iter().filter(is_bound));
    let mut changed = episodes.clone();
    let change = match key.with_text("change").below(6) {
        0 => EpisodeChange::Retarget,
        1 => EpisodeChange::Stretch,
        2 | 3 => EpisodeChange::Move,
        _ => EpisodeChange::Repeat,
    };
    match change {
        EpisodeChange::Retarget => retarget(&mut episode, &alike, key),
        EpisodeChange::Stretch => stretch(&mut episode, &alike, key),
        EpisodeChange::Move if is_required(&episode, original) => return,
        EpisodeChange::Move | EpisodeChange::Repeat => move_episode(&mut episode, &alike, key),
    }
    if !alike.iter().any(|other| is_permitted_by(&episode, other)) {
        return;
    }
    let target = episode.target.clone();
    if change == EpisodeChange::Repeat && changed.len() < EPISODES_MAX {
        changed.push(episode);
    } else {
        changed[index] = episode;
    }
    // No more episodes may overlap than in the original: in total, of this kind, or on this target.
    let is_stacked = |other: &Episode| is_alike(other) && other.target == target;
    let selections: [&dyn Fn(&Episode) -> bool; 3] = [&|_| true, &is_alike, &is_stacked];
    let is_within = |selection| peak(&changed, selection) <= peak(original, selection);
    if selections.into_iter().all(is_within) {
        *episodes = changed;
    }
}

/// Gives an episode the target of another one of its kind.
fn retarget(episode: &mut Episode, alike: &[&Episode], key: Key) {
    let is_timed = matches!(episode.start, Start::At(_));
    let is_compatible = |other: &&&Episode| {
        other.is_on_links() == episode.is_on_links()
            && other.target.is_disk() == episode.target.is_disk()
            && !(other.target.needs_event() && is_timed)
    };
    let others = Vec::from_iter(alike.iter().filter(is_compatible));
    if let Some(chosen) = any(&others, key.with(1)) {
        episode.target = others[chosen].target.clone();
    }
}

/// Returns the period from the first start to the last end of the episodes that have both.
fn span(episodes: &[&Episode]) -> Range<Duration> {
    let periods = episodes.iter().copied().map(period);
    let bounded = periods.filter(|period| period.end < Duration::MAX);
    let span = bounded.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end));
    span.unwrap_or_default()
}

/// Moves an episode's start to another time or another occurrence of its trigger event.
fn move_episode(episode: &mut Episode, alike: &[&Episode], key: Key) {
    match (&mut episode.start, episode.duration) {
        (Start::At(at), Some(length)) => {
            let span = span(alike);
            let room = span.end.saturating_sub(span.start + length);
            *at = span.start + room.mul_f64(key.with_text("time").unit()).min(room);
        }
        (Start::At(_), None) => {}
        (Start::On { count, .. }, _) => {
            // The factor is log-uniform between 1/4 and 4.
            let factor = 4.0_f64.powf(2.0 * key.with_text("count").unit() - 1.0);
            *count = ((f64::from(*count) * factor).round() as u32).max(1);
        }
    }
}

/// Lengthens or shortens an episode.
fn stretch(episode: &mut Episode, alike: &[&Episode], key: Key) {
    let lengths = alike.iter().filter_map(|other| other.duration);
    let mut longest = lengths.max().unwrap_or_default();
    if let Start::At(at) = episode.start {
        longest = longest.min(span(alike).end.saturating_sub(at));
    }
    if let Some(duration) = &mut episode.duration {
        // The factor is log-uniform between 1/8 and 8.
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
    plan.operations.sort_by_key(|operation| operation.at);
}
