//! The queue of tasks that wait for a permit or a lock.
//!
//! [`Notify`](crate::sync::Notify) wakes all of its waiters, which then compete. This queue is for a
//! resource that is granted in order. It has no lock of its own, because it must change atomically
//! with the state of that resource. Its methods return wakers instead of waking them, so that the
//! caller can release its lock first.

use std::collections::BTreeMap;
use std::task::{Poll, Waker};

/// A place in one [`WaitQueue`]. An older ticket is less than a younger one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(u64);

/// Waiters in the order of their tickets.
#[derive(Default)]
pub(crate) struct WaitQueue {
    issued: u64,
    waiters: BTreeMap<Ticket, Waker>,
}

impl WaitQueue {
    /// Returns a ticket that is younger than all earlier ones, without adding a waiter.
    pub(crate) const fn ticket(&mut self) -> Ticket {
        self.issued += 1;
        Ticket(self.issued)
    }

    /// Adds a waiter that has not been polled yet at the end of the queue.
    pub(crate) fn push(&mut self) -> Ticket {
        let ticket = self.ticket();
        self.insert(ticket, Waker::noop());
        ticket
    }

    /// Adds a waiter at the place of its ticket, or replaces its waker.
    pub(crate) fn insert(&mut self, ticket: Ticket, waker: &Waker) {
        assert!(ticket.0 <= self.issued, "the ticket is from another queue");
        self.waiters.insert(ticket, waker.clone());
    }

    /// Completes once the waiter has left the queue, and updates its waker until then.
    pub(crate) fn poll_removed(&mut self, ticket: Ticket, waker: &Waker) -> Poll<()> {
        let Some(stored) = self.waiters.get_mut(&ticket) else {
            return Poll::Ready(());
        };
        stored.clone_from(waker);
        Poll::Pending
    }

    /// Removes a waiter. Returns `false` if it was not in the queue.
    pub(crate) fn remove(&mut self, ticket: Ticket) -> bool {
        self.waiters.remove(&ticket).is_some()
    }

    /// Removes the oldest waiter, which the caller must wake.
    pub(crate) fn pop_first(&mut self) -> Option<Waker> {
        self.waiters.pop_first().map(|(_, waker)| waker)
    }

    /// Returns the oldest waiter.
    #[cfg(feature = "raft")]
    pub(crate) fn first(&self) -> Option<(Ticket, &Waker)> {
        let (ticket, waker) = self.waiters.first_key_value()?;
        Some((*ticket, waker))
    }

    pub(crate) fn len(&self) -> usize {
        self.waiters.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiters_leave_in_the_order_of_their_tickets_and_not_of_their_arrival() {
        let mut queue = WaitQueue::default();
        let old = queue.ticket();
        let [cancelled, young] = [queue.push(), queue.push()];
        queue.insert(old, Waker::noop());
        assert!(queue.remove(cancelled));
        assert!(!queue.remove(cancelled));

        assert!(queue.pop_first().is_some());
        assert!(queue.poll_removed(old, Waker::noop()).is_ready());
        assert!(queue.poll_removed(young, Waker::noop()).is_pending());
        assert_eq!(queue.len(), 1);
    }
}
