//! The queue behind a mailbox.
//!
//! `State` is synchronous bookkeeping. `Queue` wraps it in a lock, and drops messages and
//! wakes tasks only after releasing the lock, because a message may hold an address of the
//! same queue.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Poll, Waker};

use super::error::{DeliveryError, LendError};
use super::recipient::Recipient;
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
    size: usize,
    sender: Option<Waker>,
}

/// A bound on the total size of the queued messages.
struct ByteLimit<M> {
    max: usize,
    size_of: Box<dyn Fn(&M) -> usize + Send>,
    /// The size of each queued message.
    sizes: VecDeque<usize>,
    total: usize,
}

/// The stage of a queue's life. A closed queue never changes its stage.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Intake {
    Open,
    /// A handover is requested: the queue closes when the receiver finds it empty.
    OpenUntilIdle,
    /// It was closed for a handover.
    HandedOver,
    Closed,
}

/// The facts about a queue that a supervisor needs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct QueueStatus {
    pub(crate) len: usize,
    /// Whether it has reached its capacity, or senders wait for room.
    pub(crate) is_full: bool,
    /// Whether senders wait, because the receiver has yet to start.
    pub(crate) is_held: bool,
    /// The number of messages that were dropped with the receiver.
    pub(crate) dropped: usize,
    /// Whether the queue was closed for a handover, and not by the receiver.
    pub(crate) is_handed_over: bool,
}

/// The state of a durable mailbox's queue.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Loan {
    Available,
    Lent,
    /// The durable mailbox was dropped, so the queue ends with its current receiver, if any.
    Orphaned,
}

/// The owner of the queue.
enum Ownership<M> {
    /// The receiver owns the queue, which closes when the receiver is dropped.
    Receiver,
    /// A durable mailbox owns the queue and lends it to receivers.
    Durable {
        loan: Loan,
        hook: Option<UndeliveredHook<M>>,
    },
}

struct State<M> {
    messages: VecDeque<M>,
    capacity: usize,
    policy: FullPolicy,
    byte_limit: Option<Box<ByteLimit<M>>>,
    intake: Intake,
    /// Whether the queue counts as full, because the receiver may still decline to start.
    is_held: bool,
    /// The number of messages that were dropped with the receiver.
    dropped: usize,
    /// The number of live addresses. Without any, an empty queue has ended.
    addresses: usize,
    receiver: Option<Waker>,
    // The waiting senders, in ticket order. A new sender never overtakes them.
    waiting: VecDeque<Waiter<M>>,
    last_ticket: u64,
    /// The number of messages that the policy has dropped.
    discarded: u64,
    /// The value of `discarded` at the last call of `on_discard`.
    reported: u64,
    on_discard: Option<DiscardCallback>,
    /// The process for which undelivered messages are reported, unless a hook receives them.
    recipient: Option<Box<Recipient>>,
    ownership: Ownership<M>,
}

/// The messages that a recipient will never receive.
struct Abandoned {
    recipient: Box<Recipient>,
    count: usize,
    policy: FullPolicy,
}

/// Work deferred until the lock is released.
struct Deferred<M> {
    messages: Vec<M>,
    hook: Option<UndeliveredHook<M>>,
    abandoned: Option<Abandoned>,
    wakers: Vec<Waker>,
}

impl<M> Deferred<M> {
    const NONE: Self = Self {
        messages: Vec::new(),
        hook: None,
        abandoned: None,
        wakers: Vec::new(),
    };

    fn run(self) {
        if let Some(abandoned) = self.abandoned.filter(|abandoned| abandoned.count > 0) {
            let may_drop = matches!(
                abandoned.policy,
                FullPolicy::DropOldest | FullPolicy::DropNewest
            );
            abandoned.recipient.report(abandoned.count, may_drop);
        }
        for waker in self.wakers {
            waker.wake();
        }
        if let Some(hook) = self.hook
            && !self.messages.is_empty()
        {
            hook(self.messages);
        }
    }
}

impl<M> State<M> {
    const fn is_accepting(&self) -> bool {
        matches!(self.intake, Intake::Open | Intake::OpenUntilIdle)
    }

