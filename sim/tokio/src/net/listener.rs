//! TCP listeners.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, ready};

use steadfast_sim::{SimRuntime, sockets};

use super::address::{ToSocketAddrs, resolve};
use super::first_of;
use super::stream::TcpStream;
use super::system_only::{refuse_on_node, unsupported};

/// A TCP socket that listens for connections; see [`tokio::net::TcpListener`].
#[derive(Debug)]
pub struct TcpListener(pub(super) Listener);

#[derive(Debug)]
pub(super) enum Listener {
    System(tokio::net::TcpListener),
    Simulated {
        listener: sockets::TcpListener,
        /// Whether its connections inherit `SO_KEEPALIVE`.
        keepalive: bool,
    },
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
        Ok(Self(Listener::Simulated {
            listener,
            keepalive: false,
        }))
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
            Listener::Simulated { .. } => poll_fn(|context| self.poll_accept(context)).await,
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
            Listener::Simulated {
                listener,
                keepalive,
            } => {
                let (stream, peer) = ready!(listener.poll_accept(cx))?;
                if *keepalive {
                    stream.set_keepalive(true);
                }
                Ok((TcpStream::simulated(stream, None), peer))
            }
        })
    }

    /// Wraps a standard listener, which must be in non-blocking mode.
    ///
    /// # Errors
    ///
    /// Returns `Unsupported` on a simulated node, or an error if the socket cannot be
    /// registered with the current tokio runtime.
    pub fn from_std(listener: std::net::TcpListener) -> io::Result<Self> {
        refuse_on_node("TcpListener::from_std")?;
        let listener = tokio::net::TcpListener::from_std(listener)?;
        Ok(Self(Listener::System(listener)))
    }

    /// Converts to the standard library's socket, which is in non-blocking mode.
    ///
    /// # Errors
    ///
    /// Returns `Unsupported` if the socket is simulated, or the error of the system call.
    pub fn into_std(self) -> io::Result<std::net::TcpListener> {
        match self.0 {
            Listener::System(socket) => socket.into_std(),
            Listener::Simulated { .. } => Err(unsupported("into_std")),
        }
    }

    pub(super) const fn as_system(&self) -> Option<&tokio::net::TcpListener> {
        match &self.0 {
            Listener::System(socket) => Some(socket),
            Listener::Simulated { .. } => None,
        }
    }

    /// Returns and clears the value of `SO_ERROR`, which a simulated listener never sets.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn take_error(&self) -> io::Result<Option<io::Error>> {
        match &self.0 {
            // tokio has this method only since 1.55.
            Listener::System(listener) => socket2::SockRef::from(listener).take_error(),
            Listener::Simulated { .. } => Ok(None),
        }
    }

    /// Returns the local address of the listener.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match &self.0 {
            Listener::System(listener) => listener.local_addr(),
            Listener::Simulated { listener, .. } => Ok(listener.local_addr()),
        }
    }
}
