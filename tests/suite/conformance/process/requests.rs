//! Requests to a node that is lost while they are in flight.

use steadfast::process::{ExitReason, ProcessSpec};
use steadfast::runtime::{
    Clock as _, Port, RequestError, RequestLimits, Requester, Responder, Timestamp,
};

use crate::conformance::harness::{Bench, LONG, Peer, SECOND, STEP, SharedLog, cases_with_a_peer};

cases_with_a_peer! {
    request_to_a_lost_peer_fails_with_no_connection,
    request_to_a_dead_peer_fails_immediately,
}

const RESPONSES: Port = Port(1);
const REQUESTS: Port = Port(2);

/// Starts a process on the peer that records requests and never responds.
fn start_silent_responder(peer: &Peer) -> SharedLog<Vec<u8>> {
    let requests = SharedLog::default();
    let writer = requests.clone();
    let started = peer
        .node
        .start(ProcessSpec::new("silent"), |context| async move {
            let mut responder =
                Responder::open(context.runtime(), REQUESTS, 8).expect("the port is free");
            // A dropped request would also leave the requester waiting.
            let mut kept = Vec::new();
            while let Some(request) = responder.receive().await {
                writer.write(request.payload.clone());
                kept.push(request);
            }
        });
    started.unwrap();
    requests
}

fn limits() -> RequestLimits {
    RequestLimits::default().probe_interval(SECOND)
}

/// The result of a request and its completion time.
type Response = (Result<Vec<u8>, RequestError>, Timestamp);

/// Asserts that the next probe detected the loss, long before the request's timeout.
fn assert_detected(response: &Response, expected: RequestError, lost: Timestamp) {
    let (result, completed_at) = response;
    assert_eq!(*result, Err(expected));
    let took = completed_at.since(lost);
    assert!(*completed_at >= lost && took <= SECOND + STEP, "{took:?}");
}

async fn request_to_a_lost_peer_fails_with_no_connection((bench, peer): (Bench, Peer)) {
    let requests = start_silent_responder(&peer);
    let results = SharedLog::<Response>::default();
    let id = peer.id();
    bench.settle().await;
    let writer = results.clone();
    let caller = bench.start(ProcessSpec::new("caller"), |context| async move {
        let runtime = context.runtime();
        let requester = Requester::open(runtime, RESPONSES, limits()).expect("the port is free");
        let request = requester.request(id, REQUESTS, b"are you there?".to_vec(), LONG);
        writer.write((request.await, runtime.now()));
        // The request is no longer pending.
        assert_eq!(requester.in_flight(), 0);
    });
    bench.sleep(5 * SECOND / 2).await;
    assert_eq!(requests.take_one(), b"are you there?".to_vec());
    assert!(bench.node().is_alive(caller), "it waits");
    let lost = bench.now();
    peer.crash().await;
    assert_eq!(bench.exit_of(caller).await, ExitReason::Normal);
    let expected = RequestError::NoConnection { peer: id };
    assert_detected(&results.take_one(), expected, lost);
}

async fn request_to_a_dead_peer_fails_immediately((bench, peer): (Bench, Peer)) {
    let id = peer.id();
    peer.crash().await;
    bench.settle().await;
    let started_at = bench.now();
    let requester = Requester::open(bench.node().runtime(), RESPONSES, limits());
    let requester = requester.expect("the port is free");
    let result = requester.request(id, REQUESTS, Vec::new(), LONG).await;
    let expected = RequestError::NoConnection { peer: id };
    assert_eq!(result, Err(expected));
    assert_eq!(requester.in_flight(), 0);
    assert!(bench.now().since(started_at) < STEP);
}
