//! The requests of one other node that this node is serving. Dropping the state withdraws
//! their waiting messages and kills their tasks.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Poll, Waker};

use super::caller::Caller;
use super::endpoint::Endpoint;
use super::frame::{Envelope, Frame, Lane, Malformed, Mode, Response, VARIANTS};
use super::hub::Hub;
use super::link::ACK_DELAY;
use super::open_calls::OpenCalls;
use crate::cluster::error::{ReceiverError, Rejection, WAITS_MAX, invalid_result};
use crate::cluster::format::Payload;
use crate::cluster::jobs::Jobs;
use crate::cluster::message::truncated;
use crate::cluster::positional;
use crate::cluster::remote_reply::EncodedReply;
use crate::process::{ExitReason, ProcessId};
use crate::runtime::audit::ClusterEvidence;
use crate::runtime::{BoxFuture, Observer as _, Timestamp};
use crate::types::{Key, Member};

/// The number of bytes queued for the peer at which results stay unencoded.
const RESPONSES_LEN_MAX: usize = 2 << 20;

/// A message that was offered to a mailbox.
struct Delivery {
    lane: Lane,
    mode: Mode,
    len: usize,
    addressee: Option<ProcessId>,
    receiver: Arc<Endpoint>,
}

/// The result of offering a message to its mailbox.
#[derive(PartialEq, Eq)]
enum Offer {
    /// It was accepted or rejected.
    Settled,
    /// It waits for room, and the later messages of its lane must wait behind it.
    Waiting,
}

/// The frames of a lane whose first message waits for room in its mailbox.
#[derive(Default)]
struct Backlog {
    frames: VecDeque<(Vec<u8>, Option<Caller>)>,
    /// The total length of their bodies.
    len: usize,
}

pub(super) struct Incoming {
    pub(super) from: Member,
    /// The ID of the last request that was read.
    pub(super) last_seen: u64,
    /// The caller of the next message.
    pub(super) caller: Option<Caller>,
    /// The log index of the peer's members. `None` if it has no Raft store, or an earlier release.
    pub(super) membership_index: Option<u64>,
    backlogs: BTreeMap<Lane, Backlog>,
    waiting: Jobs<(Delivery, Result<(), Rejection>)>,
    /// The calls that wait for a mailbox and have not been cancelled. One in a backlog has no reply
    /// yet, because it has not been decoded.
    unaccepted: BTreeMap<u64, Option<EncodedReply>>,
    open_calls: OpenCalls,
    responses: Jobs<Response>,
    /// The last accepted message of each lane, if the peer has yet to be notified.
    accepted: BTreeMap<Lane, u64>,
    /// The share of a lane's credit, in bytes, that those notifications return.
    credit: usize,
    /// The time by which they are sent.
    pub(super) credit_at: Timestamp,
    /// Frames for the peer.
    pub(super) output: Vec<u8>,
}

impl Incoming {
    pub(super) fn new(from: Member) -> Self {
        Self {
            from,
            last_seen: 0,
            caller: None,
            membership_index: None,
            backlogs: BTreeMap::new(),
            waiting: Jobs::new(),
            unaccepted: BTreeMap::new(),
            open_calls: OpenCalls::default(),
            responses: Jobs::new(),
            accepted: BTreeMap::new(),
            credit: 0,
            credit_at: Timestamp::MAX,
            output: Vec::new(),
        }
    }

    /// Returns `true` unless the peer or this node was removed from the cluster. Cluster children
    /// serve only members.
    pub(super) fn is_served(&self, hub: &Hub, is_for_child: bool) -> bool {
        let peer = self.from.node;
        hub.transport.members.as_ref().is_none_or(|members| {
            let has_left = |index| members.has_left(peer, index);
            !members.excludes(peer)
                && !self.membership_index.is_some_and(has_left)
                && (!is_for_child || members.contains(peer))
        })
    }

    /// Delivers a message, or queues it behind those that wait for the same receiver.
    pub(super) fn message(
        &mut self,
        hub: &Hub,
        id: u64,
        envelope: &Envelope<'_>,
        body: &[u8],
    ) -> Result<(), Malformed> {
        let caller = self.caller.take();
        let Some(backlog) = self.backlogs.get_mut(&envelope.lane) else {
            let offer = Caller::decoding(caller, || self.offer(hub, id, envelope, body));
            if offer == Offer::Waiting {
                self.backlogs.insert(envelope.lane, Backlog::default());
            }
            return Ok(());
        };
        if backlog.frames.len() >= Lane::MESSAGES_MAX || backlog.len >= Lane::BYTES_MAX {
            // The peer has exceeded its credit.
            return Err(Malformed);
        }
        let mut frame = Vec::with_capacity(64 + body.len());
        Frame::Message(id, *envelope).write(body, &mut frame);
        backlog.frames.push_back((frame, caller));
        backlog.len += body.len();
        if envelope.mode == Mode::Call {
            self.unaccepted.insert(id, None);
        }
        Ok(())
    }

