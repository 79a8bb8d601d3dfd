//! The algorithms that search for a linearization of one object's operations.
//!
//! - `problem`: the input of a search.
//! - `depth_first`, with `pending` and `optional`: the search of Wing and Gong.
//! - `sweep`, with `optional_by_effect`: a single pass that tracks all linearizations.
//! - `memo` and `states`: the caches that both use.
//! - `causal_order`: a shortcut that finds a linearization.
//! - `stale_reads` and `contradiction`: shortcuts that prove that there is none.

mod causal_order;
mod contradiction;
mod depth_first;
mod memo;
mod optional;
mod optional_by_effect;
mod pending;
mod problem;
mod stale_reads;
mod states;
mod sweep;

pub(super) use causal_order::has_caused_order;
pub(super) use contradiction::{REFUTE_STEPS_MAX, refute, succeeded};
pub(super) use depth_first::Search;
pub(super) use problem::{
    Item, NEVER, Operations, all_items, end_position, items_until, prune_optional,
};
pub(super) use stale_reads::first_stale;
pub(super) use sweep::Sweep;

use super::{Bound, Bounds, Model};

/// The result of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SearchResult {
    /// A linearization exists.
    Linearizable,
    /// No linearization exists.
    Illegal,
    /// The search hit a bound and is inconclusive.
    Unknown(Bound),
}

/// Cost of a search step in sweep steps, when many operations are optional.
pub(crate) const SEARCH_COST: u64 = 16;

/// Runs a sweep and, if it hits a bound, a depth-first search, which may still find an
/// order. Returns the result and the number of steps used.
pub(crate) fn decide<M: Model>(
    model: &M,
    items: &[Item<'_, M>],
    bounds: Bounds,
) -> (SearchResult, u64) {
    let mut sweep = Sweep::new(model, items, bounds);
    let found = sweep.run();
    let steps = sweep.steps();
    drop(sweep);
    if !matches!(found, SearchResult::Unknown(_)) {
        return (found, steps);
    }
    let search_bounds = Bounds {
        steps: bounds.steps / SEARCH_COST,
        ..bounds
    };
    let mut search = Search::new(model, items, search_bounds);
    let found = search.run();
    (found, steps + search.steps() * SEARCH_COST)
}
