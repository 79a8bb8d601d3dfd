//! Descriptors, options and addresses, on a simulated node and in a network namespace like it.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::io::ErrorKind::{
    self, AddrInUse, AddrNotAvailable, ConnectionRefused, ConnectionReset, InvalidInput,
    PermissionDenied, WouldBlock,
};
use std::io::{self, Read, Write};
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr};
use std::ops::RangeInclusive;
use std::time::Duration;

use socket2::{Domain, SockRef, Socket, Type};
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::time::timeout;

use crate::streams::kind;

macro_rules! cases {
    ($($name:ident)*) => {
        mod cases {$(
            #[test]
            fn $name() {
                crate::on_one_host(super::PORTS, super::$name);
            }
        )*}
    };
}

cases! {
    options_are_shared_with_the_descriptor_and_inherited
    converted_stream_stays_open_until_its_last_descriptor_closes
    async_io_waits_for_more_data
    small_buffers_block_a_writer_and_drop_datagrams
    ephemeral_ports_run_out_for_each_peer
    misuse_is_rejected
    user_timeout_ends_a_wait_for_the_window
    many_tasks_wait_for_one_socket
    listeners_share_a_port_by_family_or_with_reuseport
    broadcast_needs_permission_and_reaches_wildcards
    multicast_reaches_a_host_while_any_socket_is_a_member
}

const PORTS: RangeInclusive<u16> = 50_000..=50_003;
const ANY: Ipv4Addr = Ipv4Addr::UNSPECIFIED;

/// The time after which nothing more is expected to happen.
const QUIET: Duration = Duration::from_millis(200);

async fn connect(listener: &TcpListener) -> io::Result<(TcpStream, TcpStream)> {
    let client = TcpStream::connect(listener.local_addr()?).await?;
    Ok((client, listener.accept().await?.0))
}

/// Returns the first bytes of the datagrams that arrive, in ascending order.
async fn received(socket: &UdpSocket) -> Vec<u8> {
    let mut all = Vec::new();
    let mut next = [0];
    while let Ok(Ok(_)) = timeout(QUIET, socket.recv(&mut next)).await {
        all.extend(next);
    }
    all.sort_unstable();
    all
}

fn bind_shared(address: impl Into<SocketAddr>) -> io::Result<UdpSocket> {
    let address = address.into();
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, None)?;
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    UdpSocket::from_std(socket.into())
}

async fn options_are_shared_with_the_descriptor_and_inherited() -> io::Result<()> {
    let listener = TcpListener::bind("10.0.0.1:80").await?;
    let options = SockRef::from(&listener);
    options.set_tcp_nodelay(true)?;
    options.set_linger(Some(Duration::ZERO))?;
    options.set_recv_buffer_size(10_000)?;
    options.set_send_buffer_size(1)?;
    let (mut client, server) = connect(&listener).await?;
    assert!(server.nodelay()? && !client.nodelay()?);
    let options = SockRef::from(&server);
    assert_eq!(options.recv_buffer_size()?, 20_000);
    assert_eq!(options.send_buffer_size()?, 4_608);
    assert_eq!(options.tcp_keepalive_time()?.as_secs(), 7_200);
    assert_eq!(kind(server.set_ttl(256)), Some(InvalidInput));
    drop(server);
    assert_eq!(kind(client.read_u8().await), Some(ConnectionReset));
    Ok(())
}

async fn converted_stream_stays_open_until_its_last_descriptor_closes() -> io::Result<()> {
    let listener = TcpListener::bind("10.0.0.1:80").await?;
    let (client, mut server) = connect(&TcpListener::from_std(listener.into_std()?)?).await?;
    let mut standard = client.into_std()?;
    assert_eq!(standard.peer_addr()?, server.local_addr()?);
    assert_eq!(kind(standard.read(&mut [0])), Some(WouldBlock));
    let mut client = TcpStream::from_std(standard.try_clone()?)?;
    client.write_u8(1).await?;
    drop(client);
    standard.write_all(&[2])?;
    standard.shutdown(Shutdown::Read)?;
    assert_eq!(standard.read(&mut [0])?, 0);
    drop(standard);
    assert_eq!(server.read_u16().await?, 0x0102);
    assert_eq!(server.read(&mut [0]).await?, 0);
    // tokio updates the readiness only when its runtime waits.
    tokio::time::sleep(QUIET).await;
    assert!(server.ready(Interest::READABLE).await?.is_read_closed());
    Ok(())
}

