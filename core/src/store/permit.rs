//! A bound on the number of concurrent requests, watches or sessions.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

use crate::collections::SortedMap;
use crate::sync::Mutex;

struct Waiter {
    weight: usize,
    limit: usize,
    waker: Waker,
}

#[derive(Default)]
struct State {
    /// The total weight of the permits.
    held: usize,
    last_ticket: u64,
    waiters: SortedMap<u64, Waiter>,
}

/// Counts the permits that are held.
///
/// A released permit passes to the oldest waiter at once. A caller in a loop can therefore not
/// starve the waiters, and a waiter that is no longer polled does not block those behind it.
#[derive(Default)]
pub(crate) struct Permits(Arc<Mutex<State>>);

/// A permit or a place in the queue, which is released when it is dropped.
pub(crate) struct Permit {
    state: Arc<Mutex<State>>,
    weight: usize,
    /// The key among the waiters, if it had to wait.
    ticket: Option<u64>,
}

impl Permits {
    /// Acquires a permit, or returns `None` if `limit` are already held.
    pub(crate) fn try_acquire(&self, limit: usize) -> Option<Permit> {
        self.try_acquire_weighted(1, limit)
    }

    /// Acquires a permit that counts `weight` times. The last one may thus exceed the limit.
    pub(super) fn try_acquire_weighted(&self, weight: usize, limit: usize) -> Option<Permit> {
        let mut state = self.0.lock();
        (state.held < limit).then(|| {
            state.held += weight;
            self.permit(weight, None)
        })
    }

    /// Waits for a permit of this weight. All waiters must pass the same limit. Cancel safe.
    pub(super) async fn acquire(&self, weight: usize, limit: usize) -> Permit {
        let ticket = {
            let mut state = self.0.lock();
            if state.held < limit {
                state.held += weight;
                return self.permit(weight, None);
            }
            state.last_ticket += 1;
            let ticket = state.last_ticket;
            let waker = Waker::noop().clone();
            let waiter = Waiter {
                weight,
                limit,
                waker,
            };
            state.waiters.insert(ticket, waiter);
            ticket
        };
        let permit = self.permit(weight, Some(ticket));
        let granted = poll_fn(|task| match self.0.lock().waiters.get_mut(&ticket) {
            Some(waiter) => {
                waiter.waker.clone_from(task.waker());
                Poll::Pending
            }
            None => Poll::Ready(()),
        });
        granted.await;
        permit
    }

    fn permit(&self, weight: usize, ticket: Option<u64>) -> Permit {
        let state = self.0.clone();
        Permit {
            state,
            weight,
            ticket,
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut state = self.state.lock();
        let waiting = self.ticket.and_then(|ticket| state.waiters.remove(&ticket));
        if waiting.is_some() {
            return;
        }
        state.held -= self.weight;
        let mut admitted = Vec::new();
        while state
            .waiters
            .values()
            .next()
            .is_some_and(|next| state.held < next.limit)
            && let Some((_, next)) = state.waiters.pop_first()
        {
            state.held += next.weight;
            admitted.push(next.waker);
        }
        drop(state);
        admitted.into_iter().for_each(Waker::wake);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn permits_pass_to_waiters_in_order_even_if_one_is_cancelled_or_not_polled() {
        let permits = Permits::default();
        let held = [permits.try_acquire(2), permits.try_acquire(2)];
        let mut waiters = [(); 4].map(|()| Box::pin(permits.acquire(1, 2)));
        for waiter in &mut waiters {
            assert!(waiter.now_or_never().is_none());
        }
        let [unpolled, cancelled, mut third, mut fourth] = waiters;
        drop((cancelled, held));
        assert!(permits.try_acquire(2).is_none());
        assert!(fourth.as_mut().now_or_never().is_none());
        assert!(third.as_mut().now_or_never().is_some());
        drop((unpolled, fourth));
        assert!(permits.try_acquire(1).is_some());
    }
}
