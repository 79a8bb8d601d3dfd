//! The messages of this node that no mailbox has accepted yet, in one queue per name.
//!
//! A rejected message returns to its queue, so a later one must not be accepted in the meantime.
//! Several messages are therefore in flight only if all are addressed to the same process, whose
//! mailbox accepts none after it has rejected one. For a cluster child, that process is located
//! first.
//!
//! A sender advances its queue as far as it can without waiting, and the driver does the rest. The
//! order thus depends only on when each operation was first polled.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use super::frame::{Envelope, Lane, Mode, hash};
use super::letter::{Delivered, Holder, Letter};
use super::peer::{Effects, Settled};
use super::transport::{Hub, PendingRequest, Queued, Request, Waiter};
use crate::cluster::deadline::Deadline;
use crate::cluster::error::{Interruption, Rejection, RemoteError};
use crate::cluster::jobs::WakeList;
use crate::cluster::message;
use crate::collections::{SortedMap, SortedSet};
use crate::process::reply::{ReplySender, reply};
use crate::process::{Loss, ProcessId};
use crate::runtime::audit::{ClusterEvidence, Concern};
use crate::runtime::{Clock as _, Identity as _, NodeId, Observer as _, Timestamp};
use crate::sync::Mutex;
use crate::types::Key;

const BACKOFF_MIN: Duration = Duration::from_millis(1);
const BACKOFF_MAX: Duration = Duration::from_millis(50);
/// The least backoff during an activation, which wakes the queue unless it fails.
const ACTIVATION_BACKOFF: Duration = Duration::from_millis(20);
/// The time for which a queue remembers the instance of a child after its last message.
const LINGER: Duration = Duration::from_secs(1);
/// The least time for which a cast waits for a child after its sender has continued.
const CAST_WAIT_MIN: Duration = Duration::from_secs(15);
/// The further time for which it waits while the child's node rejects it, as in a long handover.
const HANDOVER_WAIT_MAX: Duration = Duration::from_secs(600);
/// The number of queues after which the driver yields.
const QUEUES_PER_TURN: usize = 256;

/// Identifies a queue. Names whose hashes collide share one, which is harmless.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct QueueId(u64);

impl QueueId {
    /// Returns the queue of a name, or of one member of a group.
    pub(crate) fn new(key: &Key, member: Option<ProcessId>) -> Self {
        let seed = member.map(|member| member.local ^ (u64::from(member.node.0) << 32));
        Self(hash(key, seed.unwrap_or(0)))
    }
}

/// The treatment of the messages of a cluster child that must stop, while they have no receiver.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Urgency {
    /// Its sends and casts are queued, and it continues.
    Continue,
    /// Its calls also fail, because it is about to be killed.
    Fail,
}

type Outcome = Result<Delivered, RemoteError>;

struct Entry {
    /// Increases in the order of submission.
    number: u64,
    letter: Letter,
    sender: Option<ProcessId>,
    /// `None` once the sender has continued, after which a loss is reported as an incident.
    caller: Option<ReplySender<Outcome>>,
    /// The time at which the message is dropped if it has no caller.
    expires_at: Timestamp,
}

impl Entry {
    fn succeed(&mut self, delivered: Delivered) {
        if let Some(caller) = self.caller.take() {
            drop(caller.send(Ok(delivered)));
        }
    }
}

/// The receiver of messages in flight. Without a process, it is the current instance of a child.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Target(Holder, Option<ProcessId>);

struct InFlight {
    entry: Entry,
    target: Target,
    request: Queued,
}

/// The result of an attempt to send the first message of a queue.
enum Attempt {
    Local(ProcessId),
    Remote(Target, Queued),
    /// Something wakes the queue when it can continue. Contains the error for a timeout.
    Blocked(Rejection),
}

/// A message that has failed with no caller to return the error to.
struct LostCast {
    key: Key,
    /// The node of the last attempt.
    node: NodeId,
    error: RemoteError,
}

