//! Process-owned mailboxes, and prioritized receiving of signals and messages.

use std::task::Poll;

use super::address::Address;
use super::queue::{DiscardCallback, FullPolicy};
use super::receiver::Mailbox;
use super::recipient::Recipient;
use crate::event::{Event, ProcessEvent};
use crate::process::{Context, Signal};

/// The next input of a process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next<M> {
    /// A signal.
    Signal(Signal),
    /// A message.
    Message(M),
    /// The mailbox is empty and can receive no more messages.
    Closed,
}

impl Context {
    /// Creates a mailbox for this process that holds up to `capacity` messages, and its
    /// first address. Discards are emitted as
    /// [`MessageDiscarded`](ProcessEvent::MessageDiscarded) events.
    ///
    /// If the mailbox is dropped with messages, as when its process fails, an incident reports their
    /// number. During a stop of the node, they also fail that stop, unless `policy` is one that drops
    /// messages.
    ///
    /// # Panics
    ///
    /// Panics if `capacity` is zero.
    #[must_use]
    pub fn mailbox<M>(&self, capacity: usize, policy: FullPolicy) -> (Address<M>, Mailbox<M>) {
        let (address, mailbox) = self.unreported_mailbox(capacity, policy);
        address.0.set_recipient(Recipient::of(self));
        (address, mailbox)
    }

    /// Like [`mailbox`](Self::mailbox), but leaves the report of unhandled messages to the caller.
    pub(crate) fn unreported_mailbox<M>(
        &self,
        capacity: usize,
        policy: FullPolicy,
    ) -> (Address<M>, Mailbox<M>) {
        Mailbox::open(capacity, policy, Some(self.discard_callback()))
    }

    /// Waits for the next signal or message.
    ///
    /// The priority order is: forced termination of this process, exit requests, other
    /// signals (exits of children, linked processes and monitored processes) in order of
    /// occurrence, and messages.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future does not consume a signal or
    /// message.
    pub async fn next<M>(&self, mailbox: &mut Mailbox<M>) -> Next<M> {
        std::future::poll_fn(|context| {
            if self.control().is_terminating() {
                // The process's task has already been woken and will drop this future.
                return Poll::Pending;
            }
            if let Poll::Ready(signal) = self.control().poll_priority_signal(context.waker()) {
                return Poll::Ready(Next::Signal(signal));
            }
            let message = mailbox.poll_receive(context);
            message.map(|message| message.map_or(Next::Closed, Next::Message))
        })
        .await
    }

    pub(super) fn discard_callback(&self) -> DiscardCallback {
        let node = self.node().clone();
        let process = self.id();
        Box::new(move |discarded| {
            node.emit(&Event::Process(ProcessEvent::MessageDiscarded {
                process,
                discarded,
            }));
        })
    }
}
