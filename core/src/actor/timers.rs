//! The messages that an instance has arranged for itself: at once, at a time, or at an exit.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::task::{Context, Poll};

use crate::cluster::{Jobs, Timer};
use crate::process::ProcessId;
use crate::runtime::{AnyRuntime, BoxFuture, Clock as _, Timestamp};

/// The number of such messages that an actor may have pending.
pub(super) const TIMERS_MAX: usize = 65_536;

/// Identifies a timer of one instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimerId(Timestamp, u64);

/// An actor has too many pending timers, watches and messages to itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the actor has reached its limit of {TIMERS_MAX} timers and messages to itself")]
#[non_exhaustive]
pub struct TooManyTimers;

pub(super) struct Timers<M> {
    messages: BTreeMap<TimerId, M>,
    /// The messages to itself, with the times at which they were sent.
    own: VecDeque<(Timestamp, M)>,
    /// The number of each watched process in `exits`.
    watched: BTreeMap<ProcessId, u64>,
    exits: Option<Jobs<(ProcessId, M)>>,
    /// The exits that have occurred, each with the number of the first later message in the mailbox.
    exited: VecDeque<(u64, ProcessId, M)>,
    /// The number of messages to itself that the instance has taken.
    own_taken: u64,
    pub(super) len_max: usize,
    last_number: u64,
    timer: Timer,
}

impl<M> Default for Timers<M> {
    fn default() -> Self {
        Self {
            messages: BTreeMap::new(),
            own: VecDeque::new(),
            watched: BTreeMap::new(),
            exits: None,
            exited: VecDeque::new(),
            own_taken: 0,
            len_max: TIMERS_MAX,
            last_number: 0,
            timer: Timer::default(),
        }
    }
}

impl<M: 'static> Timers<M> {
    pub(super) fn len(&self) -> usize {
        self.messages.len() + self.own.len() + self.watched.len()
    }

    /// Returns a number for another message, if there is room for it.
    fn admit(&mut self) -> Result<u64, TooManyTimers> {
        self.last_number += 1;
        (self.len() < self.len_max)
            .then_some(self.last_number)
            .ok_or(TooManyTimers)
    }

    pub(super) fn send(&mut self, now: Timestamp, message: M) -> Result<(), TooManyTimers> {
        self.admit()?;
        self.own.push_back((now, message));
        Ok(())
    }

    pub(super) fn send_at(&mut self, at: Timestamp, message: M) -> Result<TimerId, TooManyTimers> {
        let id = TimerId(at, self.admit()?);
        self.messages.insert(id, message);
        Ok(id)
    }

    pub(super) fn cancel(&mut self, timer: TimerId) -> Option<M> {
        self.messages.remove(&timer)
    }

    pub(super) fn watch(
        &mut self,
        process: ProcessId,
        message: BoxFuture<'static, M>,
    ) -> Result<(), TooManyTimers> {
        self.unwatch(process);
        let number = self.admit()?;
        self.watched.insert(process, number);
        let exit = Box::pin(async move { (process, message.await) });
        self.exits
            .get_or_insert_with(Jobs::new)
            .insert(number, exit);
        Ok(())
    }

    pub(super) fn unwatch(&mut self, process: ProcessId) {
        if let (Some(number), Some(exits)) = (self.watched.remove(&process), &mut self.exits) {
            exits.remove(number);
            self.exited.retain(|(_, exited, _)| *exited != process);
        }
    }

    pub(super) fn take_own_message(&mut self) -> Option<M> {
        let (_, message) = self.own.pop_front()?;
        self.own_taken += 1;
        Some(message)
    }

    /// Returns the sequence numbers of the pending messages to itself.
    pub(super) fn own_numbers(&self) -> Range<u64> {
        self.own_taken..self.own_taken + self.own.len() as u64
    }

    /// Takes the message of an exit, or else the one that has been due for longest. `mailbox` returns the
    /// sequence numbers of the messages there. An exit follows them, because they may be from its process.
    pub(super) fn poll(
        &mut self,
        runtime: &AnyRuntime,
        mailbox: impl Fn() -> Range<u64>,
        task: &mut Context<'_>,
    ) -> Poll<M> {
        while let Some(exits) = &mut self.exits
            && let Some((_, (process, message))) = exits.next(task.waker())
        {
            self.exited.push_back((mailbox().end, process, message));
        }
        let is_due = |(next, ..): &mut (u64, _, _)| *next <= mailbox().start;
        if let Some((_, process, message)) = self.exited.pop_front_if(is_due) {
            self.watched.remove(&process);
            return Poll::Ready(message);
        }
        let oldest_own = self.own.front();
        if let Some(first) = self.messages.first_entry()
            && oldest_own.is_none_or(|(sent_at, _)| first.key().0 <= *sent_at)
        {
            let at = first.key().0;
            if at <= runtime.now() {
                return Poll::Ready(first.remove());
            }
            if self.timer.poll(runtime, at, task).is_ready() {
                task.waker().wake_by_ref();
            }
        }
        self.take_own_message().map_or(Poll::Pending, Poll::Ready)
    }
}