/// The number and total size of some messages.
#[derive(Clone, Copy, Default)]
struct Volume {
    count: usize,
    len: usize,
}

/// The state that queues share during one operation on the outbox.
struct Turn<'a> {
    hub: &'a Arc<Hub>,
    now: Timestamp,
    host: Option<ProcessId>,
    stopping: &'a SortedMap<ProcessId, Urgency>,
    lost: &'a mut Vec<LostCast>,
}

impl Turn<'_> {
    fn urgency(&self, entry: &Entry) -> Option<Urgency> {
        self.stopping.get(&entry.sender?).copied()
    }
}

struct Queue {
    id: QueueId,
    waker: Waker,
    unsent: VecDeque<Entry>,
    in_flight: VecDeque<InFlight>,
    /// The process of the child, and the request for it.
    instance: Option<ProcessId>,
    locating: Option<PendingRequest>,
    waiter: Option<Waiter>,
    /// The reason why the first unsent message waits.
    cause: Rejection,
    /// Whether the child's node has rejected a message since the last one was accepted.
    is_moving: bool,
    /// The time of the last such rejection.
    rejected_at: Option<Timestamp>,
    /// An upper bound on the unsent messages without a caller.
    detached: Volume,
    /// The node of the last attempt.
    node: NodeId,
    backoff: Duration,
    timer: Option<Timestamp>,
}

impl Queue {
    fn new(id: QueueId, waker: Waker, node: NodeId) -> Self {
        Self {
            id,
            waker,
            unsent: VecDeque::new(),
            in_flight: VecDeque::new(),
            instance: None,
            locating: None,
            waiter: None,
            cause: Rejection::Full,
            is_moving: false,
            rejected_at: None,
            detached: Volume::default(),
            node,
            backoff: BACKOFF_MIN,
            timer: None,
        }
    }

    fn is_empty(&self) -> bool {
        self.unsent.is_empty() && self.in_flight.is_empty()
    }

    fn entries(&self) -> impl Iterator<Item = &Entry> {
        let in_flight = self.in_flight.iter().map(|sent| &sent.entry);
        self.unsent.iter().chain(in_flight)
    }

    fn fail(&self, turn: &mut Turn<'_>, entry: Entry, error: RemoteError) {
        match entry.caller {
            Some(caller) => drop(caller.send(Err(error))),
            None => turn.lost.push(LostCast {
                key: entry.letter.key(),
                node: self.node,
                error,
            }),
        }
    }

    /// Records a rejection after which the message is sent again.
    fn rejected(&mut self, cause: Rejection, now: Timestamp) {
        if cause == Rejection::NoReceiver {
            if !self.is_moving {
                self.backoff = BACKOFF_MIN;
            }
            self.is_moving = true;
            self.rejected_at = Some(now);
        }
        self.instance = None;
        self.cause = cause;
    }

    /// Sends messages until one must wait.
    fn advance(&mut self, turn: &mut Turn<'_>) {
        while let Some(mut entry) = self.unsent.pop_front() {
            let holder = entry.letter.resolve(&self.waker);
            let attempt = holder.clone();
            match attempt.and_then(|holder| self.attempt(turn.hub, &mut entry.letter, holder)) {
                Ok(Attempt::Local(process)) => {
                    self.accepted();
                    entry.succeed(Delivered::Local(process));
                }
                Ok(Attempt::Remote(target, request)) => {
                    if entry.letter.mode == Mode::Cast {
                        entry.succeed(Delivered::Queued);
                    }
                    if is_tracked(&entry.letter, target.0) {
                        self.in_flight.push_back(InFlight {
                            entry,
                            target,
                            request,
                        });
                    }
                }
                Ok(Attempt::Blocked(cause)) => {
                    self.cause = cause;
                    return self.unsent.push_front(entry);
                }
                Err(cause) if Holder::may_recover(holder.ok(), &cause) => {
                    self.rejected(cause, turn.now);
                    // A queue that has been rejected keeps its backoff for the next instance.
                    if !self.is_moving && entry.letter.awaits_activation() {
                        self.backoff = self.backoff.max(ACTIVATION_BACKOFF);
                    }
                    return self.unsent.push_front(entry);
                }
                Err(cause) => self.fail(turn, entry, RemoteError::NotDelivered(cause)),
            }
        }
        self.detached = Volume::default();
    }

