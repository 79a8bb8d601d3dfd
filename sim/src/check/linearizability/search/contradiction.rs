//! Search for contradictions among the most recent operations.

use super::Found;
use super::decide;
use super::problem::{Operations, of_use, until};
use super::stale_reads::stale;
use crate::check::linearizability::{Bounds, Model};
use crate::history::Outcome;

/// Maximum number of results considered together.
const FACTS_MAX: usize = 64;

/// The bounds of one attempt.
const TRY: Bounds = Bounds {
    memory_bytes: 32 << 20,
    steps: 300_000,
};

/// Step limit for all attempts at one end position.
pub(crate) const REFUTE_STEPS_MAX: u64 = 1_000_000;

/// Returns the operations that succeeded up to `end`, in completion order.
pub(crate) fn answered<M: Model>(operations: &Operations<'_, M>, end: u64) -> Vec<usize> {
    let answered = |index: &usize| {
        let operation = operations[*index];
        let completed = operation.completed.map(|moment| moment.position);
        matches!(operation.outcome, Outcome::Ok(_)) && completed.is_some_and(|at| at <= end)
    };
    let mut facts: Vec<usize> = (0..operations.len()).filter(answered).collect();
    facts.sort_unstable_by_key(|index| operations[*index].completed);
    facts
}

/// Returns results up to `end` that contradict each other regardless of the other
/// operations, in completion order. Tries the last result with the operations that
/// overwrote it, then the last 1, 2, 4, … results. `None` is inconclusive. The steps used
/// are subtracted from `left`.
pub(crate) fn refute<'a, M: Model>(
    model: &'a M,
    operations: &Operations<'a, M>,
    end: u64,
    bounds: Bounds,
    left: &mut u64,
) -> Option<Vec<usize>> {
    let facts = answered::<M>(operations, end);
    if let Some(facts) = facts
        .last()
        .and_then(|last| stale(model, operations, *last))
    {
        return Some(facts);
    }
    let mut last = 1;
    while last <= FACTS_MAX.min(facts.len()) && *left > 0 {
        let bounds = Bounds {
            memory_bytes: bounds.memory_bytes.min(TRY.memory_bytes),
            steps: bounds.steps.min(TRY.steps).min(*left),
        };
        let kept = &facts[facts.len() - last..];
        let items = until(model, operations, end, |index| kept.contains(&index));
        let (found, steps) = decide(model, &of_use(model, items), bounds);
        *left -= steps.min(*left);
        if found == Found::NoOrder {
            return Some(kept.to_vec());
        }
        last *= 2;
    }
    None
}
