//! Datagrams, within one node, where none is lost.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::time::timeout;

use crate::streams::kind;

crate::behaviours! {
    Real:
    recv_from_returns_the_sender
    short_buffer_truncates_a_datagram
    datagrams_keep_their_boundaries
    empty_datagram_arrives
    oversized_datagram_is_rejected
    connected_socket_receives_only_from_its_peer
    send_to_a_closed_port_succeeds
    peek_does_not_consume_a_datagram
    unconnected_socket_cannot_send
}

const LOCAL: &str = "127.0.0.1:0";

/// The maximum UDP payload over IPv4.
const LONGEST: usize = 65_507;

/// Returns two sockets and the address of the second.
async fn pair() -> (UdpSocket, UdpSocket, SocketAddr) {
    let one = UdpSocket::bind(LOCAL).await.unwrap();
    let other = UdpSocket::bind(LOCAL).await.unwrap();
    let address = other.local_addr().unwrap();
    (one, other, address)
}

async fn recv_from_returns_the_sender() -> (usize, bool) {
    let (one, other, address) = pair().await;
    one.send_to(b"abc", address).await.unwrap();
    let (count, sender) = other.recv_from(&mut [0; 8]).await.unwrap();
    (count, sender == one.local_addr().unwrap())
}

async fn short_buffer_truncates_a_datagram() -> (usize, [u8; 4], usize) {
    let (one, other, address) = pair().await;
    one.send_to(b"abcdefgh", address).await.unwrap();
    one.send_to(b"next", address).await.unwrap();
    let mut bytes = [0; 4];
    let (count, _) = other.recv_from(&mut bytes).await.unwrap();
    // The rest of the datagram is discarded.
    let (next, _) = other.recv_from(&mut [0; 16]).await.unwrap();
    (count, bytes, next)
}

async fn datagrams_keep_their_boundaries() -> Vec<usize> {
    let (one, other, address) = pair().await;
    for length in [3, 5, 1] {
        one.send_to(&vec![0; length], address).await.unwrap();
    }
    let mut lengths = Vec::new();
    for _ in 0..3 {
        lengths.push(other.recv_from(&mut [0; 100]).await.unwrap().0);
    }
    // Ordering is not guaranteed, even within one node.
    lengths.sort_unstable();
    lengths
}

async fn empty_datagram_arrives() -> usize {
    let (one, other, address) = pair().await;
    one.send_to(b"", address).await.unwrap();
    other.recv_from(&mut [0; 8]).await.unwrap().0
}

async fn oversized_datagram_is_rejected() -> (Option<usize>, bool) {
    let (one, _other, address) = pair().await;
    let longest = one.send_to(&vec![1; LONGEST], address).await.ok();
    let oversized = one.send_to(&vec![1; LONGEST + 1], address).await;
    (longest, oversized.is_err())
}

async fn connected_socket_receives_only_from_its_peer() -> (usize, bool) {
    let (one, other, address) = pair().await;
    let third = UdpSocket::bind(LOCAL).await.unwrap();
    let own = one.local_addr().unwrap();
    one.connect(address).await.unwrap();
    third.send_to(b"foreign", own).await.unwrap();
    other.send_to(b"peer", own).await.unwrap();
    let count = one.recv(&mut [0; 16]).await.unwrap();
    (count, one.peer_addr().unwrap() == address)
}

async fn send_to_a_closed_port_succeeds() -> Option<usize> {
    let (one, other, address) = pair().await;
    drop(other);
    one.send_to(b"abc", address).await.ok()
}

async fn peek_does_not_consume_a_datagram() -> (usize, usize, bool) {
    let (one, other, address) = pair().await;
    one.send_to(b"abc", address).await.unwrap();
    let (seen, _) = other.peek_from(&mut [0; 8]).await.unwrap();
    let (taken, _) = other.recv_from(&mut [0; 8]).await.unwrap();
    let more = timeout(Duration::from_millis(20), other.recv_from(&mut [0; 8])).await;
    (seen, taken, more.is_ok())
}

async fn unconnected_socket_cannot_send() -> (bool, Option<ErrorKind>) {
    let (one, _other, _) = pair().await;
    (one.send(b"abc").await.is_err(), kind(one.peer_addr()))
}