    const fn accepted(&mut self) {
        self.is_moving = false;
        self.backoff = BACKOFF_MIN;
    }

    fn attempt(
        &mut self,
        hub: &Arc<Hub>,
        letter: &mut Letter,
        holder: Holder,
    ) -> Result<Attempt, Rejection> {
        self.node = holder.node();
        let target = Target(holder, self.receiver(holder));
        // Another process could accept this message after the earlier one was rejected, which would
        // reorder them. Without a known process, even the same node may have started a new
        // instance.
        if let Some(earlier) = self.in_flight.front().map(|sent| sent.target)
            && (earlier != target || target.1.is_none())
        {
            if earlier == target {
                self.locate(hub, letter.envelope(holder));
            }
            return Ok(Attempt::Blocked(if hub.contact(earlier.0.node()) {
                Rejection::Full
            } else {
                Rejection::Unreachable(earlier.0.node())
            }));
        }
        if self.node == hub.runtime().node() {
            return match letter.poll_offer(hub, holder, &self.waker) {
                Poll::Ready(offered) => offered.map(Attempt::Local),
                Poll::Pending => Ok(Attempt::Blocked(Rejection::Full)),
            };
        }
        let envelope = Envelope {
            process: target.1,
            encoding: letter.encode(hub, self.node)?,
            ..letter.envelope(holder)
        };
        let queue = is_tracked(letter, holder).then_some(self.id);
        let request = Request::Message(envelope, queue, letter.caller.as_ref());
        let waiter = self.waiter.take().filter(|waiter| waiter.to == self.node);
        let mut waiter = waiter.unwrap_or_else(|| Waiter::new(hub, self.node));
        let Poll::Ready(queued) = waiter.poll(request, letter.body.bytes(), &self.waker) else {
            return Ok(Attempt::Blocked(self.waiter.insert(waiter).cause.clone()));
        };
        Ok(Attempt::Remote(target, queued?))
    }

    /// Returns the process that a message for the holder is addressed to, if it is known.
    fn receiver(&mut self, holder: Holder) -> Option<ProcessId> {
        if let Some(locating) = &mut self.locating
            && let Poll::Ready(outcome) =
                Pin::new(locating).poll(&mut Context::from_waker(&self.waker))
        {
            self.locating = None;
            // After a failure, messages are sent one at a time.
            self.instance = outcome
                .ok()
                .and_then(|reply| message::decode(&reply.body).ok());
        }
        match holder {
            Holder::Process(process) => Some(process),
            Holder::Child(node) => self.instance.filter(|process| process.node == node),
        }
    }

    /// Requests the process of the child. The response also settles the message in flight.
    fn locate(&mut self, hub: &Arc<Hub>, envelope: Envelope<'_>) {
        let mode = Mode::Locate;
        let request = Request::Message(Envelope { mode, ..envelope }, None, None);
        if self.locating.is_none()
            && let Poll::Ready(Ok(queued)) =
                Waiter::new(hub, self.node).poll(request, &[], &self.waker)
        {
            self.locating = queued.pending;
        }
    }