    /// Offers a message to its mailbox.
    fn offer(&mut self, hub: &Hub, id: u64, envelope: &Envelope<'_>, body: &[u8]) -> Offer {
        let lane = envelope.lane;
        if !self.is_served(hub, envelope.process.is_none()) {
            self.reject(id, lane, Rejection::NoReceiver);
            return Offer::Settled;
        }
        let offered = hub.endpoints.find(envelope).and_then(|endpoint| {
            if envelope.mode == Mode::Locate {
                endpoint.is_located.store(true, Ordering::Relaxed);
                return Ok((endpoint, None));
            }
            let offered = endpoint.inlet.offer(envelope, body)?;
            Ok((endpoint, Some(offered)))
        });
        let (receiver, offered) = match offered {
            Ok((receiver, Some(offered))) => (receiver, offered),
            Ok((receiver, None)) => {
                self.accepted.insert(lane, id);
                let encoded = positional::encode(&receiver.process, 0);
                let encoded = encoded.map(Payload::from).map_err(Rejection::from);
                self.write_response(id, encoded.map_err(invalid_result));
                return Offer::Settled;
            }
            Err(cause) => {
                self.refuse(hub, id, lane, envelope.type_name, cause);
                return Offer::Settled;
            }
        };
        let delivery = Delivery {
            lane,
            mode: envelope.mode,
            len: body.len(),
            addressee: envelope.process,
            receiver,
        };
        let is_full = offered.waiting.is_some();
        hub.runtime()
            .sometimes("steadfast.cluster.mailbox_is_full", is_full);
        let Some(waiting) = offered.waiting else {
            self.accept(hub, id, &delivery, offered.reply);
            return Offer::Settled;
        };
        if offered.reply.is_some() {
            self.unaccepted.insert(id, offered.reply);
        }
        let waiting = async move { (delivery, waiting.await) };
        self.waiting.insert(id, Box::pin(waiting));
        Offer::Waiting
    }

    fn accept(&mut self, hub: &Hub, id: u64, delivery: &Delivery, reply: Option<EncodedReply>) {
        hub.transport.attest(|_| ClusterEvidence::Delivered {
            from: self.from,
            id,
            addressee: delivery.addressee,
            receiver: delivery.receiver.process,
        });
        self.accepted.insert(delivery.lane, id);
        self.credit += match delivery.mode {
            // The sender is waiting for the notification.
            Mode::Send => Lane::BYTES_MAX,
            Mode::Cast | Mode::Call | Mode::Locate => {
                delivery.len.max(Lane::BYTES_MAX / Lane::MESSAGES_MAX)
            }
        };
        if let Some(reply) = reply {
            self.respond(id, reply);
            let queued = || delivery.receiver.inlet.status().len;
            let limit = hub.runtime().budget("steadfast.limit.waits", WAITS_MAX);
            for excess in self.open_calls.open(id, delivery.lane, limit, queued) {
                self.end_excess_call(hub, excess, &delivery.receiver.key);
            }
        }
    }

    /// Fails a call that exceeds the limit of its receiver, unless it has a reply.
    fn end_excess_call(&mut self, hub: &Hub, id: u64, receiver: &Key) {
        match self.responses.finish(id) {
            Some(Poll::Ready(response)) => self.write_response(id, response),
            Some(Poll::Pending) => {
                let cause = ReceiverError::TooManyWaiters;
                hub.transport.report(self.from.node, "waiters", || {
                    format!("a call to {receiver} is refused: {cause}").into()
                });
                self.write_response(id, Err(cause));
            }
            None => {}
        }
    }

    /// Rejects a request that has just arrived, and reports it if it cannot be decoded.
    pub(super) fn refuse(
        &mut self,
        hub: &Hub,
        id: u64,
        lane: Lane,
        type_name: &str,
        cause: Rejection,
    ) {
        if let Rejection::Undecodable(_) | Rejection::UnknownType(_) | Rejection::Version { .. } =
            cause
        {
            hub.transport
                .attest_incompatible(self.from.node, type_name, &cause);
        }
        if let Rejection::Undecodable(problem) = &cause {
            let subject = format!("message {type_name}");
            let describe = || format!("cannot decode the message {problem}").into();
            hub.transport.report(self.from.node, &subject, describe);
        }
        self.reject(id, lane, cause);
    }

    fn reject(&mut self, id: u64, lane: Lane, cause: Rejection) {
        // The rejection also settles the lane's earlier messages.
        self.accepted.remove(&lane);
        Frame::Rejected(id, lane, cause).write(&[], &mut self.output);
    }

