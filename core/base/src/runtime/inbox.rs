//! The receiving end of a port: a bounded queue of messages.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::task::{Poll, Waker};

use super::network::Message;
use crate::sync::{Mutex, register_waker};

struct Shared {
    messages: VecDeque<Message>,
    capacity: usize,
    open: bool,
    receiver: Option<Waker>,
}

/// The result of offering a message to an inbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Offer {
    /// The message was enqueued.
    Taken,
    /// The queue is full; the message was dropped.
    Full,
    /// The inbox was dropped, and the message with it.
    Closed,
}

/// The adapter's end of an inbox.
#[derive(Clone)]
pub struct InboxSender(Arc<Mutex<Shared>>);

impl InboxSender {
    /// Enqueues a message without waiting.
    #[inline]
    pub fn offer(&self, message: Message) -> Offer {
        let (offer, receiver) = self.enqueue(message);
        if let Some(receiver) = receiver {
            receiver.wake();
        }
        offer
    }

    /// Like [`offer`](Self::offer), but returns the receiver's waker for the caller to wake.
    #[inline]
    pub(crate) fn enqueue(&self, message: Message) -> (Offer, Option<Waker>) {
        let mut shared = self.0.lock();
        if !shared.open {
            return (Offer::Closed, None);
        }
        if shared.messages.len() >= shared.capacity {
            return (Offer::Full, None);
        }
        shared.messages.push_back(message);
        (Offer::Taken, shared.receiver.take())
    }

    /// Returns `true` if the inbox is open.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.0.lock().open
    }

    /// Closes the inbox. Queued messages can still be received, after which
    /// [`Inbox::receive`] returns `None`.
    pub fn close(&self) {
        let waker = {
            let mut shared = self.0.lock();
            shared.open = false;
            shared.receiver.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

impl fmt::Debug for InboxSender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InboxSender")
            .field("open", &self.is_open())
            .finish_non_exhaustive()
    }
}

/// The receiver of one port. Dropping it closes the port and discards the queued messages.
pub struct Inbox(Arc<Mutex<Shared>>);

impl Inbox {
    /// Creates an inbox that holds up to `capacity` messages, and its sender.
    #[must_use]
    pub fn new(capacity: usize) -> (InboxSender, Self) {
        let queue = Arc::new(Mutex::new(Shared {
            messages: VecDeque::new(),
            capacity,
            open: true,
            receiver: None,
        }));
        (InboxSender(queue.clone()), Self(queue))
    }

    /// Waits for the next message. Returns `None` once the runtime has closed the inbox and
    /// the queue is empty.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future does not consume a message.
    pub async fn receive(&mut self) -> Option<Message> {
        std::future::poll_fn(|context| {
            let mut shared = self.0.lock();
            if let Some(message) = shared.messages.pop_front() {
                return Poll::Ready(Some(message));
            }
            if !shared.open {
                return Poll::Ready(None);
            }
            register_waker(&mut shared.receiver, context.waker());
            Poll::Pending
        })
        .await
    }

    /// Returns the next message, if one is queued.
    pub fn try_receive(&mut self) -> Option<Message> {
        self.0.lock().messages.pop_front()
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        let mut shared = self.0.lock();
        shared.open = false;
        shared.messages.clear();
        shared.receiver = None;
    }
}

impl fmt::Debug for Inbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inbox")
            .field("waiting", &self.0.lock().messages.len())
            .finish()
    }
}
