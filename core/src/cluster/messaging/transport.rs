//! The links of a node, and the sending half of a request.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use super::caller::Caller;
use super::frame::{CALLER, Envelope, Frame, Lane, MEMBERSHIP, Mode};
use super::link::{ACK_DELAY, Epoch, Link, Packet, RETRY_MIN};
use super::peer::{Outcome, Peer, QUEUED_MAX, QueueId, RequestKind};
use crate::cluster::deadline::Deadline;
use crate::cluster::error::{Interruption, ReceiverError, RemoteError, WAITS_MAX};
use crate::cluster::format::{Format, Payload, Preamble};
use crate::cluster::message::{DecodeError, Encoding, Message};
use crate::cluster::wire;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::reply::ReplyReceiver;
use crate::process::{Node, ProcessId};
use crate::runtime::audit::{ClusterEvidence, Concern, Evidence, UpgradeEvidence};
use crate::runtime::{
    AnyRuntime, Clock as _, Identity as _, Incarnation, NodeId, StoreMembers, Timestamp,
};
use crate::sync::Mutex;
use crate::types::Member;

/// The number of queued bytes at which a monitor, which cannot wait, is rejected.
const MONITOR_QUEUED_MAX: usize = 16 << 20;

/// The minimum interval between two reports of the same problem.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// The number of low bits that count within one hub in the number of a request, waiter or epoch. The
/// high bits are the hub's number, which allows 2^20 hubs per incarnation with 2^44 numbers each.
const COUNTER_BITS: u32 = 44;

#[derive(Debug, thiserror::Error)]
#[error("messaging with {0} fails: {1}")]
struct Problem(NodeId, Label);

/// A limit that a request to another node has reached.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(crate) enum LinkLimit {
    #[error(
        "this node has reached its limit of {WAITS_MAX} monitors and watches of processes on {0}: \
         cancel some, or share one among several watchers"
    )]
    Monitors(NodeId),
    #[error(
        "a monitor or watch exceeds the limit of {MONITOR_QUEUED_MAX} bytes that wait for the link \
         to {0}: retry after a delay"
    )]
    Bytes(NodeId),
    #[error(
        "this node has reached its limit of {WAITS_MAX} tasks on {0}: retry once some have ended"
    )]
    Tasks(NodeId),
}

/// A request, before it has an ID.
#[derive(Clone, Copy)]
pub(crate) enum Request<'a> {
    Message {
        envelope: Envelope<'a>,
        /// The queue of the outbox that is notified when the message is settled.
        queue: Option<QueueId>,
        /// The deadline and the trace, if the message is a call to an actor.
        caller: Option<&'a Caller>,
    },
    /// The name and version of a task, and the format of its input.
    Task(&'a str, u32, Format),
    Monitor(ProcessId),
    Probe(ProcessId),
}

impl<'a> Request<'a> {
    pub(super) const fn frame(self, id: u64) -> Frame<'a> {
        match self {
            Self::Message { envelope, .. } => Frame::Message(id, envelope),
            Self::Task(name, version, format) => Frame::Task(id, name, version, format),
            Self::Monitor(process) | Self::Probe(process) => Frame::Monitor(id, process),
        }
    }

    pub(super) const fn kind(self) -> RequestKind {
        match self {
            Self::Message { envelope, .. } => match envelope.mode {
                Mode::Cast | Mode::Send | Mode::Call => RequestKind::Delivery,
                Mode::Locate => RequestKind::Query,
            },
            Self::Task(..) => RequestKind::Task,
            Self::Monitor(_) => RequestKind::Monitor,
            Self::Probe(_) => RequestKind::Query,
        }
    }

    fn describe(self) -> String {
        match self {
            Self::Message { envelope, .. } => {
                let mode = format!("{:?}", envelope.mode).to_lowercase();
                format!("{mode} to {}/{}", envelope.scope, envelope.name)
            }
            Self::Task(name, ..) => format!("task {name}"),
            Self::Monitor(process) | Self::Probe(process) => format!("monitor of {process}"),
        }
    }

    pub(super) const fn lane(self) -> Lane {
        match self {
            Self::Message { envelope, .. } => envelope.lane,
            Self::Task(..) | Self::Monitor(_) | Self::Probe(_) => Lane::NONE,
        }
    }
}