async fn async_io_waits_for_more_data() -> io::Result<()> {
    let (mut client, server) = connect(&TcpListener::bind("10.0.0.1:80").await?).await?;
    let peek_two = || match SockRef::from(&server).peek(&mut [MaybeUninit::uninit(); 2])? {
        2 => Ok(()),
        _ => Err(WouldBlock.into()),
    };
    let mut peeked =
        std::pin::pin!(server.async_io(Interest::READABLE | Interest::WRITABLE, peek_two));
    client.write_u8(1).await?;
    assert!(timeout(QUIET, &mut peeked).await.is_err());
    client.write_u8(2).await?;
    peeked.await
}

async fn small_buffers_block_a_writer_and_drop_datagrams() -> io::Result<()> {
    let listener = TcpListener::bind("10.0.0.1:80").await?;
    SockRef::from(&listener).set_recv_buffer_size(1)?;
    let (mut client, mut server) = connect(&listener).await?;
    SockRef::from(&client).set_send_buffer_size(1)?;
    let mut rest = &[0; 30_000][..];
    let written = timeout(QUIET, client.write_all_buf(&mut rest)).await;
    assert!(written.is_err());
    let mut all = vec![0; 30_000];
    tokio::try_join!(client.write_all(rest), server.read_exact(&mut all))?;

    let socket = UdpSocket::bind("10.0.0.1:80").await?;
    SockRef::from(&socket).set_recv_buffer_size(1)?;
    for number in 0..3 {
        socket.send_to(&[number; 3_000], "10.0.0.1:80").await?;
    }
    assert_eq!(received(&socket).await, [0]);
    Ok(())
}

async fn ephemeral_ports_run_out_for_each_peer() -> io::Result<()> {
    let mut held = Vec::new();
    for address in ["10.0.0.1:80", "10.0.0.1:81"] {
        let listener = TcpListener::bind(address).await?;
        for _ in PORTS {
            held.push(connect(&listener).await?);
        }
        assert_eq!(kind(connect(&listener).await), Some(AddrNotAvailable));
    }
    assert!(PORTS.contains(&held[0].0.local_addr()?.port()));
    assert_eq!(kind(TcpListener::bind("0.0.0.0:0").await), Some(AddrInUse));
    Ok(())
}

async fn listeners_share_a_port_by_family_or_with_reuseport() -> io::Result<()> {
    let listen = |socket: TcpSocket, address: &str| {
        socket.bind(address.parse().unwrap())?;
        socket.listen(8)
    };
    let shared = || {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseport(true)?;
        listen(socket, "0.0.0.0:80")
    };
    let _listeners = (shared()?, shared()?);
    assert_eq!(kind(TcpListener::bind("[::]:80").await), Some(AddrInUse));
    let refused = TcpStream::connect("[fd00::1]:80").await;
    assert_eq!(kind(refused), Some(ConnectionRefused));
    let socket = TcpSocket::new_v6()?;
    SockRef::from(&socket).set_only_v6(true)?;
    let listener = listen(socket, "[::]:80")?;
    let _client = TcpStream::connect("[fd00::1]:80").await?;
    assert_eq!(listener.accept().await?.1.ip().to_string(), "fd00::1");
    let foreign = TcpListener::bind("[fd00::9]:81").await;
    assert_eq!(kind(foreign), Some(AddrNotAvailable));
    Ok(())
}

async fn broadcast_needs_permission_and_reaches_wildcards() -> io::Result<()> {
    let (first, last) = (bind_shared((ANY, 9))?, bind_shared((ANY, 9))?);
    let exact = bind_shared(([10, 0, 0, 1], 9))?;
    let denied = first.send_to(&[0], "255.255.255.255:9").await;
    assert_eq!(kind(denied), Some(PermissionDenied));
    first.set_broadcast(true)?;
    for (number, to) in (1..).zip(["255.255.255.255", "10.255.255.255", "127.0.0.1", "10.0.0.1"]) {
        first.send_to(&[number], (to, 9)).await?;
    }
    assert_eq!(received(&first).await, [1, 2]);
    assert_eq!(received(&last).await, [1, 2, 3]);
    assert_eq!(received(&exact).await, [4]);
    Ok(())
}

