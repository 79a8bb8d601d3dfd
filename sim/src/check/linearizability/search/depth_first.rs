//! Depth-first search for a linearization.
//!
//! The search *places* one operation after another, each invoked before the first completion among
//! the remaining ones, and backtracks if none is valid. A memo of the visited configurations keeps
//! it from exploring the same remainder twice.

use std::collections::BTreeSet;

use super::SearchResult;
use super::memo::{Full, Memo};
use super::optional::Optional;
use super::pending::{Event, Pending};
use super::problem::Item;
use super::states::States;
use crate::check::linearizability::{Bound, Bounds, Model};

/// The operation that a stack frame placed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Placed {
    /// No operation; the initial frame.
    Nothing,
    /// A required operation.
    Required(u32),
    /// An optional operation.
    Optional(u32),
}

/// The next candidate to try: first required operations, then optional ones that
/// immediately enable a required one, then the other optional ones.
#[derive(Debug, Clone, Copy)]
enum Cursor {
    Required(Option<Event>),
    Lasting { class: usize, pass: Pass },
    Expiring { index: usize, pass: Pass },
    Done,
}

/// One of the two passes over the optional operations. Each operation is placed in only one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// Those that immediately enable a required operation.
    Enabling,
    Remaining,
}

/// An operation to try in the current configuration.
struct Candidate {
    operation: Placed,
    /// The pass that has selected it, if it is optional.
    pass: Option<Pass>,
}

/// One placement, with the data needed to undo it.
struct Frame {
    placed: Placed,
    state_before: u32,
    latest_before: u64,
    high_before: usize,
    cursor: Cursor,
    /// The first completion among the remaining operations.
    frontier: u64,
}

/// A search over the orders of one object's operations.
pub(crate) struct Search<'a, M: Model> {
    model: &'a M,
    items: &'a [Item<'a, M>],
    bounds: Bounds,
    /// The required items, in invocation order.
    required: Vec<usize>,
    pending: Pending,
    optional: Optional,
    states: States<'a, M>,
    memo: Memo,
    stack: Vec<Frame>,
    state: u32,
    /// Bit set of the placed required operations.
    bits: Vec<u32>,
    /// The first word of `bits` that has a zero.
    low: usize,
    /// The last word of `bits` that has a one, plus one.
    high: usize,
    /// The number of required operations that are not placed.
    remaining: usize,
    /// The latest invocation among the placed operations.
    latest: u64,
    steps: u64,
    farthest: u64,
    /// Reusable buffers for the arguments of [`Memo::insert`].
    words: Vec<u32>,
    spent: Vec<u32>,
    watch: Option<Watch>,
    /// Whether optional operations are placed only if they immediately enable a required
    /// one.
    is_greedy: bool,
}

/// Data collected during the search for a witness.
struct Watch {
    /// The watched operation, as an index in invocation order.
    operation: u32,
    end: u64,
    states: BTreeSet<u32>,
    path: Option<Vec<(usize, u32)>>,
}

/// Data collected about the operation that could not be placed.
pub(crate) struct Observed<S> {
    /// The states that were possible while it was pending.
    pub(crate) states: Vec<S>,
    /// A linearization of the operations that completed before it, as items with their
    /// resulting states.
    pub(crate) path: Vec<(usize, S)>,
}

