//! The queues of a node, with their timers.
//!
//! A sender advances its queue as far as it can without waiting, and the driver does the rest. The
//! order thus depends only on when each operation was first polled.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use super::courier::{Courier, LostCast, Outcome, Posted, Waits, Wakeups};
use super::endpoint::Endpoints;
use super::frame::Mode;
use super::letter::{Delivered, Letter};
use super::peer::{Effects, QueueId, Settled};
use super::queue::{Alarm, BACKOFF, Queue};
use super::transport::Transport;
use crate::cluster::deadline::Deadline;
use crate::cluster::error::{Rejection, RemoteError};
use crate::cluster::jobs::WakeList;
use crate::process::reply::{ReplySender, reply};
use crate::process::{Loss, ProcessId};
use crate::runtime::audit::Concern;
use crate::runtime::{AnyRuntime, Clock as _, Identity as _, Timestamp};
use crate::sync::Mutex;
use crate::types::Key;

/// The time for which a queue remembers the instance of a child after its last message.
const LINGER: Duration = Duration::from_secs(1);
/// The number of queues after which the driver yields.
const QUEUES_PER_TURN: usize = 256;

/// A summary of the messages that no mailbox has accepted yet.
#[derive(Default)]
pub(crate) struct Backlog {
    /// Whether one is detached, so that its loss would have no sender to return an error to.
    pub(crate) has_casts: bool,
    /// Whether another node has just rejected such a message for a moving child.
    pub(crate) awaits_handover: bool,
    /// The time at which such a message was last lost, for any name.
    pub(crate) lost_at: Option<Timestamp>,
    /// The processes that wait for the others.
    pub(crate) senders: Vec<ProcessId>,
}

struct Slot {
    queue: Queue<Posted>,
    waits: Waits,
    timer: Option<Timestamp>,
    /// Its processes in [`State::detached`].
    detached: Vec<ProcessId>,
}

impl Slot {
    fn has_casts(&self) -> bool {
        self.queue.letters().any(|posted| posted.outcome.is_none())
    }

    /// Returns the messages whose senders are still waiting.
    fn awaited(&self) -> impl Iterator<Item = &Posted> {
        let letters = self.queue.letters();
        letters.filter(|posted| posted.outcome.is_some())
    }

    fn next_timer(&self, runtime: &AnyRuntime, now: Timestamp) -> Option<Timestamp> {
        let delay = match self.queue.alarm() {
            // The earlier delays are not shortened, because `Policy::Fail` waits for their sum.
            Some(Alarm::Retry(backoff)) if backoff == BACKOFF.cap => {
                runtime.interval("cluster.outbox.retry", BACKOFF.cap)
            }
            Some(Alarm::Retry(backoff)) => backoff,
            Some(Alarm::Linger) => runtime.tuned("cluster.outbox.linger", LINGER, LINGER / 100),
            None => return self.timer.filter(|_| !self.queue.is_empty()),
        };
        // A steady stream of submissions must not postpone the retry.
        Some(self.timer.unwrap_or(Timestamp::MAX).min(now + delay))
    }
}

#[derive(Default)]
struct State {
    slots: BTreeMap<QueueId, Slot>,
    /// The last slot that was removed. Sequential calls would otherwise allocate one each.
    spare: Option<(Queue<Posted>, QueueId, Waker)>,
    woken: WakeList,
    timers: BTreeSet<(Timestamp, QueueId)>,
    /// The processes that may have a detached send in a queue, so that an exit need not visit all.
    detached: BTreeSet<(ProcessId, QueueId)>,
    lost: Vec<LostCast>,
    lost_at: Option<Timestamp>,
    last_number: u64,
    /// Whether the driver is running.
    is_open: bool,
}

impl State {
    fn next_timer(&self) -> Timestamp {
        self.timers.first().map_or(Timestamp::MAX, |(at, _)| *at)
    }

    fn ensure_slot(&mut self, runtime: &AnyRuntime, id: QueueId) {
        self.slots.entry(id).or_insert_with(|| {
            let (queue, waker) = match self.spare.take() {
                Some((queue, last, waker)) if last == id => (queue, waker),
                Some((queue, ..)) => (queue, self.woken.waker(id.0)),
                None => (Queue::new(runtime.node()), self.woken.waker(id.0)),
            };
            let waits = Waits {
                id,
                waker,
                credit: None,
                locating: None,
            };
            Slot {
                queue,
                waits,
                timer: None,
                detached: Vec::new(),
            }
        });
    }
}

pub(crate) struct Outbox {
    transport: Arc<Transport>,
    endpoints: Arc<Endpoints>,
    /// Locked before the transport.
    state: Mutex<State>,
}

impl Outbox {
    pub(super) fn new(transport: Arc<Transport>, endpoints: Arc<Endpoints>) -> Self {
        Self {
            transport,
            endpoints,
            state: Mutex::default(),
        }
    }

