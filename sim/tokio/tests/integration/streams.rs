//! Connections.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{
    AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader, copy, copy_bidirectional,
};
use tokio::net::{TcpListener, TcpSocket, TcpStream, lookup_host};
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

use crate::time::millis;

crate::behaviours! {
    Real:
    local_and_peer_addresses_match
    port_zero_binds_an_ephemeral_port
    second_bind_of_a_port_fails
    dropped_listener_frees_its_port
    connection_is_queued_until_accepted
    dropped_listener_refuses_connections
    bytes_arrive_in_order_and_once
    eof_follows_the_sent_data
    shutdown_closes_only_the_write_half
    dropped_write_half_sends_eof
    only_matching_halves_reunite
    slow_reader_blocks_the_writer
    write_to_a_closed_peer_fails
    unread_bytes_reset_the_stream
    zero_linger_resets_the_stream
    shutdown_after_reset_succeeds
    bound_socket_reserves_its_port
    closed_connection_blocks_its_port_without_reuseaddr
    peek_does_not_consume_bytes
    try_read_does_not_block
    socket_options_are_read_back
    cancelled_read_loses_no_data
    many_connections_are_served
    copy_bidirectional_relays_both_ways
    host_names_are_resolved
    address_without_a_port_is_invalid
}

const LOCAL: &str = "127.0.0.1:0";

