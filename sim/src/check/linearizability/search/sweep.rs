//! A single pass in time order that tracks all linearizations at once.

use std::collections::VecDeque;

use super::SearchResult;
use super::memo::{Full, Memo};
use super::optional_by_effect::{OptionalByEffect, Progress};
use super::problem::Item;
use super::states::States;
use crate::check::linearizability::{Bound, Bounds, Model};

/// The kind of an event in a history. At equal positions, invocations sort first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum EventKind {
    Invocation,
    Completion,
}

/// Number of configuration words that count as one step.
const WORDS_PER_STEP: usize = 8;

/// Number of operation kinds tried in one state that count as one step.
const KINDS_PER_STEP: usize = 32;

/// A kind of optional operation, and the state to which it leads.
#[derive(Clone, Copy)]
struct Transition {
    kind: u32,
    state: u32,
}

/// A possible linearization of the history up to some instant.
#[derive(Clone)]
struct Configuration {
    state: u32,
    /// The latest invocation among the placed operations.
    latest: u64,
    /// The pending required operations that took effect, ascending.
    placed: Vec<u32>,
    /// The optional operations that took effect and have not expired, ascending.
    used: Vec<u32>,
    /// Whether the last placed operation was optional.
    after_optional: bool,
}

impl Configuration {
    const fn bytes(&self) -> usize {
        size_of::<Self>() + (self.placed.capacity() + self.used.capacity()) * size_of::<u32>()
    }
}

/// A pass over the completions of the required operations. It keeps every configuration
/// that is consistent with the completions so far, and places an operation only when the
/// next completion may need it.
///
/// It never backtracks. It records whether an indeterminate operation was used but not
/// when, so detecting a contradiction costs no more than reaching it. The depth-first
/// search is faster if one of the first orders that it tries is valid.
pub(crate) struct Sweep<'a, M: Model> {
    model: &'a M,
    items: &'a [Item<'a, M>],
    bounds: Bounds,
    states: States<'a, M>,
    optional: OptionalByEffect,
    /// The pending required items.
    open: Vec<u32>,
    /// For each item, the overwriting kinds of optional operations that enable it.
    enablers: Vec<Option<Vec<u32>>>,
    /// For each state, the non-overwriting kinds that change it, with the resulting states.
    moves: Vec<Option<Vec<Transition>>>,
    /// The overwriting kinds after which a non-overwriting kind has an effect.
    bases: Option<Vec<u32>>,
    /// The configurations visited since the last completion.
    memo: Memo,
    /// The configurations that have yet to place the completing operation.
    queue: VecDeque<Configuration>,
    /// The configurations that have placed it.
    reached: Vec<Configuration>,
    /// Total size of the queued and reached configurations, in bytes.
    held_bytes: usize,
    /// Reusable buffers for the arguments of [`Memo::insert`].
    words: Vec<u32>,
    spent: Vec<u32>,
    steps: u64,
    bytes: usize,
    farthest: u64,
}