    /// Changes a queue, if it exists, and then schedules or removes it.
    fn change(
        &self,
        state: &mut State,
        wakeups: &mut Wakeups,
        now: Timestamp,
        id: QueueId,
        change: impl FnOnce(&mut Queue<Posted>, &mut Courier<'_>),
    ) {
        let Some(slot) = state.slots.get_mut(&id) else {
            return;
        };
        let mut courier = Courier {
            transport: &self.transport,
            endpoints: &self.endpoints,
            now,
            waits: &mut slot.waits,
            lost: &mut state.lost,
            wakeups,
        };
        change(&mut slot.queue, &mut courier);
        if !slot.detached.is_empty() && !slot.has_casts() {
            for sender in slot.detached.drain(..) {
                state.detached.remove(&(sender, id));
            }
        }
        let runtime = self.transport.runtime();
        let timer = slot.next_timer(runtime, now);
        if timer != slot.timer {
            if let Some(earlier) = std::mem::replace(&mut slot.timer, timer) {
                state.timers.remove(&(earlier, id));
            }
            state.timers.extend(timer.map(|timer| (timer, id)));
        }
        if timer.is_none()
            && slot.queue.is_empty()
            && let Some(Slot { queue, waits, .. }) = state.slots.remove(&id)
        {
            state.spare = Some((queue.recycle(runtime.node()), id, waits.waker));
        }
    }

    fn settle(
        &self,
        state: &mut State,
        wakeups: &mut Wakeups,
        now: Timestamp,
        effects: &mut Effects,
    ) {
        for Settled { queue, id, error } in effects.settled.drain(..) {
            self.change(state, wakeups, now, queue, |queue, courier| {
                queue.settle(courier, id, error);
            });
        }
    }

    fn report_losses(&self, state: &mut State, now: Timestamp, effects: &mut Effects) {
        for LostCast { key, node, error } in state.lost.drain(..) {
            state.lost_at = Some(now);
            let concern = Concern::Outbox(key.clone());
            self.transport.node.lose(concern, Loss::messages(1));
            effects.lose_cast(node, Some(key), error);
        }
    }

    pub(super) fn open(&self) {
        self.state.lock().is_open = true;
    }

    /// Fails all messages. The links must have been closed.
    pub(super) fn close(&self, effects: &mut Effects) {
        let now = self.transport.runtime().now();
        let wakeups = &mut Wakeups::default();
        let state = &mut *self.state.lock();
        state.is_open = false;
        self.settle(state, wakeups, now, effects);
        while let Some(id) = state.slots.keys().next().copied() {
            self.change(state, wakeups, now, id, |queue, courier| {
                queue.close(courier);
            });
            state.slots.remove(&id);
        }
        state.timers.clear();
        self.report_losses(state, now, effects);
    }

    /// Returns the summary of the messages for one name, or else of all.
    pub(crate) fn backlog(&self, name: Option<&Key>) -> Backlog {
        let runtime = self.transport.runtime();
        let state = self.state.lock();
        let mut backlog = Backlog {
            lost_at: state.lost_at,
            ..Backlog::default()
        };
        let id = name.map(|name| QueueId::new(name, None));
        let ids = id.map_or(QueueId(0)..=QueueId(u64::MAX), |id| id..=id);
        for (_, slot) in state.slots.range(ids) {
            if slot.has_casts() {
                let rejected_at = slot.queue.rejected_elsewhere_at(runtime.node());
                backlog.has_casts = true;
                backlog.awaits_handover |=
                    rejected_at.is_some_and(|at| runtime.now() < at + LINGER);
            }
            let senders = slot.awaited().filter_map(|posted| posted.sender);
            backlog.senders.extend(senders);
        }
        backlog
    }

    /// Returns the name whose mailbox has yet to accept a message that a process waits for.
    pub(crate) fn blocked_on(&self, process: ProcessId) -> Option<Key> {
        let state = self.state.lock();
        let mut awaited = state.slots.values().flat_map(Slot::awaited);
        let posted = awaited.find(|posted| posted.sender == Some(process))?;
        Some(posted.letter.to.key().clone())
    }

    /// Returns the names whose mailboxes have yet to accept a detached send of a process.
    pub(crate) fn detached_by(&self, process: ProcessId) -> Vec<Key> {
        let state = self.state.lock();
        let queues = (process, QueueId(0))..=(process, QueueId(u64::MAX));
        let receivers = state.detached.range(queues).filter_map(|(_, id)| {
            let mut letters = state.slots.get(id)?.queue.letters();
            letters.find(|posted| posted.sender == Some(process))
        });
        Vec::from_iter(receivers.map(|posted| posted.letter.to.key().clone()))
    }

    /// Records that a queue has detached a send of the current process.
    #[cold]
    fn note_detached(&self, id: QueueId) {
        let sender = self.transport.node.current_process();
        let state = &mut *self.state.lock();
        if let Some((sender, slot)) = sender.zip(state.slots.get_mut(&id))
            && state.detached.insert((sender, id))
        {
            slot.detached.push(sender);
        }
    }

    /// Returns [`Backlog::has_casts`], cheaply enough for each turn of the driver.
    pub(super) fn has_casts(&self) -> bool {
        self.state.lock().slots.values().any(Slot::has_casts)
    }

    /// Returns `true` if no earlier message for the name is on its way.
    pub(crate) fn is_clear(&self, queue: QueueId) -> bool {
        let state = self.state.lock();
        let slot = state.slots.get(&queue);
        slot.is_none_or(|slot| slot.queue.is_empty())
    }

    /// Advances the queues that are due, and returns the time at which the next one is.
    pub(super) fn poll(
        &self,
        now: Timestamp,
        effects: &mut Effects,
        wakeups: &mut Wakeups,
        task: &Waker,
    ) -> Timestamp {
        wakeups.senders.get_or_insert_default();
        let mut guard = self.state.lock();
        let state = &mut *guard;
        self.settle(state, wakeups, now, effects);
        let runtime = self.transport.runtime();
        let queues = runtime.threshold("cluster.outbox.turn", QUEUES_PER_TURN);
        for remaining in (0..queues).rev() {
            if let Some(id) = state.woken.next(task) {
                self.change(state, wakeups, now, QueueId(id), |queue, courier| {
                    queue.advance(courier);
                });
            } else if state.next_timer() <= now
                && let Some((_, id)) = state.timers.pop_first()
                && let Some(slot) = state.slots.get_mut(&id)
            {
                slot.timer = None;
                self.change(state, wakeups, now, id, |queue, courier| {
                    queue.tick(courier);
                });
            } else {
                break;
            }
            if remaining == 0 {
                task.wake_by_ref();
            }
        }
        self.report_losses(state, now, effects);
        let next_timer = state.next_timer();
        drop(guard);
        wakeups.run();
        next_timer
    }

    /// Queues a letter, and waits until it is delivered. It is repeated only if it is known to have
    /// had no effect.
    pub(crate) async fn deliver(
        &self,
        queue: QueueId,
        letter: Letter,
        deadline: &Deadline<'_>,
    ) -> Outcome {
        let is_send = letter.mode == Mode::Send;
        let (sender, mut outcome) = reply();
        let mut submitted = Submitted {
            outbox: self,
            queue,
            number: self.submit(queue, letter, deadline.limit, sender),
            limit: deadline.limit,
        };
        let outcome = if let Some(outcome) = deadline.run(&mut outcome).await {
            submitted.number = None;
            outcome
        } else {
            // The cancellation sends the outcome, because only the queue shows whether the message
            // was unsent or in flight. If it has just ended, the driver is about to send it.
            drop(submitted);
            outcome.await
        };
        if is_send && matches!(outcome, Some(Ok(Delivered::Queued))) {
            self.note_detached(queue);
        }
        outcome.unwrap_or(Err(RemoteError::NotDelivered(Rejection::Stopped)))
    }

    /// Returns the number of the letter, unless messaging has stopped.
    fn submit(
        &self,
        id: QueueId,
        letter: Letter,
        limit: Duration,
        outcome: ReplySender<Outcome>,
    ) -> Option<u64> {
        let runtime = self.transport.runtime();
        let now = runtime.now();
        let mode = letter.mode;
        let posted = Posted {
            letter,
            sender: self.transport.node.current_process(),
            outcome: Some(outcome),
            request: None,
        };
        let mut wakeups = Wakeups::default();
        let mut state = self.state.lock();
        if !state.is_open {
            return None;
        }
        state.last_number += 1;
        let number = state.last_number;
        state.ensure_slot(runtime, id);
        let before = state.next_timer();
        self.change(&mut state, &mut wakeups, now, id, |queue, courier| {
            queue.submit(courier, number, posted, mode, limit);
        });
        let is_earlier = state.next_timer() < before;
        drop(state);
        wakeups.run();
        if is_earlier {
            self.transport.wake_driver();
        }
        Some(number)
    }
}

/// A guard that cancels a letter, and returns the outcome to its sender.
struct Submitted<'a> {
    outbox: &'a Outbox,
    queue: QueueId,
    number: Option<u64>,
    limit: Duration,
}

impl Drop for Submitted<'_> {
    fn drop(&mut self) {
        let Some(number) = self.number else { return };
        let outbox = self.outbox;
        let now = outbox.transport.runtime().now();
        let wakeups = &mut Wakeups::default();
        let state = &mut *outbox.state.lock();
        outbox.change(state, wakeups, now, self.queue, |queue, courier| {
            queue.cancel(courier, number, self.limit);
        });
    }
}