async fn multicast_reaches_a_host_while_any_socket_is_a_member() -> io::Result<()> {
    let group = Ipv4Addr::new(239, 1, 2, 3);
    let (member, other) = (bind_shared((ANY, 9))?, bind_shared((group, 9))?);
    member.join_multicast_v4(group, ANY)?;
    assert_eq!(kind(member.join_multicast_v4(group, ANY)), Some(AddrInUse));
    assert_eq!(kind(member.join_multicast_v4(ANY, ANY)), Some(InvalidInput));
    member.send_to(&[1], (group, 9)).await?;
    member.set_multicast_loop_v4(false)?;
    member.send_to(&[2], (group, 9)).await?;
    assert_eq!(received(&other).await, [1]);
    member.leave_multicast_v4(group, ANY)?;
    let left_again = member.leave_multicast_v4(group, ANY);
    assert_eq!(kind(left_again), Some(AddrNotAvailable));
    other.send_to(&[3], (group, 9)).await?;
    assert_eq!(received(&member).await, [1]);

    let group: Ipv6Addr = "ff05::7".parse().unwrap();
    let member = UdpSocket::bind("[::]:10").await?;
    member.join_multicast_v6(&group, 0)?;
    member.send_to(&[4], (group, 10)).await?;
    assert_eq!(member.peek_sender().await?.to_string(), "[fd00::1]:10");
    member.set_multicast_loop_v6(false)?;
    member.send_to(&[5], (group, 10)).await?;
    assert_eq!(received(&member).await, [4]);
    Ok(())
}

async fn misuse_is_rejected() -> io::Result<()> {
    let closed = SocketAddr::from(([10, 0, 0, 1], 80));
    assert!(std::net::TcpStream::connect_timeout(&closed, QUIET).is_err());
    assert_eq!(kind(TcpSocket::new_v6()?.bind(closed)), Some(InvalidInput));
    let local = UdpSocket::bind("127.0.0.1:0").await?;
    let unreachable = local.connect("10.255.0.1:9").await;
    assert_eq!(kind(unreachable), Some(InvalidInput));

    assert!(tokio::net::lookup_host("LOCALHOST:0").await.is_ok());
    let to_port_zero = local.send_to(&[], "127.0.0.1:0").await;
    assert_eq!(kind(to_port_zero), Some(InvalidInput));

    let new = || Socket::new(Domain::IPV4, Type::STREAM.nonblocking(), None);
    let (never_listens, connecting) = (new()?, new()?);
    never_listens.bind(&closed.into())?;
    let _listener = TcpListener::from_std(never_listens.into())?;
    connecting.connect(&closed.into()).unwrap_err();
    let mut stream = TcpStream::from_std(connecting.into())?;
    assert_eq!(kind(stream.write_u8(1).await), Some(ConnectionRefused));
    Ok(())
}

async fn user_timeout_ends_a_wait_for_the_window() -> io::Result<()> {
    let (mut client, _server) = connect(&TcpListener::bind("10.0.0.1:80").await?).await?;
    SockRef::from(&client).set_tcp_user_timeout(Some(QUIET))?;
    let copied = tokio::io::copy(&mut tokio::io::repeat(0), &mut client).await;
    assert_eq!(kind(copied), Some(ErrorKind::TimedOut));
    Ok(())
}

async fn many_tasks_wait_for_one_socket() -> io::Result<()> {
    let socket = std::sync::Arc::new(UdpSocket::bind("10.0.0.1:80").await?);
    let wait = |socket: std::sync::Arc<UdpSocket>| async move { socket.readable().await };
    let tasks = tokio::task::JoinSet::from_iter(std::iter::repeat_n(socket.clone(), 100).map(wait));
    tokio::time::sleep(10 * QUIET).await;
    socket.send_to(&[], "10.0.0.1:80").await?;
    tasks.join_all().await.into_iter().collect()
}
