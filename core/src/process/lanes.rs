//! The order in which the sends of a [`Gate`](super::gate::Gate) begin. Performs no I/O.
//!
//! A send begins once the previous one to its receiver has ended, as if the handler had awaited it.
//! Otherwise their timeouts would run at the same time, and expire behind a slow receiver.

use std::collections::{BTreeMap, VecDeque};

use crate::types::Key;

/// The identity of a receiver, whose messages must stay in order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Receiver {
    Name(Key),
    /// The memory address of a local actor's shared state.
    Local(usize),
}

/// The sends to one receiver that have not ended.
struct Lane<T> {
    /// The number of those that are ready or have begun.
    active: usize,
    waiting: VecDeque<T>,
}

pub(super) struct Lanes<T> {
    lanes: BTreeMap<Receiver, Lane<T>>,
    ready: VecDeque<T>,
}

impl<T> Default for Lanes<T> {
    fn default() -> Self {
        Self {
            lanes: BTreeMap::new(),
            ready: VecDeque::new(),
        }
    }
}

impl<T> Lanes<T> {
    pub(super) fn push(&mut self, to: Receiver, send: T) {
        let lane = self.lanes.entry(to).or_insert_with(|| Lane {
            active: 0,
            waiting: VecDeque::new(),
        });
        if lane.active == 0 {
            lane.active = 1;
            self.ready.push_back(send);
        } else {
            lane.waiting.push_back(send);
        }
    }

    /// Returns the next send that may begin.
    pub(super) fn pop(&mut self) -> Option<T> {
        self.ready.pop_front()
    }

    /// Records the end of a send. After a timeout, all that wait for its receiver begin together, so
    /// that an unavailable receiver does not cost a timeout for each.
    pub(super) fn end(&mut self, to: &Receiver, has_timed_out: bool) {
        let Some(lane) = self.lanes.get_mut(to) else {
            unreachable!("a lane lasts until its sends have ended");
        };
        lane.active -= 1;
        let count = match (has_timed_out, lane.active) {
            (true, _) => lane.waiting.len(),
            (false, 0) => lane.waiting.len().min(1),
            (false, _) => 0,
        };
        lane.active += count;
        self.ready.extend(lane.waiting.drain(..count));
        if lane.active == 0 {
            self.lanes.remove(to);
        }
    }

    /// Returns `true` if a message to this receiver would overtake a send.
    pub(super) fn is_blocked(&self, to: &Receiver) -> bool {
        let lane = self.lanes.get(to);
        !self.ready.is_empty() || lane.is_some_and(|lane| !lane.waiting.is_empty())
    }

    /// Returns the sends that have not begun.
    pub(super) fn into_unsent(self) -> impl Iterator<Item = T> {
        let waiting = self.lanes.into_values().flat_map(|lane| lane.waiting);
        self.ready.into_iter().chain(waiting)
    }
}
