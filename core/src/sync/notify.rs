//! Waiting for a condition or for a value.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::OnceLock;
use std::task::Poll;

use event_listener::{Event, EventListener};

/// An asynchronous condition variable. Dropping a waiting future unregisters it.
#[derive(Debug, Default)]
pub(crate) struct Notify(Event);

impl Notify {
    /// Waits until `check` returns a value. Code that changes its result must call
    /// [`notify_all`](Self::notify_all) afterwards.
    pub(crate) fn wait_for<T>(
        &self,
        mut check: impl FnMut() -> Option<T>,
    ) -> impl Future<Output = T> {
        let mut listener: Option<EventListener> = None;
        poll_fn(move |task| {
            loop {
                listener.take_if(|listener| Pin::new(listener).poll(task).is_ready());
                if let Some(value) = check() {
                    return Poll::Ready(value);
                }
                if listener.is_some() {
                    return Poll::Pending;
                }
                // Check again afterwards, in case another thread has just notified.
                listener = Some(self.0.listen());
            }
        })
    }

    /// Waits until `condition` holds; see [`wait_for`](Self::wait_for).
    pub(crate) fn until(&self, mut condition: impl FnMut() -> bool) -> impl Future<Output = ()> {
        self.wait_for(move || condition().then_some(()))
    }

    /// Wakes all waiters to check their conditions again.
    pub(crate) fn notify_all(&self) {
        self.0.notify(usize::MAX);
    }
}

/// A value that is set once, and that any number of tasks can wait for.
#[derive(Debug)]
pub(crate) struct Latch<T> {
    value: OnceLock<T>,
    changed: Notify,
}

impl<T> Default for Latch<T> {
    fn default() -> Self {
        Self {
            value: OnceLock::new(),
            changed: Notify::default(),
        }
    }
}

impl<T: Clone> Latch<T> {
    /// Sets the value unless it is already set. Returns `true` if this call set it.
    pub(crate) fn set(&self, value: T) -> bool {
        let is_first = self.value.set(value).is_ok();
        if is_first {
            self.changed.notify_all();
        }
        is_first
    }

    pub(crate) fn get(&self) -> Option<T> {
        self.peek().cloned()
    }

    /// Like [`get`](Self::get), without a clone.
    pub(crate) fn peek(&self) -> Option<&T> {
        self.value.get()
    }

    /// Waits until the value is set.
    pub(crate) fn wait(&self) -> impl Future<Output = T> {
        self.changed.wait_for(|| self.get())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::task::{Context, Wake, Waker};

    use super::*;
    use crate::sync::Mutex;

    /// Records its number when it is woken.
    struct Waiter {
        number: u32,
        woken: Arc<Mutex<Vec<u32>>>,
    }

    impl Wake for Waiter {
        fn wake(self: Arc<Self>) {
            self.woken.lock().push(self.number);
        }
    }

    #[test]
    fn waiters_are_woken_in_order_unless_dropped() {
        let latch = Latch::default();
        let woken = Arc::new(Mutex::default());
        let wait = |number| {
            let mut waiting = Box::pin(latch.wait());
            let woken = woken.clone();
            let waker = Waker::from(Arc::new(Waiter { number, woken }));
            let mut task = Context::from_waker(&waker);
            assert!(waiting.as_mut().poll(&mut task).is_pending());
            waiting
        };
        let [mut first, dropped, _third, _fourth] = [1, 2, 3, 4].map(wait);
        drop(dropped);

        assert!(latch.set("first"));
        assert!(!latch.set("second"));
        assert_eq!(*woken.lock(), [1, 3, 4]);
        let mut task = Context::from_waker(Waker::noop());
        assert_eq!(first.as_mut().poll(&mut task), Poll::Ready("first"));
    }
}
