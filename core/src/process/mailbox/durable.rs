//! A mailbox that outlives its receiver.

use std::fmt;

use super::address::Address;
use super::error::LendError;
use super::queue::{FullPolicy, Queue};
use super::receiver::Mailbox;
use super::recipient::Recipient;
use crate::process::Context;

/// A mailbox that survives restarts of its receiving process.
///
/// Store it outside the process, for example in the child factory, and call
/// [`lend`](Self::lend) on each start. Messages that are queued when a process exits are
/// kept for the next one. The message being handled is lost, so a poison message crashes
/// its receiver only once. Senders are unaffected by restarts.
///
/// Dropping the durable mailbox closes it. Sends are rejected, a process that still borrows
/// it can drain the queue, and any remaining messages are passed to the
/// [`on_undelivered`](Self::on_undelivered) hook. Without a hook, they are reported for the
/// last borrower, like those of a [`Context::mailbox`]. So are the messages that it leaves
/// when the node stops.
///
/// ```
/// use steadfast::process::{DurableMailbox, FullPolicy};
///
/// let orders = DurableMailbox::<String>::new(64, FullPolicy::Reject)
///     .on_undelivered(|orders| println!("not handled: {orders:?}"));
/// let address = orders.address();
/// address.try_send("tea".to_owned())?;
/// // In the body of each start: let mut mailbox = orders.lend(&context)?;
/// drop(orders); // Prints: not handled: ["tea"]
/// # Ok::<(), Box<dyn std::error::Error + Send + Sync>>(())
/// ```
pub struct DurableMailbox<M> {
    // Keeps the queue open while no other address exists.
    address: Address<M>,
}

impl<M> DurableMailbox<M> {
    /// Creates a durable mailbox that holds up to `capacity` messages.
    ///
    /// # Panics
    ///
    /// Panics if `capacity` is zero.
    #[must_use]
    pub fn new(capacity: usize, policy: FullPolicy) -> Self {
        Self {
            address: Address::new(Queue::durable(capacity, policy)),
        }
    }

    /// Sets a hook that receives the undelivered messages.
    ///
    /// The hook is called at most once, after the durable mailbox is dropped and only if
    /// messages remain. It is not called on a restart. It runs in a destructor, so it must
    /// not block or panic.
    #[must_use]
    pub fn on_undelivered(self, hook: impl FnOnce(Vec<M>) + Send + 'static) -> Self {
        self.address.0.set_hook(Box::new(hook));
        self
    }

    /// Returns an address of the mailbox.
    #[must_use]
    pub fn address(&self) -> Address<M> {
        self.address.clone()
    }

    /// Lends the mailbox to a process until the returned receiver is dropped. Messages
    /// discarded during this loan, or since the previous one, are reported as events of
    /// this process.
    ///
    /// # Errors
    ///
    /// See [`LendError`].
    pub fn lend(&self, context: &Context) -> Result<Mailbox<M>, LendError> {
        let queue = &self.address.0;
        queue.lend(Some(context.discard_callback()))?;
        if !queue.has_hook() {
            queue.set_recipient(Recipient::of(context));
        }
        Ok(Mailbox::new(queue.clone()))
    }
}

impl<M> Drop for DurableMailbox<M> {
    fn drop(&mut self) {
        self.address.0.orphan();
    }
}

impl<M> fmt::Debug for DurableMailbox<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DurableMailbox")
            .field("queued", &self.address.0.len())
            .finish_non_exhaustive()
    }
}