    /// Returns `true` if the queue can continue at once.
    fn settle(&mut self, turn: &mut Turn<'_>, id: u64, error: Option<RemoteError>) -> bool {
        let position = self.in_flight.iter().position(|sent| sent.request.id == id);
        let Some(sent) = position.and_then(|position| self.in_flight.remove(position)) else {
            // The caller has withdrawn the message.
            return true;
        };
        let mut entry = sent.entry;
        if let Some(RemoteError::NotDelivered(cause)) = &error
            && Holder::may_recover(Some(sent.target.0), cause)
        {
            let hub = turn.hub;
            hub.attest(|from| ClusterEvidence::NotDelivered { from, id });
            let is_cast = entry.caller.is_none();
            hub.runtime()
                .sometimes("steadfast.cluster.cast_is_sent_again", is_cast);
            self.rejected(cause.clone(), turn.now);
            // Rejected messages return one at a time, so pushing each to the front would reverse
            // them.
            let is_earlier = |other: &Entry| other.number < entry.number;
            let position = self.unsent.partition_point(is_earlier);
            self.unsent.insert(position, entry);
            // Its timer sends it again before it reviews the queue.
            if self.in_flight.is_empty() {
                self.review(turn);
            }
            return false;
        }
        self.accepted();
        if let Some(pending) = sent.request.pending {
            entry.succeed(Delivered::Remote(pending));
        } else if let Some(error) = error {
            self.fail(turn, entry, error);
        }
        true
    }

    /// Lets the sender of an unsent message continue while the child moves, within the bounds of a
    /// lane. This applies to casts, and to the sends of cluster children, for which the moving
    /// child may itself be waiting. Casts also do not wait for the child to be located.
    fn detach(&mut self, turn: &Turn<'_>, position: usize) {
        let Some(entry) = self.unsent.get_mut(position) else {
            return;
        };
        let Volume { count, len } = self.detached;
        if entry.caller.is_some() {
            let is_child = |(sender, host)| turn.hub.node.is_descendant(sender, host);
            let is_urgent = turn.urgency(entry).is_some() && self.cause != Rejection::Full;
            let may_continue = match entry.letter.mode {
                Mode::Cast => self.is_moving || is_urgent || self.locating.is_some(),
                Mode::Send => {
                    is_urgent || self.is_moving && entry.sender.zip(turn.host).is_some_and(is_child)
                }
                Mode::Call | Mode::Locate => false,
            };
            let has_room = count < Lane::MESSAGES_MAX && len < Lane::BYTES_MAX;
            if !may_continue || !has_room || entry.letter.waits_at.is_some() {
                return;
            }
            // The bound on bytes needs the encoded size, and an encoding error must still reach the
            // caller.
            if entry.letter.encode(turn.hub, self.node).is_err() {
                return;
            }
            entry.letter.mode = Mode::Cast;
            entry.succeed(Delivered::Queued);
        }
        self.detached = Volume {
            count: count + 1,
            len: len + entry.letter.body.bytes().len(),
        };
    }

    /// Returns the time at which a message without a caller is dropped. A handover can outlast any
    /// timeout, because it works off a backlog, so the wait starts again with each rejection.
    fn expiry(&self, entry: &Entry) -> Timestamp {
        let latest = entry.expires_at + HANDOVER_WAIT_MAX;
        self.rejected_at.map_or(entry.expires_at, |rejected_at| {
            (rejected_at + CAST_WAIT_MIN).clamp(entry.expires_at, latest)
        })
    }

    /// Drops the unsent messages that have expired, and detaches others.
    fn review(&mut self, turn: &mut Turn<'_>) {
        let has_waited = self.backoff == BACKOFF_MAX;
        for _ in 0..self.unsent.len() {
            let Some(entry) = self.unsent.pop_front() else {
                break;
            };
            let is_aborting = turn.urgency(&entry) == Some(Urgency::Fail);
            let is_expired = match entry.caller {
                Some(_) => has_waited && is_aborting,
                None => turn.now >= self.expiry(&entry),
            };
            // A message that waits in a local mailbox may be accepted at any moment, so it cannot
            // be reported as not delivered.
            if is_expired && entry.letter.waits_at.is_none() {
                self.fail(turn, entry, RemoteError::NotDelivered(self.cause.clone()));
            } else {
                self.unsent.push_back(entry);
            }
        }
        self.detached = Volume::default();
        for position in 0..self.unsent.len() {
            self.detach(turn, position);
        }
    }
}

