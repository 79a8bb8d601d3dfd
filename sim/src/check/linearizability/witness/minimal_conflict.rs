//! Shrinks a contradiction to a minimal set of results.

use crate::check::linearizability::search::{
    Operations, SearchResult, decide, items_until, prune_optional, refute, succeeded,
};
use crate::check::linearizability::{Bounds, Model};

/// Step limit for the whole minimization.
const STEPS_MAX: u64 = 2_000_000;

/// One attempt may use the remaining steps divided by this value.
const SHARE: u64 = 8;

/// Setup cost of an attempt, in steps per operation.
const STEPS_PER_ITEM: u64 = 2;

/// Memory limit of an attempt, in bytes.
const MEMORY_BYTES_MAX: usize = 32 << 20;

/// Results in a history that contradict each other.
pub(crate) struct Conflict {
    /// The operations, in completion order.
    pub(crate) facts: Vec<usize>,
    /// Whether removing any one result resolves the contradiction. `false` if a bound was
    /// hit before this was established.
    pub(crate) minimal: bool,
}

struct Shrinking<'a, 'b, M: Model> {
    model: &'a M,
    operations: &'b Operations<'a, M>,
    end: u64,
    bounds: Bounds,
    /// For each operation, whether its result is still required.
    kept: Vec<bool>,
    steps_left: u64,
}

/// Shrinks the contradicting results of a history that ends at `end`.
///
/// An operation cannot simply be removed: a read of a removed write would be a spurious
/// contradiction. Instead it is *weakened*: it may have taken effect within its interval,
/// with any result, or not at all. Weakening only adds linearizations, so a contradiction
/// that remains also exists in the original history.
pub(crate) fn minimal_conflict<'a, M: Model>(
    model: &'a M,
    operations: &Operations<'a, M>,
    end: u64,
    bounds: Bounds,
) -> Conflict {
    let mut steps_left = STEPS_MAX.min(bounds.steps);
    let Some(facts) = refute(model, operations, end, bounds, &mut steps_left) else {
        let facts = succeeded::<M>(operations, end);
        return shrink(model, operations, end, &facts, bounds, steps_left);
    };
    // An operation that is irrelevant to all these results is irrelevant to any subset.
    let items = items_until(model, operations, end, |index| facts.contains(&index));
    let items = prune_optional(model, items);
    let mut relevant: Vec<usize> = items.iter().map(|item| item.source).collect();
    relevant.extend(&facts);
    relevant.sort();
    relevant.dedup();
    let index = |fact: &usize| relevant.binary_search(fact).ok();
    let indices: Vec<usize> = facts.iter().filter_map(index).collect();
    let subset: Vec<_> = relevant.iter().map(|index| operations[*index]).collect();
    let conflict = shrink(model, &subset, end, &indices, bounds, steps_left);
    let facts = conflict.facts.iter().map(|index| relevant[*index]);
    Conflict {
        facts: facts.collect(),
        minimal: conflict.minimal,
    }
}

fn shrink<'a, M: Model>(
    model: &'a M,
    operations: &Operations<'a, M>,
    end: u64,
    facts: &[usize],
    bounds: Bounds,
    steps_left: u64,
) -> Conflict {
    let mut kept = vec![false; operations.len()];
    for fact in facts {
        kept[*fact] = true;
    }
    let mut shrinking = Shrinking {
        model,
        operations,
        end,
        bounds: Bounds {
            memory_bytes: bounds.memory_bytes.min(MEMORY_BYTES_MAX),
            steps: bounds.steps,
        },
        kept,
        steps_left,
    };
    let minimal = shrinking.weaken(facts);
    let facts = facts.iter().copied().filter(|fact| shrinking.kept[*fact]);
    Conflict {
        facts: facts.collect(),
        minimal,
    }
}

impl<M: Model> Shrinking<'_, '_, M> {
    /// Searches for a linearization in which only the kept results are required.
    fn search(&mut self) -> SearchResult {
        let items = items_until(self.model, self.operations, self.end, |index| {
            self.kept[index]
        });
        let items = prune_optional(self.model, items);
        let bounds = Bounds {
            steps: self.steps_left / SHARE,
            ..self.bounds
        };
        let (found, steps) = decide(self.model, &items, bounds);
        // Include the setup cost.
        let all = steps + items.len() as u64 * STEPS_PER_ITEM;
        self.steps_left -= all.min(self.steps_left);
        found
    }

    /// Weakens results, oldest first and in chunks of decreasing size, as long as the rest
    /// is still contradictory. Returns whether every remaining result is known to be
    /// necessary. A necessary result stays necessary when others are weakened, so testing
    /// each once is enough.
    fn weaken(&mut self, facts: &[usize]) -> bool {
        let mut chunk_size = facts.len() / 2;
        let mut minimal = facts.len() <= 1;
        while chunk_size > 0 {
            // Only the last pass, which tests single results, establishes minimality.
            minimal = true;
            for part in facts.chunks(chunk_size) {
                let part: Vec<usize> = part
                    .iter()
                    .copied()
                    .filter(|fact| self.kept[*fact])
                    .collect();
                if part.is_empty() {
                    continue;
                }
                if self.steps_left == 0 {
                    return false;
                }
                for fact in &part {
                    self.kept[*fact] = false;
                }
                let found = self.search();
                if found != SearchResult::Illegal {
                    for fact in &part {
                        self.kept[*fact] = true;
                    }
                }
                minimal &= !matches!(found, SearchResult::Unknown(_));
            }
            chunk_size /= 2;
        }
        minimal
    }
}
