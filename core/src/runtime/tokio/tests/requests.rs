//! Tests of requests between running nodes.

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::runtime::Builder;

use crate::label::Label;
use crate::runtime::tokio::{LocalNetwork, TokioRuntime};
use crate::runtime::{
    BindError, Network, NodeId, Port, RequestCounts, RequestError, RequestLimits, Requester,
    Responder, Spawner, TaskHandle,
};

const CLIENT: NodeId = NodeId(1);
const SERVER: NodeId = NodeId(2);
const SERVER_PORT: Port = Port(10);
const CLIENT_PORT: Port = Port(11);
const LONG: Duration = Duration::from_secs(60);
const SHORT: Duration = Duration::from_millis(10);

struct Nodes {
    client: TokioRuntime,
    server: TokioRuntime,
}

fn limits() -> RequestLimits {
    RequestLimits::default().probe_interval(SHORT)
}

impl Nodes {
    fn requester(&self) -> Requester<TokioRuntime> {
        Requester::open(&self.client, CLIENT_PORT, limits()).unwrap()
    }

    fn responder(&self) -> Responder<TokioRuntime> {
        Responder::open(&self.server, SERVER_PORT, 64).unwrap()
    }

    /// Starts a server that echoes every payload.
    fn echo(&self) -> TaskHandle {
        let mut responder = self.responder();
        self.server.spawn(Label::from("echo"), async move {
            while let Some(request) = responder.receive().await {
                let payload = request.payload.clone();
                request.answer(&payload).unwrap();
            }
        })
    }
}

/// Runs `body` on one thread, so that the server responds only while the body awaits.
fn with_nodes<F: Future<Output = ()>>(body: impl FnOnce(Nodes) -> F) {
    on(Builder::new_current_thread(), body);
}

fn on<F: Future<Output = ()>>(mut executor: Builder, body: impl FnOnce(Nodes) -> F) {
    let executor = executor.enable_all().build().unwrap();
    executor.block_on(async {
        let network = LocalNetwork::new();
        let build = |node| {
            let builder = TokioRuntime::builder(node).local_network(&network);
            builder.build().unwrap()
        };
        let client = build(CLIENT);
        let server = build(SERVER);
        body(Nodes { client, server }).await;
    });
}

#[test]
fn concurrent_requests_receive_their_own_responses() {
    on(Builder::new_multi_thread(), async |nodes| {
        let _echo = nodes.echo();
        let requester = nodes.requester();
        let count = Arc::new(Mutex::new(0));
        let tasks = (0..50_u8).map(|number| {
            let requester = requester.clone();
            let count = count.clone();
            nodes.client.spawn(Label::from("client"), async move {
                for round in 0..20_u8 {
                    let payload = vec![number, round];
                    let response = requester.request(SERVER, SERVER_PORT, payload.clone(), LONG);
                    assert_eq!(response.await, Ok(payload));
                    *count.lock().unwrap() += 1;
                }
            })
        });
        let tasks: Vec<TaskHandle> = tasks.collect();
        for task in &tasks {
            task.ended().await;
        }
        assert_eq!(*count.lock().unwrap(), 1_000);
        assert_eq!(requester.in_flight(), 0);
        assert_eq!(requester.counts(), RequestCounts::default());
    });
}

#[test]
fn unpolled_request_does_not_block_others() {
    with_nodes(async |nodes| {
        let _echo = nodes.echo();
        let requester = nodes.requester();
        let mut held = pin!(requester.request(SERVER, SERVER_PORT, vec![1], LONG));
        assert!(held.as_mut().now_or_never().is_none());
        let second = requester.request(SERVER, SERVER_PORT, vec![2], LONG).await;
        assert_eq!(second, Ok(vec![2]));
        assert_eq!(held.await, Ok(vec![1]));
    });
}

#[test]
fn late_response_is_dropped_and_counted() {
    with_nodes(async |nodes| {
        let mut responder = nodes.responder();
        let requester = nodes.requester();
        let result = requester.request(SERVER, SERVER_PORT, vec![1], SHORT).await;
        let timed_out = RequestError::TimedOut {
            peer: SERVER,
            limit: SHORT,
        };
        assert_eq!(result, Err(timed_out));
        assert_eq!(requester.in_flight(), 0);
        let request = responder.receive().await.unwrap();
        request.answer(b"late").unwrap();
        assert_eq!(requester.counts().late, 1);
    });
}