/// Totals since the node started.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Counts {
    pub(crate) sent: u64,
    pub(crate) received: u64,
    pub(crate) casts_lost: u64,
    pub(crate) links_lost: u64,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) peers: BTreeMap<NodeId, Peer>,
    /// Whether the driver accepts requests.
    pub(crate) is_open: bool,
    pub(crate) driver: Option<Waker>,
    pub(crate) counts: Counts,
    /// The earliest time of the next report of a [`Problem`], by subject.
    reports: BTreeMap<Label, Timestamp>,
    /// The last number used for a request, a waiter or an epoch.
    last_number: u64,
}

impl State {
    pub(super) const fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Returns the peer, and starts a link to it if there is none.
    pub(crate) fn peer(&mut self, runtime: &AnyRuntime, node: NodeId) -> &mut Peer {
        self.peers.entry(node).or_insert_with(|| {
            self.last_number += 1;
            let epoch = Epoch(runtime.incarnation(), self.last_number);
            let queued_max = runtime.tuned("cluster.link.queue", QUEUED_MAX, 1 << 10);
            let mut link = Link::new(epoch, runtime.now());
            link.ack_delay = runtime.interval("cluster.link.ack", ACK_DELAY);
            // It must stay well above the peer's `ACK_DELAY`.
            link.retry_min = runtime.tuned("cluster.link.retry", RETRY_MIN, RETRY_MIN / 2);
            Peer::new(node, link, queued_max)
        })
    }
}

/// The links of a node.
pub(crate) struct Transport {
    pub(super) node: Node,
    /// `None` unless the node has a Raft store.
    pub(super) members: Option<Arc<StoreMembers>>,
    state: Mutex<State>,
    /// Whether any link has had [`Preamble::Absent`]. Until then, a sender chooses its format
    /// without the lock, which it would otherwise take twice for each message.
    has_met_old_peer: AtomicBool,
}

impl Transport {
    pub(super) fn new(node: Node) -> Arc<Self> {
        // A system that starts again within one incarnation must not reuse epochs.
        let state = Mutex::new(State {
            last_number: node.next_hub_number() << COUNTER_BITS,
            ..State::default()
        });
        Arc::new(Self {
            members: node.extension(),
            node,
            state,
            has_met_old_peer: AtomicBool::new(false),
        })
    }

    pub(crate) fn runtime(&self) -> &AnyRuntime {
        self.node.runtime()
    }

