//! UDP sockets.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use bytes::BufMut;
use steadfast_sim::__private::{OwnedSocket, Protocol, Socket};
use steadfast_sim::SimRuntime;
use tokio::io::ReadBuf;

use super::Backend::{self, Simulated, System};
use super::address::{ToSocketAddrs, resolve};
use super::{at_once, first_of};
use crate::budget::with_budget;

/// A UDP socket; see [`tokio::net::UdpSocket`].
#[derive(Debug)]
pub struct UdpSocket(pub(super) Backend<tokio::net::UdpSocket>);

impl UdpSocket {
    /// Creates a socket on the first address that can be bound.
    ///
    /// # Errors
    ///
    /// Returns an error if none of the addresses can be bound.
    pub async fn bind<A: ToSocketAddrs>(addr: A) -> io::Result<Self> {
        let addresses = resolve(addr).await?;
        let Some(runtime) = SimRuntime::current() else {
            let socket = tokio::net::UdpSocket::bind(&addresses[..]).await?;
            return Ok(Self(System(socket)));
        };
        first_of(&addresses, |address| {
            let socket = Socket::new(&runtime, Protocol::Udp, address.is_ipv6());
            socket.bind(address)?;
            Ok(Self(Simulated(socket.into())))
        })
    }

    /// Connects the socket, so that it only sends to and receives from `addr`.
    ///
    /// # Errors
    ///
    /// Returns an error if no host has the address.
    pub async fn connect<A: ToSocketAddrs>(&self, addr: A) -> io::Result<()> {
        let addresses = resolve(addr).await?;
        match &self.0 {
            System(socket) => socket.connect(&addresses[..]).await,
            Simulated(socket) => first_of(&addresses, |address| socket.connect(address)),
        }
    }

    /// Returns the local address of the socket.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is closed.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, |socket| socket.local_addr())
    }

    /// Returns the address that the socket is connected to.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is not connected.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, |socket| socket.peer_addr())
    }

    /// Sends a datagram to the connected peer.
    ///
    /// # Errors
    ///
    /// Returns an error if the datagram is too long or the socket is not connected.
    pub async fn send(&self, buf: &[u8]) -> io::Result<usize> {
        match &self.0 {
            System(socket) => socket.send(buf).await,
            Simulated(_) => poll_fn(|context| self.poll_send(context, buf)).await,
        }
    }

    /// Polling version of [`send`](Self::send).
    ///
    /// # Errors
    ///
    /// Returns an error if the datagram is too long or the socket is not connected.
    pub fn poll_send(&self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match &self.0 {
            System(socket) => socket.poll_send(cx, buf),
            Simulated(socket) => with_budget(cx, |_| socket.poll_send(buf, None)),
        }
    }

    /// Non-blocking version of [`send`](Self::send).
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if the socket is not writable, or another error if the datagram
    /// is too long or the socket is not connected.
    pub fn try_send(&self, buf: &[u8]) -> io::Result<usize> {
        match &self.0 {
            System(socket) => socket.try_send(buf),
            Simulated(socket) => socket.datagrams()?.send(buf, None),
        }
    }

    /// Sends a datagram to the first address that `addr` resolves to.
    ///
    /// # Errors
    ///
    /// Returns an error if the datagram is too long or the address does not exist.
    pub async fn send_to<A: ToSocketAddrs>(&self, buf: &[u8], addr: A) -> io::Result<usize> {
        let addresses = resolve(addr).await?;
        let Some(address) = addresses.first() else {
            let text = "no addresses to send data to";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        };
        match &self.0 {
            System(socket) => socket.send_to(buf, *address).await,
            Simulated(_) => poll_fn(|context| self.poll_send_to(context, buf, *address)).await,
        }
    }

    /// Polling version of [`send_to`](Self::send_to).
    ///
    /// # Errors
    ///
    /// Returns an error if the datagram is too long or the address does not exist.
    pub fn poll_send_to(
        &self,
        cx: &mut Context<'_>,
        buf: &[u8],
        target: SocketAddr,
    ) -> Poll<io::Result<usize>> {
        match &self.0 {
            System(socket) => socket.poll_send_to(cx, buf, target),
            Simulated(socket) => with_budget(cx, |_| socket.poll_send(buf, Some(target))),
        }
    }

    /// Non-blocking version of [`send_to`](Self::send_to).
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if the socket is not writable, or another error if the datagram
    /// is too long or the address does not exist.
    pub fn try_send_to(&self, buf: &[u8], target: SocketAddr) -> io::Result<usize> {
        match &self.0 {
            System(socket) => socket.try_send_to(buf, target),
            Simulated(socket) => socket.datagrams()?.send(buf, Some(target)),
        }
    }

    /// Receives a datagram. Bytes that do not fit in the buffer are discarded.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is connected and an earlier datagram was refused.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future consumes no datagram.
    pub async fn recv(&self, buf: &mut [u8]) -> io::Result<usize> {
        self.recv_from(buf).await.map(|(len, _)| len)
    }

    /// Like [`recv`](Self::recv), but also returns the sender's address.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is connected and an earlier datagram was refused.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future consumes no datagram.
    pub async fn recv_from(&self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        match &self.0 {
            System(socket) => socket.recv_from(buf).await,
            Simulated(socket) => {
                poll_fn(|context| receive(socket, context, &mut *buf, false)).await
            }
        }
    }

    /// Polling version of [`recv`](Self::recv).
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is connected and an earlier datagram was refused.
    pub fn poll_recv(&self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.poll_recv_from(cx, buf).map_ok(drop)
    }

    /// Polling version of [`recv_from`](Self::recv_from).
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is connected and an earlier datagram was refused.
    pub fn poll_recv_from(
        &self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<SocketAddr>> {
        match &self.0 {
            System(socket) => socket.poll_recv_from(cx, buf),
            Simulated(socket) => receive(socket, cx, buf, false).map_ok(|(_, from)| from),
        }
    }

    /// Non-blocking version of [`recv`](Self::recv).
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if no datagram is available, or another error if an earlier
    /// datagram was refused.
    pub fn try_recv(&self, buf: &mut [u8]) -> io::Result<usize> {
        self.try_recv_from(buf).map(|(len, _)| len)
    }

    /// Non-blocking version of [`recv_from`](Self::recv_from).
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if no datagram is available, or another error if an earlier
    /// datagram was refused.
    pub fn try_recv_from(&self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        match &self.0 {
            System(socket) => socket.try_recv_from(buf),
            Simulated(socket) => at_once(|context| append(socket, context, &mut *buf, false)),
        }
    }

    /// Like [`recv_from`](Self::recv_from), but appends to the buffer.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is connected and an earlier datagram was refused.
    pub async fn recv_buf_from<B: BufMut>(&self, buf: &mut B) -> io::Result<(usize, SocketAddr)> {
        match &self.0 {
            System(socket) => socket.recv_buf_from(buf).await,
            Simulated(socket) => {
                poll_fn(|context| receive(socket, context, &mut *buf, false)).await
            }
        }
    }

    /// Like [`recv`](Self::recv), but appends to the buffer.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is connected and an earlier datagram was refused.
    pub async fn recv_buf<B: BufMut>(&self, buf: &mut B) -> io::Result<usize> {
        self.recv_buf_from(buf).await.map(|(len, _)| len)
    }

    /// Like [`recv_from`](Self::recv_from), but leaves the datagram in the queue.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is connected and an earlier datagram was refused.
    pub async fn peek_from(&self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        match &self.0 {
            System(socket) => socket.peek_from(buf).await,
            Simulated(socket) => poll_fn(|context| receive(socket, context, &mut *buf, true)).await,
        }
    }

    /// Like [`recv`](Self::recv), but leaves the datagram in the queue.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is connected and an earlier datagram was refused.
    pub async fn peek(&self, buf: &mut [u8]) -> io::Result<usize> {
        self.peek_from(buf).await.map(|(len, _)| len)
    }
}

