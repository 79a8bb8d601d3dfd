//! A bounded linearizability check for part of a history.

use super::bounds::Bounds;
use super::model::Model;
use super::problem::Item;
use super::search::{Found, Search};
use super::sweep::Sweep;

/// Cost of a search step in sweep steps, when many operations are optional.
pub(super) const SEARCH_COST: u64 = 16;

/// Runs a sweep and, if it hits a bound, a depth-first search, which may still find an
/// order. Returns the result and the number of steps used.
pub(super) fn decide<M: Model>(model: &M, items: &[Item<'_, M>], bounds: Bounds) -> (Found, u64) {
    let mut sweep = Sweep::new(model, items, bounds);
    let found = sweep.run();
    let steps = sweep.steps();
    drop(sweep);
    if !matches!(found, Found::Nothing(_)) {
        return (found, steps);
    }
    let little = Bounds {
        steps: bounds.steps / SEARCH_COST,
        ..bounds
    };
    let mut search = Search::new(model, items, little);
    let found = search.run();
    (found, steps + search.steps() * SEARCH_COST)
}
