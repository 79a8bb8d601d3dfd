//! The receiving half of a mailbox.

use std::fmt;
use std::task::{Context, Poll};

use super::address::Address;
use super::queue::{DiscardCallback, FullPolicy, Queue};

/// Receives the messages of one mailbox.
///
/// Dropping it closes the mailbox and drops the queued messages, unless it was lent by a
/// [`DurableMailbox`](super::DurableMailbox), which stays open and keeps them.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use steadfast::process::{Context, ExitReason, FullPolicy, Node, ProcessSpec};
/// use steadfast::runtime::NodeId;
/// use steadfast::runtime::tokio::TokioRuntime;
///
/// async fn worker(context: Context) {
///     let (address, mut mailbox) = context.mailbox(1, FullPolicy::Reject);
///     assert!(address.try_send("first").is_ok());
///     assert!(address.try_send("second").is_err());
///
///     drop(address);
///     assert_eq!(mailbox.receive().await, Some("first"));
///     assert_eq!(mailbox.receive().await, None);
/// }
///
/// #[tokio::main(flavor = "current_thread")]
/// async fn main() -> Result<(), Box<dyn std::error::Error>> {
///     let node = Node::new(TokioRuntime::builder(NodeId(1)).build()?);
///
///     let worker = node.start(ProcessSpec::new("worker"), worker)?;
///     assert_eq!(node.exited(worker).await, ExitReason::Normal);
///
///     assert!(node.stop(Duration::from_secs(5)).await);
///     Ok(())
/// }
/// ```
pub struct Mailbox<M> {
    queue: Queue<M>,
    burst: u32,
}

/// Creates a mailbox that holds up to `capacity` messages, and its first address.
///
/// It is not owned by a process, so discards are counted but emit no events. Prefer
/// [`Context::mailbox`](crate::process::Context::mailbox).
///
/// # Panics
///
/// Panics if `capacity` is zero.
#[must_use]
pub fn mailbox<M>(capacity: usize, policy: FullPolicy) -> (Address<M>, Mailbox<M>) {
    Mailbox::open(capacity, policy, None)
}

impl<M> Mailbox<M> {
    // A receiver whose queue is never empty yields after this many messages, so that other
    // tasks can run and the process can be terminated.
    const BURST_MAX: u32 = 128;

    pub(super) fn open(
        capacity: usize,
        policy: FullPolicy,
        on_discard: Option<DiscardCallback>,
    ) -> (Address<M>, Self) {
        let queue = Queue::new(capacity, policy, on_discard);
        (Address::new(queue.clone()), Self::new(queue))
    }

    pub(super) const fn new(queue: Queue<M>) -> Self {
        Self { queue, burst: 0 }
    }

    /// Waits for the next message. Returns `None` once the queue is empty and the mailbox
    /// is closed or has no addresses left.
    ///
    /// This method does not receive signals. A process that traps exits or has children
    /// should use [`Context::next`](crate::process::Context::next).
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future does not consume a message.
    pub async fn receive(&mut self) -> Option<M> {
        std::future::poll_fn(|context| self.poll_receive(context)).await
    }

    /// Returns the next message, if one is queued.
    pub fn try_receive(&mut self) -> Option<M> {
        self.queue.try_take()
    }

    /// Closes the mailbox. Queued messages can still be received, after which
    /// [`receive`](Self::receive) returns `None`. Later sends and sends waiting for
    /// capacity are rejected. Idempotent.
    pub fn close(&mut self) {
        self.queue.close();
    }

    /// Also counts the mailbox as full if a message would raise the total size of the queued
    /// messages above `max`. A message of any size fits into an empty mailbox.
    ///
    /// `size_of` returns the size of a message in bytes. It runs on the sender's task while the
    /// mailbox is locked, and must not block, panic or use the mailbox.
    pub fn limit_bytes(&mut self, max: usize, size_of: impl Fn(&M) -> usize + Send + 'static) {
        self.queue.limit_bytes(max, Box::new(size_of));
    }

    /// Sets whether senders wait as if the mailbox were full. Its policy must be to wait.
    pub(crate) fn hold(&mut self, is_held: bool) {
        self.queue.hold(is_held);
    }

    /// Returns `true` if a message that is queued or waits for room matches. `predicate` runs under
    /// the lock.
    pub(crate) fn any(&self, predicate: impl Fn(&M) -> bool) -> bool {
        self.queue.any(predicate)
    }

    /// Removes the selected messages, including those that wait for room, which then count as
    /// accepted. `select` gets each in order, and whether it is the last. It runs under the lock.
    pub(crate) fn extract_if(&mut self, select: impl FnMut(&M, bool) -> bool) -> Vec<M> {
        self.queue.extract_if(select)
    }

    /// Returns `true` if it has reached its capacity, or senders wait for room.
    pub(crate) fn is_full(&self) -> bool {
        self.queue.status().is_full
    }

    /// Returns the number of queued messages, excluding those of waiting senders.
    #[must_use]
    pub fn len(&self) -> usize {
        self.queue.len()
    }

    /// Returns `true` if no message is queued, and none will be accepted.
    pub(crate) fn is_exhausted(&self) -> bool {
        !self.queue.is_accepting() && self.is_empty()
    }

    /// Returns `true` if no message is queued.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of messages that the policy has discarded.
    #[must_use]
    pub fn discarded(&self) -> u64 {
        self.queue.discarded()
    }

    pub(crate) fn poll_receive(&mut self, context: &mut Context<'_>) -> Poll<Option<M>> {
        if self.burst >= Self::BURST_MAX {
            self.burst = 0;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let polled = self.queue.poll_take(context.waker());
        self.burst = match &polled {
            Poll::Ready(Some(_)) => self.burst + 1,
            Poll::Ready(None) | Poll::Pending => 0,
        };
        polled
    }
}

impl<M> Drop for Mailbox<M> {
    fn drop(&mut self) {
        self.queue.release();
    }
}

impl<M> fmt::Debug for Mailbox<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mailbox")
            .field("queued", &self.len())
            .field("discarded", &self.discarded())
            .finish_non_exhaustive()
    }
}