    /// Sends the response when it is ready, unless the request is cancelled first.
    pub(super) fn respond(&mut self, id: u64, response: BoxFuture<'static, Response>) {
        self.responses.insert(id, response);
    }

    /// Drops the reply channel of a request, wherever it waits, so that its receiver can detect that.
    pub(super) fn cancel(&mut self, id: u64) {
        self.unaccepted.remove(&id);
        self.open_calls.close(id);
        self.responses.remove(id);
    }

    fn write_response(&mut self, id: u64, response: Response) {
        self.open_calls.close(id);
        let cause = match response {
            Ok(Payload { body, variants }) => {
                if !variants.is_empty() {
                    Frame::Response(VARIANTS).write(&variants, &mut self.output);
                }
                return Frame::Response(id).write(&body, &mut self.output);
            }
            Err(ReceiverError::Exited(reason)) => ReceiverError::Exited(truncate_reason(reason)),
            Err(cause) => cause,
        };
        Frame::Failed(id, cause).write(&[], &mut self.output);
    }

    /// Delivers a lane's backlog until its mailbox is full again.
    fn resume(&mut self, hub: &Hub, lane: Lane) {
        let mut backlog = self.backlogs.remove(&lane).unwrap_or_default();
        while let Some((frame, caller)) = backlog.frames.pop_front() {
            if let Ok(Some((Frame::Message(id, envelope), body))) = Frame::read(&mut &frame[..]) {
                backlog.len -= body.len();
                if envelope.mode == Mode::Call && self.unaccepted.remove(&id).is_none() {
                    // It was cancelled. The rejection returns its credit.
                    self.reject(id, lane, Rejection::Full);
                    continue;
                }
                let offer = Caller::decoding(caller, || self.offer(hub, id, &envelope, body));
                if offer == Offer::Waiting {
                    self.backlogs.insert(lane, backlog);
                    return;
                }
            }
        }
    }

    /// Advances the requests, and adds their frames to `output`. `queued` is the number
    /// of bytes that the link already holds.
    pub(super) fn poll(&mut self, hub: &Hub, now: Timestamp, queued: usize, task: &Waker) {
        while let Some((id, (delivery, sent))) = self.waiting.next(task) {
            let lane = delivery.lane;
            hub.runtime()
                .sometimes("steadfast.cluster.full_mailbox_closes", sent.is_err());
            let reply = self.unaccepted.remove(&id).flatten();
            match sent {
                Ok(()) => self.accept(hub, id, &delivery, reply),
                Err(cause) => self.reject(id, lane, cause),
            }
            self.resume(hub, lane);
        }
        let runtime = hub.runtime();
        // `finish` polls only once, with nothing queued, and must not lose further responses.
        let rare = if queued > 0 { 512 } else { RESPONSES_LEN_MAX };
        let len_max = runtime.tuned("cluster.messaging.responses", RESPONSES_LEN_MAX, rare);
        while queued + self.output.len() < len_max
            && let Some((id, response)) = self.responses.next(task)
        {
            self.write_response(id, response);
        }
        let is_due = now >= self.credit_at || self.credit >= Lane::BYTES_MAX / 4;
        if is_due || !self.output.is_empty() {
            self.return_credit();
        } else if !self.accepted.is_empty() {
            let delay = runtime.interval("cluster.messaging.credit.delay", ACK_DELAY);
            self.credit_at = self.credit_at.min(now + delay);
        }
    }

    fn return_credit(&mut self) {
        while let Some((lane, id)) = self.accepted.pop_first() {
            Frame::Accepted(id, lane).write(&[], &mut self.output);
        }
        self.credit = 0;
        self.credit_at = Timestamp::MAX;
    }

    /// Returns the last frames for the peer.
    pub(super) fn finish(mut self, hub: &Hub, now: Timestamp) -> Vec<u8> {
        self.poll(hub, now, 0, Waker::noop());
        self.return_credit();
        Frame::Goodbye(self.last_seen).write(&[], &mut self.output);
        self.output
    }
}

/// Truncates the text of a reason that would not fit into a frame.
fn truncate_reason(reason: ExitReason) -> ExitReason {
    let text = reason.to_string();
    match reason {
        _ if text.len() <= 32 << 10 => reason,
        ExitReason::Panic(text) => ExitReason::Panic(truncated(&text)),
        ExitReason::Shutdown(text) => ExitReason::Shutdown(text.as_deref().map(truncated)),
        ExitReason::Error(cause) => ExitReason::failed(truncated(&cause.to_string())),
        ExitReason::Normal | ExitReason::Killed | ExitReason::NoProcess => reason,
    }
}
