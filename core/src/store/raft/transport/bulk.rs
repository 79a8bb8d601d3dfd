//! Sending and fetching large messages in chunks, within a congestion window per node.
//!
//! A message is identified by its hash, so that a retry resumes it. A second connection would not
//! protect heartbeats, because it shares the queue at the bottleneck.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use super::endpoint::{Envelope, Transport};
use super::reassembly::Partial;
use super::rpc::{MessageId, Metadata, Request, Response};
use super::window::{Bounds, Window};
use crate::runtime::{BoxFuture, Clock, NodeId, RequestError};
use crate::store::raft::codec::{encode, encoded_len};
use crate::store::raft::semaphore::{Semaphore, SemaphorePermit};
use crate::sync::{Mutex, Ticket};

/// The timeouts of the attempts to transfer one chunk, in election timeouts. A transfer fails
/// only if a chunk exhausts them, however long it takes as a whole.
const ATTEMPTS: [u32; 4] = [1, 1, 2, 4];

struct Link {
    window: Window,
    /// Admits chunks, those of the oldest transfer first.
    chunks: Semaphore,
    /// Admits proposals that are small enough to be sent whole.
    proposals: Semaphore,
}

/// The congestion state of the links to other nodes.
#[derive(Clone)]
pub(crate) struct Links {
    bounds: Bounds,
    links: Arc<Mutex<BTreeMap<NodeId, Link>>>,
}

impl Links {
    pub(crate) fn new(bounds: Bounds) -> Self {
        let links = Arc::default();
        Self { bounds, links }
    }

    fn with<T>(&self, peer: NodeId, f: impl FnOnce(&mut Link) -> T) -> T {
        let mut links = self.links.lock();
        f(links.entry(peer).or_insert_with(|| {
            let window = Window::new(self.bounds);
            let chunks = Semaphore::default();
            chunks.set_capacity(window.size());
            let proposals = Semaphore::default();
            proposals.set_capacity(self.bounds.total / 2);
            Link {
                window,
                chunks,
                proposals,
            }
        }))
    }

    /// Admits a small proposal, unless so many are in flight that they need a window too.
    pub(crate) fn admit_proposal(&self, peer: NodeId, len: usize) -> Option<SemaphorePermit> {
        self.with(peer, |link| link.proposals.try_acquire(len))
    }

    /// Changes a window. The second argument of `change` is the number of busy links.
    fn adjust(&self, peer: NodeId, change: impl FnOnce(&mut Window, usize)) {
        let busy = self
            .links
            .lock()
            .values()
            .filter(|link| link.chunks.is_in_use())
            .count();
        let (chunks, size) = self.with(peer, |link| {
            change(&mut link.window, busy);
            (link.chunks.clone(), link.window.size())
        });
        chunks.set_capacity(size);
    }
}

/// The exchange of one chunk. Resolves to its offset and the response.
type Exchange<'a> = BoxFuture<'a, Result<(usize, Response), RequestError>>;

/// A wait for room in the window for the next chunk.
struct Admission<'a> {
    chunk_len: usize,
    permit: BoxFuture<'a, SemaphorePermit>,
}

/// The chunks of one message. They are sent in order, and their responses arrive in any order.
struct Transfer<'a> {
    in_flight: Vec<Exchange<'a>>,
    admission: Option<Admission<'a>>,
    /// The offset of the next chunk. Each earlier byte has arrived or has been sent.
    next: usize,
    len: usize,
    peer: NodeId,
    links: &'a Links,
    /// The link's [`chunks`](Link::chunks).
    semaphore: &'a Semaphore,
    /// One ticket for all chunks, so that this transfer precedes younger ones.
    ticket: Ticket,
}

impl Transfer<'_> {
    /// Passes the responses to `arrived`. Ready once the message is complete or a chunk has failed.
    fn poll_responses(
        &mut self,
        task: &mut Context<'_>,
        arrived: &mut impl FnMut(usize, Response) -> Option<usize>,
    ) -> Poll<Result<(), RequestError>> {
        let peer = self.peer;
        let mut index = 0;
        while let Some(exchange) = self.in_flight.get_mut(index) {
            let Poll::Ready(result) = exchange.as_mut().poll(task) else {
                index += 1;
                continue;
            };
            drop(self.in_flight.remove(index));
            let (offset, response) = result?;
            let arrived_len = arrived(offset, response).ok_or(RequestError::Declined { peer })?;
            if arrived_len >= self.len {
                return Poll::Ready(Ok(()));
            }
            // The receiver may have more from an earlier attempt. A pending admission stays valid,
            // because it reserves a length and not an offset.
            self.next = self.next.max(arrived_len);
        }
        Poll::Pending
    }

    /// Waits until the window admits the next chunk, which must exist.
    fn poll_next_chunk(&mut self, task: &mut Context<'_>) -> Poll<(Range<usize>, SemaphorePermit)> {
        let semaphore = self.semaphore;
        let admission = self.admission.get_or_insert_with(|| {
            let chunk_len = self.links.with(self.peer, |link| link.window.chunk_len());
            let chunk_len = chunk_len.min(self.len - self.next);
            let permit = Box::pin(semaphore.acquire_with(self.ticket, chunk_len));
            Admission { chunk_len, permit }
        });
        let permit = ready!(admission.permit.as_mut().poll(task));
        // `next` may have advanced during the wait, so that fewer bytes remain.
        let chunk = self.next..self.len.min(self.next + admission.chunk_len);
        self.next = chunk.end;
        self.admission = None;
        Poll::Ready((chunk, permit))
    }
}

