//! An asynchronous condition variable.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

#[derive(Default)]
struct Waiters {
    tickets: u64,
    wakers: BTreeMap<u64, Waker>,
}

/// A condition variable that wakes its waiters in FIFO order.
#[derive(Default)]
pub(super) struct Notify(Mutex<Waiters>);

impl Notify {
    /// Waits until the condition holds. Code that makes it true must call
    /// [`notify_all`](Self::notify_all) afterwards.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future unregisters the waiter.
    pub(super) const fn until<C: Fn() -> bool>(&self, condition: C) -> Until<'_, C> {
        Until {
            notify: self,
            condition,
            ticket: None,
        }
    }

    /// Wakes all waiters to recheck their conditions.
    pub(super) fn notify_all(&self) {
        let wakers = std::mem::take(&mut self.lock().wakers);
        wakers.into_values().for_each(Waker::wake);
    }

    fn lock(&self) -> MutexGuard<'_, Waiters> {
        // Nothing that can panic runs under this lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// See [`Notify::until`].
pub(super) struct Until<'a, C> {
    notify: &'a Notify,
    condition: C,
    ticket: Option<u64>,
}

impl<C: Fn() -> bool + Unpin> Future for Until<'_, C> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if (self.condition)() {
            return Poll::Ready(());
        }
        {
            let mut waiters = self.notify.lock();
            let ticket = *self.ticket.get_or_insert_with(|| {
                waiters.tickets += 1;
                waiters.tickets
            });
            waiters.wakers.insert(ticket, context.waker().clone());
        }
        // Recheck: the notification may have been sent before the waker was registered.
        if (self.condition)() {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }
}

impl<C> Drop for Until<'_, C> {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket {
            let waker = self.notify.lock().wakers.remove(&ticket);
            drop(waker);
        }
    }
}
