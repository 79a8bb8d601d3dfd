//! Connections.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{
    AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy, copy_bidirectional,
};
use tokio::net::{TcpListener, TcpSocket, TcpStream, lookup_host};
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

crate::behaviours! {
    Real:
    both_ends_know_each_other
    a_port_is_given_to_who_asks_for_none
    a_port_has_one_listener
    a_port_is_free_after_its_listener
    a_closed_port_refuses
    a_connection_waits_to_be_accepted
    a_listener_that_is_gone_refuses
    bytes_arrive_in_order_and_once
    a_stream_ends_after_what_was_sent
    half_a_stream_can_be_closed
    the_writing_half_closes_when_it_is_dropped
    halves_come_together_again
    a_reader_that_is_slow_holds_the_writer_back
    a_peer_that_is_gone_breaks_the_stream
    unread_bytes_reset_the_stream
    a_linger_of_nothing_resets_the_stream
    shutdown_after_reset_succeeds
    bound_socket_reserves_its_port
    closed_connection_blocks_its_port_without_reuseaddr
    a_peek_takes_nothing
    trying_to_read_does_not_wait
    options_are_kept
    a_read_can_be_given_up
    many_connections_are_served
    two_streams_are_joined
    names_are_looked_up
    a_name_without_a_port_is_no_address
}

const LOCAL: &str = "127.0.0.1:0";

/// Long enough for any operation that terminates.
const LONG: Duration = Duration::from_secs(20);

/// Returns the connecting and accepting ends of a local connection.
async fn connected() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let address = listener.local_addr().unwrap();
    let (asked, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
    (asked.unwrap(), accepted.unwrap().0)
}

fn kind<T>(result: io::Result<T>) -> Option<ErrorKind> {
    result.err().map(|error| error.kind())
}

async fn both_ends_know_each_other() -> (bool, bool, bool) {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let address = listener.local_addr().unwrap();
    let asked = TcpStream::connect(address).await.unwrap();
    let (accepted, peer) = listener.accept().await.unwrap();
    (
        asked.local_addr().unwrap() == peer,
        asked.peer_addr().unwrap() == address,
        accepted.local_addr().unwrap() == address && accepted.peer_addr().unwrap() == peer,
    )
}

async fn a_port_is_given_to_who_asks_for_none() -> (bool, bool) {
    let one = TcpListener::bind(LOCAL)
        .await
        .unwrap()
        .local_addr()
        .unwrap();
    let listener = TcpListener::bind("0.0.0.0:0").await.unwrap();
    let other = listener.local_addr().unwrap();
    (
        one.port() != 0,
        other.ip().is_unspecified() && other.port() != 0,
    )
}

async fn a_port_has_one_listener() -> Option<ErrorKind> {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    kind(TcpListener::bind(listener.local_addr().unwrap()).await)
}

async fn a_port_is_free_after_its_listener() -> Option<ErrorKind> {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let address = listener.local_addr().unwrap();
    drop(listener);
    kind(TcpListener::bind(address).await)
}

/// Returns an address with no listener.
async fn closed() -> SocketAddr {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    listener.local_addr().unwrap()
}

async fn a_closed_port_refuses() -> Option<ErrorKind> {
    kind(TcpStream::connect(closed().await).await)
}

async fn a_connection_waits_to_be_accepted() -> String {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let mut asked = TcpStream::connect(listener.local_addr().unwrap())
        .await
        .unwrap();
    asked.write_all(b"early").await.unwrap();
    drop(asked);
    let (mut accepted, _) = listener.accept().await.unwrap();
    let mut text = String::new();
    accepted.read_to_string(&mut text).await.unwrap();
    text
}