/// Returns `true` if the message stays in its queue until it is settled. A cast that was addressed
/// to a process is never sent again.
fn is_tracked(letter: &Letter, holder: Holder) -> bool {
    letter.mode != Mode::Cast || matches!(holder, Holder::Child(_))
}

#[derive(Default)]
struct State {
    queues: SortedMap<QueueId, Queue>,
    woken: WakeList,
    timers: SortedSet<(Timestamp, QueueId)>,
    lost: Vec<LostCast>,
    /// The time at which a message without a caller was last dropped.
    lost_at: Option<Timestamp>,
    last_number: u64,
    /// Whether the driver is running.
    is_open: bool,
    /// The parent of this node's cluster children.
    host: Option<ProcessId>,
    stopping: SortedMap<ProcessId, Urgency>,
}

impl State {
    /// Changes a queue, if it exists, and then schedules or removes it.
    fn change(
        &mut self,
        hub: &Arc<Hub>,
        now: Timestamp,
        id: QueueId,
        change: impl FnOnce(&mut Queue, &mut Turn<'_>),
    ) {
        let Some(queue) = self.queues.get_mut(&id) else {
            return;
        };
        let mut turn = Turn {
            hub,
            now,
            host: self.host,
            stopping: &self.stopping,
            lost: &mut self.lost,
        };
        change(queue, &mut turn);
        let due_at = if !queue.unsent.is_empty() && queue.backoff == BACKOFF_MAX {
            // The earlier delays are not shortened, because they add up to the wait in `review`.
            Some(now + hub.runtime().interval("cluster.outbox.retry", BACKOFF_MAX))
        } else if !queue.unsent.is_empty() {
            Some(now + queue.backoff)
        } else if queue.is_empty() && (queue.instance.is_some() || queue.locating.is_some()) {
            let runtime = hub.runtime();
            Some(now + runtime.tuned("cluster.outbox.linger", LINGER, LINGER / 100))
        } else {
            None
        };
        let timer = match due_at {
            // A steady stream of submissions must not postpone the retry.
            Some(due_at) => Some(queue.timer.map_or(due_at, |timer| timer.min(due_at))),
            None if queue.is_empty() => None,
            None => queue.timer,
        };
        if timer != queue.timer {
            if let Some(earlier) = std::mem::replace(&mut queue.timer, timer) {
                self.timers.remove(&(earlier, id));
            }
            self.timers.extend(timer.map(|timer| (timer, id)));
        }
        if timer.is_none() && queue.is_empty() {
            self.queues.remove(&id);
        }
    }

    fn report_losses(&mut self, hub: &Hub, effects: &mut Effects) {
        for LostCast { key, node, error } in self.lost.drain(..) {
            self.lost_at = Some(hub.runtime().now());
            hub.node
                .lose(Concern::Outbox(key.clone()), Loss::messages(1));
            effects.lose_cast(node, Some(key), error);
        }
    }

    fn next_timer(&self) -> Timestamp {
        self.timers.first().map_or(Timestamp::MAX, |(at, _)| *at)
    }

    fn settle(&mut self, hub: &Arc<Hub>, now: Timestamp, settled: &mut Vec<Settled>) {
        for Settled { queue, id, error } in settled.drain(..) {
            self.change(hub, now, queue, |queue, turn| {
                if queue.settle(turn, id, error) && queue.in_flight.is_empty() {
                    queue.advance(turn);
                }
            });
        }
    }
}

/// The queues of a node.
#[derive(Default)]
pub(crate) struct Outbox(Mutex<State>);

impl Outbox {
    pub(super) fn open(&self) {
        self.0.lock().is_open = true;
    }

