//! The process that serves requests from other nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::rpc::{Response, RpcError, decode, encode};
use super::running::Running;
use crate::process::ExitReason;
use crate::runtime::{AnyRuntime, Network, Port, Request, Responder, timeout};

/// The maximum number of requests served concurrently. Further requests are declined.
const WORK_MAX: usize = 256;

/// The request timeout, in election timeouts. No node waits longer for a response, and a
/// stalled disk would block one indefinitely.
const ELECTIONS_MAX: u32 = 5;

/// An upper bound on the total size of a message's headers, in bytes.
const ENVELOPE_LEN_MAX: usize = 64;

/// A permit to serve one request.
struct Permit(Arc<AtomicUsize>);

impl Permit {
    /// Acquires a permit, if one is available.
    fn among(taken: &Arc<AtomicUsize>) -> Option<Self> {
        // Only one task takes permits.
        if taken.load(Ordering::Acquire) >= WORK_MAX {
            return None;
        }
        taken.fetch_add(1, Ordering::AcqRel);
        Some(Self(taken.clone()))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}

/// Serves requests, each in its own task, until the runtime closes the port.
pub(super) async fn run(running: Running, port: Port) -> ExitReason {
    let opened = Responder::open(running.node.runtime(), port, WORK_MAX);
    let mut responder = match opened.map_err(|error| running.node.failure(error)) {
        Ok(responder) => responder,
        Err(failure) => return failure.escalate(),
    };
    let taken = Arc::default();
    while let Some(request) = responder.receive().await {
        match Permit::among(&taken) {
            Some(permit) => {
                let work = answer(running.clone(), request, permit);
                running.host.spawn(Box::pin(work));
            }
            None => settle(&running, request.decline()),
        }
    }
    ExitReason::failed("the port of the store was closed")
}

async fn answer(running: Running, request: Request<AnyRuntime>, _permit: Permit) {
    let peers = &running.requester;
    let Some((theirs, message)) = peers.open(request.from, &request.payload) else {
        return settle(&running, request.decline());
    };
    let response = match decode(message) {
        Some(request) => {
            let limit = running.timeouts.election * ELECTIONS_MAX;
            let answered = running.answer(theirs, request);
            let answered = timeout(running.node.runtime(), limit, answered).await;
            answered.unwrap_or(None)
        }
        None => None,
    };
    let answer = response.map_or_else(Vec::new, |response| {
        let answer = encode(&response);
        let len_max = running.node.runtime().payload_len_max() - ENVELOPE_LEN_MAX;
        if answer.len() > len_max && matches!(response, Response::Proposed(Ok(_))) {
            return encode(&Response::Proposed(Err(RpcError::Applied)));
        }
        answer
    });
    // Reply even without a response, so that the peer receives this node's affiliation.
    settle(&running, request.answer(&peers.wrap(&answer)));
}

/// Reports a response that could not be sent. The peer retries its request.
fn settle(running: &Running, sent: Result<(), crate::runtime::SendError>) {
    if let Err(error) = sent {
        let failure = running.node.failure(error);
        failure.report(crate::failure::Severity::Warning);
    }
}
