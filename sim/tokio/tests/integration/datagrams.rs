//! Datagrams, within one node, where none is lost.

use std::io::{self, ErrorKind};
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::time::timeout;

crate::behaviours! {
    Real:
    a_datagram_names_its_sender
    a_datagram_that_is_too_long_is_cut
    datagrams_are_not_joined
    an_empty_datagram_arrives
    there_is_a_longest_datagram
    a_connected_socket_hears_its_peer_only
    nobody_needs_to_listen
    a_datagram_can_be_looked_at
    a_socket_without_a_peer_cannot_send
}

const LOCAL: &str = "127.0.0.1:0";

/// The maximum UDP payload over IPv4.
const LONGEST: usize = 65_507;

async fn pair() -> (UdpSocket, UdpSocket) {
    let one = UdpSocket::bind(LOCAL).await.unwrap();
    (one, UdpSocket::bind(LOCAL).await.unwrap())
}

fn kind<T>(result: io::Result<T>) -> Option<ErrorKind> {
    result.err().map(|error| error.kind())
}

async fn a_datagram_names_its_sender() -> (usize, bool) {
    let (one, other) = pair().await;
    one.send_to(b"abc", other.local_addr().unwrap())
        .await
        .unwrap();
    let (count, sender) = other.recv_from(&mut [0; 8]).await.unwrap();
    (count, sender == one.local_addr().unwrap())
}

async fn a_datagram_that_is_too_long_is_cut() -> (usize, [u8; 4], usize) {
    let (one, other) = pair().await;
    let address = other.local_addr().unwrap();
    one.send_to(b"abcdefgh", address).await.unwrap();
    one.send_to(b"next", address).await.unwrap();
    let mut bytes = [0; 4];
    let (count, _) = other.recv_from(&mut bytes).await.unwrap();
    // The rest of the datagram is discarded.
    let (next, _) = other.recv_from(&mut [0; 16]).await.unwrap();
    (count, bytes, next)
}

async fn datagrams_are_not_joined() -> Vec<usize> {
    let (one, other) = pair().await;
    for length in [3, 5, 1] {
        one.send_to(&vec![0; length], other.local_addr().unwrap())
            .await
            .unwrap();
    }
    let mut lengths = Vec::new();
    for _ in 0..3 {
        lengths.push(other.recv_from(&mut [0; 100]).await.unwrap().0);
    }
    // Ordering is not guaranteed, even within one node.
    lengths.sort_unstable();
    lengths
}

async fn an_empty_datagram_arrives() -> usize {
    let (one, other) = pair().await;
    one.send_to(b"", other.local_addr().unwrap()).await.unwrap();
    other.recv_from(&mut [0; 8]).await.unwrap().0
}

async fn there_is_a_longest_datagram() -> (Option<usize>, bool) {
    let (one, other) = pair().await;
    let address = other.local_addr().unwrap();
    let longest = one.send_to(&vec![1; LONGEST], address).await.ok();
    (
        longest,
        one.send_to(&vec![1; LONGEST + 1], address).await.is_err(),
    )
}

async fn a_connected_socket_hears_its_peer_only() -> (usize, bool) {
    let ((one, other), third) = (pair().await, UdpSocket::bind(LOCAL).await.unwrap());
    let address = one.local_addr().unwrap();
    one.connect(other.local_addr().unwrap()).await.unwrap();
    third.send_to(b"foreign", address).await.unwrap();
    other.send_to(b"peer", address).await.unwrap();
    let count = one.recv(&mut [0; 16]).await.unwrap();
    (
        count,
        one.peer_addr().unwrap() == other.local_addr().unwrap(),
    )
}

async fn nobody_needs_to_listen() -> Option<usize> {
    let (one, other) = pair().await;
    let address = other.local_addr().unwrap();
    drop(other);
    one.send_to(b"abc", address).await.ok()
}

async fn a_datagram_can_be_looked_at() -> (usize, usize, bool) {
    let (one, other) = pair().await;
    one.send_to(b"abc", other.local_addr().unwrap())
        .await
        .unwrap();
    let (seen, _) = other.peek_from(&mut [0; 8]).await.unwrap();
    let (taken, _) = other.recv_from(&mut [0; 8]).await.unwrap();
    let more = timeout(Duration::from_millis(20), other.recv_from(&mut [0; 8])).await;
    (seen, taken, more.is_ok())
}

async fn a_socket_without_a_peer_cannot_send() -> (bool, Option<ErrorKind>) {
    let (one, _other) = pair().await;
    (one.send(b"abc").await.is_err(), kind(one.peer_addr()))
}