    /// Fails all messages. The links must have been closed.
    pub(super) fn close(&self, hub: &Arc<Hub>, effects: &mut Effects) {
        let mut state = self.0.lock();
        state.settle(hub, hub.runtime().now(), &mut effects.settled);
        state.is_open = false;
        state.timers.clear();
        let stopped = || RemoteError::NotDelivered(Rejection::Stopped);
        for queue in std::mem::take(&mut state.queues).into_values() {
            for mut entry in queue.unsent {
                match (entry.letter.withdraw(), entry.caller) {
                    (Some(process), Some(caller)) => {
                        drop(caller.send(Ok(Delivered::Local(process))));
                    }
                    (None, Some(caller)) => drop(caller.send(Err(stopped()))),
                    (Some(_), None) => {}
                    (None, None) => state.lost.push(LostCast {
                        key: entry.letter.key(),
                        node: queue.node,
                        error: stopped(),
                    }),
                }
            }
        }
        state.report_losses(hub, effects);
    }

    pub(crate) fn set_host(&self, host: ProcessId) {
        self.0.lock().host = Some(host);
    }

    pub(crate) fn host(&self) -> Option<ProcessId> {
        self.0.lock().host
    }

    pub(crate) fn set_urgency(&self, process: ProcessId, urgency: Option<Urgency>) {
        let stopping = &mut self.0.lock().stopping;
        match urgency {
            Some(urgency) => stopping.insert(process, urgency),
            None => stopping.remove(&process),
        };
    }

    /// Returns the name whose mailbox has yet to accept a message that a process waits for.
    pub(crate) fn blocked_on(&self, process: ProcessId) -> Option<Key> {
        let state = self.0.lock();
        let mut entries = state.queues.values().flat_map(Queue::entries);
        let entry = entries.find(|entry| entry.sender == Some(process) && entry.caller.is_some());
        entry.map(|entry| entry.letter.key())
    }

    /// Returns `true` if a message for this name is from a cluster child, or has no caller.
    pub(crate) fn has_dependents(hub: &Hub, key: &Key) -> bool {
        let state = hub.outbox.0.lock();
        let is_child = |(sender, host)| hub.node.is_descendant(sender, host);
        let mut entries = state
            .queues
            .get(&QueueId::new(key, None))
            .into_iter()
            .flat_map(Queue::entries);
        entries.any(|entry| {
            entry.caller.is_none() || entry.sender.zip(state.host).is_some_and(is_child)
        })
    }

    /// Returns `true` if no earlier message for the name is on its way.
    pub(crate) fn is_clear(&self, queue: QueueId) -> bool {
        self.0.lock().queues.get(&queue).is_none_or(Queue::is_empty)
    }

    /// Returns `true` if a message would be lost with no caller to return an error to.
    pub(crate) fn holds_casts(&self) -> bool {
        let state = self.0.lock();
        let mut entries = state.queues.values().flat_map(Queue::entries);
        entries.any(|entry| entry.caller.is_none())
    }

    /// Returns `true` if a node other than `own` has just rejected such a message for a moving child.
    pub(crate) fn awaits_handover(&self, own: NodeId, now: Timestamp) -> bool {
        self.0.lock().queues.values().any(|queue| {
            queue.node != own
                && queue.rejected_at.is_some_and(|time| now < time + LINGER)
                && queue.entries().any(|entry| entry.caller.is_none())
        })
    }

    /// Returns `true` if a message without a caller was dropped at or after `time`.
    pub(crate) fn has_lost_since(&self, time: Timestamp) -> bool {
        self.0.lock().lost_at >= Some(time)
    }

    /// Advances the queues that are due, and returns the time at which the next one is.
    pub(super) fn poll(
        &self,
        hub: &Arc<Hub>,
        now: Timestamp,
        effects: &mut Effects,
        task: &Waker,
    ) -> Timestamp {
        let mut state = self.0.lock();
        state.settle(hub, now, &mut effects.settled);
        let runtime = hub.runtime();
        let queues = runtime.threshold("cluster.outbox.turn", QUEUES_PER_TURN);
        for remaining in (0..queues).rev() {
            if let Some(id) = state.woken.next(task) {
                state.change(hub, now, QueueId(id), Queue::advance);
            } else if state.next_timer() <= now
                && let Some((_, id)) = state.timers.pop_first()
            {
                state.change(hub, now, id, |queue, turn| {
                    queue.timer = None;
                    if queue.is_empty() {
                        queue.instance = None;
                        queue.locating = None;
                    }
                    queue.backoff = (queue.backoff * 2).min(BACKOFF_MAX);
                    queue.advance(turn);
                    queue.review(turn);
                });
            } else {
                break;
            }
            if remaining == 0 {
                task.wake_by_ref();
            }
        }
        state.report_losses(hub, effects);
        state.next_timer()
    }

