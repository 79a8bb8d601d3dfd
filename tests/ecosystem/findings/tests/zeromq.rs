//! Bugs in zeromq 0.7.0. Each test fails once its bug is fixed.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use zeromq::{RepSocket, Socket, SocketOptions, SocketRecv, SubSocket};

const WAIT: Duration = Duration::from_millis(500);

/// Performs the ZMTP handshake of a socket type with three letters.
async fn handshake(stream: &mut TcpStream, socket_type: &[u8; 3]) {
    let mut bytes = b"\xff\0\0\0\0\0\0\0\0\x7f\x03\0NULL".to_vec();
    bytes.resize(64, 0);
    bytes.extend(b"\x04\x19\x05READY\x0bSocket-Type\0\0\0\x03");
    bytes.extend(socket_type);
    stream.write_all(&bytes).await.unwrap();
    stream.read_exact(&mut bytes).await.unwrap();
}

async fn server_and_peer() -> (RepSocket, TcpStream) {
    let mut server = RepSocket::new();
    let endpoint = server.bind("tcp://127.0.0.1:0").await.unwrap().to_string();
    let peer = TcpStream::connect(endpoint.trim_start_matches("tcp://"));
    (server, peer.await.unwrap())
}

async fn stays_open(mut stream: TcpStream) -> bool {
    timeout(WAIT, stream.read_to_end(&mut Vec::new()))
        .await
        .is_err()
}

#[tokio::test]
async fn recv_fails_endlessly_after_a_truncated_message() {
    let (mut server, mut peer) = server_and_peer().await;
    handshake(&mut peer, b"REQ").await;
    peer.write_all(b"\x01\0\0\x09cut").await.unwrap();
    drop(peer);
    for _ in 0..1000 {
        assert!(timeout(WAIT, server.recv()).await.unwrap().is_err());
    }
}

#[tokio::test]
async fn handshake_task_outlives_close() {
    let (server, mut peer) = server_and_peer().await;
    peer.read_u8().await.unwrap();
    assert!(server.close().await.is_empty());
    assert!(stays_open(peer).await);
}

#[tokio::test]
async fn connection_outlives_close_after_a_pending_recv() {
    let (mut server, mut peer) = server_and_peer().await;
    handshake(&mut peer, b"REQ").await;
    timeout(WAIT, server.recv()).await.unwrap_err();
    assert!(server.close().await.is_empty());
    assert!(stays_open(peer).await);
}

#[tokio::test]
async fn subscriber_stops_reconnecting_after_a_silent_handshake() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("tcp://{}", listener.local_addr().unwrap());
    let mut options = SocketOptions::default();
    options.connect_timeout(WAIT);
    tokio::spawn(async move {
        let mut subscriber = SubSocket::with_options(options);
        subscriber.connect(&endpoint).await.unwrap();
        loop {
            subscriber.recv().await.ok();
        }
    });
    handshake(&mut listener.accept().await.unwrap().0, b"PUB").await;
    let _silent = listener.accept().await.unwrap();
    assert!(timeout(5 * WAIT, listener.accept()).await.is_err());
}
