//! Bugs in tarpc 0.38.0.

use std::time::{Duration, Instant};

use futures::StreamExt;
use tarpc::server::{BaseChannel, Channel};
use tarpc::{client, context, serde_transport::tcp, tokio_serde::formats::Json};
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

/// `Channel::call` has no timer. A deadline starts only when the dispatcher dequeues its request.
#[tokio::test]
async fn call_outlives_its_deadline_if_the_server_stops_reading() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let transport = tcp::connect(listener.local_addr().unwrap(), Json::default);
    let client = client::new::<String, (), _>(Default::default(), transport.await.unwrap()).spawn();
    for _ in 0..50 {
        let mut context = context::current();
        context.deadline = Instant::now() + Duration::from_millis(50);
        let call = client.call(context, "x".repeat(1 << 20));
        match timeout(Duration::from_secs(3), call).await {
            Ok(result) => assert!(matches!(result, Err(client::RpcError::DeadlineExceeded))),
            Err(_) => return,
        }
    }
    panic!("every call met its deadline");
}

/// `MaxRequests::poll_next` compares the count before the channel has processed the cancellation.
#[tokio::test]
async fn request_after_a_cancellation_is_throttled_on_an_idle_channel() {
    let (client, server) = tarpc::transport::channel::unbounded();
    let client = client::new::<(), (), _>(Default::default(), client).spawn();
    let mut server = Box::pin(BaseChannel::with_defaults(server).max_concurrent_requests(1));
    let call = || client.call(context::current(), ());
    let _cancelled = tokio::join!(timeout(Duration::from_millis(100), call()), server.next());
    sleep(Duration::from_millis(100)).await;

    // The server reads the cancellation and then the next request in one poll.
    let mut second = Box::pin(call());
    assert!(
        timeout(Duration::from_millis(100), &mut second)
            .await
            .is_err()
    );
    assert!(futures::poll!(server.next()).is_pending());
    assert_eq!(server.in_flight_requests(), 0);
    assert!(format!("{:?}", second.await).contains("throttled"));
}
