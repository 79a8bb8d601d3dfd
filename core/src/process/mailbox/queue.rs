//! The queue behind a mailbox.
//!
//! `State` is synchronous bookkeeping. `Queue` wraps it in a lock, and drops messages and
//! wakes tasks only after releasing the lock, because a message may hold an address of the
//! same queue.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Poll, Waker};

use super::error::{DeliveryError, LendError};
use crate::sync::{Mutex, register_waker};

/// The behavior of a send when the mailbox is full.
///
/// | policy | sender | message | event |
/// |---|---|---|---|
/// | `Wait` | waits for capacity, in FIFO order | delivered | no |
/// | `Reject` | receives an error | returned in the error | no |
/// | `DropOldest` | continues | delivered; the oldest queued message is dropped | yes |
/// | `DropNewest` | continues | dropped | yes |
///
/// The event is a [`MessageDiscarded`](crate::event::ProcessEvent::MessageDiscarded) of the
/// process that owns the mailbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FullPolicy {
    /// The sender waits for capacity.
    Wait,
    /// The send is rejected.
    Reject,
    /// The oldest queued message is dropped.
    DropOldest,
    /// The new message is dropped.
    DropNewest,
}

/// A callback that reports the total number of discarded messages. Called with the queue
/// locked, so that the counts are in order. Must not panic.
pub(super) type DiscardCallback = Box<dyn Fn(u64) + Send>;

/// A callback that receives the undelivered messages.
pub(super) type UndeliveredHook<M> = Box<dyn FnOnce(Vec<M>) + Send>;

/// The result of submitting a message.
pub(super) enum Admission<M> {
    Done(Result<(), DeliveryError<M>>),
    /// The message is waiting for capacity under this ticket.
    Waiting(u64),
}

struct Waiter<M> {
    ticket: u64,
    message: M,
    sender: Option<Waker>,
}

/// The owner of the queue.
enum Ownership<M> {
    /// The receiver owns the queue, which closes when the receiver is dropped.
    Receiver,
    /// A durable mailbox owns the queue and lends it to receivers.
    Durable {
        lent: bool,
        orphaned: bool,
        hook: Option<UndeliveredHook<M>>,
    },
}

struct State<M> {
    messages: VecDeque<M>,
    capacity: usize,
    policy: FullPolicy,
    accepting: bool,
    addresses: usize,
    receiver: Option<Waker>,
    // The waiting senders, in ticket order. Non-empty only while the queue is full, so a
    // new sender never overtakes a waiting one.
    waiting: VecDeque<Waiter<M>>,
    last_ticket: u64,
    discarded: u64,
    reported: u64,
    on_discard: Option<DiscardCallback>,
    ownership: Ownership<M>,
}

/// Work deferred until the lock is released.
struct Deferred<M> {
    messages: Vec<M>,
    hook: Option<UndeliveredHook<M>>,
    wakers: Vec<Waker>,
}

impl<M> Deferred<M> {
    const NONE: Self = Self {
        messages: Vec::new(),
        hook: None,
        wakers: Vec::new(),
    };

    fn run(self) {
        self.wakers.into_iter().for_each(Waker::wake);
        if let (Some(hook), false) = (self.hook, self.messages.is_empty()) {
            hook(self.messages);
        }
    }
}

impl<M> State<M> {
    fn position(&self, ticket: u64) -> Option<usize> {
        let found = self
            .waiting
            .binary_search_by_key(&ticket, |waiter| waiter.ticket);
        found.ok()
    }

    fn discard(&mut self) {
        self.discarded += 1;
        self.report_discards();
    }

    /// Reports new discards. Without a receiver, the report is deferred until there is one.
    fn report_discards(&mut self) {
        if let (Some(on_discard), true) = (&self.on_discard, self.discarded > self.reported) {
            on_discard(self.discarded);
            self.reported = self.discarded;
        }
    }

    /// Enqueues the message, or applies the policy if the queue is full. Returns any
    /// discarded message for the caller to drop.
    fn offer(&mut self, message: M) -> (Result<(), DeliveryError<M>>, Option<M>) {
        if !self.accepting {
            return (Err(DeliveryError::Closed(message)), None);
        }
        if self.messages.len() < self.capacity {
            self.messages.push_back(message);
            return (Ok(()), None);
        }
        match self.policy {
            FullPolicy::Wait | FullPolicy::Reject => (Err(DeliveryError::Full(message)), None),
            FullPolicy::DropOldest => {
                let oldest = self.messages.pop_front();
                self.messages.push_back(message);
                self.discard();
                (Ok(()), oldest)
            }
            FullPolicy::DropNewest => {
                self.discard();
                (Ok(()), Some(message))
            }
        }
    }

