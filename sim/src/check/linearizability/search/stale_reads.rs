//! Detection of stale reads: results that were overwritten before their invocation.
//!
//! Suppose that an operation's result is possible in only one state. Among the overwrites that
//! completed before the operation was invoked, take the one that was invoked last. Any change that
//! completed before that overwrite was invoked has been erased. So the state must come from a
//! change that may have taken effect between the invocation of the overwrite and the completion of
//! the operation. If the model rules out every such change, the history is not linearizable.
//!
//! The test is sound but incomplete: a history without stale reads still needs a search. Its cost
//! is bounded by [`COMPARED_MAX`].

use super::problem::{NEVER, Operations, end_position};
use crate::check::linearizability::{Fits, Model};
use crate::history::Outcome;

/// Maximum number of call-to-state comparisons in one scan of a history. A large state
/// counts as several.
pub(crate) const COMPARED_MAX: u64 = 30_000_000;

/// Number of state bytes that count as one comparison.
const BYTES_PER_COMPARISON: usize = 64;

/// Returns the cost of comparing a call with a state.
pub(crate) fn comparison_cost<M: Model>(model: &M, state: &M::State) -> u64 {
    1 + (model.heap_bytes(state) / BYTES_PER_COMPARISON) as u64
}

/// An operation that may have changed the object.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Change {
    pub(crate) operation: usize,
    invoked: u64,
    /// The completion position; [`NEVER`] if it may take effect at any later time.
    completed_at: u64,
    /// The maximum of `completed_at` over this change and all that were invoked before it.
    max_completed_at: u64,
    /// Whether it had an effect. A lack of effect is known only after it completes.
    has_effect: bool,
}

impl Change {
    /// Returns whether the change may have taken effect at or after `since`, judging by the history
    /// up to `end`. The change must have been invoked before `end`.
    const fn may_affect(&self, since: u64, end: u64) -> bool {
        // A response after `end` is not part of that history, so it cannot rule out an effect.
        let is_pending = self.completed_at > end;
        self.completed_at >= since && (self.has_effect || is_pending)
    }
}

/// A completed operation whose resulting state does not depend on the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Overwrite {
    pub(crate) invoked: u64,
    operation: usize,
}

/// An object's operations, indexed by how they can affect the results of others.
pub(crate) struct Changes {
    /// Completed operations, in invocation order.
    completed: Vec<Change>,
    /// Indeterminate operations, which may take effect at any later time, in invocation order.
    indeterminate: Vec<Change>,
    /// The completion position of each overwrite, ascending, with the latest-invoked overwrite that
    /// had completed by then.
    latest_overwrites: Vec<(u64, Overwrite)>,
}

impl Changes {
    pub(crate) fn new<M: Model>(model: &M, operations: &Operations<'_, M>) -> Self {
        let mut completed = Vec::new();
        let mut indeterminate = Vec::new();
        let mut overwrites = Vec::new();
        for (index, operation) in operations.iter().enumerate() {
            let invoked = operation.invoked.position;
            let mut change = Change {
                operation: index,
                invoked,
                completed_at: NEVER,
                max_completed_at: NEVER,
                has_effect: true,
            };
            match &operation.outcome {
                Outcome::Failed => {}
                Outcome::Unknown if model.observes_only(&operation.call, None) => {}
                Outcome::Unknown => indeterminate.push(change),
                Outcome::Ok(response) => {
                    change.completed_at = end_position(operation);
                    change.has_effect = !model.observes_only(&operation.call, Some(response));
                    // A call such as a failed compare-and-swap has no effect, but counts as a
                    // change until its response shows that.
                    if change.has_effect || !model.observes_only(&operation.call, None) {
                        completed.push(change);
                    }
                    if model.overwrites(&operation.call, Some(response)) {
                        let overwrite = Overwrite {
                            invoked,
                            operation: index,
                        };
                        overwrites.push((change.completed_at, overwrite));
                    }
                }
            }
        }
        completed.sort_by_key(|change| change.invoked);
        indeterminate.sort_by_key(|change| change.invoked);
        let mut max_completed_at = 0;
        for change in &mut completed {
            max_completed_at = max_completed_at.max(change.completed_at);
            change.max_completed_at = max_completed_at;
        }
        Self {
            completed,
            indeterminate,
            latest_overwrites: prefix_maxima(overwrites),
        }
    }