#[expect(
    clippy::missing_errors_doc,
    reason = "each links to the method with its errors"
)]
impl UdpSocket {
    /// Non-blocking version of [`recv_buf_from`](Self::recv_buf_from).
    pub fn try_recv_buf_from<B: BufMut>(&self, buf: &mut B) -> io::Result<(usize, SocketAddr)> {
        match &self.0 {
            System(socket) => socket.try_recv_buf_from(buf),
            Simulated(socket) => at_once(|context| append(socket, context, buf, false)),
        }
    }

    /// Non-blocking version of [`recv_buf`](Self::recv_buf).
    pub fn try_recv_buf<B: BufMut>(&self, buf: &mut B) -> io::Result<usize> {
        self.try_recv_buf_from(buf).map(|(len, _)| len)
    }

    /// Polling version of [`peek_from`](Self::peek_from).
    pub fn poll_peek_from(
        &self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<SocketAddr>> {
        match &self.0 {
            System(socket) => socket.poll_peek_from(cx, buf),
            Simulated(socket) => receive(socket, cx, buf, true).map_ok(|(_, from)| from),
        }
    }

    /// Non-blocking version of [`peek_from`](Self::peek_from).
    pub fn try_peek_from(&self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        match &self.0 {
            System(socket) => socket.try_peek_from(buf),
            Simulated(socket) => at_once(|context| append(socket, context, buf, true)),
        }
    }

    /// Polling version of [`peek`](Self::peek).
    pub fn poll_peek(&self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.poll_peek_from(cx, buf).map_ok(drop)
    }

    /// Non-blocking version of [`peek`](Self::peek).
    pub fn try_peek(&self, buf: &mut [u8]) -> io::Result<usize> {
        self.try_peek_from(buf).map(|(len, _)| len)
    }

    /// Like [`peek_from`](Self::peek_from), but returns only the sender.
    pub async fn peek_sender(&self) -> io::Result<SocketAddr> {
        self.peek_from(&mut [0]).await.map(|(_, from)| from)
    }

    /// Polling version of [`peek_sender`](Self::peek_sender).
    pub fn poll_peek_sender(&self, cx: &mut Context<'_>) -> Poll<io::Result<SocketAddr>> {
        self.poll_peek_from(cx, &mut ReadBuf::new(&mut [0]))
    }

    /// Non-blocking version of [`peek_sender`](Self::peek_sender).
    pub fn try_peek_sender(&self) -> io::Result<SocketAddr> {
        self.try_peek_from(&mut [0]).map(|(_, from)| from)
    }
}

/// Like [`append`], within the task's cooperative budget.
fn receive(
    socket: &OwnedSocket,
    context: &mut Context<'_>,
    buf: impl BufMut,
    keep: bool,
) -> Poll<io::Result<(usize, SocketAddr)>> {
    with_budget(context, |context| append(socket, context, buf, keep))
}

/// Receives a datagram into the buffer's next chunk. It stays queued if `keep` is set.
fn append(
    socket: &OwnedSocket,
    context: &mut Context<'_>,
    mut buf: impl BufMut,
    keep: bool,
) -> Poll<io::Result<(usize, SocketAddr)>> {
    socket.expect_nonblocking();
    let max = buf.chunk_mut().len();
    let socket = socket.datagrams()?;
    socket.poll_receive(context, max, keep, |bytes| buf.put_slice(bytes))
}
