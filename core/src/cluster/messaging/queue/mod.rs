//! The messages for one name that no mailbox has accepted yet. Performs no I/O.
//!
//! A rejected message returns to the queue, so a later one must not be accepted in the meantime.
//! Several messages are therefore in flight only if all are addressed to the same process, whose
//! mailbox accepts none after it has rejected one. For a cluster child, that process is located
//! first.
//!
//! A message is *detached* once its sender has continued. It is then a cast, and cannot be cancelled.

use std::collections::VecDeque;
use std::task::Poll;
use std::time::Duration;

use super::frame::{Lane, Mode};
use crate::cluster::error::{Interruption, Rejection, RemoteError};
use crate::process::ProcessId;
use crate::runtime::{NodeId, Timestamp};
use crate::supervision::Backoff;

pub(super) const BACKOFF: Backoff =
    Backoff::doubling(Duration::from_millis(1), Duration::from_millis(50));
/// The least backoff during an activation, which wakes the queue unless it fails.
const ACTIVATION_BACKOFF: Duration = Duration::from_millis(20);
/// The least time for which a detached message waits for a child.
const CAST_WAIT_MIN: Duration = Duration::from_secs(15);
/// The further time for which it waits while the child's node rejects it, as in a long handover.
const HANDOVER_WAIT_MAX: Duration = Duration::from_secs(600);

/// The result of resolving a name.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Holder {
    Process(ProcessId),
    /// The node of a cluster child.
    Child(NodeId),
}

impl Holder {
    pub(crate) const fn node(self) -> NodeId {
        match self {
            Self::Process(process) => process.node,
            Self::Child(node) => node,
        }
    }

    /// Returns `true` if a message stays in its queue until it is settled. A cast that was addressed
    /// to a process is never sent again.
    pub(super) fn tracks(self, mode: Mode) -> bool {
        mode != Mode::Cast || matches!(self, Self::Child(_))
    }
}

/// Returns `true` if a message that was rejected for this cause may be accepted later.
fn may_recover(holder: Option<Holder>, cause: &Rejection) -> bool {
    // A child that rejects a message is moving or restarting.
    matches!(cause, Rejection::NotFound(_) | Rejection::Unreachable(_))
        || matches!(holder, Some(Holder::Child(_))) && *cause == Rejection::NoReceiver
}

/// The receiver of a message. Without a process, it is the current instance of a child.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Target {
    pub(super) holder: Holder,
    pub(super) process: Option<ProcessId>,
}

/// A sender's choice for a blocked message. Each variant includes the ones before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Policy {
    /// Only a cast is detached, while a child moves or is being located.
    Wait,
    /// A send is also detached while a child moves.
    DetachIfMoving,
    /// Both are detached whenever they have no receiver.
    DetachUnlessFull,
    /// Any other message fails once the backoff has reached its maximum.
    Fail,
}

/// The result of offering a message to its receiver, unless that is a rejection.
pub(super) enum Offer {
    /// The mailbox of this local process has it.
    Accepted(ProcessId),
    /// It waits for room in a local mailbox, which may accept it at any moment.
    Waiting,
    /// It is in flight, as the request with this ID.
    Sent(u64),
    /// It cannot be sent yet. Contains the error for a timeout.
    Blocked(Rejection),
}

/// The reason why a message leaves its queue.
pub(super) enum Fate {
    /// The mailbox of this local process has it.
    Accepted(ProcessId),
    /// Its request has ended, or needs no tracking.
    Settled(Option<RemoteError>),
    Failed(RemoteError),
}

/// The operations of a queue on its messages of type `L`. None waits.
pub(super) trait Carrier<L> {
    fn now(&self) -> Timestamp;

    fn resolve(&mut self, letter: &L) -> Result<Holder, Rejection>;

    /// Returns `true` if the receiver's activation will wake the queue.
    fn awaits_activation(&self, letter: &L) -> bool;

    /// Returns the current policy of the sender, which can change while it waits.
    fn policy(&self, letter: &L) -> Policy;

    fn is_linked(&mut self, node: NodeId) -> bool;