/// Long enough for any operation that terminates.
const LONG: Duration = Duration::from_secs(20);

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// Returns the connecting and accepting ends of a local connection.
async fn connected() -> (TcpStream, TcpStream) {
    let (listener, address) = listen().await;
    let (client, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
    (client.unwrap(), accepted.unwrap().0)
}

/// Reads until the end of a stream.
async fn read_all(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    text
}

pub(crate) fn kind<T>(result: io::Result<T>) -> Option<ErrorKind> {
    result.err().map(|error| error.kind())
}

async fn local_and_peer_addresses_match() -> (bool, bool, bool) {
    let (listener, address) = listen().await;
    let client = TcpStream::connect(address).await.unwrap();
    let (accepted, peer) = listener.accept().await.unwrap();
    (
        client.local_addr().unwrap() == peer,
        client.peer_addr().unwrap() == address,
        accepted.local_addr().unwrap() == address && accepted.peer_addr().unwrap() == peer,
    )
}

async fn port_zero_binds_an_ephemeral_port() -> (bool, bool) {
    let (_, one) = listen().await;
    let listener = TcpListener::bind("0.0.0.0:0").await.unwrap();
    let other = listener.local_addr().unwrap();
    let is_wildcard = other.ip().is_unspecified();
    (one.port() != 0, is_wildcard && other.port() != 0)
}

async fn second_bind_of_a_port_fails() -> Option<ErrorKind> {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    kind(TcpListener::bind(listener.local_addr().unwrap()).await)
}

async fn dropped_listener_frees_its_port() -> Option<ErrorKind> {
    let (listener, address) = listen().await;
    drop(listener);
    kind(TcpListener::bind(address).await)
}

async fn connection_is_queued_until_accepted() -> String {
    let (listener, address) = listen().await;
    let mut client = TcpStream::connect(address).await.unwrap();
    client.write_all(b"early").await.unwrap();
    drop(client);
    let (mut accepted, _) = listener.accept().await.unwrap();
    read_all(&mut accepted).await
}

async fn dropped_listener_refuses_connections() -> (Option<ErrorKind>, u8) {
    let (listener, address) = listen().await;
    let mut client = TcpStream::connect(address).await.unwrap();
    let (mut accepted, _) = listener.accept().await.unwrap();
    drop(listener);
    // Accepted connections stay open.
    accepted.write_u8(5).await.unwrap();
    let refused = kind(TcpStream::connect(address).await);
    (refused, client.read_u8().await.unwrap())
}

async fn bytes_arrive_in_order_and_once() -> bool {
    let (mut one, mut other) = connected().await;
    let sent: Vec<u8> = (0..300_000_u32)
        .map(|index| (index * 7 % 251) as u8)
        .collect();
    let expected = sent.clone();
    let sending = tokio::spawn(async move {
        for part in sent.chunks(7_919) {
            one.write_all(part).await.unwrap();
        }
    });
    let mut received = Vec::new();
    other.read_to_end(&mut received).await.unwrap();
    sending.await.unwrap();
    received == expected
}

async fn eof_follows_the_sent_data() -> (usize, usize, usize) {
    let (mut one, mut other) = connected().await;
    one.write_all(b"abc").await.unwrap();
    drop(one);
    let mut bytes = [0; 8];
    let mut count = 0;
    while count < 3 {
        count += other.read(&mut bytes).await.unwrap();
    }
    let end = other.read(&mut bytes).await.unwrap();
    (count, end, other.read(&mut bytes).await.unwrap())
}

async fn shutdown_closes_only_the_write_half() -> (usize, Option<ErrorKind>, String) {
    let (mut one, mut other) = connected().await;
    one.shutdown().await.unwrap();
    let mut bytes = [0; 8];
    let end = other.read(&mut bytes).await.unwrap();
    let broken = kind(one.write_all(b"x").await);
    other.write_all(b"still here").await.unwrap();
    drop(other);
    (end, broken, read_all(&mut one).await)
}

async fn dropped_write_half_sends_eof() -> (String, String) {
    let (one, mut other) = connected().await;
    let (mut read, mut write) = one.into_split();
    write.write_all(b"question").await.unwrap();
    drop(write);
    let request = read_all(&mut other).await;
    other.write_all(b"answer").await.unwrap();
    drop(other);
    (request, read_all(&mut read).await)
}

async fn only_matching_halves_reunite() -> (bool, bool) {
    let (one, other) = connected().await;
    let (read, write) = one.into_split();
    let (foreign, _write) = other.into_split();
    let error = foreign.reunite(write).unwrap_err();
    (true, read.reunite(error.1).is_ok())
}

async fn slow_reader_blocks_the_writer() -> (bool, bool) {
    let (mut one, mut other) = connected().await;
    let total = 16 << 20;
    let writing = tokio::spawn(async move {
        let part = vec![1; 1 << 16];
        for _ in 0..total / part.len() {
            one.write_all(&part).await.unwrap();
        }
    });
    sleep(millis(100)).await;
    let held = !writing.is_finished();
    let mut sink = tokio::io::sink();
    let count = copy(&mut other, &mut sink).await.unwrap();
    writing.await.unwrap();
    (held, count == total as u64)
}

/// Writes until an error occurs and returns its kind.
async fn until_broken(stream: &mut TcpStream) -> Option<ErrorKind> {
    let writing = async {
        loop {
            if let Err(error) = stream.write_all(b"is anybody there?").await {
                return error.kind();
            }
            sleep(millis(5)).await;
        }
    };
    timeout(LONG, writing).await.ok()
}

async fn write_to_a_closed_peer_fails() -> bool {
    let (mut one, other) = connected().await;
    drop(other);
    // The peer responds to the first write with a reset, which may be reported once.
    let ends = [ErrorKind::BrokenPipe, ErrorKind::ConnectionReset];
    let error = until_broken(&mut one).await;
    error.is_some_and(|kind| ends.contains(&kind))
}

async fn unread_bytes_reset_the_stream() -> Option<ErrorKind> {
    let (mut one, other) = connected().await;
    one.write_all(b"never read").await.unwrap();
    other.readable().await.unwrap();
    drop(other);
    kind(one.read_u8().await)
}

async fn zero_linger_resets_the_stream() -> Option<ErrorKind> {
    let (one, mut other) = connected().await;
    one.set_zero_linger().unwrap();
    drop(one);
    kind(other.read_u8().await)
}

async fn shutdown_after_reset_succeeds() -> Option<ErrorKind> {
    let (one, mut other) = connected().await;
    one.set_zero_linger().unwrap();
    drop(one);
    other.readable().await.unwrap();
    kind(other.shutdown().await)
}

async fn bound_socket_reserves_its_port() -> [Option<ErrorKind>; 3] {
    let (_listener, server) = listen().await;
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(LOCAL.parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap();
    let second_socket = kind(TcpSocket::new_v4().unwrap().bind(address));
    let before_connecting = kind(TcpListener::bind(address).await);
    let stream = socket.connect(server).await.unwrap();
    assert_eq!(stream.local_addr().unwrap(), address);
    let after_connecting = kind(TcpListener::bind(address).await);
    [second_socket, before_connecting, after_connecting]
}

async fn closed_connection_blocks_its_port_without_reuseaddr() -> [Option<ErrorKind>; 2] {
    let (mut client, server) = connected().await;
    let address = server.local_addr().unwrap();
    drop(server);
    assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
    drop(client);
    [false, true].map(|reuses| {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(reuses).unwrap();
        kind(socket.bind(address))
    })
}

async fn peek_does_not_consume_bytes() -> (usize, String) {
    let (mut one, mut other) = connected().await;
    one.write_all(b"look").await.unwrap();
    let mut bytes = [0; 4];
    let mut count = 0;
    while count < 4 {
        count = other.peek(&mut bytes).await.unwrap();
        yield_now().await;
    }
    let mut again = [0; 4];
    other.read_exact(&mut again).await.unwrap();
    (count, String::from_utf8_lossy(&again).into_owned())
}

async fn try_read_does_not_block() -> (Option<ErrorKind>, Option<usize>) {
    let (one, mut other) = connected().await;
    let mut bytes = [0; 8];
    let early = kind(one.try_read(&mut bytes));
    other.write_all(b"now").await.unwrap();
    let reading = async {
        loop {
            one.readable().await.unwrap();
            match one.try_read(&mut bytes) {
                Ok(count) => return count,
                Err(error) => assert_eq!(error.kind(), ErrorKind::WouldBlock),
            }
        }
    };
    (early, timeout(LONG, reading).await.ok())
}

async fn socket_options_are_read_back() -> (bool, bool, u32) {
    let (one, _other) = connected().await;
    one.set_nodelay(true).unwrap();
    let nodelay = one.nodelay().unwrap();
    one.set_nodelay(false).unwrap();
    one.set_ttl(42).unwrap();
    (nodelay, one.nodelay().unwrap(), one.ttl().unwrap())
}

async fn cancelled_read_loses_no_data() -> (bool, u8) {
    let (mut one, mut other) = connected().await;
    let late = timeout(millis(20), one.read_u8()).await.is_err();
    other.write_u8(3).await.unwrap();
    (late, one.read_u8().await.unwrap())
}

async fn many_connections_are_served() -> usize {
    let (listener, address) = listen().await;
    let server = tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            drop(tokio::spawn(async move {
                let (read, mut write) = stream.into_split();
                let mut lines = BufReader::new(read).lines();
                while let Ok(Some(line)) = lines.next_line().await {
                    let response = format!("{line}!\n");
                    write.write_all(response.as_bytes()).await.unwrap();
                }
            }));
        }
    });
    let clients = (0..20).map(|number| async move {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let request = format!("{number}\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line).await.unwrap();
        line == format!("{number}!\n")
    });
    let clients: tokio::task::JoinSet<bool> = clients.collect();
    let right = clients.join_all().await.into_iter().filter(|right| *right);
    server.abort();
    right.count()
}

async fn copy_bidirectional_relays_both_ways() -> (u64, u64, String) {
    let (mut one, mut left) = connected().await;
    let (mut right, mut other) = connected().await;
    let between = tokio::spawn(async move { copy_bidirectional(&mut left, &mut right).await });
    one.write_all(b"to the right").await.unwrap();
    one.shutdown().await.unwrap();
    let text = read_all(&mut other).await;
    other.write_all(b"back").await.unwrap();
    other.shutdown().await.unwrap();
    let back = read_all(&mut one).await;
    let (sent, returned) = between.await.unwrap().unwrap();
    (sent, returned, text + &back)
}

async fn host_names_are_resolved() -> (bool, Vec<SocketAddr>) {
    let mut local = lookup_host("localhost:80").await.unwrap();
    let literal = lookup_host("127.0.0.1:81").await.unwrap();
    let has_loopback = local.any(|address| address == ([127, 0, 0, 1], 80).into());
    (has_loopback, literal.collect())
}

async fn address_without_a_port_is_invalid() -> Option<ErrorKind> {
    kind(TcpStream::connect("localhost").await)
}