    /// Returns the operations that may have had an effect between `since` and `end`, as far
    /// as is known at `end`. Completed ones come first, latest invocation first.
    pub(crate) fn between(&self, since: u64, end: u64) -> impl Iterator<Item = &Change> {
        let invoked_count = self
            .completed
            .partition_point(|change| change.invoked < end);
        // The backward scan stops once all remaining changes completed before `since`.
        let completed = self.completed[..invoked_count]
            .iter()
            .rev()
            .take_while(move |change| change.max_completed_at >= since)
            .filter(move |change| change.may_affect(since, end));
        let indeterminate = self
            .indeterminate
            .iter()
            .take_while(move |change| change.invoked < end);
        completed.chain(indeterminate)
    }

    /// Returns the latest-invoked overwrite that completed before `position`.
    pub(crate) fn last_overwrite(&self, position: u64) -> Option<Overwrite> {
        let count = self
            .latest_overwrites
            .partition_point(|(completed_at, _)| *completed_at < position);
        let (_, overwrite) = self.latest_overwrites[..count].last()?;
        Some(*overwrite)
    }

    /// If no operation can have produced the result of `reader`, returns the contradicting
    /// operations: the last overwrite before it, and `reader` itself. Adds the cost to `compared`.
    fn contradiction<M: Model>(
        &self,
        model: &M,
        operations: &Operations<'_, M>,
        reader: usize,
        compared: &mut u64,
    ) -> Option<Vec<usize>> {
        let operation = operations[reader];
        let Outcome::Ok(response) = &operation.outcome else {
            return None;
        };
        let Fits::Only(observed) = model.fits(&operation.call, Some(response)) else {
            return None;
        };
        let end = end_position(operation);
        let overwrite = self.last_overwrite(operation.invoked.position);
        if overwrite.is_none() && observed == model.initial() {
            return None;
        }
        let since = overwrite.map_or(0, |overwrite| overwrite.invoked);
        let cost = comparison_cost(model, &observed);
        for change in self.between(since, end) {
            *compared += cost;
            let call = &operations[change.operation].call;
            if change.operation != reader && model.serves(call, &observed) {
                return None;
            }
        }
        Some(match overwrite {
            Some(overwrite) => vec![overwrite.operation, reader],
            None => vec![reader],
        })
    }
}

/// Sorts overwrites by completion position, and replaces each with the latest-invoked one so far.
fn prefix_maxima(mut overwrites: Vec<(u64, Overwrite)>) -> Vec<(u64, Overwrite)> {
    overwrites.sort();
    let mut latest = Overwrite {
        invoked: 0,
        operation: 0,
    };
    for (_, overwrite) in &mut overwrites {
        latest = latest.max(*overwrite);
        *overwrite = latest;
    }
    overwrites
}

/// If the result of `reader` is stale, returns the contradicting operations in completion
/// order.
pub(crate) fn find_contradiction<M: Model>(
    model: &M,
    operations: &Operations<'_, M>,
    reader: usize,
) -> Option<Vec<usize>> {
    // A single operation is checked without a cost limit.
    let mut compared = 0;
    Changes::new(model, operations).contradiction(model, operations, reader, &mut compared)
}

/// Returns the completion position of the first stale result.
pub(crate) fn first_stale<M: Model>(model: &M, operations: &Operations<'_, M>) -> Option<u64> {
    let changes = Changes::new(model, operations);
    let mut ends: Vec<(u64, usize)> = operations
        .iter()
        .enumerate()
        .filter_map(|(index, operation)| Some((operation.completed?.position, index)))
        .collect();
    ends.sort();
    let mut compared = 0;
    for (end, reader) in ends {
        let found = changes.contradiction(model, operations, reader, &mut compared);
        if found.is_some() {
            return Some(end);
        }
        if compared > COMPARED_MAX {
            break;
        }
    }
    None
}