    /// Requests the process of a child. Returns `false` if that is not possible yet.
    fn locate(&mut self, letter: &L, holder: Holder) -> bool;

    /// Returns the result of that request.
    fn poll_located(&mut self) -> Poll<Option<ProcessId>>;

    fn offer(&mut self, letter: &mut L, target: Target) -> Result<Offer, Rejection>;

    /// Ends the wait for room in a local mailbox. Returns its process if it has accepted the message.
    fn withdraw(&mut self, letter: &mut L) -> Option<ProcessId>;

    /// Returns the encoded length of the message, or `None` if it cannot be encoded.
    fn encoded_len(&mut self, letter: &mut L, node: NodeId) -> Option<usize>;

    /// Lets the sender continue, unless it has.
    fn detach(&mut self, letter: &mut L);

    /// Records that a request was rejected, and that its message will be sent again.
    fn take_back(&mut self, letter: &mut L, id: u64);

    /// Ends a message whose last attempt was on `node`.
    fn finish(&mut self, letter: L, node: NodeId, fate: Fate);
}

/// The next timer of a queue.
pub(super) enum Alarm {
    Retry(Duration),
    /// The queue is empty, but keeps the instance of its child for a while.
    Linger,
}

#[derive(Clone)]
enum Phase {
    /// No attempt has failed since the last message was accepted.
    Flowing,
    /// The first unsent message waits, for this reason.
    Blocked(Rejection),
    /// Like `Blocked`, after the child's node has rejected a message.
    Moving(Rejection),
}

/// The queue's knowledge of the process of a cluster child.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Instance {
    Unknown,
    Locating,
    Known(ProcessId),
}

#[derive(Clone)]
struct Entry<L> {
    /// Increases in the order of submission.
    number: u64,
    letter: L,
    mode: Mode,
    is_detached: bool,
    /// Whether its last offer was [`Offer::Waiting`].
    is_offered: bool,
    /// The time at which the message is dropped if it is detached.
    expires_at: Timestamp,
}

#[derive(Clone)]
struct InFlight<L> {
    entry: Entry<L>,
    target: Target,
    id: u64,
}

/// The number and total size of some messages.
#[derive(Clone, Copy, Default)]
struct Volume {
    count: usize,
    len: usize,
}

#[derive(Clone)]
pub(super) struct Queue<L> {
    /// Sorted by number.
    unsent: VecDeque<Entry<L>>,
    in_flight: VecDeque<InFlight<L>>,
    phase: Phase,
    instance: Instance,
    /// The last time at which the child's node rejected a message.
    rejected_at: Option<Timestamp>,
    /// The unsent messages that are detached, as of the last review, and those detached since.
    detached: Volume,
    /// The node of the last attempt.
    node: NodeId,
    backoff: Duration,
}

impl<L> Queue<L> {
    pub(super) fn new(own: NodeId) -> Self {
        Self {
            unsent: VecDeque::new(),
            in_flight: VecDeque::new(),
            phase: Phase::Flowing,
            instance: Instance::Unknown,
            rejected_at: None,
            detached: Volume::default(),
            node: own,
            backoff: BACKOFF.base,
        }
    }

