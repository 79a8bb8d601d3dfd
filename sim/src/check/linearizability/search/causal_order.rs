//! Linearization of histories in which every result has only one possible cause.
//!
//! If all writes are distinct, a result identifies the write that it comes from. An object
//! then passes through *epochs*: each starts with an operation that overwrites the state,
//! and contains all results derived from it. An epoch whose operations do not all overlap
//! spans from their first completion to their last invocation, and no operation of another
//! epoch can take effect in between. The other epochs fit into any gap in their interval.
//! This is the register test of Gibbons and Korach ("Testing shared memories", 1997). Its
//! cost per operation is roughly constant, regardless of concurrency.
//!
//! The result is only a candidate, which is then validated against the model.

use std::cell::Cell;
use std::collections::BTreeMap;

use super::problem::{NEVER, Operations, end_position};
use super::stale_reads::{COMPARED_MAX, Changes, comparison_cost};
use crate::check::linearizability::{Fits, Model};
use crate::history::Outcome;

/// An epoch under construction.
#[derive(Default)]
struct Epoch {
    /// The operations, in linearization order.
    order: Vec<usize>,
    /// The position of the first completion.
    ended: u64,
    /// The position of the last invocation.
    invoked: u64,
}

/// The positions between which an operation took effect.
struct Interval {
    invoked: u64,
    /// [`NEVER`] unless the operation succeeded.
    ended: u64,
}

/// The state of the search for a candidate order.
struct Causes<'a, 'b, M: Model> {
    model: &'a M,
    operations: &'b Operations<'a, M>,
    changes: Changes,
    /// Whether each operation is assigned to an epoch.
    placed: Vec<bool>,
    /// The cost of the comparisons so far.
    compared: Cell<u64>,
}

/// The origin of a state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    InitialState,
    Operation(usize),
}

/// Operations that observed a state, keyed by its cause.
type Observers = BTreeMap<Cause, Vec<usize>>;

/// Returns `true` if a linearization was found from the causes of the results. `false` is
/// inconclusive.
pub(crate) fn has_caused_order<'a, M: Model>(model: &'a M, operations: &Operations<'a, M>) -> bool {
    let mut causes = Causes {
        model,
        operations,
        changes: Changes::new(model, operations),
        placed: vec![false; operations.len()],
        compared: Cell::new(0),
    };
    causes.order().is_some_and(|order| causes.is_valid(&order))
}

impl<M: Model> Causes<'_, '_, M> {
    fn interval(&self, index: usize) -> Interval {
        let operation = self.operations[index];
        let ended = match operation.outcome {
            Outcome::Ok(_) => end_position(operation),
            Outcome::Failed | Outcome::Unknown => NEVER,
        };
        Interval {
            invoked: operation.invoked.position,
            ended,
        }
    }

    fn response(&self, index: usize) -> Option<&M::Answer> {
        match &self.operations[index].outcome {
            Outcome::Ok(answer) => Some(answer),
            Outcome::Failed | Outcome::Unknown => None,
        }
    }

    fn step(&self, state: &M::State, index: usize) -> Option<M::State> {
        let call = &self.operations[index].call;
        self.model.step(state, call, self.response(index))
    }

    fn overwrites(&self, index: usize) -> bool {
        let call = &self.operations[index].call;
        self.model.overwrites(call, self.response(index))
    }

    /// Returns the state that an operation must have observed, if it is unique.
    fn observed_state(&self, index: usize) -> Option<M::State> {
        let call = &self.operations[index].call;
        match self.model.fits(call, self.response(index)) {
            Fits::Only(state) => Some(state),
            Fits::Everywhere | Fits::Somewhere => None,
        }
    }

    /// Returns the cause of the state that an operation observed, or `None` if it is ambiguous or
    /// the comparisons have used up their budget.
    fn cause(&self, index: usize, observed: &M::State) -> Option<Cause> {
        let Interval { invoked, ended } = self.interval(index);
        let overwrite = self.changes.last_overwrite(invoked);
        let since = overwrite.map_or(0, |overwrite| overwrite.invoked);
        let mut causes = self
            .changes
            .between(since, ended)
            .map(|change| change.operation)
            .filter(|other| *other != index && self.can_cause(*other, observed));
        match (causes.next(), causes.next()) {
            (cause, None) if self.compared.get() < COMPARED_MAX => {
                Some(cause.map_or(Cause::InitialState, Cause::Operation))
            }
            _ => None,
        }
    }

    /// Returns whether `observed` can derive from the state that an operation writes.
    fn can_cause(&self, index: usize, observed: &M::State) -> bool {
        self.compared.set(self.compared.get() + 1);
        if !self.overwrites(index) && self.observed_state(index).is_none() {
            return false;
        }
        let cost = comparison_cost(self.model, observed);
        self.compared.set(self.compared.get() + cost);
        self.model.serves(&self.operations[index].call, observed)
    }

    /// Returns a candidate order of all operations that must take effect.
    fn order(&mut self) -> Option<Vec<usize>> {
        let mut observers = Observers::new();
        let mut roots = Vec::new();
        let mut unvisited: Vec<usize> = (0..self.operations.len())
            .filter(|index| self.response(*index).is_some())
            .collect();
        while let Some(index) = unvisited.pop() {
            if let Some(observed) = self.observed_state(index) {
                let cause = self.cause(index, &observed)?;
                // An indeterminate operation took effect if its effect was observed.
                if let Cause::Operation(writer) = cause
                    && self.response(writer).is_none()
                    && !observers.contains_key(&cause)
                {
                    unvisited.push(writer);
                }
                observers.entry(cause).or_default().push(index);
            } else if self.overwrites(index) {
                roots.push(index);
            }
        }
        let mut epochs = vec![self.epoch(Cause::InitialState, &observers)?];
        // The initial state exists from the start, as if its write had completed then.
        epochs[0].ended = 0;
        for root in roots {
            epochs.push(self.epoch(Cause::Operation(root), &observers)?);
        }
        // The remaining operations were never observed; each directly precedes an
        // overwrite.
        for index in 0..self.operations.len() {
            if self.response(index).is_some() && !self.placed[index] {
                let Interval { invoked, ended } = self.interval(index);
                epochs.push(Epoch {
                    order: vec![index],
                    ended,
                    invoked,
                });
            }
        }
        merge_epochs(epochs)
    }

