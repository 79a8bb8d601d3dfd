//! Bugs in async-nats 0.53.0. Each test fails once its bug is fixed.

use std::time::Duration;

use futures::StreamExt;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

async fn read_until(stream: &mut BufReader<TcpStream>, operation: &str) {
    let mut lines = stream.lines();
    while !lines
        .next_line()
        .await
        .unwrap()
        .unwrap()
        .starts_with(operation)
    {}
}

async fn connect(listener: &TcpListener) -> (async_nats::Client, BufReader<TcpStream>) {
    let address = listener.local_addr().unwrap().to_string();
    let (client, server) = tokio::join!(async_nats::connect(address), async {
        let mut server = BufReader::new(listener.accept().await.unwrap().0);
        server.write_all(b"INFO {}\r\n").await.unwrap();
        read_until(&mut server, "PING").await;
        server.write_all(b"PONG\r\n").await.unwrap();
        server
    });
    (client.unwrap(), server)
}

#[tokio::test]
async fn drain_loses_messages_in_flight() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (client, mut server) = connect(&listener).await;
    let mut subscriber = client.subscribe("a").await.unwrap();
    subscriber.drain().await.unwrap();
    read_until(&mut server, "UNSUB").await;
    // These messages precede the response to the drain's PING.
    for _ in 0..5 {
        server.write_all(b"MSG a 1 0\r\n\r\n").await.unwrap();
        sleep(Duration::from_millis(50)).await;
    }
    server.write_all(b"PONG\r\n").await.unwrap();
    assert_eq!(subscriber.count().await, 1);
}

#[tokio::test]
async fn dropped_client_keeps_reconnecting() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (client, server) = connect(&listener).await;
    drop(server);
    listener.accept().await.unwrap();
    drop(client);
    for _ in 0..8 {
        let attempt = timeout(Duration::from_secs(5), listener.accept());
        assert!(attempt.await.is_ok());
    }
}
