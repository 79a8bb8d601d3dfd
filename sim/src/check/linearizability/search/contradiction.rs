//! Search for contradictions among the most recent operations.

use super::problem::{Operations, items_until, prune_optional};
use super::stale_reads::find_contradiction;
use super::{SearchResult, decide};
use crate::check::linearizability::{Bounds, Model};
use crate::history::Outcome;

/// Maximum number of results considered together.
const RESULTS_MAX: usize = 64;

/// The bounds of one attempt.
const ATTEMPT_BOUNDS: Bounds = Bounds {
    memory_bytes: 32 << 20,
    steps: 300_000,
};

/// Step limit for all attempts at one end position.
pub(crate) const REFUTE_STEPS_MAX: u64 = 1_000_000;

/// Returns the operations that succeeded up to `end`, in completion order.
pub(crate) fn succeeded<M: Model>(operations: &Operations<'_, M>, end: u64) -> Vec<usize> {
    let has_succeeded = |index: &usize| {
        let operation = operations[*index];
        let completed = operation.completed.map(|moment| moment.position);
        matches!(operation.outcome, Outcome::Ok(_)) && completed.is_some_and(|at| at <= end)
    };
    let mut results: Vec<usize> = (0..operations.len()).filter(has_succeeded).collect();
    results.sort_by_key(|index| operations[*index].completed);
    results
}

/// Returns results up to `end` that contradict each other regardless of the other
/// operations, in completion order. Tries the last result with the operations that
/// overwrote it, then the last 1, 2, 4, … results. `None` is inconclusive. The steps used
/// are subtracted from `steps_left`.
pub(crate) fn refute<'a, M: Model>(
    model: &'a M,
    operations: &Operations<'a, M>,
    end: u64,
    bounds: Bounds,
    steps_left: &mut u64,
) -> Option<Vec<usize>> {
    let results = succeeded::<M>(operations, end);
    if let Some(last) = results.last()
        && let Some(results) = find_contradiction(model, operations, *last)
    {
        return Some(results);
    }
    let mut last = 1;
    while last <= RESULTS_MAX.min(results.len()) && *steps_left > 0 {
        let bounds = Bounds {
            memory_bytes: bounds.memory_bytes.min(ATTEMPT_BOUNDS.memory_bytes),
            steps: bounds.steps.min(ATTEMPT_BOUNDS.steps).min(*steps_left),
        };
        let kept = &results[results.len() - last..];
        let items = items_until(model, operations, end, |index| kept.contains(&index));
        let (found, steps) = decide(model, &prune_optional(model, items), bounds);
        *steps_left -= steps.min(*steps_left);
        if found == SearchResult::Illegal {
            return Some(kept.to_vec());
        }
        last *= 2;
    }
    None
}