    /// Like `offer`, but under the `Wait` policy a message that does not fit joins the wait
    /// list.
    fn admit(&mut self, message: M) -> (Admission<M>, Option<M>) {
        match self.offer(message) {
            (Err(DeliveryError::Full(message)), _) if self.policy == FullPolicy::Wait => {
                self.last_ticket += 1;
                let ticket = self.last_ticket;
                self.waiting.push_back(Waiter {
                    ticket,
                    message,
                    sender: None,
                });
                (Admission::Waiting(ticket), None)
            }
            (result, discarded) => (Admission::Done(result), discarded),
        }
    }

    /// Returns the next message, and the waker of the sender whose message took the freed
    /// slot.
    fn take(&mut self) -> (Option<M>, Option<Waker>) {
        let message = self.messages.pop_front();
        if message.is_none() || !self.accepting {
            return (message, None);
        }
        let Some(waiter) = self.waiting.pop_front() else {
            return (message, None);
        };
        self.messages.push_back(waiter.message);
        (message, waiter.sender)
    }

    /// Stops accepting messages, and returns the wakers of the waiting senders and the
    /// receiver.
    fn close(&mut self) -> Vec<Waker> {
        self.accepting = false;
        let senders = self.waiting.iter_mut();
        let mut wakers: Vec<Waker> = senders.filter_map(|w| w.sender.take()).collect();
        wakers.extend(self.receiver.take());
        wakers
    }

    /// Closes the queue and drains the undelivered messages.
    fn finish(&mut self) -> Deferred<M> {
        Deferred {
            wakers: self.close(),
            messages: self.messages.drain(..).collect(),
            hook: match &mut self.ownership {
                Ownership::Receiver => None,
                Ownership::Durable { hook, .. } => hook.take(),
            },
        }
    }
}

pub(super) struct Queue<M>(Arc<Mutex<State<M>>>);

impl<M> Clone for Queue<M> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<M> Queue<M> {
    /// Creates a queue owned by its receiver.
    pub(super) fn new(
        capacity: usize,
        policy: FullPolicy,
        on_discard: Option<DiscardCallback>,
    ) -> Self {
        Self::with_ownership(capacity, policy, on_discard, Ownership::Receiver)
    }

    /// Creates a queue owned by a durable mailbox.
    pub(super) fn durable(capacity: usize, policy: FullPolicy) -> Self {
        let ownership = Ownership::Durable {
            lent: false,
            orphaned: false,
            hook: None,
        };
        Self::with_ownership(capacity, policy, None, ownership)
    }

    fn with_ownership(
        capacity: usize,
        policy: FullPolicy,
        on_discard: Option<DiscardCallback>,
        ownership: Ownership<M>,
    ) -> Self {
        assert!(
            capacity > 0,
            "a mailbox needs room for at least one message"
        );
        Self(Arc::new(Mutex::new(State {
            messages: VecDeque::new(),
            capacity,
            policy,
            accepting: true,
            addresses: 0,
            receiver: None,
            waiting: VecDeque::new(),
            last_ticket: 0,
            discarded: 0,
            reported: 0,
            on_discard,
            ownership,
        })))
    }

    /// Submits a message without waiting.
    pub(super) fn offer(&self, message: M) -> Result<(), DeliveryError<M>> {
        let (result, _discarded, receiver) = {
            let mut state = self.0.lock();
            let (result, discarded) = state.offer(message);
            let receiver = state.receiver.take_if(|_| result.is_ok());
            (result, discarded, receiver)
        };
        if let Some(receiver) = receiver {
            receiver.wake();
        }
        result
    }

    /// Submits a message, which waits for capacity under the `Wait` policy.
    pub(super) fn admit(&self, message: M) -> Admission<M> {
        let (admission, _discarded, receiver) = {
            let mut state = self.0.lock();
            let (admission, discarded) = state.admit(message);
            let receiver = state
                .receiver
                .take_if(|_| matches!(admission, Admission::Done(Ok(()))));
            (admission, discarded, receiver)
        };
        if let Some(receiver) = receiver {
            receiver.wake();
        }
        admission
    }

