//! A queue without duplicates, which is served in sorted rounds.

use std::collections::BTreeSet;

/// An item that is added during a round waits for the next one. Always serving the lowest item
/// would starve the high ones for as long as the queue has a backlog.
pub(super) struct Rounds<T> {
    current: BTreeSet<T>,
    next: BTreeSet<T>,
}

impl<T> Default for Rounds<T> {
    fn default() -> Self {
        Self {
            current: BTreeSet::new(),
            next: BTreeSet::new(),
        }
    }
}

impl<T: Ord> Rounds<T> {
    pub(super) fn is_empty(&self) -> bool {
        self.current.is_empty() && self.next.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.current.len() + self.next.len()
    }

    pub(super) fn extend(&mut self, items: impl IntoIterator<Item = T>) {
        for item in items {
            if !self.current.contains(&item) {
                self.next.insert(item);
            }
        }
    }

    pub(super) fn remove(&mut self, item: &T) {
        self.current.remove(item);
        self.next.remove(item);
    }

    pub(super) fn pop(&mut self) -> Option<T> {
        if self.current.is_empty() {
            std::mem::swap(&mut self.current, &mut self.next);
        }
        self.current.pop_first()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn high_item_is_served_once_and_before_lower_ones_of_a_later_round() {
        let mut rounds = Rounds::default();
        rounds.extend([9, 1]);
        assert_eq!(rounds.pop(), Some(1));
        rounds.extend([9, 2, 1]);
        for expected in [Some(9), Some(1), Some(2), None] {
            assert_eq!(rounds.is_empty(), expected.is_none());
            assert_eq!(rounds.pop(), expected);
        }
    }
}