    /// Returns `true` if this node has detected its removal from the cluster.
    pub(crate) fn is_removed(&self) -> bool {
        let members = self.members.as_ref();
        members.is_some_and(|members| members.is_removed())
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Emits evidence about this node, if the runtime is audited.
    pub(crate) fn attest(&self, evidence: impl FnOnce(Member) -> ClusterEvidence) {
        let runtime = self.runtime();
        runtime.attest(|| {
            Evidence::Cluster(evidence(Member {
                node: runtime.node(),
                incarnation: runtime.incarnation(),
            }))
        });
    }

    /// Attests that this node has rejected a message or reply because of its type.
    pub(super) fn attest_incompatible(&self, from: NodeId, name: &str, error: &dyn Display) {
        let runtime = self.runtime();
        runtime.attest(|| {
            Evidence::Upgrade(UpgradeEvidence::Incompatible {
                from,
                to: runtime.node(),
                name: name.to_owned().into(),
                error: error.to_string().into(),
            })
        });
    }

    /// Reports a problem at most once per [`REPORT_INTERVAL`] and `subject`, because every request
    /// of a busy sender can hit the same problem.
    pub(super) fn report(&self, node: NodeId, subject: &str, problem: impl FnOnce() -> Label) {
        let now = self.runtime().now();
        let mut state = self.lock();
        let next_at = state.reports.get(subject);
        if next_at.is_none_or(|next_at| now >= *next_at) {
            state
                .reports
                .insert(subject.to_owned().into(), now + REPORT_INTERVAL);
            drop(state);
            self.node
                .failure(Problem(node, problem()))
                .about([Concern::Node(node)])
                .report(Severity::Warning);
        }
    }

    pub(super) fn report_limit(&self, limit: LinkLimit) -> LinkLimit {
        let (node, subject) = match limit {
            LinkLimit::Monitors(node) => (node, "monitors"),
            LinkLimit::Bytes(node) => (node, "bytes"),
            LinkLimit::Tasks(node) => (node, "tasks"),
        };
        self.report(node, subject, || limit.to_string().into());
        limit
    }

    /// Passes a packet to the link to a node, which appends its data to `stream`. Returns the peer's
    /// incarnation if the link is established.
    pub(super) fn receive(
        &self,
        from: NodeId,
        now: Timestamp,
        packet: &Packet<'_>,
        stream: &mut Vec<u8>,
    ) -> Option<Incarnation> {
        let mut state = self.lock();
        let link = &mut state.peer(self.runtime(), from).link;
        link.receive(now, packet, stream);
        if link.preamble() == Preamble::Absent {
            self.has_met_old_peer.store(true, Ordering::Relaxed);
        }
        link.established()
    }

    /// Returns the format in which to send a type with this encoding. It can change until the link
    /// is established.
    pub(crate) fn format_for(&self, node: NodeId, encoding: Encoding) -> Format {
        // A stale `false` has the same effect as a link that is established just after this call.
        if !self.has_met_old_peer.load(Ordering::Relaxed) {
            return Format::new(encoding, Preamble::Present);
        }
        let state = self.lock();
        let peer = state.peers.get(&node);
        let preamble = peer.map_or(Preamble::Present, |peer| peer.link.preamble());
        Format::new(encoding, preamble)
    }

    /// Returns `true` if a link to the node is established, and otherwise starts one.
    pub(crate) fn contact(&self, node: NodeId) -> bool {
        let mut state = self.lock();
        if !state.is_open {
            return false;
        }
        let peer = state.peer(self.runtime(), node);
        let is_established = peer.link.established().is_some();
        if !is_established {
            wake_driver(state);
        }
        is_established
    }

    pub(super) fn wake_driver(&self) {
        wake_driver(self.lock());
    }

    /// Queues a monitor without waiting, so that it precedes the caller's later messages. Returns
    /// `None` if messaging has stopped.
    pub(crate) fn monitor(
        self: &Arc<Self>,
        process: ProcessId,
    ) -> Result<Option<PendingRequest>, LinkLimit> {
        let (mut state, to) = (self.lock(), process.node);
        if !state.is_open {
            return Ok(None);
        }
        let peer = state.peer(self.runtime(), to);
        let limit = if peer.is_at_limit(self.runtime(), RequestKind::Monitor) {
            LinkLimit::Monitors(to)
        } else if peer.link.queued() >= MONITOR_QUEUED_MAX {
            LinkLimit::Bytes(to)
        } else {
            let queued = self.queue(state, to, Request::Monitor(process), &[]);
            return Ok(queued.pending);
        };
        drop(state);
        Err(self.report_limit(limit))
    }

    /// Like [`monitor`](Self::monitor), for the registry's brief probes. They are exempt from the
    /// limits, because a refusal would make a live process lose its name.
    pub(crate) fn probe(self: &Arc<Self>, process: ProcessId) -> Option<PendingRequest> {
        let state = self.lock();
        if !state.is_open {
            return None;
        }
        self.queue(state, process.node, Request::Probe(process), &[])
            .pending
    }

    pub(super) fn queue(
        self: &Arc<Self>,
        mut state: MutexGuard<'_, State>,
        to: NodeId,
        request: Request<'_>,
        body: &[u8],
    ) -> Queued {
        let id = state.next_number();
        let (queue, caller) = match request {
            Request::Message { queue, caller, .. } => {
                state.counts.sent += 1;
                (queue, caller)
            }
            Request::Task(..) | Request::Monitor(_) | Request::Probe(_) => (None, None),
        };
        let peer = state.peer(self.runtime(), to);
        if !std::mem::replace(&mut peer.has_requested, true)
            && let Some(members) = &self.members
        {
            let index = members.index().to_le_bytes();
            peer.write(&Frame::Cancel(MEMBERSHIP), &index, None);
        }
        if let Some(caller) = caller {
            let caller = caller.encode(self.runtime().now());
            // This cancels nothing. Earlier releases ignore the frame, so it can carry the caller.
            peer.write(&Frame::Cancel(CALLER), &caller, None);
        }
        let frame = request.frame(id);
        peer.write(&frame, body, queue);
        let is_cast = matches!(frame, Frame::Message(_, envelope) if envelope.mode == Mode::Cast);
        self.attest(|from| ClusterEvidence::Requested {
            from,
            id,
            to,
            caller: self.node.current_process(),
            what: request.describe().into(),
            is_cast,
        });
        let pending = (!is_cast).then(|| PendingRequest {
            transport: self.clone(),
            to,
            id,
            format: frame.format(),
            outcome: peer.add_pending(id, request.kind()),
            is_settled: false,
            kind: request.kind(),
        });
        let wake = DriverWake(state.driver.take());
        drop(state);
        Queued { id, pending, wake }
    }
}

pub(super) fn wake_driver(mut state: MutexGuard<'_, State>) {
    let wake = DriverWake(state.driver.take());
    drop(state);
    drop(wake);
}

/// A guard that wakes the driver, so that a sender can release its own locks first.
#[derive(Default)]
pub(super) struct DriverWake(Option<Waker>);

impl DriverWake {
    pub(super) fn merge(&mut self, mut other: Self) {
        self.0 = self.0.take().or(other.0.take());
    }
}

impl Drop for DriverWake {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Waker::wake);
    }
}

