//! TCP listeners.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, ready};

use steadfast_sim::__private::{Protocol, Socket, SocketOption};
use steadfast_sim::SimRuntime;

use super::Backend::{self, Simulated, System};
use super::address::{ToSocketAddrs, resolve};
use super::first_of;
use super::stream::TcpStream;
use crate::budget::with_budget;

/// A TCP socket that listens for connections; see [`tokio::net::TcpListener`].
#[derive(Debug)]
pub struct TcpListener(pub(super) Backend<tokio::net::TcpListener>);

impl TcpListener {
    /// The backlog that tokio passes to `listen`, through mio.
    const BACKLOG: u32 = 128;

    /// Creates a listener on the first address that can be bound.
    ///
    /// # Errors
    ///
    /// Returns an error if none of the addresses can be bound.
    pub async fn bind<A: ToSocketAddrs>(addr: A) -> io::Result<Self> {
        let addresses = resolve(addr).await?;
        let Some(runtime) = SimRuntime::current() else {
            let listener = tokio::net::TcpListener::bind(&addresses[..]).await?;
            return Ok(Self(System(listener)));
        };
        first_of(&addresses, |address| {
            let socket = Socket::new(&runtime, Protocol::Tcp, address.is_ipv6());
            socket.set_option(SocketOption::ReuseAddress, 1)?;
            socket.bind(address)?;
            socket.listen(Self::BACKLOG)?;
            Ok(Self(Simulated(socket.into())))
        })
    }

    /// Accepts the next connection and returns it with the peer's address.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future accepts no connection.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        match &self.0 {
            System(listener) => {
                let (stream, peer) = listener.accept().await?;
                Ok((TcpStream(System(stream)), peer))
            }
            Simulated(_) => poll_fn(|context| self.poll_accept(context)).await,
        }
    }

    /// Polling version of [`accept`](Self::accept).
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        Poll::Ready(match &self.0 {
            System(listener) => {
                let accepted = ready!(listener.poll_accept(cx));
                accepted.map(|(stream, peer)| (TcpStream(System(stream)), peer))
            }
            Simulated(listener) => {
                listener.expect_nonblocking();
                let accepted = ready!(with_budget(cx, |cx| listener.poll_accept(cx)));
                accepted.map(|(stream, peer)| (TcpStream(Simulated(stream.into())), peer))
            }
        })
    }

    /// Returns and clears the value of `SO_ERROR`, which a simulated listener never sets.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn take_error(&self) -> io::Result<Option<io::Error>> {
        match &self.0 {
            // tokio has this method only since 1.55.
            System(listener) => socket2::SockRef::from(listener).take_error(),
            Simulated(_) => Ok(None),
        }
    }

    /// Returns the local address of the listener.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, |listener| listener.local_addr())
    }
}