#[test]
fn declined_request_fails_immediately() {
    with_nodes(async |nodes| {
        let mut responder = nodes.responder();
        let _task = nodes.server.spawn(Label::from("server"), async move {
            if let Some(request) = responder.receive().await {
                request.decline().unwrap();
            }
        });
        let requester = nodes.requester();
        let result = requester.request(SERVER, SERVER_PORT, vec![1], LONG).await;
        assert_eq!(result, Err(RequestError::Declined { peer: SERVER }));
    });
}

#[test]
fn request_above_the_in_flight_limit_is_rejected_until_a_slot_is_free() {
    with_nodes(async |nodes| {
        let _echo = nodes.echo();
        let limits = limits().in_flight_max(1);
        let requester = Requester::open(&nodes.client, CLIENT_PORT, limits).unwrap();
        // The server does not listen on this port, so the request stays in flight.
        let mut first = Box::pin(requester.request(SERVER, Port(99), vec![1], LONG));
        assert!(first.as_mut().now_or_never().is_none());
        let rejected = requester.request(SERVER, SERVER_PORT, vec![2], LONG).await;
        assert_eq!(rejected, Err(RequestError::TooManyInFlight { limit: 1 }));
        // Dropping a request frees its slot immediately.
        drop(first);
        let accepted = requester.request(SERVER, SERVER_PORT, vec![3], LONG).await;
        assert_eq!(accepted, Ok(vec![3]));
    });
}

#[test]
fn closing_the_runtime_fails_pending_requests() {
    with_nodes(async |nodes| {
        let requester = nodes.requester();
        let mut waiting = pin!(requester.request(SERVER, SERVER_PORT, vec![1], LONG));
        assert!(waiting.as_mut().now_or_never().is_none());
        nodes.client.close().await;
        let closed = RequestError::Closed { node: CLIENT };
        assert_eq!(waiting.await, Err(closed));
        let rejected = requester.request(SERVER, SERVER_PORT, vec![1], LONG).await;
        assert_eq!(rejected, Err(closed));
    });
}

/// The request header size in bytes.
const HEADER_LEN: usize = 16;

#[test]
fn too_long_error_excludes_the_header() {
    with_nodes(async |nodes| {
        let requester = nodes.requester();
        let len_max = nodes.client.payload_len_max() - HEADER_LEN;
        let long = vec![0; len_max + 1];
        let result = requester.request(SERVER, SERVER_PORT, long, LONG).await;
        let len = len_max + 1;
        assert_eq!(result, Err(RequestError::TooLong { len, len_max }));
    });
}

#[test]
fn garbage_on_either_port_is_counted_and_ignored() {
    with_nodes(async |nodes| {
        let mut responder = nodes.responder();
        let requester = nodes.requester();
        for len in 0..40 {
            let garbage: Vec<u8> = (0..len).collect();
            let sent = nodes.client.send(SERVER, SERVER_PORT, garbage.clone());
            sent.unwrap();
            nodes.server.send(CLIENT, CLIENT_PORT, garbage).unwrap();
        }
        assert_eq!(requester.counts().garbage, 40);
        let mut result = Box::pin(requester.request(SERVER, SERVER_PORT, vec![1], LONG));
        assert!(result.as_mut().now_or_never().is_none());
        let request = responder.receive().await.unwrap();
        assert_eq!(request.from, CLIENT);
        assert_eq!(request.payload, [1]);
        assert_eq!(responder.garbage(), 40);
        request.answer(b"valid").unwrap();
        assert_eq!(result.await, Ok(b"valid".to_vec()));
    });
}

#[test]
fn port_is_released_when_the_last_requester_is_dropped() {
    with_nodes(async |nodes| {
        let requester = nodes.requester();
        let second = Requester::open(&nodes.client, CLIENT_PORT, limits()).map(drop);
        assert!(matches!(second, Err(BindError::InUse { .. })));
        drop(requester.clone());
        drop(requester);
        drop(nodes.requester());
    });
}
