//! The input of a search: the operations of one object, some of them weakened.

use std::collections::BTreeSet;

use crate::check::linearizability::{Fits, Model};
use crate::history::{Operation, Outcome};

/// Maximum number of target states for which irrelevant operations are pruned.
const WANTED_MAX: usize = 64;

/// The end position of an operation that never completes.
pub(crate) const NEVER: u64 = u64::MAX;

/// An operation as input to a search.
pub(crate) struct Item<'a, M: Model> {
    pub(crate) call: &'a M::Call,
    /// The result, or `None` if it is unknown.
    pub(crate) answer: Option<&'a M::Answer>,
    pub(crate) invoked: u64,
    /// The last position at which it can take effect; [`NEVER`] if there is no limit.
    pub(crate) ended: u64,
    /// Whether it must take effect.
    pub(crate) required: bool,
    /// Its index among the object's operations.
    pub(crate) source: usize,
}

/// The operations of one object.
pub(crate) type Operations<'a, M> = [&'a Operation<
    <M as crate::history::Vocabulary>::Call,
    <M as crate::history::Vocabulary>::Answer,
>];

/// Returns the position of an operation's completion, or [`NEVER`] if it is pending.
pub(crate) fn end_position<C, A>(operation: &Operation<C, A>) -> u64 {
    operation.completed.map_or(NEVER, |moment| moment.position)
}

/// Returns the items for an object's whole history.
pub(crate) fn all_items<'a, M: Model>(
    model: &M,
    operations: &Operations<'a, M>,
) -> Vec<Item<'a, M>> {
    items_until(model, operations, NEVER, |_| true)
}

/// Returns the items for the prefix of the history up to and including `end`. Pending
/// operations have an unknown outcome, except that those that fail later are omitted. A
/// successful operation is required, with its result, only if `keep` accepts it. Otherwise
/// it may or may not have taken effect between its invocation and completion.
///
/// A linearization of the whole history also linearizes these items, so a contradiction
/// among them is a contradiction in the whole history.
pub(crate) fn items_until<'a, M: Model>(
    model: &M,
    operations: &Operations<'a, M>,
    end: u64,
    keep: impl Fn(usize) -> bool,
) -> Vec<Item<'a, M>> {
    let mut items = Vec::with_capacity(operations.len());
    for (source, operation) in operations.iter().enumerate() {
        if operation.invoked.position > end {
            continue;
        }
        let optional = |ended| Item {
            call: &operation.call,
            answer: None,
            invoked: operation.invoked.position,
            ended,
            required: false,
            source,
        };
        let completed = end_position(operation);
        let item = match &operation.outcome {
            Outcome::Failed => continue,
            Outcome::Ok(answer) if completed <= end && keep(source) => Item {
                answer: Some(answer),
                required: true,
                ..optional(completed)
            },
            Outcome::Ok(answer) if completed <= end => {
                if model.observes_only(&operation.call, Some(answer)) {
                    continue;
                }
                optional(completed)
            }
            Outcome::Ok(_) | Outcome::Unknown => optional(NEVER),
        };
        if !item.required && model.observes_only(item.call, None) {
            continue;
        }
        items.push(item);
    }
    items
}

/// Removes optional operations that cannot help any required one. This does not affect
/// linearizability.
pub(crate) fn prune_optional<'a, M: Model>(model: &M, items: Vec<Item<'a, M>>) -> Vec<Item<'a, M>> {
    let mut is_useful: Vec<bool> = items.iter().map(|item| item.required).collect();
    let mut wanted: BTreeSet<M::State> = BTreeSet::new();
    for item in items.iter().filter(|item| item.required) {
        match model.fits(item.call, item.answer) {
            Fits::Everywhere => {}
            Fits::Only(state) => {
                wanted.insert(state);
            }
            Fits::Somewhere => return items,
        }
        if wanted.len() > WANTED_MAX {
            return items;
        }
    }
    let mut fresh: Vec<M::State> = wanted.iter().cloned().collect();
    while !fresh.is_empty() {
        let mut next = Vec::new();
        for (item, is_useful) in items.iter().zip(&mut is_useful) {
            if *is_useful || !fresh.iter().any(|state| model.serves(item.call, state)) {
                continue;
            }
            *is_useful = true;
            match model.fits(item.call, None) {
                Fits::Everywhere => {}
                Fits::Only(state) if wanted.contains(&state) => {}
                Fits::Only(state) => {
                    wanted.insert(state.clone());
                    next.push(state);
                }
                Fits::Somewhere => return items,
            }
            if wanted.len() > WANTED_MAX {
                return items;
            }
        }
        fresh = next;
    }
    let kept = items.into_iter().zip(is_useful);
    kept.filter_map(|(item, is_useful)| is_useful.then_some(item))
        .collect()
}