    /// Queues a letter, and waits until it is delivered. It is repeated only if it is known to have
    /// had no effect.
    pub(crate) async fn deliver(
        hub: &Arc<Hub>,
        queue: QueueId,
        letter: Letter,
        deadline: &Deadline<'_>,
    ) -> Outcome {
        let (caller, mut outcome) = reply();
        let number = hub
            .outbox
            .submit(hub, queue, letter, deadline.limit, caller);
        let mut submitted = Submitted {
            hub,
            queue,
            number: Some(number),
            limit: deadline.limit,
        };
        let outcome = match deadline.run(&mut outcome).await {
            Some(outcome) => {
                submitted.number = None;
                outcome
            }
            None => {
                // The withdrawal sends the outcome, because only the queue shows whether the
                // message was unsent, in flight or just accepted.
                drop(submitted);
                outcome.close()
            }
        };
        outcome.unwrap_or(Err(RemoteError::NotDelivered(Rejection::Stopped)))
    }

    fn submit(
        &self,
        hub: &Arc<Hub>,
        id: QueueId,
        letter: Letter,
        limit: Duration,
        caller: ReplySender<Outcome>,
    ) -> u64 {
        let now = hub.runtime().now();
        let mut guard = self.0.lock();
        let state = &mut *guard;
        state.last_number += 1;
        if !state.is_open {
            return state.last_number;
        }
        let entry = Entry {
            number: state.last_number,
            letter,
            sender: hub.node.current_process(),
            caller: Some(caller),
            expires_at: now + limit.max(CAST_WAIT_MIN),
        };
        let new = || Queue::new(id, state.woken.waker(id.0), hub.runtime().node());
        state.queues.entry(id).or_insert_with(new);
        let before = state.next_timer();
        state.change(hub, now, id, |queue, turn| {
            queue.unsent.push_back(entry);
            if queue.unsent.len() == 1 {
                queue.advance(turn);
            }
            queue.detach(turn, queue.unsent.len().saturating_sub(1));
        });
        let number = state.last_number;
        let is_earlier = state.next_timer() < before;
        drop(guard);
        if is_earlier {
            hub.wake_driver();
        }
        number
    }
}

/// A guard that withdraws a letter, and returns the outcome to its caller.
struct Submitted<'a> {
    hub: &'a Arc<Hub>,
    queue: QueueId,
    number: Option<u64>,
    limit: Duration,
}

impl Drop for Submitted<'_> {
    fn drop(&mut self) {
        let Some(number) = self.number else { return };
        // An entry without a caller has been confirmed as queued, so it must stay.
        let is_own = |entry: &Entry| entry.number == number && entry.caller.is_some();
        let withdraw = |queue: &mut Queue, turn: &mut Turn<'_>| {
            if let Some(position) = queue.unsent.iter().position(is_own)
                && let Some(mut entry) = queue.unsent.remove(position)
            {
                match entry.letter.withdraw() {
                    Some(process) => entry.succeed(Delivered::Local(process)),
                    None => queue.fail(turn, entry, RemoteError::NotDelivered(queue.cause.clone())),
                }
            } else if let Some(position) =
                queue.in_flight.iter().position(|sent| is_own(&sent.entry))
                && let Some(sent) = queue.in_flight.remove(position)
            {
                let timed_out = RemoteError::Unknown(Interruption::TimedOut(self.limit));
                queue.fail(turn, sent.entry, timed_out);
            }
        };
        let now = self.hub.runtime().now();
        let mut state = self.hub.outbox.0.lock();
        state.change(self.hub, now, self.queue, withdraw);
    }
}
