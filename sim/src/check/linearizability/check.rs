//! Computes the verdict for a history.

use std::collections::BTreeMap;

use steadfast_base::label::Label;

use super::bounds::Bounds;
use super::model::Model;
use super::search::{
    Item, NEVER, Operations, REFUTE_STEPS_MAX, Search, SearchResult, Sweep, all_items, first_stale,
    has_caused_order, refute,
};
use super::verdict::{CheckResult, UnknownReason, Verdict};
use super::witness::{Witness, explain};
use crate::history::{HistoryOf, Operation, Outcome, Vocabulary};

/// Step limit of the fast search, per operation.
const FAST_STEPS_PER_ITEM: u64 = 50;

/// Minimum step limit of the fast search.
const FAST_STEPS_MIN: u64 = 100_000;

/// The fast search may use the memory limit divided by this value.
const FAST_MEMORY_SHARE: usize = 4;

/// Step limit of a sweep.
const SWEEP_STEPS: u64 = 3_000_000;

/// The operations of each object.
type Objects<'a, M> =
    BTreeMap<Label, Vec<&'a Operation<<M as Vocabulary>::Call, <M as Vocabulary>::Answer>>>;

/// Maximum number of non-linearizable keys that get a witness.
const EXPLAINED_MAX: usize = 5;

/// The result of checking every key of a history.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct EveryKey {
    /// The overall result, with the witness of the first non-linearizable key.
    pub judgement: CheckResult,
    /// The witnesses of the next non-linearizable keys.
    pub others: Vec<Witness>,
    /// Further non-linearizable keys, for which no witness was computed.
    pub unexplained: Vec<Label>,
    /// For each linearizable key, the invocation positions in linearization order, if a
    /// search found one. Indeterminate operations may be omitted.
    pub orders: BTreeMap<Label, Vec<u64>>,
}

/// Checks a history for linearizability, key by key in key order, and stops at the first
/// non-linearizable key. One such key makes the history non-linearizable. Otherwise, the
/// verdict is unknown if any key was inconclusive.
///
/// The search for each key respects the [`Bounds`]. Shorter searches, of a few million
/// steps each and within the same memory limit, run before and after it, and compute the
/// witness for the first non-linearizable key.
#[must_use]
pub fn check<M: Model>(model: &M, history: &HistoryOf<M>, bounds: Bounds) -> CheckResult {
    model.judge(history, bounds, false).judgement
}

/// Like [`check`], but continues to the last key and reports all non-linearizable keys.
#[must_use]
pub fn check_every_key<M: Model>(model: &M, history: &HistoryOf<M>, bounds: Bounds) -> EveryKey {
    model.judge(history, bounds, true)
}

/// Implements [`Model::judge`]. With `every`, it continues after a non-linearizable key and
/// collects the orders.
pub(super) fn check_keys<M: Model>(
    model: &M,
    history: &HistoryOf<M>,
    bounds: Bounds,
    every: bool,
) -> EveryKey {
    let objects = objects(model, history);
    let mut judgement = count_operations::<M>(history, objects.len());
    let mut explained = 0;
    let mut unexplained = Vec::new();
    let mut orders = BTreeMap::new();
    let mut verdicts = objects.into_iter().filter_map(|(key, operations)| {
        let mut result = check_key(model, &operations, bounds);
        judgement.steps += result.steps;
        judgement.memory_bytes = judgement.memory_bytes.max(result.memory_bytes);
        match result.found {
            SearchResult::Linearizable if every && !result.order.is_empty() => {
                orders.insert(key.clone(), std::mem::take(&mut result.order));
            }
            SearchResult::Illegal if explained == EXPLAINED_MAX => {
                unexplained.push(key);
                return None;
            }
            SearchResult::Illegal => explained += 1,
            SearchResult::Linearizable | SearchResult::Unknown(_) => {}
        }
        Some(result.verdict(model, key, &operations, bounds))
    });
    judgement.verdict = overall_verdict(&mut verdicts);
    let mut others = Vec::new();
    while every && let Verdict::Illegal(witness) = overall_verdict(&mut verdicts) {
        others.push(*witness);
    }
    EveryKey {
        judgement,
        others,
        unexplained,
        orders,
    }
}

