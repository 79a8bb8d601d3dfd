//! A bound on the number of concurrent requests, watches or sessions.

use std::future::poll_fn;
use std::sync::Arc;

use crate::sync::{Mutex, Ticket, WaitQueue};

#[derive(Default)]
struct State {
    held: usize,
    waiters: WaitQueue,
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
    /// The place among the waiters, if it had to wait.
    ticket: Option<Ticket>,
}

impl Permits {
    /// Acquires a permit, or returns `None` if `limit` are already held.
    pub(crate) fn try_acquire(&self, limit: usize) -> Option<Permit> {
        let mut state = self.0.lock();
        (state.held < limit).then(|| {
            state.held += 1;
            self.permit(None)
        })
    }

    /// Waits for one of `limit` permits. All callers must pass the same limit. Cancel safe.
    pub(super) async fn acquire(&self, limit: usize) -> Permit {
        let ticket = {
            let mut state = self.0.lock();
            if state.held < limit {
                state.held += 1;
                return self.permit(None);
            }
            state.waiters.push()
        };
        let permit = self.permit(Some(ticket));
        poll_fn(|task| self.0.lock().waiters.poll_removed(ticket, task.waker())).await;
        permit
    }

    fn permit(&self, ticket: Option<Ticket>) -> Permit {
        let state = self.0.clone();
        Permit { state, ticket }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut state = self.state.lock();
        let was_waiting = self
            .ticket
            .is_some_and(|ticket| state.waiters.remove(ticket));
        if was_waiting {
            return;
        }
        match state.waiters.pop_first() {
            Some(next) => {
                drop(state);
                next.wake();
            }
            None => state.held -= 1,
        }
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
        let mut waiters = [(); 4].map(|()| Box::pin(permits.acquire(2)));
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
