//! Computes the witness for a non-linearizable history.

use std::ops::RangeInclusive;

use steadfast_base::label::Label;

use super::minimal_conflict::minimal_conflict;
use super::{Fact, Placement, SHOWN_MAX, Witness, truncate, truncate_at};
use crate::check::linearizability::search::{
    NEVER, Operations, SEARCH_COST, Search, SearchResult, decide, end_position, items_until, refute,
};
use crate::check::linearizability::{Bounds, Model};
use crate::history::Outcome;

/// Step limit of one search for an explanation.
const STEPS_MAX: u64 = 200_000;

/// Step limit for finding the first non-linearizable completion.
const CULPRIT_STEPS_MAX: u64 = 3_000_000;

/// The search for small contradictions may use the remaining steps divided by this value.
const REFUTE_STEPS_DIVISOR: u64 = 4;

fn limit_steps(bounds: Bounds) -> Bounds {
    Bounds {
        steps: bounds.steps.min(STEPS_MAX),
        ..bounds
    }
}

/// Explains why an object's operations are not linearizable. The history may be
/// linearizable up to the start of `between`, and is certainly not up to its end.
pub(crate) fn explain<'a, M: Model>(
    model: &'a M,
    key: Label,
    operations: &Operations<'a, M>,
    between: &RangeInclusive<u64>,
    bounds: Bounds,
) -> Witness {
    let Culprit {
        index: culprit,
        is_earliest,
    } = find_culprit(model, operations, between, bounds);
    let end = end_position(operations[culprit]);
    let conflict = minimal_conflict(model, operations, end, bounds);
    let facts = conflict.facts.iter().map(|index| operations[*index]);
    let start = facts.map(|fact| fact.invoked.position).min().unwrap_or(end);
    let others = concurrent_changes(model, operations, &conflict.facts, start, end);
    let shown = |indices: &[usize]| -> Vec<Fact> {
        let last = &indices[indices.len().saturating_sub(SHOWN_MAX)..];
        last.iter()
            .map(|index| Fact::new(operations[*index]))
            .collect()
    };
    let mut witness = Witness {
        key,
        culprit: Fact::new(operations[culprit]),
        earliest: is_earliest,
        possible: Vec::new(),
        possible_count: None,
        facts: shown(&conflict.facts),
        facts_count: conflict.facts.len(),
        minimal: conflict.minimal,
        window: (start, end),
        others: shown(&others),
        others_count: others.len(),
        order: Vec::new(),
        order_count: 0,
    };
    add_possible_states(model, operations, culprit, bounds, &mut witness);
    witness
}

/// An operation whose completion ends a non-linearizable prefix of the history.
struct Culprit {
    index: usize,
    /// Whether every shorter prefix is known to be linearizable.
    is_earliest: bool,
}

