//! Optional operations: those that need not take effect.

use std::collections::BTreeMap;
use std::ops::Range;

use super::problem::{Item, NEVER};
use crate::check::linearizability::Model;

/// Operations that may or may not take effect, numbered by the position at which they
/// expire. One *expires* when an operation that was invoked after its end is placed. Those that
/// never expire are called *lasting* and come last.
///
/// The methods take the search's progress as `latest`, the latest invocation among the placed
/// operations, and `frontier`, the first completion among the unplaced required ones. An operation
/// is *available* if it is not placed, was invoked before `frontier`, and does not end before
/// `latest`.
///
/// Lasting operations with the same call form a class. A class is placed in invocation
/// order, because its earliest member can substitute for any other.
pub(crate) struct Optional {
    /// The item index and the invocation position of each operation, by number.
    items: Vec<usize>,
    invoked: Vec<u64>,
    /// The end positions of the expiring operations, ascending.
    ends: Vec<u64>,
    /// The expiring operations, in invocation order.
    by_invocation: Vec<u32>,
    /// The prefix maxima of `by_invocation`. They ascend, so a binary search can skip a prefix that
    /// has entirely expired.
    prefix_maxima: Vec<u32>,
    /// For each class, the range of operation numbers not yet placed.
    classes: Vec<Range<u32>>,
    /// The class of each lasting operation, indexed from the first lasting one.
    class_of: Vec<usize>,
    /// The numbers of the placed operations, ascending.
    placed: Vec<u32>,
    is_placed: Vec<bool>,
}

impl Optional {
    pub(crate) fn new<M: Model>(items: &[Item<'_, M>]) -> Self {
        let mut expiring = Vec::new();
        let mut calls: BTreeMap<&M::Call, Vec<usize>> = BTreeMap::new();
        for (index, item) in items.iter().enumerate().filter(|(_, item)| !item.required) {
            if item.ended == NEVER {
                calls.entry(item.call).or_default().push(index);
            } else {
                expiring.push(index);
            }
        }
        expiring.sort_by_key(|index| items[*index].ended);
        let ends: Vec<u64> = expiring.iter().map(|index| items[*index].ended).collect();
        let mut by_invocation: Vec<u32> = (0..).take(expiring.len()).collect();
        by_invocation.sort_by_key(|number| items[expiring[*number as usize]].invoked);
        let mut highest = 0;
        let prefix_maxima = by_invocation.iter().map(|number| {
            highest = highest.max(*number);
            highest
        });
        let prefix_maxima = prefix_maxima.collect();
        let mut numbered = expiring;
        let mut classes = Vec::new();
        let mut class_of = Vec::new();
        for mut members in calls.into_values() {
            members.sort_by_key(|index| items[*index].invoked);
            let first = numbered.len() as u32;
            class_of.extend(members.iter().map(|_| classes.len()));
            numbered.extend(members);
            classes.push(first..numbered.len() as u32);
        }
        Self {
            invoked: numbered.iter().map(|index| items[*index].invoked).collect(),
            is_placed: vec![false; numbered.len()],
            items: numbered,
            ends,
            by_invocation,
            prefix_maxima,
            classes,
            class_of,
            placed: Vec::new(),
        }
    }

    /// Returns `true` if there are no optional operations.
    pub(crate) const fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Returns the item index of an operation.
    pub(crate) fn item(&self, operation: u32) -> usize {
        self.items[operation as usize]
    }

    /// Returns how many operations have expired once one invoked at `latest` is placed.
    fn expired(&self, latest: u64) -> u32 {
        self.ends.partition_point(|end| *end < latest) as u32
    }

    /// Returns whether placing an operation invoked at `invoked` expires an optional
    /// operation.
    pub(crate) fn expires(&self, latest: u64, invoked: u64) -> bool {
        invoked > latest && !self.ends.is_empty() && self.expired(invoked) > self.expired(latest)
    }

    /// Returns the next available lasting operation in this class or a later one, and the
    /// class at which to continue.
    pub(crate) fn lasting(&self, class: usize, frontier: u64) -> Option<(u32, usize)> {
        let mut remaining = self.classes.iter().enumerate().skip(class);
        let (class, unplaced) = remaining.find(|(_, unplaced)| {
            !unplaced.is_empty() && self.invoked[unplaced.start as usize] < frontier
        })?;
        Some((unplaced.start, class + 1))
    }

    /// Returns the index at which to start scanning the expiring operations.
    pub(crate) fn begin(&self, latest: u64) -> usize {
        let expired = self.expired(latest);
        self.prefix_maxima
            .partition_point(|number| *number < expired)
    }

    /// Returns the next available expiring operation at or after `from`, and the index at
    /// which to continue.
    pub(crate) fn expiring(&self, from: usize, frontier: u64, latest: u64) -> Option<(u32, usize)> {
        let rest = self.by_invocation.iter().enumerate().skip(from);
        let mut open = rest.take_while(|(_, number)| self.invoked[**number as usize] < frontier);
        open.find(|(_, number)| {
            let number = **number as usize;
            !self.is_placed[number] && self.ends[number] >= latest
        })
        .map(|(index, number)| (*number, index + 1))
    }

    /// Marks an available operation as placed. A lasting one must be the next of its class.
    pub(crate) fn place(&mut self, operation: u32) {
        let index = self.placed.partition_point(|placed| *placed < operation);
        self.placed.insert(index, operation);
        self.is_placed[operation as usize] = true;
        if let Some(class) = self.class(operation) {
            self.classes[class].start += 1;
        }
    }

    /// Undoes the latest [`place`](Self::place).
    pub(crate) fn unplace(&mut self, operation: u32) {
        let index = self.placed.partition_point(|placed| *placed < operation);
        self.placed.remove(index);
        self.is_placed[operation as usize] = false;
        if let Some(class) = self.class(operation) {
            self.classes[class].start -= 1;
        }
    }

    fn class(&self, operation: u32) -> Option<usize> {
        let lasting = (operation as usize).checked_sub(self.ends.len())?;
        Some(self.class_of[lasting])
    }

    /// Writes the unavailable operations to `spent`: the number of expired ones, followed
    /// by the other placed ones.
    pub(crate) fn spent(&self, latest: u64, spent: &mut Vec<u32>) {
        let expired = self.expired(latest);
        let first = self.placed.partition_point(|placed| *placed < expired);
        spent.clear();
        spent.push(expired);
        spent.extend_from_slice(&self.placed[first..]);
    }
}
