//! The wait of a request for a link or for credit.

use std::sync::Arc;
use std::task::{Poll, Waker};

use super::frame::Lane;
use super::link::Epoch;
use super::peer::RequestKind;
use super::transport::{LinkLimit, Queued, Request, Transport, wake_driver};
use crate::cluster::error::Rejection;
use crate::cluster::format::Preamble;
use crate::runtime::{NodeId, Observer as _};

/// The registration of a [`Waiter`] with a link.
struct WaitEntry {
    epoch: Epoch,
    /// The key among the waiters of that link.
    key: (Lane, u64),
}

/// A request that may have to wait for a link or for credit.
pub(super) struct Waiter {
    transport: Arc<Transport>,
    pub(super) to: NodeId,
    waiting: Option<WaitEntry>,
    /// The error to return if the wait times out.
    pub(super) cause: Rejection,
}

impl Waiter {
    pub(super) fn new(transport: &Arc<Transport>, to: NodeId) -> Self {
        Self {
            transport: transport.clone(),
            to,
            waiting: None,
            cause: Rejection::Unreachable(to),
        }
    }

    /// Queues the request once the link is established and has room and credit for it.
    ///
    /// Before each poll, the caller must encode `body` as [`Transport::format_for`] requires. An
    /// outdated encoding wakes `waker` at once, so a caller that keeps it would spin.
    pub(super) fn poll(
        &mut self,
        request: Request<'_>,
        body: &[u8],
        waker: &Waker,
    ) -> Poll<Result<Queued, Rejection>> {
        // A receiver that lags, or has no store, would serve the request.
        if self.transport.is_removed() {
            return Poll::Ready(Err(Rejection::Removed));
        }
        let mut state = self.transport.lock();
        if !state.is_open {
            return Poll::Ready(Err(Rejection::Stopped));
        }
        if let Some(WaitEntry { epoch, key }) = self.waiting.take() {
            match state.peers.get_mut(&self.to) {
                Some(peer) if peer.link.epoch() == epoch => drop(peer.waiters.remove(&key)),
                // The caller backs off before it starts another link.
                Some(_) | None => return Poll::Ready(Err(Rejection::Unreachable(self.to))),
            }
        }
        let number = state.next_number();
        let runtime = self.transport.runtime();
        let peer = state.peer(runtime, self.to);
        if request.kind() == RequestKind::Task && peer.is_at_limit(runtime, RequestKind::Task) {
            drop(state);
            let limit = self.transport.report_limit(LinkLimit::Tasks(self.to));
            return Poll::Ready(Err(Rejection::NotStarted(limit.to_string().into())));
        }
        let credit = runtime.threshold("cluster.messaging.credit", Lane::MESSAGES_MAX);
        let Some(lane) = peer.blocked_on(request.lane(), credit) else {
            if peer.link.preamble() == Preamble::Absent && request.frame(0).format().has_preamble()
            {
                // The link was established after the caller chose the format.
                waker.wake_by_ref();
                return Poll::Pending;
            }
            return Poll::Ready(Ok(self.transport.queue(state, self.to, request, body)));
        };
        runtime.sometimes("steadfast.cluster.sender_lacks_credit", lane != Lane::NONE);
        peer.waiters.insert((lane, number), waker.clone());
        self.waiting = Some(WaitEntry {
            epoch: peer.link.epoch(),
            key: (lane, number),
        });
        match peer.link.established() {
            Some(_) => self.cause = Rejection::Full,
            None => wake_driver(state),
        }
        Poll::Pending
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        if let Some(WaitEntry { key, .. }) = &self.waiting
            && let Some(peer) = self.transport.lock().peers.get_mut(&self.to)
        {
            peer.waiters.remove(key);
        }
    }
}
