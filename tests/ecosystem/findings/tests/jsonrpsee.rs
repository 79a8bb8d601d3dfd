//! Bugs in jsonrpsee 0.26 (server 0.26.1, core 0.26.2).

use std::{net::SocketAddr, time::Duration};

use jsonrpsee::core::client::SubscriptionClientT;
use jsonrpsee::server::{PingConfig, Server, ServerConfig, ServerHandle};
use jsonrpsee::{RpcModule, SubscriptionSink, rpc_params, ws_client::WsClientBuilder};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{sleep, timeout};

const TICK: Duration = Duration::from_millis(200);

/// Starts a server for one connection, which accepts each subscription after a delay.
async fn server() -> (
    SocketAddr,
    UnboundedReceiver<SubscriptionSink>,
    ServerHandle,
) {
    let (sender, sinks) = unbounded_channel();
    let mut module = RpcModule::new(sender);
    let registered =
        module.register_subscription("sub", "item", "unsub", |_, pending, sender, _| async move {
            sleep(TICK).await;
            sender.send(pending.accept().await.unwrap()).unwrap();
        });
    registered.unwrap();
    let ping = PingConfig::new()
        .ping_interval(TICK)
        .inactive_limit(TICK * 3);
    let config = ServerConfig::builder()
        .max_connections(1)
        .enable_ws_ping(ping);
    let server = Server::builder().set_config(config.build());
    let server = server.build("127.0.0.1:0").await.unwrap();
    (server.local_addr().unwrap(), sinks, server.start(module))
}

/// The client has reserved the ID of the unsubscribe call, so `handle_frontend_messages` discards
/// that call as a duplicate.
#[tokio::test]
async fn cancelled_subscribe_call_is_never_unsubscribed() {
    let (address, mut sinks, _server) = server().await;
    let client = WsClientBuilder::new()
        .build(format!("ws://{address}"))
        .await
        .unwrap();
    let subscribe = || client.subscribe::<u8, _>("sub", rpc_params![], "unsub");
    drop(subscribe().await.unwrap());
    timeout(TICK * 5, sinks.recv().await.unwrap().closed())
        .await
        .unwrap();

    assert!(timeout(TICK / 2, subscribe()).await.is_err());
    let sink = sinks.recv().await.unwrap();
    sink.send(jsonrpsee::core::to_json_raw_value(&1).unwrap())
        .await
        .unwrap();
    assert!(timeout(TICK * 10, sink.closed()).await.is_err());
}

/// After the ping timeout, `graceful_shutdown` waits for `send_task`, which is blocked in a write.
#[tokio::test]
async fn ping_timeout_does_not_free_the_connection_of_a_client_that_stops_reading() {
    let (address, mut sinks, _server) = server().await;
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("ws://{}", proxy.local_addr().unwrap());
    tokio::spawn(async move {
        let client = WsClientBuilder::new().build(url).await.unwrap();
        let _subscription = client
            .subscribe::<String, _>("sub", rpc_params![], "unsub")
            .await;
        std::future::pending::<()>().await
    });
    let mut near = proxy.accept().await.unwrap().0;
    let mut far = TcpStream::connect(address).await.unwrap();
    let sink = tokio::select! {
        sink = sinks.recv() => sink.unwrap(),
        _ = tokio::io::copy_bidirectional(&mut near, &mut far) => panic!("disconnected"),
    };
    let item = jsonrpsee::core::to_json_raw_value(&"x".repeat(1 << 20)).unwrap();
    for _ in 0..20 {
        sink.send(item.clone()).await.unwrap();
    }

    assert!(timeout(TICK * 15, sink.closed()).await.is_err());
    let second = WsClientBuilder::new()
        .build(format!("ws://{address}"))
        .await;
    assert!(second.unwrap_err().to_string().contains("429"));
}

/// In `connect`, the TLS handshake runs after the `select!` with the timer.
#[tokio::test]
async fn connection_timeout_does_not_cover_the_tls_handshake() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("wss://{}", listener.local_addr().unwrap());
    let connect = WsClientBuilder::new().connection_timeout(TICK).build(url);
    assert!(timeout(TICK * 10, connect).await.is_err());
}