async fn a_listener_that_is_gone_refuses() -> (Option<ErrorKind>, u8) {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut asked = TcpStream::connect(address).await.unwrap();
    let (mut accepted, _) = listener.accept().await.unwrap();
    drop(listener);
    // Accepted connections stay open.
    accepted.write_u8(5).await.unwrap();
    (
        kind(TcpStream::connect(address).await),
        asked.read_u8().await.unwrap(),
    )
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

async fn a_stream_ends_after_what_was_sent() -> (usize, usize, usize) {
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

async fn half_a_stream_can_be_closed() -> (usize, Option<ErrorKind>, String) {
    let (mut one, mut other) = connected().await;
    one.shutdown().await.unwrap();
    let mut bytes = [0; 8];
    let end = other.read(&mut bytes).await.unwrap();
    let broken = kind(one.write_all(b"x").await);
    other.write_all(b"still here").await.unwrap();
    drop(other);
    let mut text = String::new();
    one.read_to_string(&mut text).await.unwrap();
    (end, broken, text)
}

async fn the_writing_half_closes_when_it_is_dropped() -> (String, String) {
    let (one, mut other) = connected().await;
    let (mut read, mut write) = one.into_split();
    write.write_all(b"question").await.unwrap();
    drop(write);
    let mut question = String::new();
    other.read_to_string(&mut question).await.unwrap();
    other.write_all(b"answer").await.unwrap();
    drop(other);
    let mut answer = String::new();
    read.read_to_string(&mut answer).await.unwrap();
    (question, answer)
}

async fn halves_come_together_again() -> (bool, bool) {
    let (one, other) = connected().await;
    let (read, write) = one.into_split();
    let (foreign, _write) = other.into_split();
    let error = foreign.reunite(write).unwrap_err();
    (true, read.reunite(error.1).is_ok())
}

async fn a_reader_that_is_slow_holds_the_writer_back() -> (bool, bool) {
    let (mut one, mut other) = connected().await;
    let total = 16 << 20;
    let writing = tokio::spawn(async move {
        let part = vec![1; 1 << 16];
        for _ in 0..total / part.len() {
            one.write_all(&part).await.unwrap();
        }
    });
    sleep(Duration::from_millis(100)).await;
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
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(LONG, writing).await.ok()
}

async fn a_peer_that_is_gone_breaks_the_stream() -> bool {
    let (mut one, other) = connected().await;
    drop(other);
    // The peer responds to the first write with a reset, which may be reported once.
    let ends = [ErrorKind::BrokenPipe, ErrorKind::ConnectionReset];
    until_broken(&mut one)
        .await
        .is_some_and(|kind| ends.contains(&kind))
}

async fn unread_bytes_reset_the_stream() -> Option<ErrorKind> {
    let (mut one, other) = connected().await;
    one.write_all(b"never read").await.unwrap();
    other.readable().await.unwrap();
    drop(other);
    kind(one.read_u8().await)
}

async fn a_linger_of_nothing_resets_the_stream() -> Option<ErrorKind> {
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
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(LOCAL.parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap();
    let second_socket = kind(TcpSocket::new_v4().unwrap().bind(address));
    let before_connecting = kind(TcpListener::bind(address).await);
    let stream = socket
        .connect(listener.local_addr().unwrap())
        .await
        .unwrap();
    assert_eq!(stream.local_addr().unwrap(), address);
    [
        second_socket,
        before_connecting,
        kind(TcpListener::bind(address).await),
    ]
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

async fn a_peek_takes_nothing() -> (usize, String) {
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

async fn trying_to_read_does_not_wait() -> (Option<ErrorKind>, Option<usize>) {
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

async fn options_are_kept() -> (bool, bool, u32) {
    let (one, _other) = connected().await;
    one.set_nodelay(true).unwrap();
    let nodelay = one.nodelay().unwrap();
    one.set_nodelay(false).unwrap();
    one.set_ttl(42).unwrap();
    (nodelay, one.nodelay().unwrap(), one.ttl().unwrap())
}

async fn a_read_can_be_given_up() -> (bool, u8) {
    let (mut one, mut other) = connected().await;
    let late = timeout(Duration::from_millis(20), one.read_u8())
        .await
        .is_err();
    other.write_u8(3).await.unwrap();
    (late, one.read_u8().await.unwrap())
}

async fn many_connections_are_served() -> usize {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            drop(tokio::spawn(async move {
                let (read, mut write) = stream.into_split();
                let mut lines = BufReader::new(read).lines();
                while let Ok(Some(line)) = lines.next_line().await {
                    let answer = format!("{line}!\n");
                    write.write_all(answer.as_bytes()).await.unwrap();
                }
            }));
        }
    });
    let clients = (0..20).map(|number| async move {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream
            .write_all(format!("{number}\n").as_bytes())
            .await
            .unwrap();
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line).await.unwrap();
        line == format!("{number}!\n")
    });
    let clients: tokio::task::JoinSet<bool> = clients.collect();
    let right = clients.join_all().await.into_iter().filter(|right| *right);
    server.abort();
    right.count()
}

async fn two_streams_are_joined() -> (u64, u64, String) {
    let ((mut one, mut left), (mut right, mut other)) = (connected().await, connected().await);
    let between = tokio::spawn(async move { copy_bidirectional(&mut left, &mut right).await });
    one.write_all(b"to the right").await.unwrap();
    one.shutdown().await.unwrap();
    let mut text = String::new();
    other.read_to_string(&mut text).await.unwrap();
    other.write_all(b"back").await.unwrap();
    other.shutdown().await.unwrap();
    let mut back = String::new();
    one.read_to_string(&mut back).await.unwrap();
    let (sent, returned) = between.await.unwrap().unwrap();
    (sent, returned, text + &back)
}

async fn names_are_looked_up() -> (bool, Vec<SocketAddr>) {
    let mut local = lookup_host("localhost:80").await.unwrap();
    let literal = lookup_host("127.0.0.1:81").await.unwrap();
    (
        local.any(|address| address == ([127, 0, 0, 1], 80).into()),
        literal.collect(),
    )
}

async fn a_name_without_a_port_is_no_address() -> Option<ErrorKind> {
    kind(TcpStream::connect("localhost").await)
}