/// Combines the verdicts of keys, and consumes none after the first non-linearizable one.
pub(crate) fn overall_verdict(verdicts: impl Iterator<Item = Verdict>) -> Verdict {
    let mut unknown: Option<UnknownReason> = None;
    for verdict in verdicts {
        match (verdict, &mut unknown) {
            (Verdict::Linearizable, _) => {}
            (illegal @ Verdict::Illegal(_), _) => return illegal,
            (Verdict::Unknown(reason), Some(first)) => first.keys += reason.keys,
            (Verdict::Unknown(reason), None) => unknown = Some(reason),
        }
    }
    unknown.map_or(Verdict::Linearizable, Verdict::Unknown)
}

/// Groups the operations of a history by their objects.
pub(crate) fn objects<'a, M: Model>(model: &M, history: &'a HistoryOf<M>) -> Objects<'a, M> {
    let mut objects: Objects<'_, M> = BTreeMap::new();
    for operation in history.operations() {
        let object = model.partition(operation);
        objects.entry(object).or_default().push(operation);
    }
    objects
}

/// Returns the statistics of a history before any key is checked.
fn count_operations<M: Model>(history: &HistoryOf<M>, keys: usize) -> CheckResult {
    let count = |outcome: fn(&Outcome<M::Answer>) -> bool| {
        history
            .operations()
            .iter()
            .filter(|operation| outcome(&operation.outcome))
            .count()
    };
    CheckResult {
        verdict: Verdict::Linearizable,
        keys,
        operations: history.operations().len(),
        failed: count(|outcome| matches!(outcome, Outcome::Failed)),
        unknown: count(|outcome| matches!(outcome, Outcome::Unknown)),
        steps: 0,
        memory_bytes: 0,
    }
}

/// The result for one object.
pub(crate) struct KeyResult {
    pub(crate) found: SearchResult,
    /// The last completion that a search reached. The history before it is linearizable.
    farthest: u64,
    /// The position of a completion at which the history is certainly not linearizable, or
    /// [`NEVER`] if none is known.
    illegal_at: u64,
    steps: u64,
    memory_bytes: usize,
    /// The invocation positions in linearization order, if a search found one.
    order: Vec<u64>,
}

impl KeyResult {
    /// Returns whether no further search can change the result of this one.
    fn is_conclusive(&self, is_exhaustive: bool) -> bool {
        self.found == SearchResult::Linearizable
            || (self.found == SearchResult::Illegal && is_exhaustive)
    }

    /// Returns the verdict, and computes its witness if the operations are not linearizable.
    pub(crate) fn verdict<'a, M: Model>(
        &self,
        model: &'a M,
        key: Label,
        operations: &Operations<'a, M>,
        bounds: Bounds,
    ) -> Verdict {
        match self.found {
            SearchResult::Linearizable => Verdict::Linearizable,
            SearchResult::Illegal => {
                let between = self.farthest..=self.illegal_at;
                Verdict::Illegal(Box::new(explain(model, key, operations, &between, bounds)))
            }
            SearchResult::Unknown(bound) => Verdict::Unknown(UnknownReason {
                key,
                keys: 1,
                bound,
            }),
        }
    }
}

/// Checks one object with only the two depth-first searches that [`check_key`] begins with. Its
/// other searches take millions of steps, whatever the bounds are.
#[cfg(feature = "library")]
pub(crate) fn check_key_briefly<'a, M: Model>(
    model: &'a M,
    operations: &Operations<'a, M>,
    bounds: Bounds,
) -> KeyResult {
    let items = all_items(model, operations);
    let steps = bounds.steps.min(FAST_STEPS_MIN);
    let (result, is_exhaustive) = run_fast_search(model, &items, Bounds { steps, ..bounds });
    if result.is_conclusive(is_exhaustive) {
        return result;
    }
    run_search(&mut Search::new(model, &items, bounds), &items)
}