    /// Polls whether the message waiting under `ticket` has been enqueued.
    pub(super) fn poll_waiting(
        &self,
        ticket: u64,
        waker: &Waker,
    ) -> Poll<Result<(), DeliveryError<M>>> {
        let mut state = self.0.lock();
        let Some(position) = state.position(ticket) else {
            return Poll::Ready(Ok(()));
        };
        if !state.accepting {
            return match state.waiting.remove(position) {
                Some(waiter) => Poll::Ready(Err(DeliveryError::Closed(waiter.message))),
                None => Poll::Ready(Ok(())),
            };
        }
        if let Some(waiter) = state.waiting.get_mut(position) {
            register_waker(&mut waiter.sender, waker);
        }
        Poll::Pending
    }

    /// Removes a waiting message. Returns `None` if it was already delivered.
    pub(super) fn withdraw(&self, ticket: u64) -> Option<M> {
        let mut state = self.0.lock();
        let position = state.position(ticket)?;
        let waiter = state.waiting.remove(position)?;
        Some(waiter.message)
    }

    /// Polls for the next message. Yields `None` once no more can arrive.
    pub(super) fn poll_take(&self, waker: &Waker) -> Poll<Option<M>> {
        let (message, sender) = {
            let mut state = self.0.lock();
            let (message, sender) = state.take();
            if message.is_none() {
                if !state.accepting || state.addresses == 0 {
                    return Poll::Ready(None);
                }
                register_waker(&mut state.receiver, waker);
                return Poll::Pending;
            }
            (message, sender)
        };
        if let Some(sender) = sender {
            sender.wake();
        }
        Poll::Ready(message)
    }

    /// Returns the next message, if one is queued.
    pub(super) fn try_take(&self) -> Option<M> {
        let (message, sender) = self.0.lock().take();
        if let Some(sender) = sender {
            sender.wake();
        }
        message
    }

    pub(super) fn close(&self) {
        let wakers = self.0.lock().close();
        wakers.into_iter().for_each(Waker::wake);
    }

    pub(super) fn len(&self) -> usize {
        self.0.lock().messages.len()
    }

    pub(super) fn discarded(&self) -> u64 {
        self.0.lock().discarded
    }

    pub(super) fn is_accepting(&self) -> bool {
        self.0.lock().accepting
    }

    pub(super) fn add_address(&self) {
        self.0.lock().addresses += 1;
    }

    pub(super) fn remove_address(&self) {
        let receiver = {
            let mut state = self.0.lock();
            state.addresses -= 1;
            let last = state.addresses == 0;
            state.receiver.take_if(|_| last)
        };
        if let Some(receiver) = receiver {
            receiver.wake();
        }
    }

    pub(super) fn set_hook(&self, new: UndeliveredHook<M>) {
        if let Ownership::Durable { hook, .. } = &mut self.0.lock().ownership {
            *hook = Some(new);
        }
    }

    /// Lends the queue to a receiver.
    pub(super) fn lend(&self, on_discard: Option<DiscardCallback>) -> Result<(), LendError> {
        let mut state = self.0.lock();
        match &mut state.ownership {
            Ownership::Durable { lent, .. } if !*lent => *lent = true,
            Ownership::Durable { .. } | Ownership::Receiver => return Err(LendError::AlreadyLent),
        }
        state.on_discard = on_discard;
        state.report_discards();
        Ok(())
    }

    /// Called when the receiver is dropped.
    pub(super) fn release(&self) {
        let (deferred, _receiver, _on_discard) = {
            let mut state = self.0.lock();
            let receiver = state.receiver.take();
            let on_discard = state.on_discard.take();
            let deferred = match &mut state.ownership {
                Ownership::Durable { lent, orphaned, .. } if !*orphaned => {
                    *lent = false;
                    Deferred::NONE
                }
                Ownership::Durable { .. } | Ownership::Receiver => state.finish(),
            };
            (deferred, receiver, on_discard)
        };
        deferred.run();
    }

    /// Called when the durable mailbox is dropped. A current receiver can still drain the
    /// queue.
    pub(super) fn orphan(&self) {
        let deferred = {
            let mut state = self.0.lock();
            let receiving = match &mut state.ownership {
                Ownership::Durable { lent, orphaned, .. } => {
                    *orphaned = true;
                    *lent
                }
                Ownership::Receiver => true,
            };
            if receiving {
                Deferred {
                    wakers: state.close(),
                    ..Deferred::NONE
                }
            } else {
                state.finish()
            }
        };
        deferred.run();
    }
}
