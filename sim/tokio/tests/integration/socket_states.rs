//! The addresses, backlog and readiness of sockets on the loopback interface.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::time::{sleep, timeout};

use crate::streams::kind;

crate::behaviours! {
    Real:
    default_backlog_queues_129_connections
    listener_queues_one_more_than_its_backlog
    datagram_has_the_bound_address_of_its_sender
    wildcard_socket_sends_from_localhost
    unspecified_destination_is_localhost
    refused_datagram_is_an_error_but_not_readable
    stream_has_no_peer_after_both_ends_closed
}

const LOCAL: &str = "127.0.0.1:0";

/// Longer than any exchange of packets, and shorter than the retransmission of a SYN.
const QUIET: Duration = Duration::from_millis(300);

/// Returns the number of connections that succeed without an `accept`, up to 200.
async fn queued_connections(listener: TcpListener) -> io::Result<usize> {
    let address = listener.local_addr()?;
    let mut streams = Vec::new();
    while streams.len() < 200
        && let Ok(stream) = timeout(QUIET, TcpStream::connect(address)).await
    {
        streams.push(stream?);
    }
    Ok(streams.len())
}

async fn default_backlog_queues_129_connections() -> io::Result<usize> {
    queued_connections(TcpListener::bind(LOCAL).await?).await
}

async fn listener_queues_one_more_than_its_backlog() -> io::Result<usize> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(LOCAL.parse().unwrap())?;
    queued_connections(socket.listen(2)?).await
}

async fn datagram_has_the_bound_address_of_its_sender() -> io::Result<(IpAddr, bool)> {
    let server = UdpSocket::bind(LOCAL).await?;
    let client = UdpSocket::bind("127.0.0.2:0").await?;
    client.send_to(&[], server.local_addr()?).await?;
    let (_, from) = server.recv_from(&mut []).await?;
    server.send_to(&[], from).await?;
    let has_reply = timeout(QUIET, client.recv(&mut [])).await.is_ok();
    Ok((from.ip(), has_reply))
}

async fn wildcard_socket_sends_from_localhost() -> io::Result<[IpAddr; 2]> {
    let listener = TcpListener::bind("127.0.0.2:0").await?;
    let stream = TcpStream::connect(listener.local_addr()?).await?;
    let server = UdpSocket::bind("127.0.0.2:0").await?;
    let client = UdpSocket::bind("0.0.0.0:0").await?;
    client.send_to(&[], server.local_addr()?).await?;
    Ok([stream.local_addr()?.ip(), server.peek_sender().await?.ip()])
}

async fn unspecified_destination_is_localhost() -> io::Result<[IpAddr; 5]> {
    let any = Ipv4Addr::UNSPECIFIED;
    let listener = TcpListener::bind(LOCAL).await?;
    let stream = TcpStream::connect((any, listener.local_addr()?.port())).await?;
    let server = UdpSocket::bind(LOCAL).await?;
    let client = UdpSocket::bind((any, 0)).await?;
    let to_server = (any, server.local_addr()?.port());
    client.send_to(&[], to_server).await?;
    client.connect(to_server).await?;
    let addresses = [
        stream.local_addr()?,
        stream.peer_addr()?,
        listener.accept().await?.1,
        server.peek_sender().await?,
        client.peer_addr()?,
    ];
    Ok(addresses.map(|address| address.ip()))
}

async fn refused_datagram_is_an_error_but_not_readable()
-> io::Result<(bool, bool, Option<ErrorKind>)> {
    let socket = UdpSocket::bind(LOCAL).await?;
    let closed = UdpSocket::bind(LOCAL).await?.local_addr()?;
    socket.connect(closed).await?;
    socket.send(&[]).await?;
    let is_readable = timeout(QUIET, socket.readable()).await.is_ok();
    let has_error = socket.ready(Interest::ERROR).await?.is_error();
    Ok((is_readable, has_error, kind(socket.recv(&mut []).await)))
}

async fn stream_has_no_peer_after_both_ends_closed() -> io::Result<Vec<Option<ErrorKind>>> {
    let listener = TcpListener::bind(LOCAL).await?;
    let client = TcpStream::connect(listener.local_addr()?).await?;
    let mut ends = [client, listener.accept().await?.0];
    ends[0].write_u8(1).await?;
    let mut errors = Vec::new();
    for closing in 0..2 {
        ends[closing].shutdown().await?;
        sleep(QUIET).await;
        errors.extend(ends.iter().map(|end| kind(end.peer_addr())));
    }
    // The received data outlasts the connection.
    ends[1].read_u8().await?;
    Ok(errors)
}
