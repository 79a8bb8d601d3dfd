//! Names, groups, settings and descriptors between simulated hosts.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::ops::RangeInclusive;

use socket2::{Domain, SockRef, Socket, TcpKeepalive, Type};
use steadfast_sim::sockets::SocketSettings;
use steadfast_sim::{Test, fault, this_test};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::time::{Instant, sleep, timeout};

use crate::hosts::assert_fails;
use crate::ownership::SECOND;
use crate::streams::kind;

fn test() -> Test {
    this_test().no_faults().seeds(0..2).no_census()
}

/// Runs a case of `linux.rs` on `n1`.
pub(crate) fn on_one_host<F>(ports: RangeInclusive<u16>, case: fn() -> F)
where
    F: Future<Output = io::Result<()>> + 'static,
{
    let settings = SocketSettings::default().ipv6().simulate_std();
    let test = test()
        .sockets(settings.ephemeral_ports(ports))
        .allow_site("blocking socket");
    let host = move || async move { timeout(5 * SECOND, case()).await? };
    test.host("host", host).run_programs();
}

async fn silent_server() -> io::Result<()> {
    let _listener = TcpListener::bind("[::]:80").await?;
    std::future::pending().await
}

#[test]
fn socket_of_a_library_resolves_a_host_and_keeps_its_keepalive() {
    let client = async || {
        let socket = Socket::new(Domain::IPV4, Type::STREAM.nonblocking(), None)?;
        socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(SECOND).with_interval(SECOND))?;
        assert!("unknown:80".to_socket_addrs().is_err());
        let address = "server:80".to_socket_addrs()?.next().unwrap();
        let mut stream = TcpSocket::from_std_stream(socket.into())
            .connect(address)
            .await?;
        SockRef::from(&stream).set_tcp_keepalive(&TcpKeepalive::new().with_retries(2))?;
        fault::partition("client", "server");
        let start = Instant::now();
        assert_eq!(kind(stream.read_u8().await), Some(ErrorKind::TimedOut));
        assert_eq!(start.elapsed().as_secs(), 3);
        io::Result::Ok(())
    };
    let test = test().host("server", silent_server).check_determinism();
    test.client("client", client).run_programs();
}

#[test]
fn real_listener_is_replaced_and_leaves_no_descriptor_of_the_machine() {
    let client = async || {
        let count = || std::fs::read_dir("/proc/self/fd").map(Iterator::count);
        let before = count()?;
        let real = std::net::TcpListener::bind("127.0.0.1:0")?;
        real.set_nonblocking(true)?;
        let listener = TcpListener::from_std(real)?;
        assert_eq!(listener.local_addr()?.port(), 32_768);
        let stream = TcpStream::connect("localhost:32768").await?.into_std()?;
        assert_eq!(count()?, before);
        stream.set_nonblocking(false)?;
        assert_eq!(kind(stream.peek(&mut [0])), Some(ErrorKind::Unsupported));
        io::Result::Ok(())
    };
    let test = test()
        .allow_real_io("127.0.0.1")
        .allow_site("blocking socket")
        .client("client", client);
    test.run_programs();
}

#[test]
fn settings_apply_to_names_and_buffers() {
    let client = async || {
        let found: Vec<SocketAddr> = "server:80".to_socket_addrs()?.collect();
        assert_eq!(format!("{found:?}"), "[[fd00::1]:80, 10.0.0.1:80]");
        assert!("unknown:80".to_socket_addrs().is_err());
        let stream = TcpStream::connect("server:80").await?;
        assert_eq!(stream.local_addr()?.ip().to_string(), "fd00::ff:1");
        assert_eq!(stream.try_write(&[0; 100])?, 30);
        sleep(SECOND).await;
        assert_eq!(stream.try_write(&[0; 100])?, 20);
        io::Result::Ok(())
    };
    let settings = SocketSettings::default().ipv6().simulate_std();
    let test = test().sockets(settings.tcp_buffers(30, 20));
    test.host("server", silent_server)
        .client("client", client)
        .run_programs();
}

#[test]
fn datagram_for_a_group_reaches_each_member_over_its_own_link() {
    const GROUP: Ipv4Addr = Ipv4Addr::new(239, 0, 0, 1);
    async fn responder(joins: bool) -> io::Result<()> {
        let socket = UdpSocket::bind("0.0.0.0:9").await?;
        if joins {
            socket.join_multicast_v4(GROUP, Ipv4Addr::UNSPECIFIED)?;
        }
        loop {
            let (_, from) = socket.recv_from(&mut []).await?;
            socket.send_to(&[], from).await?;
        }
    }
    let client = async || {
        let socket = UdpSocket::bind("0.0.0.0:0").await?;
        socket.set_broadcast(true)?;
        let responses = async |to: Ipv4Addr| {
            socket.send_to(&[], (to, 9)).await.unwrap();
            sleep(SECOND).await;
            std::iter::from_fn(|| socket.try_recv(&mut []).ok()).count()
        };
        assert_eq!(responses(Ipv4Addr::BROADCAST).await, 3);
        assert_eq!(responses(GROUP).await, 2);
        fault::partition_oneway("client", "first");
        assert_eq!(responses(GROUP).await, 1);
        socket.set_multicast_ttl_v4(0)?;
        assert_eq!(responses(GROUP).await, 0);
        io::Result::Ok(())
    };
    test()
        .host("first", || responder(true))
        .host("second", || responder(true))
        .host("outsider", || responder(false))
        .client("client", client)
        .run_programs();
}

#[test]
fn blocking_socket_in_tokio_fails_the_run() {
    let client = async || {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        let listener = TcpSocket::from_std_stream(socket.into()).listen(1)?;
        assert!(timeout(SECOND, listener.accept()).await.is_err());
        io::Result::Ok(())
    };
    let test = test().client("client", client);
    assert_fails(test, &["`set_nonblocking(true)`"]);
}
