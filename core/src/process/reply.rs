//! A oneshot channel for replies, exit reasons and acknowledgements.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use crate::failure::Unread;
use crate::sync::{Mutex, register_waker};

enum State<T> {
    Waiting(Option<Waker>),
    Sent(Unread<T>),
    /// The value arrives when the other channel receives one, and is dropped if that closes.
    Held(Unread<T>, ReplyReceiver<()>),
    Closed,
}

impl<T> State<T> {
    /// Closes the channel, and returns the value if one was sent.
    fn close(&mut self) -> Option<T> {
        match std::mem::replace(self, Self::Closed) {
            Self::Sent(value) => Some(value.read()),
            Self::Waiting(_) | Self::Held(..) | Self::Closed => None,
        }
    }
}

type Shared<T> = Mutex<State<T>>;

/// The sending half. Dropping it resolves the receiver with `None`.
pub(crate) struct ReplySender<T>(Option<Arc<Shared<T>>>);

/// The receiving half. Dropping it closes the channel.
pub(crate) struct ReplyReceiver<T>(Arc<Shared<T>>);

/// Creates a oneshot channel.
pub(crate) fn reply<T>() -> (ReplySender<T>, ReplyReceiver<T>) {
    let shared = Arc::new(Mutex::new(State::Waiting(None)));
    (ReplySender(Some(shared.clone())), ReplyReceiver(shared))
}

impl<T> ReplySender<T> {
    /// Returns a sender without a receiver. Does not allocate.
    pub(crate) const fn closed() -> Self {
        Self(None)
    }

    /// Returns `true` if the receiver has not been dropped. Takes no lock.
    pub(crate) fn is_awaited(&self) -> bool {
        let shared = self.0.as_ref();
        shared.is_some_and(|shared| Arc::strong_count(shared) > 1)
    }

    /// Sends the value, or returns it if the receiver has stopped waiting.
    pub(crate) fn send(self, value: T) -> Result<(), T> {
        self.send_unread(Unread::new(value)).map_err(Unread::read)
    }

    /// Like [`send`](Self::send), but the receiver gets the value only if and when `release` gets one.
    pub(super) fn send_held(mut self, value: T, release: ReplyReceiver<()>) -> Result<(), T> {
        let Some(shared) = self.0.take() else {
            return Err(value);
        };
        let mut state = shared.lock();
        let State::Waiting(waker) = &mut *state else {
            return Err(value);
        };
        let waker = waker.take();
        *state = State::Held(Unread::new(value), release);
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
        Ok(())
    }

    /// Like [`send`](Self::send), for a value that may carry a failure.
    pub(crate) fn send_unread(mut self, value: Unread<T>) -> Result<(), Unread<T>> {
        match self.0.take() {
            Some(shared) => complete(&shared, Some(value)),
            None => Err(value),
        }
    }
}

fn complete<T>(shared: &Shared<T>, value: Option<Unread<T>>) -> Result<(), Unread<T>> {
    let waker = {
        let mut state = shared.lock();
        match (&mut *state, value) {
            (State::Waiting(waker), value) => {
                let waker = waker.take();
                *state = value.map_or(State::Closed, State::Sent);
                waker
            }
            (State::Sent(_) | State::Held(..) | State::Closed, Some(value)) => return Err(value),
            (State::Sent(_) | State::Held(..) | State::Closed, None) => None,
        }
    };
    if let Some(waker) = waker {
        waker.wake();
    }
    Ok(())
}

impl<T> Drop for ReplySender<T> {
    fn drop(&mut self) {
        if let Some(shared) = self.0.take() {
            // Cannot fail, because there is no value to return.
            complete(&shared, None).unwrap_or(());
        }
    }
}

impl<T> ReplyReceiver<T> {
    /// Takes the value, if it has been sent.
    pub(crate) fn try_take(&mut self) -> Option<T> {
        let mut state = self.0.lock();
        match &*state {
            State::Waiting(_) | State::Held(..) => None,
            State::Sent(_) | State::Closed => state.close(),
        }
    }

    /// Atomically takes the value, if any, and closes the channel. A value is either taken
    /// here or returned to its sender, and never lost.
    pub(crate) fn close(&mut self) -> Option<T> {
        self.0.lock().close()
    }
}

impl<T> Future for ReplyReceiver<T> {
    /// `None` if the sender was dropped without sending.
    type Output = Option<T>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        let mut state = self.0.lock();
        match &mut *state {
            State::Waiting(waker) => {
                register_waker(waker, context.waker());
                Poll::Pending
            }
            State::Held(_, release) => {
                let is_released = ready!(Pin::new(release).poll(context)).is_some();
                let held = std::mem::replace(&mut *state, State::Closed);
                drop(state);
                let State::Held(value, _) = held else {
                    unreachable!("the state has been locked");
                };
                Poll::Ready(is_released.then(|| value.read()))
            }
            State::Sent(_) | State::Closed => Poll::Ready(state.close()),
        }
    }
}

impl<T> Drop for ReplyReceiver<T> {
    fn drop(&mut self) {
        // Without a sender, the value is dropped with the state.
        if Arc::strong_count(&self.0) == 1 {
            return;
        }
        let unread = std::mem::replace(&mut *self.0.lock(), State::Closed);
        // The value may hold locks or replies of its own; drop it outside the lock.
        drop(unread);
    }
}