    /// Builds the epoch that starts with `root`.
    fn epoch(&mut self, root: Cause, observers: &Observers) -> Option<Epoch> {
        let mut epoch = Epoch {
            ended: NEVER,
            ..Epoch::default()
        };
        let mut state = self.model.initial();
        if let Cause::Operation(root) = root {
            state = self.add(&mut epoch, &state, root)?;
        }
        // An observer that changes the state can be the cause of further ones.
        let mut next_cause = Some(root);
        while let Some(cause) = next_cause {
            // Nearest states first, and reads of a state before its updates.
            let mut waiting = observers.get(&cause).cloned().unwrap_or_default();
            waiting.sort_by_cached_key(|index| {
                let call = &self.operations[*index].call;
                let changes = !self.model.observes_only(call, self.response(*index));
                (
                    self.observed_state(*index),
                    changes,
                    self.interval(*index).invoked,
                )
            });
            next_cause = None;
            for index in waiting {
                let observed = self.observed_state(index)?;
                while state != observed {
                    let step = self.step_towards(&epoch, &state, &observed, index)?;
                    state = self.add(&mut epoch, &state, step)?;
                }
                state = self.add(&mut epoch, &state, index)?;
                if observers.contains_key(&Cause::Operation(index)) {
                    next_cause = Some(Cause::Operation(index));
                }
            }
        }
        Some(epoch)
    }

    /// Returns an operation that moves `state` towards `observed`, which `reader` observed.
    fn step_towards(
        &self,
        epoch: &Epoch,
        state: &M::State,
        observed: &M::State,
        reader: usize,
    ) -> Option<usize> {
        if self.compared.get() > COMPARED_MAX {
            return None;
        }
        let between = self
            .changes
            .between(epoch.invoked, self.interval(reader).ended);
        let mut others = between.map(|change| change.operation);
        others.find(|other| {
            !self.placed[*other]
                && *other != reader
                && !self.overwrites(*other)
                && self.leads(state, *other, observed)
        })
    }

    /// Returns whether an operation moves `state` closer to `observed`.
    fn leads(&self, state: &M::State, index: usize, observed: &M::State) -> bool {
        // Copying and comparing a large state costs less than searching it.
        let cost = comparison_cost(self.model, state).div_ceil(8);
        self.compared.set(self.compared.get() + cost);
        let next = self.step(state, index);
        next.is_some_and(|next| next != *state && self.model.leads(&next, observed))
    }

    /// Adds an unassigned operation to the epoch and returns the resulting state.
    fn add(&mut self, epoch: &mut Epoch, state: &M::State, index: usize) -> Option<M::State> {
        if self.placed[index] {
            return None;
        }
        let next = self.step(state, index)?;
        let Interval { invoked, ended } = self.interval(index);
        epoch.order.push(index);
        epoch.ended = epoch.ended.min(ended);
        epoch.invoked = epoch.invoked.max(invoked);
        self.placed[index] = true;
        Some(next)
    }

    /// Returns whether a candidate is a linearization: every required operation takes
    /// effect once, within its interval, with its recorded result.
    fn is_valid(&self, order: &[usize]) -> bool {
        let required = (0..self.operations.len()).filter(|index| self.response(*index).is_some());
        let placed = order
            .iter()
            .filter(|index| self.response(**index).is_some());
        if required.count() != placed.count() {
            return false;
        }
        let mut is_used = vec![false; self.operations.len()];
        let mut state = self.model.initial();
        let mut latest = 0;
        for &index in order {
            let Interval { invoked, ended } = self.interval(index);
            latest = latest.max(invoked);
            if is_used[index] || ended <= latest {
                return false;
            }
            is_used[index] = true;
            let Some(next) = self.step(&state, index) else {
                return false;
            };
            state = next;
        }
        true
    }
}

/// Orders the epochs and concatenates their operations. Returns `None` if two epochs would
/// have to overlap.
fn merge_epochs(epochs: Vec<Epoch>) -> Option<Vec<usize>> {
    // An epoch whose first completion precedes its last invocation spans the time between them.
    // Any other epoch can take effect at a single point.
    let (mut spanning, instantaneous): (Vec<Epoch>, Vec<Epoch>) = epochs
        .into_iter()
        .filter(|epoch| !epoch.order.is_empty())
        .partition(|epoch| epoch.ended < epoch.invoked);
    spanning.sort_by_key(|epoch| epoch.ended);
    if !spanning.is_sorted_by(|before, after| before.invoked < after.ended) {
        return None;
    }
    let mut timed = Vec::new();
    for epoch in instantaneous {
        // Place it after its last invocation, or after the epoch that spans that time.
        let before = spanning.partition_point(|other| other.ended < epoch.invoked);
        let spanning_end = before
            .checked_sub(1)
            .map_or(0, |last| spanning[last].invoked);
        let position = epoch.invoked.max(spanning_end);
        if position > epoch.ended {
            return None;
        }
        timed.push((position, epoch.order));
    }
    timed.extend(spanning.into_iter().map(|epoch| (epoch.ended, epoch.order)));
    timed.sort_by_key(|(position, _)| *position);
    Some(timed.into_iter().flat_map(|(_, order)| order).collect())
}
