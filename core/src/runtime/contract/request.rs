//! Guarantees of requests over the adapter's network and clock.

use std::sync::Arc;
use std::time::Duration;

use super::case::contract_cases;
use super::harness::{Harness, NODES, STRANGER, TIMEOUT, WINDOW, eventually, poll_once, race};
use super::verdict::{Broken, Verdict, ensure, ensure_eq};
use crate::label::Label;
use crate::runtime::{
    Clock, Port, RequestError, RequestLimits, Requester, Responder, Spawner, TaskHandle,
};

contract_cases! {
    "request.answered" "A request receives its own response and no other." matching_response;
    "request.limit" "A request without a response times out, and never early." limit;
    "request.late" "A late response is dropped and leaves no state behind." late;
    "request.bounded" "The number of requests in flight is bounded." bounded;
    "request.stranger" "A request to a node without an address fails immediately and names the \
        node." unknown_peer;
    "request.lost_peer" "A request to a crashed peer fails no later than its timeout." lost_peer;
}

const SERVER_PORT: Port = Port(20);
const CLIENT_PORT: Port = Port(21);
const PROBE: Duration = Duration::from_millis(10);

fn limits() -> RequestLimits {
    RequestLimits::default().probe_interval(PROBE)
}

/// Starts an echo server on the second node.
async fn echo<H: Harness>(harness: &H) -> Result<TaskHandle, Broken> {
    let server = harness.runtime(NODES[1]).await;
    let mut responder = Responder::open(&server, SERVER_PORT, 64)?;
    Ok(server.spawn(Label::from("echo"), async move {
        while let Some(request) = responder.receive().await {
            let payload = request.payload.clone();
            // A failed send is equivalent to a lost response, and the client retries.
            request.answer(&payload).unwrap_or(());
        }
    }))
}

/// Retries a request until it succeeds, because requests can be lost.
async fn request_with_retries<H: Harness>(
    harness: &H,
    requester: &Requester<H::Runtime>,
    payload: Vec<u8>,
) -> Result<Vec<u8>, Broken> {
    let request = async {
        loop {
            let limit = Duration::from_millis(200);
            let attempt = requester.request(NODES[1], SERVER_PORT, payload.clone(), limit);
            if let Ok(response) = attempt.await {
                return response;
            }
            harness.pass(PROBE).await;
        }
    };
    eventually(harness, "a response", request).await
}

async fn matching_response<H: Harness>(harness: Arc<H>) -> Verdict {
    let server = echo(&*harness).await?;
    let client = harness.runtime(NODES[0]).await;
    let requester = Requester::open(&client, CLIENT_PORT, limits())?;
    for number in 0..20_u8 {
        let response = request_with_retries(&*harness, &requester, vec![number]).await?;
        ensure_eq!(response, [number], "the response to {number}");
    }
    ensure_eq!(requester.in_flight(), 0, "requests that are left");
    drop(server);
    Ok(())
}

async fn limit<H: Harness>(harness: Arc<H>) -> Verdict {
    let client = harness.runtime(NODES[0]).await;
    harness.runtime(NODES[1]).await;
    let requester = Requester::open(&client, CLIENT_PORT, limits())?;
    let limit = WINDOW;
    let deadline = client.now() + limit;
    let request = requester.request(NODES[1], SERVER_PORT, vec![1], limit);
    match eventually(&*harness, "the limit", request).await? {
        Err(RequestError::TimedOut {
            peer,
            limit: reported,
        }) => {
            ensure_eq!((peer, reported), (NODES[1], limit), "the error contains");
            let now = client.now();
            ensure!(now >= deadline, "a limit until {deadline} was met at {now}");
        }
        // The adapter may not have reached the peer yet.
        Err(RequestError::NoConnection { peer }) => {
            ensure_eq!(peer, NODES[1], "the error contains");
        }
        other => ensure!(
            false,
            "there is no responder, but the request returned {other:?}"
        ),
    }
    ensure_eq!(requester.in_flight(), 0, "requests that are left");
    Ok(())
}

async fn late<H: Harness>(harness: Arc<H>) -> Verdict {
    let client = harness.runtime(NODES[0]).await;
    let server = harness.runtime(NODES[1]).await;
    let requester = Requester::open(&client, CLIENT_PORT, limits())?;
    let mut responder = Responder::open(&server, SERVER_PORT, 64)?;
    let late = async {
        while requester.counts().late == 0 {
            // The request times out before it is served, so every response is late.
            let unserved = requester.request(NODES[1], SERVER_PORT, vec![1], PROBE);
            drop(unserved.await);
            let received = race(&*harness, PROBE, responder.receive()).await;
            if let Some(Some(request)) = received {
                request.answer(&[2]).unwrap_or(());
            }
        }
    };
    eventually(&*harness, "a late response", late).await?;
    ensure_eq!(requester.in_flight(), 0, "requests that are left");
    Ok(())
}

async fn bounded<H: Harness>(harness: Arc<H>) -> Verdict {
    let client = harness.runtime(NODES[0]).await;
    harness.runtime(NODES[1]).await;
    let requester = Requester::open(&client, CLIENT_PORT, limits().in_flight_max(2))?;
    let waiting = || Box::pin(requester.request(NODES[1], SERVER_PORT, vec![1], TIMEOUT));
    let mut held = [waiting(), waiting()];
    for request in &mut held {
        ensure!(poll_once(request.as_mut()).is_pending(), "it ended at once");
    }
    let rejected = requester
        .request(NODES[1], SERVER_PORT, vec![2], TIMEOUT)
        .await;
    let expected = Err(RequestError::TooManyInFlight { limit: 2 });
    ensure_eq!(rejected, expected, "the third request returned");
    drop(held);
    ensure_eq!(requester.in_flight(), 0, "requests that are left");
    Ok(())
}

async fn unknown_peer<H: Harness>(harness: Arc<H>) -> Verdict {
    let client = harness.runtime(NODES[0]).await;
    let requester = Requester::open(&client, CLIENT_PORT, limits())?;
    let request = requester.request(STRANGER, SERVER_PORT, vec![1], TIMEOUT * 2);
    let rejected = eventually(&*harness, "the refusal", request).await?;
    let expected = Err(RequestError::NoConnection { peer: STRANGER });
    ensure_eq!(rejected, expected, "the request returned");
    Ok(())
}

async fn lost_peer<H: Harness>(harness: Arc<H>) -> Verdict {
    let server = echo(&*harness).await?;
    let client = harness.runtime(NODES[0]).await;
    let requester = Requester::open(&client, CLIENT_PORT, limits())?;
    request_with_retries(&*harness, &requester, vec![1]).await?;
    harness.crash_and_restart(NODES[1]).await;
    // The new incarnation has no responder.
    let request = requester.request(NODES[1], SERVER_PORT, vec![2], WINDOW * 3);
    let ended = eventually(&*harness, "the end of the request", request).await?;
    ensure!(ended.is_err(), "a crashed server returned {ended:?}");
    drop(server);
    Ok(())
}
