//! Node-local locks by name.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::task::{Poll, Waker};

use crate::registry::data::{Key, RegistryError};
use crate::sync::Mutex;

/// The ID of a claim. Never reused.
type Ticket = u64;

struct Waiter {
    ticket: Ticket,
    waker: Option<Waker>,
}

/// The holder of one key's lock and its FIFO queue of waiters.
struct LockState {
    holder: Ticket,
    waiting: VecDeque<Waiter>,
}

#[derive(Default)]
struct State {
    last_ticket: Ticket,
    locked: BTreeMap<Key, LockState>,
}

/// The locks of one registry. An unlocked key uses no memory.
#[derive(Default)]
pub(crate) struct KeyLocks(Mutex<State>);

impl KeyLocks {
    /// Maximum number of waiters per key.
    pub(crate) const WAITERS_MAX: usize = 1024;

    /// Acquires the lock if it is free, or joins the end of its queue.
    pub(crate) fn claim(
        self: &Arc<Self>,
        key: Key,
        waiters_max: usize,
    ) -> Result<LockRequest, RegistryError> {
        let mut state = self.0.lock();
        state.last_ticket += 1;
        let ticket = state.last_ticket;
        match state.locked.get_mut(&key) {
            None => {
                let waiting = VecDeque::new();
                let holder = ticket;
                state
                    .locked
                    .insert(key.clone(), LockState { holder, waiting });
            }
            Some(lock) if lock.waiting.len() >= waiters_max => {
                return Err(RegistryError::limit_reached(
                    format!("the wait queue for the lock on {key}"),
                    waiters_max,
                ));
            }
            Some(lock) => lock.waiting.push_back(Waiter {
                ticket,
                waker: None,
            }),
        }
        Ok(LockRequest {
            locks: self.clone(),
            key,
            ticket,
        })
    }

    /// Returns the number of locked keys.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.0.lock().locked.len()
    }
}

/// A queue entry or the lock itself. Dropping it releases either, so the next waiter never
/// waits for a process that has exited.
pub(crate) struct LockRequest {
    locks: Arc<KeyLocks>,
    key: Key,
    ticket: Ticket,
}

impl LockRequest {
    /// Waits until this claim holds the lock.
    pub(crate) async fn granted(&self) {
        std::future::poll_fn(|context| {
            let mut state = self.locks.0.lock();
            let Some(lock) = state.locked.get_mut(&self.key) else {
                return Poll::Ready(());
            };
            let mut waiting = lock.waiting.iter_mut();
            let Some(waiter) = waiting.find(|waiter| waiter.ticket == self.ticket) else {
                return Poll::Ready(());
            };
            waiter.waker = Some(context.waker().clone());
            Poll::Pending
        })
        .await;
    }
}

impl Drop for LockRequest {
    fn drop(&mut self) {
        let next = {
            let mut state = self.locks.0.lock();
            let Some(lock) = state.locked.get_mut(&self.key) else {
                return;
            };
            if lock.holder == self.ticket {
                match lock.waiting.pop_front() {
                    Some(next) => {
                        lock.holder = next.ticket;
                        next.waker
                    }
                    None => {
                        state.locked.remove(&self.key);
                        None
                    }
                }
            } else {
                lock.waiting.retain(|waiter| waiter.ticket != self.ticket);
                None
            }
        };
        if let Some(next) = next {
            next.wake();
        }
    }
}

/// A guard that holds the lock on one name. Dropping it releases the lock to the next
/// waiter.
#[must_use = "the lock is released when the guard is dropped"]
pub struct KeyGuard(pub(crate) LockRequest);

impl KeyGuard {
    /// Returns the locked key.
    #[must_use]
    pub const fn key(&self) -> &Key {
        &self.0.key
    }
}

impl fmt::Debug for KeyGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KeyGuard").field(self.key()).finish()
    }
}