impl<'a, M: Model> Search<'a, M> {
    pub(crate) fn new(model: &'a M, items: &'a [Item<'a, M>], bounds: Bounds) -> Self {
        let mut required: Vec<usize> = (0..items.len())
            .filter(|index| items[*index].required)
            .collect();
        required.sort_by_key(|index| items[*index].invoked);
        let events: Vec<(u64, u64)> = required
            .iter()
            .map(|index| (items[*index].invoked, items[*index].ended))
            .collect();
        let mut states = States::new(model);
        Self {
            model,
            items,
            bounds,
            pending: Pending::new(&events),
            optional: Optional::new(items),
            state: states.number(model.initial()),
            states,
            memo: Memo::new(bounds.memory_bytes),
            stack: Vec::new(),
            bits: vec![0; required.len().div_ceil(32)],
            low: 0,
            high: 0,
            remaining: required.len(),
            required,
            latest: 0,
            steps: 0,
            farthest: 0,
            words: Vec::new(),
            spent: Vec::new(),
            watch: None,
            is_greedy: false,
        }
    }

    /// Restricts the search to placing optional operations only where they immediately
    /// enable a required one. This is much faster. An order found this way is valid, and so
    /// is the farthest completion reached, but finding none is inconclusive if there are
    /// optional operations.
    pub(crate) const fn set_greedy(&mut self) {
        self.is_greedy = true;
    }

    /// Returns whether the search is exhaustive.
    pub(crate) fn is_exhaustive(&self) -> bool {
        !self.is_greedy || self.optional.is_empty()
    }

    /// Makes the search collect the states that are possible while `item` is pending.
    pub(crate) fn watch(&mut self, item: usize) {
        let operation = self.required.iter().position(|index| *index == item);
        self.watch = operation.map(|operation| Watch {
            operation: operation as u32,
            end: self.items[item].ended,
            states: BTreeSet::new(),
            path: None,
        });
    }

    /// Returns the number of steps used.
    pub(crate) const fn steps(&self) -> u64 {
        self.steps
    }

    /// Returns the memory use in bytes.
    pub(crate) const fn bytes(&self) -> usize {
        self.memo.bytes() + self.states.bytes()
    }

    /// Returns the last completion that the search reached. The history before it is
    /// linearizable.
    pub(crate) const fn farthest(&self) -> u64 {
        self.farthest
    }

    /// Returns the items in linearization order, if the search succeeded.
    pub(crate) fn order(&self) -> Vec<usize> {
        let placed = self.stack.iter().map(|frame| frame.placed);
        placed
            .filter_map(|placed| match placed {
                Placed::Nothing => None,
                Placed::Required(operation) => Some(self.required[operation as usize]),
                Placed::Optional(operation) => Some(self.optional.item(operation)),
            })
            .collect()
    }

    /// Returns the data collected for the watched item.
    pub(crate) fn observed(self) -> Observed<M::State> {
        let (states, path) = self
            .watch
            .map_or((BTreeSet::new(), None), |watch| (watch.states, watch.path));
        let state = |number: u32| self.states.get(number).clone();
        let mut states: Vec<_> = states.into_iter().map(state).collect();
        states.sort();
        let path = path.unwrap_or_default().into_iter();
        Observed {
            states,
            path: path.map(|(item, number)| (item, state(number))).collect(),
        }
    }

    pub(crate) fn run(&mut self) -> SearchResult {
        self.push(Placed::Nothing, self.state)
            .and_then(|()| self.descend())
            .unwrap_or_else(SearchResult::Unknown)
    }

    fn descend(&mut self) -> Result<SearchResult, Bound> {
        while self.remaining > 0 {
            let Some(Candidate { operation, pass }) = self.candidate() else {
                self.pop();
                if self.stack.is_empty() {
                    return Ok(SearchResult::Illegal);
                }
                continue;
            };
            let Some(next) = self.try_step(operation)? else {
                continue;
            };
            let belongs_to_pass = match pass {
                None => true,
                Some(Pass::Enabling) => self.enables_required(next)?,
                Some(Pass::Remaining) => !self.enables_required(next)?,
            };
            if belongs_to_pass {
                self.push(operation, next)?;
            }
        }
        Ok(SearchResult::Linearizable)
    }

    /// Returns the next candidate in the current configuration, and advances its cursor.
    fn candidate(&mut self) -> Option<Candidate> {
        let frame = self.stack.last_mut()?;
        loop {
            match frame.cursor {
                Cursor::Required(event) => {
                    if let Some(operation) = event.and_then(Pending::invocation) {
                        let next = event.and_then(|event| self.pending.after(event));
                        frame.cursor = Cursor::Required(next);
                        return Some(Candidate {
                            operation: Placed::Required(operation),
                            pass: None,
                        });
                    }
                    frame.cursor = Cursor::Lasting {
                        class: 0,
                        pass: Pass::Enabling,
                    };
                }
                Cursor::Lasting { class, pass } => {
                    let Some((found, class)) = self.optional.lasting(class, frame.frontier) else {
                        let index = self.optional.begin(self.latest);
                        frame.cursor = Cursor::Expiring { index, pass };
                        continue;
                    };
                    frame.cursor = Cursor::Lasting { class, pass };
                    return Some(Candidate {
                        operation: Placed::Optional(found),
                        pass: Some(pass),
                    });
                }
                Cursor::Expiring { index, pass } => {
                    let found = self.optional.expiring(index, frame.frontier, self.latest);
                    if let Some((found, index)) = found {
                        frame.cursor = Cursor::Expiring { index, pass };
                        return Some(Candidate {
                            operation: Placed::Optional(found),
                            pass: Some(pass),
                        });
                    }
                    frame.cursor = if pass == Pass::Enabling && !self.is_greedy {
                        Cursor::Lasting {
                            class: 0,
                            pass: Pass::Remaining,
                        }
                    } else {
                        Cursor::Done
                    };
                }
                Cursor::Done => return None,
            }
        }
    }

    fn item(&self, placed: Placed) -> Option<&'a Item<'a, M>> {
        let index = match placed {
            Placed::Nothing => return None,
            Placed::Required(operation) => self.required[operation as usize],
            Placed::Optional(operation) => self.optional.item(operation),
        };
        Some(&self.items[index])
    }

    /// Returns the state after the candidate, if it can be placed here.
    fn try_step(&mut self, candidate: Placed) -> Result<Option<u32>, Bound> {
        let Some(item) = self.item(candidate) else {
            return Ok(None);
        };
        self.count_step()?;
        let after_optional = self
            .stack
            .last()
            .is_some_and(|frame| matches!(frame.placed, Placed::Optional(_)));
        if after_optional && self.model.overwrites(item.call, item.answer) {
            // The overwrite would make the preceding optional operation redundant.
            return Ok(None);
        }
        let state = self.states.get(self.state);
        let Some(next) = self.model.step(state, item.call, item.answer) else {
            return Ok(None);
        };
        if next == *state {
            // Skip an optional operation that has no effect.
            return Ok(item.required.then_some(self.state));
        }
        Ok(Some(self.states.number(next)))
    }

    /// Counts one step, and fails if none is left.
    fn count_step(&mut self) -> Result<(), Bound> {
        if self.steps >= self.bounds.steps {
            let steps = self.bounds.steps;
            return Err(Bound::Steps { steps });
        }
        self.steps += 1;
        Ok(())
    }

    /// Returns whether a required operation is valid in the state that an optional one
    /// produces, and so may depend on it.
    fn enables_required(&mut self, state: u32) -> Result<bool, Bound> {
        let mut event = self.pending.first();
        while let Some(operation) = event.and_then(Pending::invocation) {
            self.count_step()?;
            let item = &self.items[self.required[operation as usize]];
            let state = self.states.get(state);
            if !self.model.overwrites(item.call, item.answer)
                && self.model.step(state, item.call, item.answer).is_some()
            {
                return Ok(true);
            }
            event = event.and_then(|event| self.pending.after(event));
        }
        Ok(false)
    }

    /// Places an operation, then all valid read-only operations, and explores the resulting
    /// configuration unless it is redundant.
    fn push(&mut self, placed: Placed, state: u32) -> Result<(), Bound> {
        self.place(placed, state);
        while let Some(frontier) = self.pending.frontier() {
            self.visit(frontier);
            match self.observation()? {
                // A valid read changes no state, so placing it now loses no linearization. Its
                // alternatives need no search, and the previous frame keeps `Cursor::Done`.
                Some(operation) => self.place(Placed::Required(operation), self.state),
                None => {
                    // A redundant configuration keeps `Cursor::Done`, and is popped next.
                    let is_new = self.insert()?;
                    if is_new && let Some(frame) = self.stack.last_mut() {
                        frame.frontier = frontier;
                        frame.cursor = Cursor::Required(self.pending.first());
                    }
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Returns a required read-only operation that is valid here and expires no optional
    /// one.
    fn observation(&mut self) -> Result<Option<u32>, Bound> {
        let mut event = self.pending.first();
        while let Some(operation) = event.and_then(Pending::invocation) {
            let item = &self.items[self.required[operation as usize]];
            // A read that expires an optional operation removes a choice, so it must remain an
            // ordinary candidate.
            if self.model.observes_only(item.call, item.answer)
                && !self.optional.expires(self.latest, item.invoked)
                && self.try_step(Placed::Required(operation))?.is_some()
            {
                return Ok(Some(operation));
            }
            event = event.and_then(|event| self.pending.after(event));
        }
        Ok(None)
    }

    /// Records the progress up to `frontier`, and the data for the watched operation.
    fn visit(&mut self, frontier: u64) {
        self.farthest = self.farthest.max(frontier);
        let Some(watch) = &mut self.watch else {
            return;
        };
        let operation = watch.operation as usize;
        let open = self.items[self.required[operation]].invoked < frontier;
        let placed = self.bits[operation / 32] >> (operation % 32) & 1 == 1;
        if open && !placed {
            watch.states.insert(self.state);
        }
        if frontier == watch.end && watch.path.is_none() {
            watch.path = Some(path(
                &self.stack,
                &self.required,
                &self.optional,
                self.state,
            ));
        }
    }

    fn place(&mut self, placed: Placed, state: u32) {
        self.stack.push(Frame {
            placed,
            state_before: self.state,
            latest_before: self.latest,
            high_before: self.high,
            cursor: Cursor::Done,
            frontier: 0,
        });
        self.state = state;
        let invoked = self.item(placed).map_or(0, |item| item.invoked);
        self.latest = self.latest.max(invoked);
        match placed {
            Placed::Nothing => {}
            Placed::Required(operation) => {
                self.pending.unlink(operation);
                self.remaining -= 1;
                let word = operation as usize / 32;
                self.bits[word] |= 1 << (operation % 32);
                self.high = self.high.max(word + 1);
                while self.low < self.high && self.bits[self.low] == u32::MAX {
                    self.low += 1;
                }
            }
            Placed::Optional(operation) => self.optional.place(operation),
        }
    }

    /// Undoes the last placement.
    fn pop(&mut self) {
        let Some(frame) = self.stack.pop() else {
            return;
        };
        self.state = frame.state_before;
        self.latest = frame.latest_before;
        self.high = frame.high_before;
        match frame.placed {
            Placed::Nothing => {}
            Placed::Required(operation) => {
                self.pending.relink(operation);
                self.remaining += 1;
                let word = operation as usize / 32;
                self.bits[word] &= !(1 << (operation % 32));
                self.low = self.low.min(word);
            }
            Placed::Optional(operation) => self.optional.unplace(operation),
        }
    }

    /// Records the current configuration and returns whether it needs to be explored.
    fn insert(&mut self) -> Result<bool, Bound> {
        self.words.clear();
        // The words below `low` are full and those from `high` on are empty. Omitting them keeps
        // keys short in a long history.
        self.words.extend([self.state, self.low as u32]);
        if self.low < self.high {
            self.words
                .extend_from_slice(&self.bits[self.low..self.high]);
        }
        self.optional.spent(self.latest, &mut self.spent);
        let entered = self
            .memo
            .insert(&self.words, &self.spent, self.states.bytes());
        // Long lookups and large states take time too, which the bound on steps must cover.
        let cache_steps = self.memo.take_steps() + self.states.take_steps();
        self.steps = self
            .steps
            .saturating_add(cache_steps)
            .min(self.bounds.steps);
        let bytes = self.bounds.memory_bytes;
        match entered {
            Ok(_) if self.bytes() > bytes => Err(Bound::Memory { bytes }),
            Ok(new) => Ok(new),
            Err(Full) => Err(Bound::Memory { bytes }),
        }
    }
}

/// Returns the placements so far with their resulting states.
fn path(stack: &[Frame], required: &[usize], optional: &Optional, state: u32) -> Vec<(usize, u32)> {
    let after = stack.iter().skip(1).map(|frame| frame.state_before);
    let states = after.chain([state]);
    let placed = stack.iter().zip(states);
    placed
        .filter_map(|(frame, state)| match frame.placed {
            Placed::Nothing => None,
            Placed::Required(operation) => Some((required[operation as usize], state)),
            Placed::Optional(operation) => Some((optional.item(operation), state)),
        })
        .collect()
}
