//! UDP sockets.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use bytes::BufMut;
use steadfast_sim::{SimRuntime, sockets};
use tokio::io::{Interest, ReadBuf, Ready};

use super::address::{ToSocketAddrs, resolve};
use super::system_only::{refuse_on_node, unsupported};
use super::{any_ready, at_once, first_of};

/// A UDP socket; see [`tokio::net::UdpSocket`].
#[derive(Debug)]
pub struct UdpSocket(Socket);

#[derive(Debug)]
enum Socket {
    System(tokio::net::UdpSocket),
    Simulated(sockets::UdpSocket),
}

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
            return Ok(Self(Socket::System(socket)));
        };
        let bind = |address| sockets::UdpSocket::bind(&runtime, address);
        first_of(&addresses, bind).map(Socket::Simulated).map(Self)
    }

    /// Wraps a standard socket, which must be in non-blocking mode.
    ///
    /// # Errors
    ///
    /// Returns `Unsupported` on a simulated node, or an error if the socket cannot be
    /// registered with the current tokio runtime.
    pub fn from_std(socket: std::net::UdpSocket) -> io::Result<Self> {
        refuse_on_node("UdpSocket::from_std")?;
        let socket = tokio::net::UdpSocket::from_std(socket)?;
        Ok(Self(Socket::System(socket)))
    }

    /// Converts to the standard library's socket, which is in non-blocking mode.
    ///
    /// # Errors
    ///
    /// Returns `Unsupported` if the socket is simulated, or the error of the system call.
    pub fn into_std(self) -> io::Result<std::net::UdpSocket> {
        match self.0 {
            Socket::System(socket) => socket.into_std(),
            Socket::Simulated(..) => Err(unsupported("into_std")),
        }
    }

    pub(super) const fn as_system(&self) -> Option<&tokio::net::UdpSocket> {
        match &self.0 {
            Socket::System(socket) => Some(socket),
            Socket::Simulated(..) => None,
        }
    }

    /// Connects the socket, so that it only sends to and receives from `addr`.
    ///
    /// # Errors
    ///
    /// Returns an error if no host has the address.
    pub async fn connect<A: ToSocketAddrs>(&self, addr: A) -> io::Result<()> {
        let addresses = resolve(addr).await?;
        match &self.0 {
            Socket::System(socket) => socket.connect(&addresses[..]).await,
            Socket::Simulated(socket) => first_of(&addresses, |address| socket.connect(address)),
        }
    }

    /// Returns the local address of the socket.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is closed.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match &self.0 {
            Socket::System(socket) => socket.local_addr(),
            Socket::Simulated(socket) => socket.local_addr(),
        }
    }

    /// Returns the address that the socket is connected to.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is not connected.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        match &self.0 {
            Socket::System(socket) => socket.peer_addr(),
            Socket::Simulated(socket) => socket.peer_addr(),
        }
    }

    /// Waits for any of the requested ready states.
    ///
    /// # Errors
    ///
    /// Returns an error if the runtime is shutting down.
    pub async fn ready(&self, interest: Interest) -> io::Result<Ready> {
        let socket = match &self.0 {
            Socket::System(socket) => return socket.ready(interest).await,
            Socket::Simulated(socket) => socket,
        };
        poll_fn(|context| {
            let readable = interest.is_readable() && socket.poll_readable(context).is_ready();
            // A simulated socket is always writable.
            any_ready(readable, interest.is_writable())
        })
        .await
    }

    /// Waits for the socket to become readable.
    ///
    /// # Errors
    ///
    /// Returns an error if the runtime is shutting down.
    pub async fn readable(&self) -> io::Result<()> {
        self.ready(Interest::READABLE).await.map(drop)
    }

    /// Waits for the socket to become writable.
    ///
    /// # Errors
    ///
    /// Returns an error if the runtime is shutting down.
    pub async fn writable(&self) -> io::Result<()> {
        self.ready(Interest::WRITABLE).await.map(drop)
    }

    /// Sends a datagram to the connected peer.
    ///
    /// # Errors
    ///
    /// Returns an error if the datagram is too long or the socket is not connected.
    pub async fn send(&self, buf: &[u8]) -> io::Result<usize> {
        match &self.0 {
            Socket::System(socket) => socket.send(buf).await,
            Socket::Simulated(socket) => socket.send(buf, None),
        }
    }

    /// Polling version of [`send`](Self::send).
    ///
    /// # Errors
    ///
    /// Returns an error if the datagram is too long or the socket is not connected.
    pub fn poll_send(&self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match &self.0 {
            Socket::System(socket) => socket.poll_send(cx, buf),
            Socket::Simulated(socket) => Poll::Ready(socket.send(buf, None)),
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
            Socket::System(socket) => socket.try_send(buf),
            Socket::Simulated(socket) => socket.send(buf, None),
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
            Socket::System(socket) => socket.send_to(buf, *address).await,
            Socket::Simulated(socket) => socket.send(buf, Some(*address)),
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
            Socket::System(socket) => socket.poll_send_to(cx, buf, target),
            Socket::Simulated(socket) => Poll::Ready(socket.send(buf, Some(target))),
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
            Socket::System(socket) => socket.try_send_to(buf, target),
            Socket::Simulated(socket) => socket.send(buf, Some(target)),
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
            Socket::System(socket) => socket.recv_from(buf).await,
            Socket::Simulated(socket) => {
                poll_fn(|context| receive(socket, context, buf, false)).await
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
            Socket::System(socket) => socket.poll_recv_from(cx, buf),
            Socket::Simulated(socket) => {
                let max = buf.remaining();
                let received = socket.poll_receive(cx, max, false, |bytes| buf.put_slice(bytes));
                received.map_ok(|(_, from)| from)
            }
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
            Socket::System(socket) => socket.try_recv_from(buf),
            Socket::Simulated(socket) => at_once(|context| receive(socket, context, buf, false)),
        }
    }

    /// Like [`recv_from`](Self::recv_from), but appends to the buffer.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is connected and an earlier datagram was refused.
    pub async fn recv_buf_from<B: BufMut>(&self, buf: &mut B) -> io::Result<(usize, SocketAddr)> {
        match &self.0 {
            Socket::System(socket) => socket.recv_buf_from(buf).await,
            Socket::Simulated(socket) => {
                poll_fn(|context| {
                    let max = buf.chunk_mut().len();
                    socket.poll_receive(context, max, false, |bytes| buf.put_slice(bytes))
                })
                .await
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
            Socket::System(socket) => socket.peek_from(buf).await,
            Socket::Simulated(socket) => {
                poll_fn(|context| receive(socket, context, buf, true)).await
            }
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

    /// Polling version of [`readable`](Self::readable).
    ///
    /// # Errors
    ///
    /// Returns an error if the runtime is shutting down.
    pub fn poll_recv_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &self.0 {
            Socket::System(socket) => socket.poll_recv_ready(cx),
            Socket::Simulated(socket) => socket.poll_readable(cx).map(Ok),
        }
    }

    /// Polling version of [`writable`](Self::writable).
    ///
    /// # Errors
    ///
    /// Returns an error if the runtime is shutting down.
    pub fn poll_send_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &self.0 {
            Socket::System(socket) => socket.poll_send_ready(cx),
            Socket::Simulated(_) => Poll::Ready(Ok(())),
        }
    }

    /// Sets the `SO_BROADCAST` option. Has no effect in the simulator, which has no
    /// broadcast address.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn set_broadcast(&self, on: bool) -> io::Result<()> {
        match &self.0 {
            Socket::System(socket) => socket.set_broadcast(on),
            Socket::Simulated(_) => Ok(()),
        }
    }
}

fn receive(
    socket: &sockets::UdpSocket,
    context: &mut Context<'_>,
    buf: &mut [u8],
    keep: bool,
) -> Poll<io::Result<(usize, SocketAddr)>> {
    let max = buf.len();
    socket.poll_receive(context, max, keep, |bytes| {
        buf[..bytes.len()].copy_from_slice(bytes);
    })
}
