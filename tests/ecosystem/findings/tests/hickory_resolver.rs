//! Bugs in hickory-resolver 0.26.4.

use std::{net::SocketAddr, time::Duration};

use futures::FutureExt;
use hickory_resolver::Resolver;
use hickory_resolver::config::{NameServerConfig, ResolverConfig, ServerOrderingStrategy};
use hickory_resolver::net::{NetError, runtime::TokioRuntimeProvider};
use tokio::net::{TcpListener, UdpSocket};

/// Looks up a name on the given servers, each a UDP and a TCP address, and expects a timeout.
async fn time_out(servers: &[[SocketAddr; 2]]) {
    let servers = servers.iter().map(|[udp, tcp]| {
        let mut server = NameServerConfig::udp_and_tcp(udp.ip());
        server.connections[0].port = udp.port();
        server.connections[1].port = tcp.port();
        server
    });
    let config = ResolverConfig::from_name_servers(servers.collect());
    let mut builder = Resolver::builder_with_config(config, TokioRuntimeProvider::default());
    builder.options_mut().timeout = Duration::from_millis(300);
    builder.options_mut().try_tcp_on_error = true;
    builder.options_mut().server_ordering_strategy = ServerOrderingStrategy::UserProvidedOrder;
    let result = builder.build().unwrap().ipv4_lookup("name.test.").await;
    assert!(matches!(result, Err(NetError::Timeout)), "{result:?}");
}

async fn silent_server() -> ([SocketAddr; 2], UdpSocket, TcpListener) {
    let udp = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
    (
        [udp.local_addr(), tcp.local_addr()].map(Result::unwrap),
        udp,
        tcp,
    )
}

/// The deadline in `PoolState::try_send` equals the timeout of one server, so the first two use it up.
#[tokio::test]
async fn third_server_is_never_queried_if_two_are_silent() {
    let (first, second, third) = tokio::join!(silent_server(), silent_server(), silent_server());
    time_out(&[first.0, second.0, third.0]).await;
    assert!(second.1.try_recv(&mut [0; 512]).is_ok());
    assert!(third.1.try_recv(&mut [0; 512]).is_err());
}

/// No code reads `ResolverOpts::try_tcp_on_error`.
#[tokio::test]
async fn try_tcp_on_error_has_no_effect() {
    let (addresses, _udp, tcp) = silent_server().await;
    time_out(&[addresses]).await;
    assert!(tcp.accept().now_or_never().is_none());
}
