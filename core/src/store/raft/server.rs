//! The process that serves requests from other nodes.

use std::sync::Arc;

use super::cluster::{Affiliation, Relation};
use super::codec::{decode, encode, encoded_len};
use super::rpc::{self, Note, PIECE_ELECTIONS_MAX, Response, RpcError, decode_noted};
use super::running::Running;
use crate::failure::Severity;
use crate::process::ExitReason;
use crate::runtime::{
    AnyRuntime, Clock, Network, NodeId, Port, Request, Responder, SendError, timeout,
};
use crate::store::machine::Command;
use crate::store::permit::{Permit, Permits};
use crate::store::transaction::Operation;

/// The maximum number of requests served concurrently. Further requests are declined.
const WORK_MAX: usize = 256;

/// The request timeout, in election timeouts. No node waits longer for a response, and a
/// stalled disk would block one indefinitely.
const ELECTIONS_MAX: u32 = 5;

/// An upper bound on the total size of a message's headers, in bytes.
const ENVELOPE_LEN_MAX: usize = 128;

/// Serves requests, each in its own task, until the runtime closes the port.
pub(super) async fn run(running: Arc<Running>, port: Port) -> ExitReason {
    let opened = Responder::open(running.runtime(), port, WORK_MAX);
    let mut responder = match opened.map_err(|error| running.node.failure(error)) {
        Ok(responder) => responder,
        Err(failure) => return failure.escalate(),
    };
    let permits = Permits::default();
    while let Some(request) = responder.receive().await {
        match permits.try_acquire(WORK_MAX) {
            Some(permit) => {
                let work = answer(running.clone(), request, permit);
                running.host.spawn(Box::pin(work));
            }
            None => settle(&running, request.decline()),
        }
    }
    ExitReason::failed("the port of the store was closed")
}

async fn answer(running: Arc<Running>, request: Request<AnyRuntime>, _permit: Permit) {
    let peers = &running.requester;
    let Some((theirs, message)) = peers.open(request.from, &request.payload) else {
        return settle(&running, request.decline());
    };
    let Some((message, note)) = decode_noted(message) else {
        return settle(&running, request.answer(&peers.wrap(&[], None)));
    };
    peers.noted(request.from, note);
    let answered = respond(&running, request.from, theirs, message, note).await;
    // Reply even without a response, so that the peer receives this node's affiliation.
    let answer = match answered {
        Some((bytes, own)) => peers.wrap(&bytes, Some(own)),
        None if note.is_some() => peers.wrap(&encode(&Response::Declined), Some(Note::default())),
        None => peers.wrap(&[], None),
    };
    settle(&running, request.answer(&answer));
}

/// Returns the encoded response to a request, with its note.
async fn respond(
    running: &Running,
    from: NodeId,
    theirs: Affiliation,
    mut request: rpc::Request,
    note: Option<Note>,
) -> Option<(Vec<u8>, Note)> {
    let (peers, runtime) = (&running.requester, running.runtime());
    let is_foreign = || running.identity.get().relation(theirs) == Relation::Foreign;
    if let rpc::Request::Chunk(body, offset, chunk) = request {
        if is_foreign() {
            return None;
        }
        let arrived = peers
            .bodies()
            .add((from, body), offset, chunk, runtime.now());
        return Some((encode(&Response::Chunk(arrived)), Note::default()));
    }
    if let rpc::Request::Fetch(body, offset, len) = request {
        let chunk = peers
            .bodies()
            .fetch((from, body), offset, len, runtime.now())?;
        return Some((encode(&Response::Fetched(chunk)), Note::default()));
    }
    if let rpc::Request::Large(body) = request {
        let bytes = peers.bodies().whole((from, body))?;
        request = decode(&bytes)?;
    }
    let own = Note {
        is_suspect: request
            .candidate_log()
            .is_some_and(|last| running.log.is_suspect_for(last)),
        ..Note::default()
    };
    // A candidate of the first protocol would count the vote like any other.
    if own.is_suspect && note.is_none() {
        return None;
    }
    let elections = if matches!(request, rpc::Request::Piece(_)) {
        PIECE_ELECTIONS_MAX
    } else {
        ELECTIONS_MAX
    };
    let is_read = is_read(&request);
    let answered = running.answer(theirs, request, note);
    let response = timeout(runtime, running.timeouts.election * elections, answered).await;
    let response = response.ok()??;
    let len = encoded_len(&response);
    let is_large = match note {
        Some(_) => len > peers.links.bounds.small(),
        None => len > runtime.payload_len_max() - ENVELOPE_LEN_MAX,
    };
    // A member applies the proposal itself, which is faster than a transfer. A read is
    // proposed only by a node that cannot do that.
    let has_copy = || !is_read && running.is_member(from.0);
    let is_applied = matches!(response, Response::Proposed(Ok(_)));
    let bytes = if is_large && is_applied && (note.is_none() || has_copy()) {
        encode(&Response::Proposed(Err(RpcError::Applied)))
    } else if is_large && note.is_some() {
        let body = peers.bodies().offer(from, encode(&response), runtime.now());
        encode(&Response::Large(body))
    } else {
        encode(&response)
    };
    Some((bytes, own))
}

/// Returns `true` if the request proposes a transaction that only reads.
fn is_read(request: &rpc::Request) -> bool {
    let rpc::Request::Propose(proposal) = request else {
        return false;
    };
    let Command::Transact(transaction) = &proposal.command else {
        return false;
    };
    let mut operations = transaction.success.iter().chain(&transaction.failure);
    operations.all(|operation| matches!(operation, Operation::Read(_)))
}

/// Reports a response that could not be sent. The peer retries its request.
fn settle(running: &Running, sent: Result<(), SendError>) {
    if let Err(error) = sent {
        running.node.failure(error).report(Severity::Warning);
    }
}
