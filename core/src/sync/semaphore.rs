//! A bound on concurrent operations.

use std::sync::atomic::{AtomicUsize, Ordering};

use event_listener::{Event, IntoNotification as _};

/// A counting semaphore that wakes one waiter for each released permit.
pub(crate) struct Semaphore {
    free: AtomicUsize,
    released: Event,
}

impl Semaphore {
    pub(crate) const fn new(permits: usize) -> Self {
        Self {
            free: AtomicUsize::new(permits),
            released: Event::new(),
        }
    }

    pub(crate) async fn acquire(&self) -> Permit<'_> {
        let take = |free: usize| free.checked_sub(1);
        let mut listener = None;
        while self
            .free
            .fetch_update(Ordering::SeqCst, Ordering::SeqCst, take)
            .is_err()
        {
            match listener.take() {
                // Check again afterwards, in case another thread has just released a permit.
                None => listener = Some(self.released.listen()),
                Some(listener) => listener.await,
            }
        }
        Permit(self)
    }
}

pub(crate) struct Permit<'a>(&'a Semaphore);

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.0.free.fetch_add(1, Ordering::SeqCst);
        self.0.released.notify(1.additional());
    }
}
