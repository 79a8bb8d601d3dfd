//! The sending half of a mailbox.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use super::error::DeliveryError;
use super::queue::{Admission, Queue, QueueStatus};
use crate::process::gate;
use crate::runtime::{Clock, timeout};

/// Sends messages to one mailbox. Cheap to clone.
///
/// Messages sent through one address arrive in order. After the last address is dropped,
/// the receiver drains the queued messages and then sees the mailbox as closed.
///
/// To call an actor, use its `ActorRef` instead. For an example of this type, see
/// [`Mailbox`](super::Mailbox).
pub struct Address<M>(pub(super) Queue<M>);

impl<M> Address<M> {
    pub(super) fn new(queue: Queue<M>) -> Self {
        queue.add_address();
        Self(queue)
    }

    /// Sends a message, waiting for capacity if the mailbox is full and its policy is
    /// [`Wait`](super::FullPolicy::Wait). Waiting senders are served in FIFO order.
    ///
    /// The wait has no timeout. Use [`send_within`](Self::send_within) unless the receiver
    /// is known to outpace its senders.
    ///
    /// # Errors
    ///
    /// See [`DeliveryError`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped while waiting for capacity, the message is dropped and not
    /// delivered.
    pub async fn send(&self, message: M) -> Result<(), DeliveryError<M>> {
        gate::stored().await;
        match self.start_send(message)? {
            Some(waiting) => waiting.await,
            None => Ok(()),
        }
    }

    /// Like [`send`](Self::send), but waits for at most `limit`.
    ///
    /// # Errors
    ///
    /// See [`DeliveryError`]. Returns `Full` if the timeout elapses.
    ///
    /// # Cancel safety
    ///
    /// See [`send`](Self::send).
    pub async fn send_within<C: Clock>(
        &self,
        clock: &C,
        limit: Duration,
        message: M,
    ) -> Result<(), DeliveryError<M>> {
        gate::stored().await;
        let Some(mut waiting) = self.start_send(message)? else {
            return Ok(());
        };
        match timeout(clock, limit, &mut waiting).await {
            Ok(result) => result,
            Err(_) => match waiting.withdraw() {
                Some(message) => Err(DeliveryError::Full(message)),
                None => Ok(()),
            },
        }
    }

    /// Sends a message without waiting.
    ///
    /// # Errors
    ///
    /// See [`DeliveryError`]. Returns `Full` even if the policy is to wait.
    pub fn try_send(&self, message: M) -> Result<(), DeliveryError<M>> {
        self.0.offer(message)
    }

    /// Starts a [`send`](Self::send), and returns its remainder if it must wait.
    pub(crate) fn start_send(&self, message: M) -> Result<Option<Waiting<M>>, DeliveryError<M>> {
        match self.0.admit(message) {
            Admission::Done(result) => result.map(|()| None),
            Admission::Waiting(ticket) => Ok(Some(Waiting::new(&self.0, ticket))),
        }
    }

    /// Closes the mailbox, so that the receiver hands over its work after the queued messages.
    pub(crate) fn hand_over(&self) {
        self.0.hand_over();
    }

    /// Requests or cancels a [handover](Self::hand_over) at the moment when the receiver waits for
    /// a message and there is none.
    pub(crate) fn hand_over_when_idle(&self, is_requested: bool) {
        self.0.hand_over_when_idle(is_requested);
    }

    /// Bounds the mailbox as [`Mailbox::limit_bytes`](super::Mailbox::limit_bytes) does.
    pub(crate) fn limit_bytes(&self, max: usize, size_of: impl Fn(&M) -> usize + Send + 'static) {
        self.0.limit_bytes(max, Box::new(size_of));
    }

    /// Closes the mailbox, unless it holds a message.
    pub(crate) fn close_if_empty(&self) {
        self.0.close_if_empty();
    }

    pub(crate) fn status(&self) -> QueueStatus {
        self.0.status()
    }

    /// Returns `true` if the mailbox has permanently stopped accepting messages.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        !self.0.is_accepting()
    }
}

impl<M> Clone for Address<M> {
    fn clone(&self) -> Self {
        Self::new(self.0.clone())
    }
}

impl<M> Drop for Address<M> {
    fn drop(&mut self) {
        self.0.remove_address();
    }
}

impl<M> fmt::Debug for Address<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Address")
            .field("closed", &self.is_closed())
            .finish_non_exhaustive()
    }
}

/// A send that is waiting for capacity. Dropping it cancels the send.
pub(crate) struct Waiting<M> {
    queue: Queue<M>,
    ticket: Option<u64>,
}

impl<M> Waiting<M> {
    fn new(queue: &Queue<M>, ticket: u64) -> Self {
        Self {
            queue: queue.clone(),
            ticket: Some(ticket),
        }
    }

    /// Returns the message, unless it has been delivered.
    pub(crate) fn withdraw(&mut self) -> Option<M> {
        self.queue.withdraw(self.ticket.take()?)
    }
}

impl<M> Future for Waiting<M> {
    type Output = Result<(), DeliveryError<M>>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let Some(ticket) = self.ticket else {
            return Poll::Ready(Ok(()));
        };
        let result = self.queue.poll_waiting(ticket, context.waker());
        if result.is_ready() {
            self.ticket = None;
        }
        result
    }
}

impl<M> Drop for Waiting<M> {
    fn drop(&mut self) {
        drop(self.withdraw());
    }
}