/// Finds the first culprit within the step limit. Linearizability is prefix-closed, so bisection
/// applies. The culprit is usually among the first candidates, so the stride starts small.
fn find_culprit<'a, M: Model>(
    model: &'a M,
    operations: &Operations<'a, M>,
    between: &RangeInclusive<u64>,
    bounds: Bounds,
) -> Culprit {
    let mut ends: Vec<(u64, usize)> = operations
        .iter()
        .enumerate()
        .filter(|(_, operation)| matches!(operation.outcome, Outcome::Ok(_)))
        .filter_map(|(index, operation)| Some((operation.completed?.position, index)))
        .filter(|(end, _)| between.contains(end))
        .collect();
    ends.sort();
    let mut steps_left = CULPRIT_STEPS_MAX.min(bounds.steps);
    // Each attempt gets only a part of the remaining steps, so that later prefixes get some too.
    let mut check_prefix = |index: usize| {
        let (end, _) = ends[index];
        let share = steps_left / REFUTE_STEPS_DIVISOR;
        let mut rest = share;
        let refuted = refute(model, operations, end, bounds, &mut rest);
        steps_left -= share - rest;
        if refuted.is_some() {
            return SearchResult::Illegal;
        }
        let items = items_until(model, operations, end, |_| true);
        let mut search = Search::new(model, &items, limit_steps(bounds));
        let found = search.run();
        if !matches!(found, SearchResult::Unknown(_)) {
            return found;
        }
        steps_left -= (search.steps() * SEARCH_COST).min(steps_left);
        let steps = steps_left / 2;
        let (found, steps) = decide(model, &items, Bounds { steps, ..bounds });
        steps_left -= steps.min(steps_left);
        found
    };
    // The prefix before the first candidate is linearizable, because the search reached it.
    let mut first = 0;
    let mut last = ends.len().saturating_sub(1);
    let mut is_earliest = true;
    let mut middle = first;
    let mut stride = 1;
    while first < last {
        match check_prefix(middle) {
            SearchResult::Illegal => last = middle,
            SearchResult::Linearizable => first = middle + 1,
            SearchResult::Unknown(_) => {
                first = middle + 1;
                is_earliest = false;
            }
        }
        stride *= 2;
        middle = usize::midpoint(first, last).min(first + stride);
    }
    Culprit {
        index: ends.get(last).map_or(0, |(_, index)| *index),
        is_earliest,
    }
}

/// Returns the operations outside `facts` that may have had an effect and overlap the
/// window from `start` to `end`.
fn concurrent_changes<M: Model>(
    model: &M,
    operations: &Operations<'_, M>,
    facts: &[usize],
    start: u64,
    end: u64,
) -> Vec<usize> {
    let is_concurrent_change = |index: &usize| {
        let operation = operations[*index];
        let (answer, last) = match &operation.outcome {
            Outcome::Failed => return false,
            Outcome::Unknown => (None, NEVER),
            Outcome::Ok(answer) => {
                let end = end_position(operation);
                (Some(answer), end)
            }
        };
        operation.invoked.position < end
            && last > start
            && !model.observes_only(&operation.call, answer)
            && !facts.contains(index)
    };
    (0..operations.len()).filter(is_concurrent_change).collect()
}

/// Adds the possible states, and a linearization of the operations that completed earlier.
fn add_possible_states<'a, M: Model>(
    model: &'a M,
    operations: &Operations<'a, M>,
    culprit: usize,
    bounds: Bounds,
    witness: &mut Witness,
) {
    let (_, end) = witness.window;
    let items = items_until(model, operations, end, |_| true);
    let Some(watched) = items.iter().position(|item| item.source == culprit) else {
        return;
    };
    let mut search = Search::new(model, &items, limit_steps(bounds));
    search.watch(watched);
    let is_exhaustive = search.run() == SearchResult::Illegal;
    let observed = search.observed();
    let shown: Vec<String> = observed
        .states
        .iter()
        .take(SHOWN_MAX)
        .map(ToString::to_string)
        .collect();
    if let Outcome::Ok(answer) = &operations[culprit].outcome {
        // If two long strings differ in the middle, show that part.
        let answer = answer.to_string();
        let common_prefix = |state: &String| {
            answer
                .chars()
                .zip(state.chars())
                .take_while(|(l, r)| l == r)
                .count()
        };
        let first_difference = shown.iter().map(common_prefix).max().unwrap_or(0);
        witness.culprit.answer = Some(truncate_at(&answer, first_difference));
        witness.possible = shown
            .iter()
            .map(|state| truncate_at(state, common_prefix(state)))
            .collect();
    } else {
        witness.possible = shown.iter().map(truncate).collect();
    }
    witness.possible_count = is_exhaustive.then_some(observed.states.len());
    witness.order_count = observed.path.len();
    let last = &observed.path[observed.path.len().saturating_sub(SHOWN_MAX)..];
    let placement = |(item, state): &(usize, M::State)| Placement {
        operation: Fact::new(operations[items[*item].source]),
        state: truncate(state),
    };
    witness.order = last.iter().map(placement).collect();
}
