//! Watches of a real cluster.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::pin;
use std::task::{Context, Poll, ready};

use etcd_client::{Client, WatchResponse, WatchResponseStream};

use super::errors::{Failure, classify, classify_cancellation, is_oversized, unexpected};
use super::response::{changes, revision};
use super::{progress, request};
use crate::runtime::BoxFuture;
use crate::store::clock::AnyClock;
use crate::store::etcd::wire::{WireError, WireEvent, WireWatch};
use crate::store::{KeyRange, Revision};

/// Starts a watch. Completes when the member has accepted it.
pub(super) async fn begin(
    clock: &AnyClock,
    client: Client,
    bytes_max: usize,
    range: &KeyRange,
    from: Revision,
) -> Result<Box<dyn WireWatch>, Failure> {
    if range.bounds().is_none() {
        // A member would reject an empty range.
        return Ok(Box::new(EmptyWatch));
    }
    let (key, options) = request::watch(range, from);
    let mut watches = client.watch_client().max_decoding_message_size(bytes_max);
    let stream = watches.watch(key, Some(options)).await;
    let mut stream = stream.map_err(|error| classify(&error))?;
    let response = stream.message().await.map_err(|error| classify(&error))?;
    let response = response
        .ok_or_else(|| Failure::Error(unexpected("stream closed before the watch was created")))?;
    let mut pending = VecDeque::new();
    if response.canceled() {
        pending.push_back(
            final_event(&response).map_err(|failure| classify_denial(&response, failure))?,
        );
    } else if !response.created() {
        return Err(Failure::Error(unexpected(
            "expected a watch creation response",
        )));
    }
    let (requests, stream) = stream.split();
    let progress = progress::request_periodically(clock.clone(), client, requests);
    Ok(Box::new(ClientWatch {
        stream,
        began: revision(response.header()).unwrap_or(from),
        pending,
        progress: Box::pin(progress),
    }))
}

/// Treats "permission denied" as a token error: early etcd 3.4 releases return it for a
/// stale token.
fn classify_denial(response: &WatchResponse, failure: Failure) -> Failure {
    match failure {
        Failure::Error(error) if response.cancel_reason().contains("permission denied") => {
            Failure::Token(error)
        }
        failure @ (Failure::Error(_) | Failure::Token(_)) => failure,
    }
}

/// Returns the final event of a watch that the member canceled.
fn final_event(response: &WatchResponse) -> Result<WireEvent, Failure> {
    match response.compact_revision().unsigned_abs() {
        0 => Err(classify_cancellation(response.cancel_reason())),
        compacted => Ok(WireEvent::Compacted(Revision(compacted))),
    }
}

struct ClientWatch {
    stream: WatchResponseStream,
    /// The member's revision when it accepted the watch.
    began: Revision,
    pending: VecDeque<WireEvent>,
    /// Sends progress requests, and never completes.
    progress: BoxFuture<'static, Infallible>,
}

impl WireWatch for ClientWatch {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<WireEvent, WireError>> {
        if let Some(pending) = self.pending.pop_front() {
            return Poll::Ready(Ok(pending));
        }
        let Poll::Pending = self.progress.as_mut().poll(context);
        // Dropping this future loses no message.
        let next = pin!(self.stream.message());
        let response = match ready!(next.poll(context)) {
            Ok(Some(response)) => response,
            Ok(None) => {
                let reason = "the member closed the stream".to_owned();
                return Poll::Ready(Err(WireError::Lost { reason }));
            }
            // A member sends up to 1,000 revisions at once, and again on each connection.
            // `etcd-client` does not mark fragments, so the caller must read the range again.
            Err(error) if is_oversized(&error) => {
                return Poll::Ready(Ok(WireEvent::Compacted(self.began)));
            }
            Err(error) => return Poll::Ready(Err(classify(&error).into())),
        };
        if response.canceled() {
            return Poll::Ready(final_event(&response).map_err(WireError::from));
        }
        if response.events().is_empty() {
            return Poll::Ready(revision(response.header()).map(WireEvent::Progress));
        }
        Poll::Ready(changes(response.events()).map(WireEvent::Changes))
    }
}

/// A watch of an empty range.
struct EmptyWatch;

impl WireWatch for EmptyWatch {
    fn poll_next(&mut self, _context: &mut Context<'_>) -> Poll<Result<WireEvent, WireError>> {
        Poll::Pending
    }
}