/// Checks one object, trying in order: a fast search, a search for a contradiction near
/// where it stopped, a scan for stale reads, ordering by causes, a short exhaustive search,
/// a sweep, and finally an exhaustive search up to the bounds. The short search comes second if
/// the fast one has completed.
///
/// A depth-first search is fastest when a linearization is easy to find, but may never
/// finish after an early wrong guess about an indeterminate operation. A sweep finishes if
/// few configurations are possible at any time.
pub(crate) fn check_key<'a, M: Model>(
    model: &'a M,
    operations: &Operations<'a, M>,
    bounds: Bounds,
) -> KeyResult {
    let items = all_items(model, operations);
    let fast_steps = (items.len() as u64 * FAST_STEPS_PER_ITEM).max(FAST_STEPS_MIN);
    let short_bounds = Bounds {
        steps: bounds.steps.min(fast_steps),
        ..bounds
    };
    // Large states fill the memory before the fast search gets far.
    let fast_bounds = Bounds {
        memory_bytes: bounds.memory_bytes / FAST_MEMORY_SHARE,
        ..short_bounds
    };
    let (mut result, is_exhaustive) = run_fast_search(model, &items, fast_bounds);
    if result.is_conclusive(is_exhaustive) {
        return result;
    }
    let short_search = || run_search(&mut Search::new(model, &items, short_bounds), &items);
    // The fast search rejects two indeterminate operations in a row. That is common, and the search
    // for a contradiction that does not exist can take all its steps.
    let mut short = (result.found == SearchResult::Illegal).then(short_search);
    if let Some(mut found) = short.take_if(|short| short.found == SearchResult::Linearizable) {
        found.steps += result.steps;
        return found;
    }
    let contradicts = |farthest| {
        let mut left = REFUTE_STEPS_MAX;
        refute(model, operations, farthest, bounds, &mut left).is_some()
    };
    if contradicts(result.farthest) {
        result.found = SearchResult::Illegal;
        return result;
    }
    if let Some(end) = first_stale(model, operations) {
        // The first contradiction is more informative than this one.
        let swept = run_sweep(model, &items, bounds);
        result.found = SearchResult::Illegal;
        result.illegal_at = end;
        result.farthest = result.farthest.max(swept.farthest.min(end));
        result.steps += swept.steps;
        result.memory_bytes = result.memory_bytes.max(swept.memory_bytes);
        return result;
    }
    if has_caused_order(model, operations) {
        result.found = SearchResult::Linearizable;
        return result;
    }
    let mut steps = result.steps;
    if !is_exhaustive {
        result = short.unwrap_or_else(short_search);
        steps += result.steps;
    }
    if matches!(result.found, SearchResult::Unknown(_)) {
        result = run_sweep(model, &items, bounds);
        steps += result.steps;
    }
    if matches!(result.found, SearchResult::Unknown(_)) {
        result = run_search(&mut Search::new(model, &items, bounds), &items);
        steps += result.steps;
    }
    result.steps = steps;
    if matches!(result.found, SearchResult::Unknown(_)) && contradicts(result.farthest) {
        result.found = SearchResult::Illegal;
    }
    result
}

/// Runs a greedy search. Also returns whether it is exhaustive.
fn run_fast_search<'a, M: Model>(
    model: &'a M,
    items: &'a [Item<'a, M>],
    bounds: Bounds,
) -> (KeyResult, bool) {
    let mut search = Search::new(model, items, bounds);
    search.set_greedy();
    (run_search(&mut search, items), search.is_exhaustive())
}

/// Runs a sweep with a low step limit.
fn run_sweep<M: Model>(model: &M, items: &[Item<'_, M>], bounds: Bounds) -> KeyResult {
    let sweep_bounds = Bounds {
        steps: bounds.steps.min(SWEEP_STEPS),
        ..bounds
    };
    let mut sweep = Sweep::new(model, items, sweep_bounds);
    KeyResult {
        found: sweep.run(),
        farthest: sweep.farthest(),
        illegal_at: NEVER,
        steps: sweep.steps(),
        memory_bytes: sweep.bytes(),
        order: Vec::new(),
    }
}

fn run_search<'a, M: Model>(search: &mut Search<'a, M>, items: &[Item<'a, M>]) -> KeyResult {
    let found = search.run();
    let order = match found {
        SearchResult::Linearizable => search.order(),
        SearchResult::Illegal | SearchResult::Unknown(_) => Vec::new(),
    };
    KeyResult {
        found,
        farthest: search.farthest(),
        illegal_at: NEVER,
        steps: search.steps(),
        memory_bytes: search.bytes(),
        order: order.into_iter().map(|item| items[item].invoked).collect(),
    }
}