    /// Enters a stage, unless the queue is closed.
    const fn set_intake(&mut self, intake: Intake) {
        if self.is_accepting() {
            self.intake = intake;
        }
    }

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
        if let Some(on_discard) = &self.on_discard
            && self.discarded > self.reported
        {
            on_discard(self.discarded);
            self.reported = self.discarded;
        }
    }

    fn size_of(&self, message: &M) -> usize {
        let limit = self.byte_limit.as_ref();
        limit.map_or(0, |limit| (limit.size_of)(message))
    }

    /// Returns `true` if a message of this size fits. Any one message fits into an empty queue.
    fn has_room(&self, size: usize) -> bool {
        let is_within = |limit: &ByteLimit<M>| limit.total.saturating_add(size) <= limit.max;
        !self.is_held
            && self.messages.len() < self.capacity
            && (self.messages.is_empty() || self.byte_limit.as_deref().is_none_or(is_within))
    }

    fn push(&mut self, message: M, size: usize) {
        self.messages.push_back(message);
        if let Some(limit) = &mut self.byte_limit {
            limit.sizes.push_back(size);
            limit.total = limit.total.saturating_add(size);
        }
    }

    fn pop(&mut self) -> Option<M> {
        if let Some(limit) = &mut self.byte_limit {
            let size = limit.sizes.pop_front().unwrap_or(0);
            limit.total = limit.total.saturating_sub(size);
        }
        self.messages.pop_front()
    }

    /// Enqueues the message, or applies the policy if the queue is full. Returns the
    /// discarded messages for the caller to drop.
    fn offer(&mut self, message: M, size: usize) -> (Result<(), DeliveryError<M>>, Vec<M>) {
        let mut discarded = Vec::new();
        if !self.is_accepting() {
            return (Err(DeliveryError::Closed(message)), discarded);
        }
        if self.has_room(size) && self.waiting.is_empty() {
            self.push(message, size);
            return (Ok(()), discarded);
        }
        match self.policy {
            FullPolicy::Wait | FullPolicy::Reject => {
                return (Err(DeliveryError::Full(message)), discarded);
            }
            FullPolicy::DropOldest => {
                while !self.has_room(size)
                    && let Some(oldest) = self.pop()
                {
                    discarded.push(oldest);
                    self.discard();
                }
                self.push(message, size);
            }
            FullPolicy::DropNewest => {
                discarded.push(message);
                self.discard();
            }
        }
        (Ok(()), discarded)
    }

    /// Like `offer`, but under the `Wait` policy a message that does not fit joins the wait
    /// list.
    fn admit(&mut self, message: M) -> (Admission<M>, Vec<M>) {
        let size = self.size_of(&message);
        match self.offer(message, size) {
            (Err(DeliveryError::Full(message)), discarded) if self.policy == FullPolicy::Wait => {
                self.last_ticket += 1;
                let ticket = self.last_ticket;
                self.waiting.push_back(Waiter {
                    ticket,
                    message,
                    size,
                    sender: None,
                });
                (Admission::Waiting(ticket), discarded)
            }
            (result, discarded) => (Admission::Done(result), discarded),
        }
    }

    /// Enqueues the waiting messages that fit, and returns the wakers of their senders and of the
    /// receiver.
    fn refill(&mut self) -> Vec<Waker> {
        let mut wakers = Vec::new();
        while self.is_accepting()
            && let Some(next) = self.waiting.front()
            && self.has_room(next.size)
            && let Some(waiter) = self.waiting.pop_front()
        {
            self.push(waiter.message, waiter.size);
            wakers.extend(waiter.sender);
            wakers.extend(self.receiver.take());
        }
        wakers
    }

    /// Closes the queue for a handover, unless it is already closed.
    fn hand_over(&mut self) -> Vec<Waker> {
        self.set_intake(Intake::HandedOver);
        self.close()
    }

    /// Stops accepting messages, and returns the wakers of the waiting senders and the
    /// receiver.
    fn close(&mut self) -> Vec<Waker> {
        self.set_intake(Intake::Closed);
        let senders = self.waiting.iter_mut();
        let mut wakers: Vec<Waker> = senders.filter_map(|w| w.sender.take()).collect();
        wakers.extend(self.receiver.take());
        wakers
    }

    const fn has_hook(&self) -> bool {
        matches!(self.ownership, Ownership::Durable { hook: Some(_), .. })
    }

    /// Takes the recipient, so that no message is reported twice.
    fn abandon(&mut self) -> Option<Abandoned> {
        let has_hook = self.has_hook();
        Some(Abandoned {
            recipient: self.recipient.take_if(|_| !has_hook)?,
            count: self.messages.len(),
            policy: self.policy,
        })
    }

    /// Closes the queue and drains the undelivered messages.
    fn finish(&mut self) -> Deferred<M> {
        self.dropped += self.messages.len();
        Deferred {
            abandoned: self.abandon(),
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
            loan: Loan::Available,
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
            byte_limit: None,
            intake: Intake::Open,
            is_held: false,
            dropped: 0,
            addresses: 0,
            receiver: None,
            waiting: VecDeque::new(),
            last_ticket: 0,
            discarded: 0,
            reported: 0,
            on_discard,
            recipient: None,
            ownership,
        })))
    }

    /// Submits a message without waiting.
    pub(super) fn offer(&self, message: M) -> Result<(), DeliveryError<M>> {
        let (result, _discarded, receiver) = {
            let mut state = self.0.lock();
            let size = state.size_of(&message);
            let (result, discarded) = state.offer(message, size);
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
        // This precedes the check for a closed queue, because a message that was enqueued before
        // the close counts as delivered.
        let Some(position) = state.position(ticket) else {
            return Poll::Ready(Ok(()));
        };
        if !state.is_accepting() {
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
        // The next message may be smaller.
        let wakers = state.refill();
        drop(state);
        for waker in wakers {
            waker.wake();
        }
        Some(waiter.message)
    }

    /// Polls for the next message. Yields `None` once no more can arrive.
    pub(super) fn poll_take(&self, waker: &Waker) -> Poll<Option<M>> {
        let (message, senders) = {
            let mut state = self.0.lock();
            match state.pop() {
                Some(message) => (Some(message), state.refill()),
                // The queue closes under the lock that found it empty, so no message is accepted
                // that the receiver would leave behind.
                None if state.intake == Intake::OpenUntilIdle => (None, state.hand_over()),
                None if !state.is_accepting() || state.addresses == 0 => return Poll::Ready(None),
                None => {
                    register_waker(&mut state.receiver, waker);
                    return Poll::Pending;
                }
            }
        };
        for waker in senders {
            waker.wake();
        }
        Poll::Ready(message)
    }

    /// Returns the next message, if one is queued.
    pub(super) fn try_take(&self) -> Option<M> {
        let mut message = None;
        self.change(|state| {
            message = state.pop();
            state.refill()
        });
        message
    }

    /// See [`Mailbox::extract_if`](super::Mailbox::extract_if).
    pub(super) fn extract_if(&self, mut select: impl FnMut(&M, bool) -> bool) -> Vec<M> {
        let mut extracted = Vec::new();
        self.change(|state| {
            // A closed queue returns the waiting messages to their senders.
            let waiting = if state.is_accepting() {
                state.waiting.len()
            } else {
                0
            };
            // Each message is popped, and pushed again if it stays, which preserves the order.
            for following in (0..state.messages.len()).rev() {
                let limit = state.byte_limit.as_ref();
                let size = limit.and_then(|limit| limit.sizes.front().copied());
                let Some(message) = state.pop() else { break };
                if select(&message, following + waiting == 0) {
                    extracted.push(message);
                } else {
                    state.push(message, size.unwrap_or(0));
                }
            }
            let mut wakers = Vec::new();
            // A full rotation keeps the waiters in ticket order, which `position` relies on.
            for following in (0..waiting).rev() {
                let Some(waiter) = state.waiting.pop_front() else {
                    break;
                };
                if select(&waiter.message, following == 0) {
                    extracted.push(waiter.message);
                    wakers.extend(waiter.sender);
                } else {
                    state.waiting.push_back(waiter);
                }
            }
            wakers.extend(state.refill());
            wakers
        });
        extracted
    }

    /// Changes the state, and then wakes the tasks that `change` returns.
    fn change(&self, change: impl FnOnce(&mut State<M>) -> Vec<Waker>) {
        let wakers = change(&mut self.0.lock());
        for waker in wakers {
            waker.wake();
        }
    }

    pub(super) fn close(&self) {
        self.change(State::close);
    }

    pub(super) fn close_if_empty(&self) {
        self.change(|state| {
            if state.messages.is_empty() {
                state.close()
            } else {
                Vec::new()
            }
        });
    }

    pub(super) fn hand_over(&self) {
        self.change(State::hand_over);
    }

    /// Requests or cancels a handover when the receiver is idle. Has no effect on a closed queue.
    pub(super) fn hand_over_when_idle(&self, is_requested: bool) {
        self.change(|state| {
            state.set_intake(if is_requested {
                Intake::OpenUntilIdle
            } else {
                Intake::Open
            });
            // The receiver itself may cancel, each time before it waits.
            Vec::from_iter(state.receiver.take_if(|_| is_requested))
        });
    }

    pub(super) fn hold(&self, is_held: bool) {
        self.change(|state| {
            state.is_held = is_held;
            state.refill()
        });
    }

    pub(super) fn limit_bytes(&self, max: usize, size_of: Box<dyn Fn(&M) -> usize + Send>) {
        // It is dropped outside the lock, because it may own an address of this queue.
        let mut replaced = None;
        self.change(|state| {
            for waiter in &mut state.waiting {
                waiter.size = size_of(&waiter.message);
            }
            let sizes: VecDeque<_> = state.messages.iter().map(&size_of).collect();
            replaced = state.byte_limit.replace(Box::new(ByteLimit {
                max,
                size_of,
                total: sizes.iter().copied().fold(0, usize::saturating_add),
                sizes,
            }));
            state.refill()
        });
    }

    pub(super) fn status(&self) -> QueueStatus {
        let state = self.0.lock();
        QueueStatus {
            len: state.messages.len(),
            is_full: state.messages.len() >= state.capacity || !state.waiting.is_empty(),
            is_held: state.is_held,
            dropped: state.dropped,
            is_handed_over: state.intake == Intake::HandedOver,
        }
    }

    pub(super) fn any(&self, predicate: impl Fn(&M) -> bool) -> bool {
        let state = self.0.lock();
        let waiting = state.waiting.iter().map(|waiter| &waiter.message);
        state.messages.iter().chain(waiting).any(predicate)
    }

    pub(super) fn len(&self) -> usize {
        self.0.lock().messages.len()
    }

    pub(super) fn discarded(&self) -> u64 {
        self.0.lock().discarded
    }

    pub(super) fn is_accepting(&self) -> bool {
        self.0.lock().is_accepting()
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
        // It is dropped outside the lock, because it may own an address of this queue.
        let _replaced = match &mut self.0.lock().ownership {
            Ownership::Durable { hook, .. } => hook.replace(new),
            Ownership::Receiver => Some(new),
        };
    }

    pub(super) fn has_hook(&self) -> bool {
        self.0.lock().has_hook()
    }

    pub(super) fn set_recipient(&self, recipient: Box<Recipient>) {
        // It is dropped outside the lock, because its node may own an address of this queue.
        let _replaced = self.0.lock().recipient.replace(recipient);
    }

    /// Lends the queue to a receiver.
    pub(super) fn lend(&self, on_discard: Option<DiscardCallback>) -> Result<(), LendError> {
        let mut state = self.0.lock();
        match &mut state.ownership {
            Ownership::Durable { loan, .. } if *loan == Loan::Available => *loan = Loan::Lent,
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
            // The callback reports for this receiver's process. Later discards are reported when
            // the queue is lent again.
            let on_discard = state.on_discard.take();
            let deferred = match &mut state.ownership {
                Ownership::Durable { loan, .. } if *loan != Loan::Orphaned => {
                    *loan = Loan::Available;
                    // The durable mailbox may outlive the stop, whose result needs the loss.
                    let is_last = state.recipient.as_deref().is_some_and(Recipient::is_last);
                    Deferred {
                        abandoned: if is_last { state.abandon() } else { None },
                        ..Deferred::NONE
                    }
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
                Ownership::Durable { loan, .. } => {
                    std::mem::replace(loan, Loan::Orphaned) == Loan::Lent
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
