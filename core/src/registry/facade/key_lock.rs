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
struct Line {
    holder: Ticket,
    waiting: VecDeque<Waiter>,
}

#[derive(Default)]
struct Table {
    tickets: Ticket,
    lines: BTreeMap<Key, Line>,
}

/// The locks of one registry. An unlocked key uses no memory.
#[derive(Default)]
pub(crate) struct KeyLocks(Mutex<Table>);

impl KeyLocks {
    /// Maximum number of waiters per key.
    pub(crate) const WAITERS_MAX: usize = 1024;

    /// Acquires the lock if it is free, or joins the end of its queue.
    pub(crate) fn claim(self: &Arc<Self>, key: Key) -> Result<Claim, RegistryError> {
        let mut table = self.0.lock();
        table.tickets += 1;
        let ticket = table.tickets;
        match table.lines.get_mut(&key) {
            None => {
                let waiting = VecDeque::new();
                let holder = ticket;
                table.lines.insert(key.clone(), Line { holder, waiting });
            }
            Some(line) if line.waiting.len() >= Self::WAITERS_MAX => {
                return Err(RegistryError::limit_reached(
                    format!("the wait queue for the lock on {key}"),
                    Self::WAITERS_MAX,
                ));
            }
            Some(line) => line.waiting.push_back(Waiter {
                ticket,
                waker: None,
            }),
        }
        Ok(Claim {
            locks: self.clone(),
            key,
            ticket,
        })
    }

    /// Returns the number of locked keys.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.0.lock().lines.len()
    }
}

/// A queue entry or the lock itself. Dropping it releases either, so the next waiter never
/// waits for a process that has exited.
pub(crate) struct Claim {
    locks: Arc<KeyLocks>,
    key: Key,
    ticket: Ticket,
}

impl Claim {
    /// Waits until this claim holds the lock.
    pub(crate) async fn granted(&self) {
        std::future::poll_fn(|context| {
            let mut table = self.locks.0.lock();
            let Some(line) = table.lines.get_mut(&self.key) else {
                return Poll::Ready(());
            };
            let mut waiting = line.waiting.iter_mut();
            let Some(own) = waiting.find(|waiter| waiter.ticket == self.ticket) else {
                return Poll::Ready(());
            };
            own.waker = Some(context.waker().clone());
            Poll::Pending
        })
        .await;
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let next = {
            let mut table = self.locks.0.lock();
            let Some(line) = table.lines.get_mut(&self.key) else {
                return;
            };
            if line.holder == self.ticket {
                match line.waiting.pop_front() {
                    Some(next) => {
                        line.holder = next.ticket;
                        next.waker
                    }
                    None => {
                        table.lines.remove(&self.key);
                        None
                    }
                }
            } else {
                line.waiting.retain(|waiter| waiter.ticket != self.ticket);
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
pub struct KeyGuard(pub(crate) Claim);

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
