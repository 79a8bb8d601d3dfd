//! Node-local locks by name.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::task::Poll;

use crate::registry::data::{Key, RegistryError};
use crate::sync::{Mutex, Ticket, WaitQueue};

/// The locks of one registry: the waiters for each locked key. An unlocked key uses no memory.
///
/// A key stays in the map for as long as it has a [`LockRequest`], and its holder is the one request
/// that is not in its queue.
#[derive(Default)]
pub(crate) struct KeyLocks(Mutex<BTreeMap<Key, WaitQueue>>);

impl KeyLocks {
    /// Maximum number of waiters per key.
    pub(crate) const WAITERS_MAX: usize = 1024;

    /// Acquires the lock if it is free, or joins the end of its queue.
    pub(crate) fn claim(
        self: &Arc<Self>,
        key: Key,
        waiters_max: usize,
    ) -> Result<LockRequest, RegistryError> {
        let mut locked = self.0.lock();
        let ticket = match locked.get_mut(&key) {
            None => locked.entry(key.clone()).or_default().ticket(),
            Some(waiters) if waiters.len() >= waiters_max => {
                return Err(RegistryError::limit_reached(
                    format!("the wait queue for the lock on {key}"),
                    waiters_max,
                ));
            }
            Some(waiters) => waiters.push(),
        };
        Ok(LockRequest {
            locks: self.clone(),
            key,
            ticket,
        })
    }

    /// Returns the number of locked keys.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.0.lock().len()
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
        std::future::poll_fn(|context| match self.locks.0.lock().get_mut(&self.key) {
            Some(waiters) => waiters.poll_removed(self.ticket, context.waker()),
            None => Poll::Ready(()),
        })
        .await;
    }
}

impl Drop for LockRequest {
    fn drop(&mut self) {
        let mut locked = self.locks.0.lock();
        let Some(waiters) = locked.get_mut(&self.key) else {
            return;
        };
        let was_waiting = waiters.remove(self.ticket);
        if was_waiting {
            return;
        }
        // This request was the holder, so the lock passes to the oldest waiter.
        match waiters.pop_first() {
            Some(next) => {
                drop(locked);
                next.wake();
            }
            None => drop(locked.remove(&self.key)),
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
