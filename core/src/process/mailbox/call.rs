//! Request-response calls over a mailbox.

use std::fmt;
use std::time::Duration;

use tracing::Instrument as _;

use super::address::Address;
use super::error::CallError;
use crate::process::gate;
use crate::process::reply::{ReplyReceiver, ReplySender, reply};
use crate::runtime::{Clock, timeout};
use crate::telemetry::spans;

/// The reply channel of a call. Dropping it without replying fails the call.
///
/// It can be passed on to another process of the same node, but not forwarded to another node.
#[must_use = "dropping it without replying fails the call"]
pub struct Reply<T>(ReplySender<T>);

impl<T> Reply<T> {
    /// Creates a reply channel and its receiving half.
    pub(crate) fn channel() -> (Self, ReplyReceiver<T>) {
        let (sender, receiver) = reply();
        (Self(sender), receiver)
    }

    /// Returns a reply that no caller waits for. Does not allocate.
    pub(crate) const fn closed() -> Self {
        Self(ReplySender::closed())
    }

    /// Returns `true` if the caller is still waiting.
    pub(crate) fn is_awaited(&self) -> bool {
        self.0.is_awaited()
    }

    /// Sends the reply. If the caller has stopped waiting, the reply is dropped.
    ///
    /// A reply from the handler of a cluster actor arrives once that handler's changes are stored.
    pub fn answer(self, value: T) {
        drop(self.try_answer(value));
    }

    /// Sends the reply, or returns it if it cannot be delivered.
    ///
    /// # Errors
    ///
    /// Returns the reply if the caller has stopped waiting.
    pub fn try_answer(self, value: T) -> Result<(), T> {
        match gate::current() {
            None => self.0.send(value),
            Some(gate) => self.0.send_held(value, gate.hold_reply()),
        }
    }
}

impl<T> fmt::Debug for Reply<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reply").finish_non_exhaustive()
    }
}

impl<M> Address<M> {
    /// Sends the message that `message` builds from a [`Reply`], and waits for the reply.
    /// `limit` covers both the wait for capacity and the wait for the reply.
    ///
    /// # Errors
    ///
    /// See [`CallError`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped while waiting for capacity, the message is not delivered. A
    /// message that was already delivered is still handled, and its reply is dropped.
    pub async fn call<C, T>(
        &self,
        clock: &C,
        limit: Duration,
        message: impl FnOnce(Reply<T>) -> M,
    ) -> Result<T, CallError<M>>
    where
        C: Clock,
    {
        let call = async {
            gate::stored().await;
            let deadline = clock.now() + limit;
            let (sender, receiver) = reply();
            let message = message(Reply(sender));
            self.send_within(clock, limit, message).await?;
            let remaining = deadline.since(clock.now());
            match timeout(clock, remaining, receiver).await {
                Ok(Some(value)) => Ok(value),
                Ok(None) => Err(CallError::Unanswered),
                Err(_) => Err(CallError::TimedOut { limit }),
            }
        };
        let span = spans::call(std::any::type_name::<M>(), limit);
        call.instrument(span).await
    }
}
