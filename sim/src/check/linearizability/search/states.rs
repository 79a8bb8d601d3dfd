//! Interning of states.

use std::collections::BTreeMap;

use crate::check::linearizability::Model;

/// Per-state overhead of the state's number and its share of the tree, in bytes.
const OVERHEAD_BYTES: usize = 32;

/// Number of bytes of new states that count as one search step.
const BYTES_PER_STEP: usize = 64;

/// Assigns a unique number to each distinct state.
pub(crate) struct States<'a, M: Model> {
    model: &'a M,
    numbers: BTreeMap<M::State, u32>,
    states: Vec<M::State>,
    bytes: usize,
    /// Number of bytes already counted as steps.
    charged: usize,
}

impl<'a, M: Model> States<'a, M> {
    pub(crate) const fn new(model: &'a M) -> Self {
        Self {
            model,
            numbers: BTreeMap::new(),
            states: Vec::new(),
            bytes: 0,
            charged: 0,
        }
    }

    pub(crate) fn number(&mut self, state: M::State) -> u32 {
        if let Some(number) = self.numbers.get(&state) {
            return *number;
        }
        let number = self.states.len() as u32;
        // The state is stored twice, and the vector may have twice the needed capacity.
        let size = 3 * size_of::<M::State>() + OVERHEAD_BYTES;
        self.bytes += size + self.model.heap_bytes(&state);
        self.states.push(state.clone());
        self.numbers.insert(state, number);
        number
    }

    pub(crate) fn get(&self, number: u32) -> &M::State {
        &self.states[number as usize]
    }

    /// Returns the cost in search steps of the states created since the last call. Large
    /// states are expensive to create and compare.
    pub(crate) const fn take_steps(&mut self) -> u64 {
        let steps = (self.bytes - self.charged) / BYTES_PER_STEP;
        self.charged += steps * BYTES_PER_STEP;
        steps as u64
    }

    /// Returns the approximate memory use in bytes.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }
}
