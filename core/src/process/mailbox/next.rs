//! Process-owned mailboxes, and prioritized receiving of signals and messages.

use std::task::Poll;

use super::address::Address;
use super::error::Unhandled;
use super::queue::{DiscardCallback, FullPolicy};
use super::receiver::{Mailbox, UnhandledCallback};
use crate::event::{Event, ProcessEvent};
use crate::failure::Severity;
use crate::process::stop::Stop;
use crate::process::{Context, Signal};
use crate::runtime::Runtime;
use crate::runtime::audit::Concern;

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

impl<R: Runtime> Context<R> {
    /// Creates a mailbox for this process that holds up to `capacity` messages, and its
    /// first address. Discards are emitted as
    /// [`MessageDiscarded`](ProcessEvent::MessageDiscarded) events.
    ///
    /// # Panics
    ///
    /// Panics if `capacity` is zero.
    ///
    /// If it is dropped with messages while its system stops, those are reported as an incident.
    #[must_use]
    pub fn mailbox<M>(&self, capacity: usize, policy: FullPolicy) -> (Address<M>, Mailbox<M>) {
        let (address, mut mailbox) = self.unreported_mailbox(capacity, policy);
        mailbox.on_unhandled.0 = Some(self.unhandled_callback(Stop::is_stopping_system));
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

    /// Returns a callback that reports messages if the node's stop then meets `condition`.
    pub(super) fn unhandled_callback(&self, condition: fn(&Stop) -> bool) -> UnhandledCallback {
        let (node, process, path) = (self.node().erased(), self.id(), self.path().clone());
        Box::new(move |count| {
            if condition(node.stopping()) {
                let failure = node.failure(Unhandled::Worker(path, count));
                failure
                    .about([Concern::Process(process)])
                    .report(Severity::Warning);
            }
        })
    }
}
