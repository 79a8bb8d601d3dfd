//! This node's unsettled requests to one other node.

use std::collections::{BTreeMap, VecDeque};
use std::task::Waker;

use super::frame::{Frame, Lane, Mode, hash};
use super::link::Link;
use crate::cluster::error::{Interruption, Rejection, RemoteError, WAITS_MAX};
use crate::cluster::format::Payload;
use crate::process::ProcessId;
use crate::process::reply::{ReplyReceiver, ReplySender, reply};
use crate::runtime::audit::Concern;
use crate::runtime::{AnyRuntime, NodeId};
use crate::types::Key;

/// The number of queued bytes at which new requests wait.
pub(crate) const QUEUED_MAX: usize = 256 << 10;

/// The encoded result of a request.
pub(crate) type Outcome = Result<Payload, RemoteError>;

/// Identifies a queue of the outbox. Names whose hashes collide share one, which is harmless.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct QueueId(pub(super) u64);

impl QueueId {
    /// Returns the queue of a name, or of one member of a group.
    pub(crate) fn new(key: &Key, member: Option<ProcessId>) -> Self {
        let seed = member.map(|member| member.local ^ (u64::from(member.node.0) << 32));
        Self(hash(key, seed.unwrap_or(0)))
    }
}

/// The kind of a request, which determines its limit and the evidence about its end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestKind {
    /// A message for a mailbox. Credit limits it until it is accepted, and then its receiver's node.
    Delivery,
    /// A lookup or a probe, which delivers nothing and ends promptly.
    Query,
    Task,
    Monitor,
}

/// The messages of a lane that the peer has neither accepted nor rejected.
#[derive(Default)]
struct Unsettled {
    messages: VecDeque<SentMessage>,
    len: usize,
}

struct SentMessage {
    id: u64,
    len: usize,
    mode: Mode,
    /// The queue of the outbox that holds the message until it is settled.
    queue: Option<QueueId>,
}

/// The fate of a message that the outbox holds.
pub(crate) struct Settled {
    pub(crate) queue: QueueId,
    pub(crate) id: u64,
    pub(crate) error: Option<RemoteError>,
}

/// Casts that were lost and have yet to be reported.
#[derive(Debug, thiserror::Error)]
#[error("{count} cast messages to {node} failed{}", describe_last(name.as_ref()))]
pub(crate) struct LostCasts {
    pub(crate) node: NodeId,
    pub(crate) count: u64,
    /// The name of the last one that has waited in the outbox, where it may have been a `send`.
    name: Option<Key>,
    /// The error of the last one.
    pub(crate) source: RemoteError,
}

impl LostCasts {
    pub(crate) fn concerns(&self) -> impl Iterator<Item = Concern> + use<> {
        let child = self.name.clone().map(Concern::Child);
        child.into_iter().chain([Concern::Node(self.node)])
    }
}

fn describe_last(name: Option<&Key>) -> String {
    let describe = |name| format!(", such as a cast or queued send to {name}");
    name.map(describe).unwrap_or_default()
}

/// Work that is deferred until the transport's lock is released.
#[derive(Default)]
pub(crate) struct Effects {
    wakers: Vec<Waker>,
    outcomes: Vec<(ReplySender<Outcome>, Outcome)>,
    pub(crate) settled: Vec<Settled>,
    pub(crate) lost: BTreeMap<NodeId, LostCasts>,
}

impl Effects {
    /// Wakes the waiting senders and completes the settled requests.
    pub(crate) fn notify(&mut self) {
        self.wakers.drain(..).for_each(Waker::wake);
        for (requester, outcome) in self.outcomes.drain(..) {
            // A requester that has timed out has already returned an error.
            drop(requester.send(outcome));
        }
    }

    fn settle(&mut self, node: NodeId, message: &SentMessage, error: Option<RemoteError>) {
        let id = message.id;
        match (message.queue, error) {
            (Some(queue), error) => self.settled.push(Settled { queue, id, error }),
            (None, Some(error)) if message.mode == Mode::Cast => self.lose_cast(node, None, error),
            (None, _) => {}
        }
    }

    pub(crate) fn lose_cast(&mut self, node: NodeId, name: Option<Key>, source: RemoteError) {
        let earlier = self.lost.remove(&node);
        let lost = LostCasts {
            node,
            count: 1 + earlier.as_ref().map_or(0, |lost| lost.count),
            name: name.or(earlier.and_then(|lost| lost.name)),
            source,
        };
        self.lost.insert(node, lost);
    }
}

/// A link, and the requests that were sent over it.
pub(crate) struct Peer {
    node: NodeId,
    pub(crate) link: Link,
    /// See [`QUEUED_MAX`].
    queued_max: usize,
    lanes: BTreeMap<Lane, Unsettled>,
    /// The requests that await a response. They may last indefinitely, so they block no other.
    pending: BTreeMap<u64, (RequestKind, ReplySender<Outcome>)>,
    /// Their number, by kind.
    pending_counts: [usize; 4],
    /// Senders that wait for a lane's credit, or under [`Lane::NONE`] for the link.
    pub(crate) waiters: BTreeMap<(Lane, u64), Waker>,
    /// The variants in the next response.
    pub(crate) variants: Vec<u8>,
    /// Whether a request has been sent over this link.
    pub(super) has_requested: bool,
}