impl Transport {
    /// Returns `true` if a message of this size would be a single chunk.
    pub(crate) fn fits_one_chunk(&self, peer: NodeId, len: usize) -> bool {
        len <= self.links.with(peer, |link| link.window.chunk_len())
    }

    /// Sends a request whole, but within the window. This saves the round trip of an upload.
    pub(crate) async fn send_as_chunk(
        &self,
        peer: NodeId,
        message: &[u8],
        metadata: Metadata,
        limit: Duration,
    ) -> Result<Envelope, RequestError> {
        let semaphore = self.links.with(peer, |link| link.chunks.clone());
        let _permit = semaphore
            .acquire_with(semaphore.ticket(), message.len())
            .await;
        self.send_measured(peer, message, metadata, limit).await
    }

    /// Sends a request, and adjusts the window to its round trip.
    async fn send_measured(
        &self,
        peer: NodeId,
        message: &[u8],
        metadata: Metadata,
        limit: Duration,
    ) -> Result<Envelope, RequestError> {
        let sent = self.node.runtime().now();
        let envelope = self.send(peer, message, metadata, limit).await;
        let round_trip = self.node.runtime().now().since(sent);
        self.links.adjust(peer, |window, busy| match &envelope {
            Ok(envelope) => {
                let len = message.len().max(encoded_len(&envelope.response));
                window.acknowledged(len, round_trip, busy);
            }
            Err(_) => window.timed_out(),
        });
        envelope
    }

    /// Transfers a large request to `peer`, which serves it on [`Request::Large`].
    pub(crate) async fn upload(
        self,
        peer: NodeId,
        bytes: Vec<u8>,
    ) -> Result<MessageId, RequestError> {
        let id = MessageId::for_message(&bytes);
        let request = |chunk: Range<usize>| Request::Chunk(id, chunk.start, bytes[chunk].into());
        let arrived = |_, response| {
            let Response::Chunk(arrived) = response else {
                return None;
            };
            Some(arrived)
        };
        self.transfer(peer, id.len, request, arrived).await?;
        Ok(id)
    }

    /// Fetches a large response from `peer`.
    pub(crate) async fn download(
        self,
        peer: NodeId,
        id: MessageId,
    ) -> Result<Arc<Vec<u8>>, RequestError> {
        let mut partial = Partial::default();
        let request = |chunk: Range<usize>| Request::Fetch(id, chunk.start, chunk.len());
        let arrived = |offset, response| {
            let Response::Fetched(chunk) = response else {
                return None;
            };
            Some(partial.add(offset, chunk))
        };
        self.transfer(peer, id.len, request, arrived).await?;
        partial.whole(id).ok_or(RequestError::Declined { peer })
    }

    /// Exchanges the chunks of `len` bytes. `arrived` handles a response, and returns the number
    /// of bytes from the start that need not be exchanged any more.
    async fn transfer(
        &self,
        peer: NodeId,
        len: usize,
        request: impl Fn(Range<usize>) -> Request + Send,
        mut arrived: impl FnMut(usize, Response) -> Option<usize> + Send,
    ) -> Result<(), RequestError> {
        let semaphore = self.links.with(peer, |link| link.chunks.clone());
        let mut transfer = Transfer {
            in_flight: Vec::new(),
            admission: None,
            next: 0,
            len,
            peer,
            links: &self.links,
            semaphore: &semaphore,
            ticket: semaphore.ticket(),
        };
        std::future::poll_fn(move |task| {
            // Each pass starts the exchange that the previous one has added.
            loop {
                if let Poll::Ready(result) = transfer.poll_responses(task, &mut arrived) {
                    return Poll::Ready(result);
                }
                if transfer.next == len {
                    // An admission that is not needed would block younger transfers.
                    transfer.admission = None;
                    if transfer.in_flight.is_empty() {
                        // Every chunk was acknowledged, so the receiver has dropped earlier ones.
                        return Poll::Ready(Err(RequestError::Declined { peer }));
                    }
                    return Poll::Pending;
                }
                let (chunk, permit) = ready!(transfer.poll_next_chunk(task));
                let offset = chunk.start;
                let message = encode(&request(chunk));
                let exchange = self.exchange_chunk(peer, offset, message, permit);
                transfer.in_flight.push(Box::pin(exchange));
            }
        })
        .await
    }

    /// Sends one chunk, and retries after a timeout. The permit is held across the attempts.
    async fn exchange_chunk(
        &self,
        peer: NodeId,
        offset: usize,
        message: Vec<u8>,
        _permit: SemaphorePermit,
    ) -> Result<(usize, Response), RequestError> {
        let mut failure = RequestError::Declined { peer };
        for elections in ATTEMPTS {
            let limit = self.election * elections;
            let attempt = self.send_measured(peer, &message, Metadata::default(), limit);
            match attempt.await {
                Ok(envelope) => return Ok((offset, envelope.response)),
                Err(error @ RequestError::TimedOut { .. }) => failure = error,
                Err(error) => return Err(error),
            }
        }
        Err(failure)
    }
}
