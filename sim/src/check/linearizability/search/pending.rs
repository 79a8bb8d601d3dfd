//! A linked list of the events of required operations that are not yet placed.

/// The end of the list.
const NONE: u32 = u32::MAX;

/// The sentinel that precedes the first event.
const HEAD: Event = Event(0);

/// The invocations and completions of unplaced required operations, in real-time order. An
/// operation is unlinked when it is placed, and relinked in reverse order on backtracking.
/// Both take constant time.
pub(crate) struct Pending {
    next: Vec<u32>,
    previous: Vec<u32>,
    positions: Vec<u64>,
}

/// A node of the list. Node 0 is the head. Operation `i` has node `2i + 1` for its invocation and
/// node `2i + 2` for its completion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Event(u32);

impl Pending {
    /// Builds the list from `(invocation, completion)` positions, sorted by invocation. All
    /// positions must be distinct.
    pub(crate) fn new(operations: &[(u64, u64)]) -> Self {
        let mut positions = vec![0];
        for (invoked, ended) in operations {
            positions.extend([*invoked, *ended]);
        }
        let mut order: Vec<u32> = (1..).take(positions.len() - 1).collect();
        order.sort_by_key(|event| positions[*event as usize]);
        let mut next = vec![NONE; positions.len()];
        let mut previous = vec![NONE; positions.len()];
        let mut last = HEAD.0;
        for event in order {
            next[last as usize] = event;
            previous[event as usize] = last;
            last = event;
        }
        Self {
            next,
            previous,
            positions,
        }
    }

    /// Returns the first event, if any operation remains.
    pub(crate) fn first(&self) -> Option<Event> {
        self.after(HEAD)
    }

    /// Returns the next event.
    pub(crate) fn after(&self, event: Event) -> Option<Event> {
        let next = self.next[event.0 as usize];
        (next != NONE).then_some(Event(next))
    }

    /// Returns the operation if the event is an invocation, and `None` for a completion.
    pub(crate) const fn invocation(event: Event) -> Option<u32> {
        if event.0 % 2 == 1 {
            Some(event.0 / 2)
        } else {
            None
        }
    }

    /// Returns the event's position in the history.
    pub(crate) fn position(&self, event: Event) -> u64 {
        self.positions[event.0 as usize]
    }

    /// Returns the position of the first completion. No operation invoked after it can be
    /// placed next.
    pub(crate) fn frontier(&self) -> Option<u64> {
        let mut event = self.first()?;
        while Self::invocation(event).is_some() {
            event = self.after(event)?;
        }
        Some(self.position(event))
    }

    /// Removes the events of an operation. They keep their own links, for [`Self::relink`].
    pub(crate) fn unlink(&mut self, operation: u32) {
        for event in [operation * 2 + 1, operation * 2 + 2] {
            let (previous, next) = (self.previous[event as usize], self.next[event as usize]);
            self.next[previous as usize] = next;
            if next != NONE {
                self.previous[next as usize] = previous;
            }
        }
    }

    /// Restores the events of the most recently unlinked operation.
    pub(crate) fn relink(&mut self, operation: u32) {
        for event in [operation * 2 + 2, operation * 2 + 1] {
            let (previous, next) = (self.previous[event as usize], self.next[event as usize]);
            self.next[previous as usize] = event;
            if next != NONE {
                self.previous[next as usize] = event;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn events(pending: &Pending) -> Vec<u64> {
        let mut positions = Vec::new();
        let mut event = pending.first();
        while let Some(found) = event {
            positions.push(pending.position(found));
            event = pending.after(found);
        }
        positions
    }

    #[test]
    fn relinking_restores_the_list() {
        let mut pending = Pending::new(&[(1, 4), (2, 3), (5, 9)]);
        assert_eq!(events(&pending), [1, 2, 3, 4, 5, 9]);
        assert_eq!(pending.frontier(), Some(3));
        pending.unlink(1);
        assert_eq!(
            (events(&pending), pending.frontier()),
            (vec![1, 4, 5, 9], Some(4))
        );
        pending.unlink(2);
        pending.unlink(0);
        assert_eq!((events(&pending), pending.frontier()), (vec![], None));
        for operation in [0, 2, 1] {
            pending.relink(operation);
        }
        assert_eq!(events(&pending), [1, 2, 3, 4, 5, 9]);
    }
}
