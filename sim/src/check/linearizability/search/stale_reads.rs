//! Detection of stale reads: results that were overwritten before their invocation.

use steadfast::collections::CompactSort;

use super::problem::{NEVER, Operations, end_position};
use crate::check::linearizability::{Fits, Model};
use crate::history::Outcome;

/// Maximum number of call-to-state comparisons in one scan of a history. A large state
/// counts as several.
pub(crate) const COMPARED_MAX: u64 = 30_000_000;

/// Number of state bytes that count as one comparison.
const BYTES_PER_COMPARISON: usize = 64;

/// Returns the cost of comparing a call with a state.
pub(crate) fn comparison<M: Model>(model: &M, state: &M::State) -> u64 {
    1 + (model.heap_bytes(state) / BYTES_PER_COMPARISON) as u64
}

/// An operation that may have changed the object.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Change {
    pub(crate) operation: usize,
    invoked: u64,
    /// The completion position; [`NEVER`] if it may take effect at any later time.
    ended: u64,
    /// The latest completion among the changes up to this one.
    latest: u64,
    /// Whether it had an effect. A lack of effect is known only after it completes.
    effect: bool,
}

/// An object's operations, indexed by how they can affect the results of others.
pub(crate) struct Changes {
    /// Completed operations, in invocation order.
    ended: Vec<Change>,
    /// Indeterminate operations, which may take effect at any later time.
    lasting: Vec<Change>,
    /// Overwrites in completion order. Each entry holds the completion, and the invocation
    /// and index of the latest-invoked overwrite completed by then.
    overwriting: Vec<(u64, u64, usize)>,
}

impl Changes {
    pub(crate) fn new<M: Model>(model: &M, operations: &Operations<'_, M>) -> Self {
        let (mut ended, mut lasting, mut overwriting) = (Vec::new(), Vec::new(), Vec::new());
        for (index, operation) in operations.iter().enumerate() {
            let invoked = operation.invoked.position;
            let mut change = Change {
                operation: index,
                invoked,
                ended: NEVER,
                latest: NEVER,
                effect: true,
            };
            match &operation.outcome {
                Outcome::Failed => {}
                Outcome::Unknown if model.observes_only(&operation.call, None) => {}
                Outcome::Unknown => lasting.push(change),
                Outcome::Ok(answer) => {
                    change.ended = end_position(operation);
                    change.effect = !model.observes_only(&operation.call, Some(answer));
                    if change.effect || !model.observes_only(&operation.call, None) {
                        ended.push(change);
                    }
                    if model.overwrites(&operation.call, Some(answer)) {
                        overwriting.push((change.ended, invoked, index));
                    }
                }
            }
        }
        ended.compact_sort_by_key(|change| change.invoked);
        let mut latest = 0;
        for change in &mut ended {
            latest = latest.max(change.ended);
            change.latest = latest;
        }
        overwriting.compact_sort();
        let mut last = (0, 0);
        for (_, invoked, index) in &mut overwriting {
            last = last.max((*invoked, *index));
            (*invoked, *index) = last;
        }
        Self {
            ended,
            lasting,
            overwriting,
        }
    }

    /// Returns the operations that may have had an effect between `since` and `end`, as far
    /// as is known at `end`. Completed ones come first, latest invocation first.
    pub(crate) fn between(&self, since: u64, end: u64) -> impl Iterator<Item = &Change> {
        let open = self.ended.partition_point(|change| change.invoked < end);
        let near = self.ended[..open].iter().rev();
        let near = near.take_while(move |change| change.latest >= since);
        let near = near
            .filter(move |change| change.ended >= since && (change.effect || change.ended > end));
        let lasting = self.lasting.iter();
        near.chain(lasting.take_while(move |change| change.invoked < end))
    }

    /// Returns the invocation position and index of the latest-invoked overwrite that
    /// completed before `position`.
    pub(crate) fn overwritten(&self, position: u64) -> Option<(u64, usize)> {
        let before = self
            .overwriting
            .partition_point(|(end, ..)| *end < position);
        let (_, invoked, operation) = self.overwriting[before.checked_sub(1)?];
        Some((invoked, operation))
    }

    /// If no operation can have produced the result of `reader`, returns the contradicting
    /// operations: the last overwrite before it, and `reader` itself.
    fn contradiction<M: Model>(
        &self,
        model: &M,
        operations: &Operations<'_, M>,
        reader: usize,
        compared: &mut u64,
    ) -> Option<Vec<usize>> {
        let operation = operations[reader];
        let Outcome::Ok(answer) = &operation.outcome else {
            return None;
        };
        let Fits::Only(wanted) = model.fits(&operation.call, Some(answer)) else {
            return None;
        };
        let end = end_position(operation);
        let overwritten = self.overwritten(operation.invoked.position);
        if overwritten.is_none() && wanted == model.initial() {
            return None;
        }
        let since = overwritten.map_or(0, |(invoked, _)| invoked);
        let cost = comparison(model, &wanted);
        for change in self.between(since, end) {
            *compared += cost;
            let call = &operations[change.operation].call;
            if change.operation != reader && model.serves(call, &wanted) {
                return None;
            }
        }
        let overwritten = overwritten.map(|(_, index)| index);
        Some(overwritten.into_iter().chain([reader]).collect())
    }
}

/// If the result of `reader` is stale, returns the contradicting operations in completion
/// order.
pub(crate) fn stale<M: Model>(
    model: &M,
    operations: &Operations<'_, M>,
    reader: usize,
) -> Option<Vec<usize>> {
    Changes::new(model, operations).contradiction(model, operations, reader, &mut 0)
}

/// Returns the completion position of the first stale result.
pub(crate) fn first_stale<M: Model>(model: &M, operations: &Operations<'_, M>) -> Option<u64> {
    let changes = Changes::new(model, operations);
    let ends = operations.iter().enumerate();
    let ends = ends.filter_map(|(index, operation)| Some((operation.completed?.position, index)));
    let mut ends: Vec<(u64, usize)> = ends.collect();
    ends.compact_sort();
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