    /// Returns a new queue that reuses the memory of this empty one.
    pub(super) fn recycle(mut self, own: NodeId) -> Self {
        self.unsent.shrink_to(4);
        self.in_flight.shrink_to(4);
        Self {
            unsent: self.unsent,
            in_flight: self.in_flight,
            ..Self::new(own)
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.unsent.is_empty() && self.in_flight.is_empty()
    }

    pub(super) fn letters(&self) -> impl Iterator<Item = &L> {
        let in_flight = self.in_flight.iter().map(|sent| &sent.entry);
        let entries = self.unsent.iter().chain(in_flight);
        entries.map(|entry| &entry.letter)
    }

    /// Returns the time of the last rejection by a child, unless the queue now addresses `own`.
    pub(super) fn rejected_elsewhere_at(&self, own: NodeId) -> Option<Timestamp> {
        self.rejected_at.filter(|_| self.node != own)
    }

    /// Returns the timer after which [`tick`](Self::tick) must be called.
    pub(super) fn alarm(&self) -> Option<Alarm> {
        if !self.unsent.is_empty() {
            return Some(Alarm::Retry(self.backoff));
        }
        (self.is_empty() && self.instance != Instance::Unknown).then_some(Alarm::Linger)
    }

    /// Adds a message with the timeout `limit`. Its number must exceed all earlier ones.
    pub(super) fn submit(
        &mut self,
        carrier: &mut impl Carrier<L>,
        number: u64,
        letter: L,
        mode: Mode,
        limit: Duration,
    ) {
        self.unsent.push_back(Entry {
            number,
            letter,
            mode,
            is_detached: false,
            is_offered: false,
            expires_at: carrier.now() + limit.max(CAST_WAIT_MIN),
        });
        if self.unsent.len() == 1 {
            self.advance(carrier);
        }
        self.detach(carrier, self.unsent.len().saturating_sub(1));
    }

    /// Ends a message whose sender has stopped waiting, unless it is detached or has ended.
    pub(super) fn cancel(&mut self, carrier: &mut impl Carrier<L>, number: u64, limit: Duration) {
        let position = self.unsent.partition_point(|entry| entry.number < number);
        let is_own = |entry: &Entry<L>| entry.number == number && !entry.is_detached;
        if self.unsent.get(position).is_some_and(is_own)
            && let Some(entry) = self.unsent.remove(position)
        {
            self.abandon(carrier, entry, self.cause());
        } else if let Some(sent) = self.take_in_flight(|sent| is_own(&sent.entry)) {
            let timed_out = RemoteError::Unknown(Interruption::TimedOut(limit));
            carrier.finish(sent.entry.letter, self.node, Fate::Failed(timed_out));
        }
    }

    /// Handles the end of the request `id`.
    pub(super) fn settle(
        &mut self,
        carrier: &mut impl Carrier<L>,
        id: u64,
        error: Option<RemoteError>,
    ) {
        match (self.take_in_flight(|sent| sent.id == id), error) {
            (Some(sent), Some(RemoteError::NotDelivered(cause)))
                if may_recover(Some(sent.target.holder), &cause) =>
            {
                return self.take_back(carrier, sent, cause);
            }
            (Some(sent), error) => {
                self.accepted();
                carrier.finish(sent.entry.letter, self.node, Fate::Settled(error));
            }
            // The message was cancelled.
            (None, _) => {}
        }
        if self.in_flight.is_empty() {
            self.advance(carrier);
        }
    }

    /// Handles the expiry of the [`alarm`](Self::alarm).
    pub(super) fn tick(&mut self, carrier: &mut impl Carrier<L>) {
        if self.is_empty() {
            self.instance = Instance::Unknown;
        }
        self.backoff = BACKOFF.after(self.backoff);
        self.advance(carrier);
        self.review(carrier);
    }

    /// Ends all messages. Those in flight must have been settled.
    pub(super) fn close(&mut self, carrier: &mut impl Carrier<L>) {
        while let Some(entry) = self.unsent.pop_front() {
            self.abandon(carrier, entry, Rejection::Stopped);
        }
    }

    /// Sends messages until one must wait.
    pub(super) fn advance(&mut self, carrier: &mut impl Carrier<L>) {
        while let Some(mut entry) = self.unsent.pop_front() {
            let resolved = carrier.resolve(&entry.letter);
            let holder = resolved.as_ref().ok().copied();
            let attempt = resolved.and_then(|holder| self.attempt(carrier, &mut entry, holder));
            entry.is_offered = matches!(attempt, Ok((_, Offer::Waiting)));
            match attempt {
                Ok((_, Offer::Accepted(process))) => {
                    self.accepted();
                    carrier.finish(entry.letter, self.node, Fate::Accepted(process));
                    continue;
                }
                Ok((target, Offer::Sent(id))) => {
                    self.sent(carrier, InFlight { entry, target, id });
                    continue;
                }
                Ok((_, Offer::Waiting)) => self.block(Rejection::Full),
                Ok((_, Offer::Blocked(cause))) => self.block(cause),
                Err(cause) if may_recover(holder, &cause) => {
                    self.rejected(cause, carrier.now());
                    // A queue that has been rejected keeps its backoff for the next instance.
                    if !self.is_moving() && carrier.awaits_activation(&entry.letter) {
                        self.backoff = self.backoff.max(ACTIVATION_BACKOFF);
                    }
                }
                Err(cause) => {
                    self.abandon(carrier, entry, cause);
                    continue;
                }
            }
            return self.unsent.push_front(entry);
        }
        self.detached = Volume::default();
    }

    /// Offers the first unsent message, unless it could overtake one in flight.
    fn attempt(
        &mut self,
        carrier: &mut impl Carrier<L>,
        entry: &mut Entry<L>,
        holder: Holder,
    ) -> Result<(Target, Offer), Rejection> {
        self.node = holder.node();
        let target = self.target(carrier, holder);
        // Another process could accept this message after the earlier one was rejected, which would
        // reorder them. Without a known process, even the same node may have started a new
        // instance.
        let earlier = self.in_flight.front().map(|sent| sent.target);
        let Some(earlier) =
            earlier.filter(|earlier| *earlier != target || target.process.is_none())
        else {
            return Ok((target, carrier.offer(&mut entry.letter, target)?));
        };
        // The response also settles the message in flight, which advances the queue.
        if earlier == target
            && self.instance != Instance::Locating
            && carrier.locate(&entry.letter, holder)
        {
            self.instance = Instance::Locating;
        }
        let node = earlier.holder.node();
        let cause = if !carrier.is_linked(node) {
            Rejection::Unreachable(node)
        } else if self.is_moving() {
            // The message in flight is a retry after a rejection, and does not wait for room.
            Rejection::NoReceiver
        } else {
            Rejection::Full
        };
        Ok((target, Offer::Blocked(cause)))
    }

    fn target(&mut self, carrier: &mut impl Carrier<L>, holder: Holder) -> Target {
        if self.instance == Instance::Locating
            && let Poll::Ready(process) = carrier.poll_located()
        {
            // After a failure, messages are sent one at a time.
            self.instance = process.map_or(Instance::Unknown, Instance::Known);
        }
        let process = match (holder, self.instance) {
            (Holder::Process(process), _) => Some(process),
            (Holder::Child(node), Instance::Known(process)) if process.node == node => {
                Some(process)
            }
            (Holder::Child(_), _) => None,
        };
        Target { holder, process }
    }

    fn sent(&mut self, carrier: &mut impl Carrier<L>, mut sent: InFlight<L>) {
        let entry = &mut sent.entry;
        if entry.mode == Mode::Cast {
            entry.is_detached = true;
            carrier.detach(&mut entry.letter);
        }
        if sent.target.holder.tracks(entry.mode) {
            self.in_flight.push_back(sent);
        } else {
            carrier.finish(sent.entry.letter, self.node, Fate::Settled(None));
        }
    }

    fn take_in_flight(&mut self, select: impl Fn(&InFlight<L>) -> bool) -> Option<InFlight<L>> {
        let position = self.in_flight.iter().position(select)?;
        self.in_flight.remove(position)
    }

    /// Returns a rejected message to the queue, whose timer sends it again.
    fn take_back(&mut self, carrier: &mut impl Carrier<L>, sent: InFlight<L>, cause: Rejection) {
        let mut entry = sent.entry;
        carrier.take_back(&mut entry.letter, sent.id);
        self.rejected(cause, carrier.now());
        // Rejected messages return one at a time, so pushing each to the front would reverse them.
        let is_earlier = |other: &Entry<L>| other.number < entry.number;
        let position = self.unsent.partition_point(is_earlier);
        self.unsent.insert(position, entry);
        // A tick would send them again before it reviews them.
        if self.in_flight.is_empty() {
            self.review(carrier);
        }
    }

    /// Fails an unsent message, unless a local mailbox has accepted it just now.
    fn abandon(&self, carrier: &mut impl Carrier<L>, mut entry: Entry<L>, cause: Rejection) {
        let fate = match carrier.withdraw(&mut entry.letter) {
            Some(process) => Fate::Accepted(process),
            None => Fate::Failed(RemoteError::NotDelivered(cause)),
        };
        carrier.finish(entry.letter, self.node, fate);
    }

    const fn is_moving(&self) -> bool {
        matches!(self.phase, Phase::Moving(_))
    }

    /// Returns the reason why the unsent messages wait.
    fn cause(&self) -> Rejection {
        match &self.phase {
            Phase::Flowing => Rejection::Full,
            Phase::Blocked(cause) | Phase::Moving(cause) => cause.clone(),
        }
    }

    fn accepted(&mut self) {
        self.phase = Phase::Flowing;
        self.backoff = BACKOFF.base;
    }

    fn block(&mut self, cause: Rejection) {
        self.phase = match self.phase {
            Phase::Flowing | Phase::Blocked(_) => Phase::Blocked(cause),
            Phase::Moving(_) => Phase::Moving(cause),
        };
    }

    /// Records a rejection after which the message is sent again.
    fn rejected(&mut self, cause: Rejection, now: Timestamp) {
        if let Instance::Known(_) = self.instance {
            self.instance = Instance::Unknown;
        }
        if cause != Rejection::NoReceiver {
            return self.block(cause);
        }
        if !self.is_moving() {
            self.backoff = BACKOFF.base;
        }
        self.phase = Phase::Moving(cause);
        self.rejected_at = Some(now);
    }

    fn may_detach(&self, carrier: &impl Carrier<L>, entry: &Entry<L>) -> bool {
        let needed = match entry.mode {
            Mode::Call | Mode::Locate => return false,
            Mode::Cast if self.is_moving() || self.instance == Instance::Locating => return true,
            Mode::Send if self.is_moving() => Policy::DetachIfMoving,
            Mode::Cast | Mode::Send if self.cause() == Rejection::Full => return false,
            Mode::Cast | Mode::Send => Policy::DetachUnlessFull,
        };
        carrier.policy(&entry.letter) >= needed
    }

    /// Detaches an unsent message if its policy allows that, within the bounds of a lane.
    fn detach(&mut self, carrier: &mut impl Carrier<L>, position: usize) {
        let Some(entry) = self.unsent.get(position) else {
            return;
        };
        let Volume { count, len } = self.detached;
        let has_room = count < Lane::MESSAGES_MAX && len < Lane::BYTES_MAX;
        if !entry.is_detached && (!has_room || entry.is_offered || !self.may_detach(carrier, entry))
        {
            return;
        }
        let entry = &mut self.unsent[position];
        // The bound on bytes needs the encoded size, and an encoding error must still reach the
        // sender.
        if let Some(encoded_len) = carrier.encoded_len(&mut entry.letter, self.node) {
            entry.mode = Mode::Cast;
            entry.is_detached = true;
            carrier.detach(&mut entry.letter);
            self.detached = Volume {
                count: count + 1,
                len: len + encoded_len,
            };
        }
    }

    /// Returns the time at which a detached message is dropped. A handover can outlast any timeout,
    /// because it works off a backlog, so the wait starts again with each rejection.
    fn expiry(&self, entry: &Entry<L>) -> Timestamp {
        let latest = entry.expires_at + HANDOVER_WAIT_MAX;
        self.rejected_at.map_or(entry.expires_at, |rejected_at| {
            (rejected_at + CAST_WAIT_MIN).clamp(entry.expires_at, latest)
        })
    }

    /// Fails the unsent messages that may wait no longer, and detaches others.
    fn review(&mut self, carrier: &mut impl Carrier<L>) {
        for _ in 0..self.unsent.len() {
            let Some(entry) = self.unsent.pop_front() else {
                break;
            };
            let is_expired = if entry.is_detached {
                carrier.now() >= self.expiry(&entry)
            } else {
                self.backoff == BACKOFF.cap && carrier.policy(&entry.letter) == Policy::Fail
            };
            // A message that waits in a local mailbox has a receiver, so it keeps its place.
            if is_expired && !entry.is_offered {
                self.abandon(carrier, entry, self.cause());
            } else {
                self.unsent.push_back(entry);
            }
        }
        self.detached = Volume::default();
        for position in 0..self.unsent.len() {
            self.detach(carrier, position);
        }
    }
}

#[cfg(test)]
mod tests;