/// A request in the stream of a link.
pub(super) struct Queued {
    pub(super) id: u64,
    /// The future of its response, unless it is a cast.
    pub(super) pending: Option<PendingRequest>,
    pub(super) wake: DriverWake,
}

/// A request that awaits its response. Dropping it cancels the request on the other node.
pub(crate) struct PendingRequest {
    transport: Arc<Transport>,
    to: NodeId,
    id: u64,
    /// The format of the request, and so of its result.
    format: Format,
    outcome: ReplyReceiver<Outcome>,
    is_settled: bool,
    kind: RequestKind,
}

impl PendingRequest {
    /// Waits for the outcome, which is unknown if the deadline passes first.
    pub(crate) async fn until(self, deadline: &Deadline<'_>) -> Outcome {
        let timed_out = RemoteError::Unknown(Interruption::TimedOut(deadline.limit));
        deadline.run(self).await.unwrap_or(Err(timed_out))
    }

    /// Like [`until`](Self::until), and decodes the result of a request of type `M`.
    pub(crate) async fn result<M: Message, T>(
        self,
        deadline: &Deadline<'_>,
        decode: impl FnOnce(&Payload, Format) -> Result<T, DecodeError>,
    ) -> Result<T, RemoteError> {
        let transport = self.transport.clone();
        let node = self.to;
        let format = self.format;
        decode(&self.until(deadline).await?, format).map_err(|problem| {
            let problem = wire::undecodable_reply::<M>(&problem, format);
            transport.attest_incompatible(node, M::NAME, &problem);
            transport.report(node, &format!("reply to {}", M::NAME), || problem.clone());
            RemoteError::Failed(ReceiverError::InvalidResult(problem))
        })
    }
}

impl Future for PendingRequest {
    type Output = Outcome;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Outcome> {
        let outcome = std::task::ready!(Pin::new(&mut self.outcome).poll(task));
        self.is_settled = true;
        let id = self.id;
        match &outcome {
            Some(Err(RemoteError::NotDelivered(_))) => {
                self.transport
                    .attest(|from| ClusterEvidence::NotDelivered { from, id });
            }
            Some(Ok(_)) if self.kind == RequestKind::Delivery => {
                self.transport
                    .attest(|from| ClusterEvidence::Confirmed { from, id });
            }
            Some(_) | None => {}
        }
        let lost = RemoteError::Unknown(Interruption::Disconnected(self.to));
        Poll::Ready(outcome.unwrap_or(Err(lost)))
    }
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        let id = self.id;
        if self.kind == RequestKind::Task {
            self.transport
                .attest(|from| ClusterEvidence::TaskReleased { from, id });
        }
        if self.is_settled {
            return;
        }
        let mut state = self.transport.lock();
        if let Some(peer) = state.peers.get_mut(&self.to)
            && let Some(requester) = peer.remove_pending(id)
        {
            peer.write(&Frame::Cancel(id), &[], None);
            wake_driver(state);
            drop(requester);
        }
    }
}