impl<'a, M: Model> Sweep<'a, M> {
    pub(crate) fn new(model: &'a M, items: &'a [Item<'a, M>], bounds: Bounds) -> Self {
        let mut states = States::new(model);
        let optional = OptionalByEffect::new(model, items, &mut states);
        Self {
            model,
            items,
            bounds,
            states,
            optional,
            open: Vec::new(),
            enablers: vec![None; items.len()],
            moves: Vec::new(),
            bases: None,
            memo: Memo::new(bounds.memory_bytes),
            queue: VecDeque::new(),
            reached: Vec::new(),
            held_bytes: 0,
            words: Vec::new(),
            spent: Vec::new(),
            steps: 0,
            bytes: 0,
            farthest: 0,
        }
    }

    /// Returns the number of steps used.
    pub(crate) const fn steps(&self) -> u64 {
        self.steps
    }

    /// Returns the peak memory use in bytes.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the last completion that the sweep reached. The history before it is
    /// linearizable.
    pub(crate) const fn farthest(&self) -> u64 {
        self.farthest
    }

    pub(crate) fn run(&mut self) -> SearchResult {
        self.pass().unwrap_or_else(SearchResult::Unknown)
    }

    /// Processes all events in real-time order.
    fn pass(&mut self) -> Result<SearchResult, Bound> {
        let mut events = Vec::new();
        for (index, item) in (0..).zip(self.items) {
            if item.required {
                events.push((item.invoked, EventKind::Invocation, index));
                events.push((item.ended, EventKind::Completion, index));
            }
        }
        events.sort();
        self.reached.push(Configuration {
            state: self.states.number(self.model.initial()),
            latest: 0,
            placed: Vec::new(),
            used: Vec::new(),
            after_optional: false,
        });
        for (position, kind, item) in events {
            match kind {
                EventKind::Invocation => self.open.push(item),
                EventKind::Completion => {
                    self.farthest = position;
                    self.complete(item, position)?;
                    self.open.retain(|open| *open != item);
                    if self.reached.is_empty() {
                        return Ok(SearchResult::Illegal);
                    }
                }
            }
        }
        Ok(SearchResult::Linearizable)
    }

    /// Advances to the configurations in which `item` has taken effect by `now`.
    fn complete(&mut self, item: u32, now: u64) -> Result<(), Bound> {
        let before = std::mem::take(&mut self.reached);
        self.held_bytes = 0;
        self.memo = Memo::new(self.bounds.memory_bytes);
        for mut configuration in before {
            configuration.after_optional = false;
            self.add(configuration, item)?;
        }
        while let Some(configuration) = self.queue.pop_front() {
            self.held_bytes -= configuration.bytes();
            self.place_required(&configuration, item)?;
            self.place_optional(&configuration, item, now)?;
        }
        for configuration in &mut self.reached {
            configuration.placed.retain(|placed| *placed != item);
        }
        self.prune()
    }

    /// Extends a configuration by each pending required operation.
    fn place_required(&mut self, from: &Configuration, item: u32) -> Result<(), Bound> {
        for index in 0..self.open.len() {
            let operation = self.open[index];
            let Err(position) = from.placed.binary_search(&operation) else {
                continue;
            };
            let required = &self.items[operation as usize];
            if from.after_optional && self.model.overwrites(required.call, required.answer) {
                // The overwrite would make the preceding optional operation redundant.
                continue;
            }
            if let Some(state) = self.after(from.state, operation)? {
                let mut next = from.clone();
                next.state = state;
                next.latest = next.latest.max(required.invoked);
                next.placed.insert(position, operation);
                next.after_optional = false;
                self.add(next, item)?;
            }
        }
        Ok(())
    }

    /// Extends a configuration by each optional operation that may be useful.
    fn place_optional(&mut self, from: &Configuration, item: u32, now: u64) -> Result<(), Bound> {
        let mut transitions = self.moves(from.state)?;
        // An overwrite would make a preceding optional operation redundant. Otherwise it is useful
        // only if it enables a required operation or another optional one.
        if !from.after_optional {
            let mut overwriting = self.bases()?;
            for index in 0..self.open.len() {
                let operation = self.open[index];
                if from.placed.binary_search(&operation).is_err() {
                    overwriting.extend(self.enablers(operation)?);
                }
            }
            overwriting.sort();
            overwriting.dedup();
            let results = overwriting.into_iter().filter_map(|kind| {
                let result = self.optional.kinds[kind as usize].result?;
                (result != from.state).then_some(Transition {
                    kind,
                    state: result,
                })
            });
            transitions.extend(results);
        }
        let progress = Progress {
            now,
            latest: from.latest,
            used: &from.used,
        };
        let mut candidates = Vec::new();
        for Transition { kind, state } in transitions {
            self.count(1)?;
            self.optional
                .candidates(kind as usize, progress, &mut candidates);
            for number in &candidates {
                let mut next = from.clone();
                next.state = state;
                next.latest = next.latest.max(self.optional.invoked(*number));
                let position = next.used.partition_point(|used| used < number);
                next.used.insert(position, *number);
                next.after_optional = true;
                self.add(next, item)?;
            }
        }
        Ok(())
    }

    /// Adds a configuration unless a known one subsumes it.
    fn add(&mut self, mut configuration: Configuration, item: u32) -> Result<(), Bound> {
        self.place_reads(&mut configuration)?;
        let is_new = self.insert(&configuration)?;
        if !is_new {
            return Ok(());
        }
        self.held_bytes += configuration.bytes();
        if configuration.placed.binary_search(&item).is_ok() {
            self.reached.push(configuration);
        } else if configuration.after_optional {
            // Process configurations that used fewer optional operations first, to prune
            // the others.
            self.queue.push_back(configuration);
        } else {
            self.queue.push_front(configuration);
        }
        Ok(())
    }

    /// Places every read-only operation that is valid here and expires no optional one. That
    /// changes no state and removes no choice, so the alternatives need no search.
    fn place_reads(&mut self, configuration: &mut Configuration) -> Result<(), Bound> {
        for index in 0..self.open.len() {
            let operation = self.open[index];
            let item = &self.items[operation as usize];
            if self.model.observes_only(item.call, item.answer)
                && self
                    .optional
                    .expires_none(configuration.latest, item.invoked)
                && let Err(position) = configuration.placed.binary_search(&operation)
                && self.after(configuration.state, operation)?.is_some()
            {
                configuration.placed.insert(position, operation);
                configuration.latest = configuration.latest.max(item.invoked);
                configuration.after_optional = false;
            }
        }
        Ok(())
    }

    /// Prunes subsumed configurations, and optional operations that have expired or that
    /// all configurations have used.
    fn prune(&mut self) -> Result<(), Bound> {
        let mut reached = std::mem::take(&mut self.reached);
        if reached.len() > 1 {
            // The memo rejects only later insertions, so the least constrained come first.
            reached.sort_by_key(|configuration| (configuration.latest, configuration.used.len()));
            self.memo = Memo::new(self.bounds.memory_bytes);
            for configuration in reached {
                let is_new = self.insert(&configuration)?;
                if is_new {
                    self.reached.push(configuration);
                }
            }
        } else {
            self.reached = reached;
        }
        let Some((first, others)) = self.reached.split_first() else {
            return Ok(());
        };
        let all = |used: &u32| {
            others
                .iter()
                .all(|other| other.used.binary_search(used).is_ok())
        };
        let common: Vec<u32> = first.used.iter().copied().filter(all).collect();
        for number in &common {
            self.optional.remove(*number);
        }
        for configuration in &mut self.reached {
            let expired = self.optional.expired(configuration.latest);
            let keep = |used: &u32| *used >= expired && common.binary_search(used).is_err();
            configuration.used.retain(keep);
        }
        Ok(())
    }

    /// Records a configuration in the memo. Returns `false` if a known one subsumes it.
    fn insert(&mut self, configuration: &Configuration) -> Result<bool, Bound> {
        self.words.clear();
        self.words.push(configuration.state);
        self.words.extend_from_slice(&configuration.placed);
        let expired = self.optional.expired(configuration.latest);
        let first = configuration.used.partition_point(|used| *used < expired);
        self.spent.clear();
        self.spent.push(expired);
        self.spent.extend_from_slice(&configuration.used[first..]);
        self.count(1 + (self.words.len() + self.spent.len()) / WORDS_PER_STEP)?;
        let external_bytes = self.held_bytes + self.states.bytes();
        let entered = self.memo.insert(&self.words, &self.spent, external_bytes);
        let cache_steps = self.memo.take_steps() + self.states.take_steps();
        self.count(usize::try_from(cache_steps).unwrap_or(usize::MAX))?;
        let all = self.memo.bytes() + external_bytes;
        self.bytes = self.bytes.max(all);
        match entered {
            Ok(new) if all <= self.bounds.memory_bytes => Ok(new),
            Ok(_) | Err(Full) => Err(Bound::Memory {
                bytes: self.bounds.memory_bytes,
            }),
        }
    }

    /// Returns the state after an item, if the item is valid in `state`.
    fn after(&mut self, state: u32, item: u32) -> Result<Option<u32>, Bound> {
        self.count(1)?;
        let item = &self.items[item as usize];
        let before = self.states.get(state);
        let next = self.model.step(before, item.call, item.answer);
        Ok(match next {
            Some(next) if next == *before => Some(state),
            Some(next) => Some(self.states.number(next)),
            None => None,
        })
    }

    /// Returns the overwriting kinds in whose resulting state a required operation is valid. An
    /// operation that overwrites needs none.
    fn enablers(&mut self, operation: u32) -> Result<Vec<u32>, Bound> {
        if let Some(known) = &self.enablers[operation as usize] {
            return Ok(known.clone());
        }
        let item = &self.items[operation as usize];
        let mut found = Vec::new();
        if !self.model.overwrites(item.call, item.answer) {
            self.count(self.optional.kinds.len() / KINDS_PER_STEP)?;
            for (number, kind) in (0..).zip(&self.optional.kinds) {
                let fits = |result| {
                    let state = self.states.get(result);
                    self.model.step(state, item.call, item.answer).is_some()
                };
                if kind.result.is_some_and(fits) {
                    found.push(number);
                }
            }
        }
        self.enablers[operation as usize] = Some(found.clone());
        Ok(found)
    }

    /// Returns the non-overwriting kinds that change `state`, with the resulting states.
    fn moves(&mut self, state: u32) -> Result<Vec<Transition>, Bound> {
        let state = state as usize;
        if self.moves.len() <= state {
            self.moves.resize(state + 1, None);
        }
        if let Some(known) = &self.moves[state] {
            return Ok(known.clone());
        }
        self.count(self.optional.non_overwriting.len() / KINDS_PER_STEP)?;
        let mut found = Vec::new();
        for &number in &self.optional.non_overwriting {
            let kind = &self.optional.kinds[number as usize];
            let before = self.states.get(state as u32);
            let next = self.model.step(before, self.items[kind.item].call, None);
            if let Some(next) = next.filter(|next| next != before) {
                found.push(Transition {
                    kind: number,
                    state: self.states.number(next),
                });
            }
        }
        self.count(found.len())?;
        self.moves[state] = Some(found.clone());
        Ok(found)
    }

    /// Returns the overwriting kinds after which a non-overwriting kind has an effect.
    fn bases(&mut self) -> Result<Vec<u32>, Bound> {
        if let Some(known) = &self.bases {
            return Ok(known.clone());
        }
        let mut found = Vec::new();
        for number in 0..self.optional.kinds.len() {
            if let Some(result) = self.optional.kinds[number].result
                && !self.moves(result)?.is_empty()
            {
                found.push(number as u32);
            }
        }
        self.bases = Some(found.clone());
        Ok(found)
    }

    /// Adds to the steps used, and fails if they exceed the bound.
    fn count(&mut self, steps: usize) -> Result<(), Bound> {
        let bound = self.bounds.steps;
        self.steps = self.steps.saturating_add(steps as u64);
        if self.steps > bound {
            self.steps = bound;
            return Err(Bound::Steps { steps: bound });
        }
        Ok(())
    }
}