impl Peer {
    pub(crate) const fn new(node: NodeId, link: Link, queued_max: usize) -> Self {
        Self {
            node,
            link,
            queued_max,
            lanes: BTreeMap::new(),
            pending: BTreeMap::new(),
            pending_counts: [0; 4],
            waiters: BTreeMap::new(),
            variants: Vec::new(),
            has_requested: false,
        }
    }

    fn has_room(&self) -> bool {
        self.link.established().is_some() && self.link.queued() < self.queued_max
    }

    /// Returns the number of requests that await a response.
    pub(crate) fn pending(&self) -> usize {
        self.pending.len()
    }

    /// Returns `true` if no further task or monitor, whichever is given, may be requested.
    pub(super) fn is_at_limit(&self, runtime: &AnyRuntime, kind: RequestKind) -> bool {
        self.pending_counts[kind as usize] >= runtime.budget("steadfast.limit.waits", WAITS_MAX)
    }

    /// Returns the future of the response to a request.
    pub(super) fn add_pending(&mut self, id: u64, kind: RequestKind) -> ReplyReceiver<Outcome> {
        let (requester, outcome) = reply();
        self.pending.insert(id, (kind, requester));
        self.pending_counts[kind as usize] += 1;
        outcome
    }

    pub(super) fn remove_pending(&mut self, id: u64) -> Option<ReplySender<Outcome>> {
        let (kind, requester) = self.pending.remove(&id)?;
        self.pending_counts[kind as usize] -= 1;
        Some(requester)
    }

    /// Returns the lane to wait under, or `None` if a request can be sent. A lane holds at most
    /// `credit` unsettled messages.
    pub(crate) fn blocked_on(&self, lane: Lane, credit: usize) -> Option<Lane> {
        match self.lanes.get(&lane) {
            Some(backlog) if backlog.messages.len() >= credit || backlog.len >= Lane::BYTES_MAX => {
                Some(lane)
            }
            Some(_) | None => (!self.has_room()).then_some(Lane::NONE),
        }
    }

    /// Queues a request, and charges a message to its lane's credit.
    pub(crate) fn write(&mut self, frame: &Frame<'_>, body: &[u8], queue: Option<QueueId>) {
        frame.write(body, self.link.queue());
        if let Frame::Message(id, envelope) = frame {
            let lane = self.lanes.entry(envelope.lane).or_default();
            lane.messages.push_back(SentMessage {
                id: *id,
                len: body.len(),
                mode: envelope.mode,
                queue,
            });
            lane.len += body.len();
        }
    }

    /// Returns the number of unsettled messages.
    pub(crate) fn unsettled(&self) -> usize {
        self.lanes.values().map(|lane| lane.messages.len()).sum()
    }

    /// Wakes the senders that wait for the link, if it has room.
    pub(crate) fn wake_if_room(&mut self, effects: &mut Effects) {
        if self.has_room() {
            self.wake(Lane::NONE, effects);
        }
    }

    fn wake(&mut self, lane: Lane, effects: &mut Effects) {
        let waiters = self
            .waiters
            .extract_if((lane, 0)..=(lane, u64::MAX), |_, _| true);
        effects.wakers.extend(waiters.map(|(_, waker)| waker));
    }

    pub(crate) fn complete(&mut self, id: u64, outcome: Outcome, effects: &mut Effects) {
        if let Some(requester) = self.remove_pending(id) {
            effects.outcomes.push((requester, outcome));
        }
    }

    /// Settles the lane's messages up to `last`, which was rejected if there is a cause.
    pub(crate) fn settle(
        &mut self,
        lane: Lane,
        last: u64,
        cause: Option<Rejection>,
        effects: &mut Effects,
    ) {
        let error = cause.map(RemoteError::NotDelivered);
        let mut unsettled = self.lanes.remove(&lane).unwrap_or_default();
        while let Some(message) = unsettled.messages.pop_front_if(|next| next.id <= last) {
            unsettled.len -= message.len;
            let error = if message.id == last {
                error.clone()
            } else {
                None
            };
            if message.mode == Mode::Send && error.is_none() {
                self.complete(message.id, Ok(Payload::default()), effects);
            }
            effects.settle(self.node, &message, error);
        }
        if !unsettled.messages.is_empty() {
            self.lanes.insert(lane, unsettled);
        }
        if let Some(error) = error {
            self.complete(last, Err(error), effects);
        }
        self.wake(lane, effects);
    }

    /// Fails all requests. The peer is known to have ignored those after `last_seen`.
    pub(crate) fn close(self, last_seen: u64, effects: &mut Effects) {
        let error = |id| {
            if id > last_seen {
                RemoteError::NotDelivered(Rejection::Unreachable(self.node))
            } else {
                RemoteError::Unknown(Interruption::Disconnected(self.node))
            }
        };
        for message in self.lanes.into_values().flat_map(|lane| lane.messages) {
            effects.settle(self.node, &message, Some(error(message.id)));
        }
        for (id, (_, requester)) in self.pending {
            effects.outcomes.push((requester, Err(error(id))));
        }
        effects.wakers.extend(self.waiters.into_values());
    }
}
