//! The effects of a queue on mailboxes, links and senders.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use super::endpoint::Endpoints;
use super::frame::{Envelope, Mode};
use super::letter::{Delivered, Letter};
use super::peer::QueueId;
use super::queue::{Carrier, Fate, Holder, Offer, Policy, Target};
use super::transport::{DriverWake, PendingRequest, Request, Transport};
use super::waiter::Waiter;
use crate::cluster::error::{Rejection, RemoteError};
use crate::cluster::positional;
use crate::process::ProcessId;
use crate::process::reply::ReplySender;
use crate::runtime::audit::ClusterEvidence;
use crate::runtime::{Identity as _, NodeId, Observer as _, Timestamp};
use crate::types::Key;

pub(super) type Outcome = Result<Delivered, RemoteError>;

/// A letter in a queue.
pub(super) struct Posted {
    pub(super) letter: Letter,
    pub(super) sender: Option<ProcessId>,
    /// `None` once it is detached, after which a loss is reported as an incident.
    pub(super) outcome: Option<ReplySender<Outcome>>,
    /// The future of its response, while it is in flight.
    pub(super) request: Option<PendingRequest>,
}

/// A detached message that has failed.
pub(super) struct LostCast {
    pub(super) key: Key,
    /// The node of the last attempt.
    pub(super) node: NodeId,
    pub(super) error: RemoteError,
}

/// The registrations through which a blocked queue is woken.
pub(super) struct Waits {
    pub(super) id: QueueId,
    pub(super) waker: Waker,
    pub(super) credit: Option<Waiter>,
    pub(super) locating: Option<PendingRequest>,
}

/// Wakeups that wait until the outbox is unlocked, because the woken task would block on it.
#[derive(Default)]
pub(super) struct Wakeups {
    pub(super) driver: DriverWake,
    /// `None` if a sender holds the lock. It can end only its own message, which wakes no task.
    pub(super) senders: Option<Vec<(ReplySender<Outcome>, Outcome)>>,
}

impl Wakeups {
    pub(super) fn run(&mut self) {
        drop(std::mem::take(&mut self.driver));
        for (sender, outcome) in self.senders.iter_mut().flat_map(|list| list.drain(..)) {
            drop(sender.send(outcome));
        }
    }
}

pub(super) struct Courier<'a> {
    pub(super) transport: &'a Arc<Transport>,
    pub(super) endpoints: &'a Endpoints,
    pub(super) now: Timestamp,
    pub(super) waits: &'a mut Waits,
    pub(super) lost: &'a mut Vec<LostCast>,
    pub(super) wakeups: &'a mut Wakeups,
}

impl Courier<'_> {
    fn complete(&mut self, posted: &mut Posted, outcome: Outcome) {
        match (posted.outcome.take(), &mut self.wakeups.senders) {
            (Some(sender), Some(senders)) => senders.push((sender, outcome)),
            (Some(sender), None) => drop(sender.send(outcome)),
            (None, _) => {}
        }
    }
}

impl Carrier<Posted> for Courier<'_> {
    fn now(&self) -> Timestamp {
        self.now
    }

    fn resolve(&mut self, posted: &Posted) -> Result<Holder, Rejection> {
        posted.letter.resolve(&self.waits.waker)
    }

    fn awaits_activation(&self, posted: &Posted) -> bool {
        posted.letter.to.awaits_activation()
    }

    fn policy(&self, posted: &Posted) -> Policy {
        let policy = |sender| posted.letter.to.policy(sender);
        posted.sender.map_or(Policy::Wait, policy)
    }

    fn is_linked(&mut self, node: NodeId) -> bool {
        self.transport.contact(node)
    }

    fn locate(&mut self, posted: &Posted, holder: Holder) -> bool {
        let envelope = Envelope {
            mode: Mode::Locate,
            ..posted.letter.envelope(holder)
        };
        let request = Request::Message {
            envelope,
            queue: None,
            caller: None,
        };
        let mut waiter = Waiter::new(self.transport, holder.node());
        if let Poll::Ready(Ok(queued)) = waiter.poll(request, &[], &self.waits.waker) {
            self.waits.locating = queued.pending;
            return true;
        }
        false
    }

    fn poll_located(&mut self) -> Poll<Option<ProcessId>> {
        let Some(locating) = &mut self.waits.locating else {
            return Poll::Ready(None);
        };
        let polled = Pin::new(locating).poll(&mut Context::from_waker(&self.waits.waker));
        polled.map(|outcome| {
            self.waits.locating = None;
            positional::decode(&outcome.ok()?.body).ok()
        })
    }

    fn offer(&mut self, posted: &mut Posted, target: Target) -> Result<Offer, Rejection> {
        let (letter, waits) = (&mut posted.letter, &mut *self.waits);
        let node = target.holder.node();
        if node == self.transport.runtime().node() {
            return match letter.poll_offer(self.endpoints, target.holder, &waits.waker) {
                Poll::Ready(offered) => offered.map(Offer::Accepted),
                Poll::Pending => Ok(Offer::Waiting),
            };
        }
        let envelope = Envelope {
            process: target.process,
            format: letter.encode(self.transport, node)?,
            ..letter.envelope(target.holder)
        };
        let request = Request::Message {
            envelope,
            queue: target.holder.tracks(letter.mode).then_some(waits.id),
            caller: letter.caller.as_ref(),
        };
        let waiter = waits.credit.take().filter(|waiter| waiter.to == node);
        let mut waiter = waiter.unwrap_or_else(|| Waiter::new(self.transport, node));
        let Poll::Ready(queued) = waiter.poll(request, letter.body.bytes(), &waits.waker) else {
            return Ok(Offer::Blocked(waits.credit.insert(waiter).cause.clone()));
        };
        let queued = queued?;
        self.wakeups.driver.merge(queued.wake);
        posted.request = queued.pending;
        Ok(Offer::Sent(queued.id))
    }

    fn withdraw(&mut self, posted: &mut Posted) -> Option<ProcessId> {
        posted.letter.withdraw()
    }

    fn encoded_len(&mut self, posted: &mut Posted, node: NodeId) -> Option<usize> {
        // A detached message has been encoded, and a local mailbox may have it now.
        if posted.outcome.is_some() {
            posted.letter.encode(self.transport, node).ok()?;
        }
        Some(posted.letter.body.bytes().len())
    }

    fn detach(&mut self, posted: &mut Posted) {
        posted.letter.mode = Mode::Cast;
        self.complete(posted, Ok(Delivered::Queued));
    }

    fn take_back(&mut self, posted: &mut Posted, id: u64) {
        posted.request = None;
        self.transport
            .attest(|from| ClusterEvidence::NotDelivered { from, id });
        let is_cast = posted.outcome.is_none();
        let runtime = self.transport.runtime();
        runtime.sometimes("steadfast.cluster.cast_is_sent_again", is_cast);
    }

    fn finish(&mut self, mut posted: Posted, node: NodeId, fate: Fate) {
        let outcome = match (fate, posted.request.take()) {
            (Fate::Accepted(process), _) => Ok(Delivered::Local(process)),
            // The request returns the error, if there is one.
            (Fate::Settled(_), Some(request)) => Ok(Delivered::Remote(request)),
            (Fate::Settled(None), None) => Ok(Delivered::Queued),
            (Fate::Settled(Some(error)), None) | (Fate::Failed(error), _) => Err(error),
        };
        match outcome {
            Err(error) if posted.outcome.is_none() => {
                let key = posted.letter.to.key().clone();
                self.lost.push(LostCast { key, node, error });
            }
            outcome => self.complete(&mut posted, outcome),
        }
    }
}
