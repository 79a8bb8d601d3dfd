//! TCP listeners.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, ready};

use steadfast_sim::{SimRuntime, sockets};

use super::address::{ToSocketAddrs, resolve};
use super::first_of;
use super::stream::TcpStream;

/// A TCP socket that listens for connections; see [`tokio::net::TcpListener`].
#[derive(Debug)]
pub struct TcpListener(pub(super) Listener);

#[derive(Debug)]
pub(super) enum Listener {
    System(tokio::net::TcpListener),
    Simulated(sockets::TcpListener),
}

impl TcpListener {
    /// Maximum number of pending connections. Same value as in tokio.
    const BACKLOG: u32 = 1024;

    /// Creates a listener on the first address that can be bound.
    ///
    /// # Errors
    ///
    /// Returns an error if none of the addresses can be bound.
    pub async fn bind<A: ToSocketAddrs>(addr: A) -> io::Result<Self> {
        let addresses = resolve(addr).await?;
        let Some(runtime) = SimRuntime::current() else {
            let listener = tokio::net::TcpListener::bind(&addresses[..]).await?;
            return Ok(Self(Listener::System(listener)));
        };
        let bind = |address| sockets::TcpListener::bind(&runtime, address, Self::BACKLOG);
        let listener = first_of(&addresses, bind)?;
        Ok(Self(Listener::Simulated(listener)))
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
            Listener::System(listener) => {
                let (stream, peer) = listener.accept().await?;
                Ok((TcpStream::system(stream), peer))
            }
            Listener::Simulated(_) => poll_fn(|context| self.poll_accept(context)).await,
        }
    }

    /// Polling version of [`accept`](Self::accept).
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        Poll::Ready(match &self.0 {
            Listener::System(listener) => {
                let accepted = ready!(listener.poll_accept(cx));
                accepted.map(|(stream, peer)| (TcpStream::system(stream), peer))
            }
            Listener::Simulated(listener) => {
                let accepted = ready!(listener.poll_accept(cx));
                accepted.map(|(stream, peer)| (TcpStream::simulated(stream), peer))
            }
        })
    }

    /// Wraps a standard listener, which must be in non-blocking mode.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket cannot be registered with the current tokio runtime.
    pub fn from_std(listener: std::net::TcpListener) -> io::Result<Self> {
        let listener = tokio::net::TcpListener::from_std(listener)?;
        Ok(Self(Listener::System(listener)))
    }

    /// Returns the local address of the listener.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match &self.0 {
            Listener::System(listener) => listener.local_addr(),
            Listener::Simulated(listener) => Ok(listener.local_addr()),
        }
    }
}
