//! Watches of a real cluster.

use std::collections::VecDeque;
use std::pin::pin;
use std::task::{Context, Poll, ready};

use etcd_client::{Client, WatchResponse, WatchStream};

use super::answer::{changes, revision};
use super::refusal::{Failure, ended, failed, stray};
use super::request;
use crate::store::entry::Revision;
use crate::store::etcd::wire::{WireError, WireEvent, WireWatch};
use crate::store::range::KeyRange;

/// Starts a watch. Completes when the member has accepted it.
pub(super) async fn begin(
    client: Client,
    bytes_max: usize,
    range: &KeyRange,
    from: Revision,
) -> Result<Box<dyn WireWatch>, Failure> {
    if range.bounds().is_none() {
        // A member would reject an empty range.
        return Ok(Box::new(Silent));
    }
    let (key, options) = request::watch(range, from);
    let mut watches = client.watch_client().max_decoding_message_size(bytes_max);
    let stream = watches.watch(key, Some(options)).await;
    let mut stream = stream.map_err(|error| failed(&error))?;
    let answer = stream.message().await.map_err(|error| failed(&error))?;
    let answer = answer
        .ok_or_else(|| Failure::Error(stray("stream closed before the watch was created")))?;
    let mut told = VecDeque::new();
    if answer.canceled() {
        told.push_back(over(&answer).map_err(|failure| refused(&answer, failure))?);
    } else if !answer.created() {
        return Err(Failure::Error(stray("expected a watch creation response")));
    }
    Ok(Box::new(ClientWatch { stream, told }))
}

/// Treats "permission denied" as a token error: early etcd 3.4 releases return it for a
/// stale token.
fn refused(answer: &WatchResponse, failure: Failure) -> Failure {
    match failure {
        Failure::Error(error) if answer.cancel_reason().contains("permission denied") => {
            Failure::Token(error)
        }
        failure @ (Failure::Error(_) | Failure::Token(_)) => failure,
    }
}

/// Returns the final event of a watch that the member canceled.
fn over(answer: &WatchResponse) -> Result<WireEvent, Failure> {
    match answer.compact_revision().unsigned_abs() {
        0 => Err(ended(answer.cancel_reason())),
        compacted => Ok(WireEvent::Compacted(Revision(compacted))),
    }
}

struct ClientWatch {
    stream: WatchStream,
    told: VecDeque<WireEvent>,
}

impl WireWatch for ClientWatch {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<WireEvent, WireError>> {
        if let Some(told) = self.told.pop_front() {
            return Poll::Ready(Ok(told));
        }
        // Dropping this future loses no message.
        let next = pin!(self.stream.message());
        let answer = match ready!(next.poll(context)) {
            Ok(Some(answer)) => answer,
            Ok(None) => {
                let reason = "the member closed the stream".to_owned();
                return Poll::Ready(Err(WireError::Lost { reason }));
            }
            Err(error) => return Poll::Ready(Err(failed(&error).into())),
        };
        if answer.canceled() {
            return Poll::Ready(over(&answer).map_err(WireError::from));
        }
        if answer.events().is_empty() {
            return Poll::Ready(revision(answer.header()).map(WireEvent::Progress));
        }
        Poll::Ready(changes(answer.events()).map(WireEvent::Changes))
    }
}

/// A watch of an empty range.
struct Silent;

impl WireWatch for Silent {
    fn poll_next(&mut self, _context: &mut Context<'_>) -> Poll<Result<WireEvent, WireError>> {
        Poll::Pending
    }
}
