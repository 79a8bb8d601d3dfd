//! An asynchronous semaphore whose capacity can change.

use std::sync::Arc;
use std::task::Poll;

use crate::sync::{Mutex, Ticket, WaitQueue};

#[derive(Default)]
struct State {
    capacity: usize,
    used: usize,
    waiting: WaitQueue,
}

/// A semaphore that admits the waiter with the oldest ticket first. A request that exceeds the
/// capacity is admitted alone, so the default semaphore is a mutex.
#[derive(Clone, Default)]
pub(crate) struct Semaphore(Arc<Mutex<State>>);

/// Capacity that is in use until this is dropped.
pub(crate) struct SemaphorePermit {
    semaphore: Semaphore,
    amount: usize,
}

/// An entry in the queue, which is removed when this is dropped.
struct Waiter<'a> {
    semaphore: &'a Semaphore,
    ticket: Ticket,
}

impl Semaphore {
    /// Changes the state, and wakes the first waiter.
    fn change(&self, change: impl FnOnce(&mut State)) {
        let first = {
            let mut state = self.0.lock();
            change(&mut state);
            state.waiting.first().map(|(_, waker)| waker.clone())
        };
        if let Some(first) = first {
            first.wake();
        }
    }

    pub(crate) fn set_capacity(&self, capacity: usize) {
        self.change(|state| state.capacity = capacity);
    }

    pub(crate) fn is_in_use(&self) -> bool {
        self.0.lock().used > 0
    }

    /// Returns a ticket that is younger than all earlier ones.
    pub(crate) fn ticket(&self) -> Ticket {
        self.0.lock().waiting.ticket()
    }

    /// Waits for `amount` of the capacity. A ticket can be used repeatedly, by one waiter at a
    /// time. Cancel safe.
    pub(crate) async fn acquire_with(&self, ticket: Ticket, amount: usize) -> SemaphorePermit {
        let _waiter = Waiter {
            semaphore: self,
            ticket,
        };
        std::future::poll_fn(|task| {
            let mut state = self.0.lock();
            let oldest = state.waiting.first();
            let is_first = oldest.is_none_or(|(oldest, _)| oldest >= ticket);
            if is_first && (state.used == 0 || state.used + amount <= state.capacity) {
                state.used += amount;
                let semaphore = self.clone();
                return Poll::Ready(SemaphorePermit { semaphore, amount });
            }
            state.waiting.insert(ticket, task.waker());
            Poll::Pending
        })
        .await
    }

    /// Waits for one unit of the capacity. Cancel safe.
    pub(crate) async fn acquire(&self) -> SemaphorePermit {
        self.acquire_with(self.ticket(), 1).await
    }

    /// Takes `amount` of the capacity if it is available now.
    pub(crate) fn try_acquire(&self, amount: usize) -> Option<SemaphorePermit> {
        let mut state = self.0.lock();
        if state.used > 0 && state.used + amount > state.capacity {
            return None;
        }
        state.used += amount;
        let semaphore = self.clone();
        Some(SemaphorePermit { semaphore, amount })
    }
}

impl Drop for SemaphorePermit {
    fn drop(&mut self) {
        self.semaphore.change(|state| state.used -= self.amount);
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.semaphore.change(|state| {
            state.waiting.remove(self.ticket);
        });
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn oldest_ticket_is_admitted_first_and_cancelled_waiters_do_not_block() {
        let semaphore = Semaphore::default();
        semaphore.set_capacity(10);
        let old = semaphore.ticket();
        let young = semaphore.ticket();
        let held = semaphore.try_acquire(8).unwrap();
        assert!(semaphore.try_acquire(3).is_none());
        let mut large = Box::pin(semaphore.acquire_with(old, 50));
        let mut small = Box::pin(semaphore.acquire_with(young, 1));
        assert!(large.as_mut().now_or_never().is_none());
        assert!(small.as_mut().now_or_never().is_none());
        drop(large);
        assert!(small.as_mut().now_or_never().is_some());
        drop(held);
        assert!(semaphore.acquire_with(old, 50).now_or_never().is_some());
        assert!(!semaphore.is_in_use());
    }
}
