//! TCP streams.

use std::future::poll_fn;
use std::io::{self, IoSlice, IoSliceMut};
use std::net::{Shutdown, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::BufMut;
use steadfast_sim::__private::{OwnedSocket, Protocol, Socket};
use steadfast_sim::SimRuntime;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::coop;

use super::Backend::{self, Simulated, System};
use super::address::{ToSocketAddrs, resolve};
use super::split::{OwnedReadHalf, OwnedWriteHalf, ReadHalf, WriteHalf};
use super::{at_once, no_address};
use crate::budget::with_budget;
use crate::node::expect_own_server;

/// A TCP connection; see [`tokio::net::TcpStream`].
#[derive(Debug)]
pub struct TcpStream(pub(super) Backend<tokio::net::TcpStream>);

impl TcpStream {
    /// Connects to the first address that accepts the connection.
    ///
    /// # Errors
    ///
    /// Returns an error if no address accepts the connection.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future aborts the connection attempt.
    pub async fn connect<A: ToSocketAddrs>(addr: A) -> io::Result<Self> {
        let addresses = resolve(addr).await?;
        let Some(runtime) = SimRuntime::current() else {
            let stream = tokio::net::TcpStream::connect(&addresses[..]).await?;
            return Ok(Self(System(stream)));
        };
        let mut last = no_address();
        for address in addresses {
            let socket = Socket::new(&runtime, Protocol::Tcp, address.is_ipv6());
            match Self::connect_simulated(socket.into(), address).await {
                Ok(stream) => return Ok(stream),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    pub(super) async fn connect_simulated(socket: OwnedSocket, to: SocketAddr) -> io::Result<Self> {
        socket.expect_nonblocking();
        let connecting = async {
            socket.connect(to)?;
            coop::cooperative(poll_fn(|context| socket.poll_connected(context))).await
        };
        if let Err(error) = connecting.await {
            expect_own_server(&socket, to).await;
            return Err(error);
        }
        Ok(Self(Simulated(socket)))
    }

    /// Returns the local address.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is closed.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, |stream| stream.local_addr())
    }

    /// Returns the address of the peer.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is not connected.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, |stream| stream.peer_addr())
    }

    /// Returns and clears the pending socket error, if any.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is closed.
    pub fn take_error(&self) -> io::Result<Option<io::Error>> {
        either!(&self.0, |stream| stream.take_error())
    }

    /// Reads available data without waiting.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if no data is available, or another error if the connection is
    /// broken.
    pub fn try_read(&self, buf: &mut [u8]) -> io::Result<usize> {
        let mut buf = buf;
        self.try_read_buf(&mut buf)
    }

    /// Like [`try_read`](Self::try_read), but reads into multiple buffers.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if no data is available, or another error if the connection is
    /// broken.
    pub fn try_read_vectored(&self, bufs: &mut [IoSliceMut<'_>]) -> io::Result<usize> {
        match &self.0 {
            System(stream) => stream.try_read_vectored(bufs),
            Simulated(socket) => {
                let max = bufs.iter().map(|buf| buf.len()).sum();
                let mut rest = bufs.iter_mut().map(|buf| &mut buf[..]);
                let mut current = rest.next().unwrap_or_default();
                let mut fill = |mut part: &[u8]| {
                    while !part.is_empty() {
                        if current.is_empty() {
                            match rest.next() {
                                Some(next) => current = next,
                                None => return,
                            }
                        }
                        let len = part.len().min(current.len());
                        let (head, tail) = std::mem::take(&mut current).split_at_mut(len);
                        head.copy_from_slice(&part[..len]);
                        (current, part) = (tail, &part[len..]);
                    }
                };
                at_once(|context| nonblocking(socket)?.poll_read(context, max, &mut fill))
            }
        }
    }

    /// Like [`try_read`](Self::try_read), but appends to the buffer.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if no data is available, or another error if the connection is
    /// broken.
    pub fn try_read_buf<B: BufMut>(&self, buf: &mut B) -> io::Result<usize> {
        match &self.0 {
            System(stream) => stream.try_read_buf(buf),
            Simulated(socket) => {
                // As in tokio, read at most one chunk into a growable buffer.
                let max = buf.chunk_mut().len();
                at_once(|context| {
                    nonblocking(socket)?.poll_read(context, max, |part| buf.put_slice(part))
                })
            }
        }
    }

    /// Writes as much as fits in the send buffer, without waiting.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if the send buffer is full, or another error if the connection
    /// is broken.
    pub fn try_write(&self, buf: &[u8]) -> io::Result<usize> {
        match &self.0 {
            System(stream) => stream.try_write(buf),
            Simulated(socket) => {
                at_once(|context| nonblocking(socket)?.poll_write(context, &[buf]))
            }
        }
    }

    /// Like [`try_write`](Self::try_write), but writes from multiple buffers.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if the send buffer is full, or another error if the connection
    /// is broken.
    pub fn try_write_vectored(&self, bufs: &[IoSlice<'_>]) -> io::Result<usize> {
        match &self.0 {
            System(stream) => stream.try_write_vectored(bufs),
            Simulated(socket) => at_once(|context| poll_write_simulated(socket, context, bufs)),
        }
    }

    /// Reads data without removing it from the receive buffer.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection is broken.
    pub async fn peek(&self, buf: &mut [u8]) -> io::Result<usize> {
        if let System(stream) = &self.0 {
            return stream.peek(buf).await;
        }
        let mut buf = ReadBuf::new(buf);
        poll_fn(|context| self.poll_peek(context, &mut buf)).await
    }

    /// Polling version of [`peek`](Self::peek).
    ///
    /// # Errors
    ///
    /// Returns an error if the connection is broken.
    pub fn poll_peek(
        &self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<usize>> {
        match &self.0 {
            System(stream) => stream.poll_peek(cx, buf),
            Simulated(socket) => with_budget(cx, |cx| {
                nonblocking(socket)?.poll_peek(cx, buf.remaining(), |part| buf.put_slice(part))
            }),
        }
    }

    /// Splits the stream into a borrowed read half and write half.
    pub const fn split(&mut self) -> (ReadHalf<'_>, WriteHalf<'_>) {
        let stream = &*self;
        (ReadHalf(stream), WriteHalf(stream))
    }

    /// Like [`split`](Self::split), but returns owned halves that can be moved to separate
    /// tasks.
    #[must_use]
    pub fn into_split(self) -> (OwnedReadHalf, OwnedWriteHalf) {
        super::split::into_split(self)
    }

    pub(super) fn poll_read_shared(
        &self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let stream = match &self.0 {
            System(stream) => stream,
            Simulated(socket) => {
                socket.expect_nonblocking();
                return with_budget(cx, |cx| socket.poll_read(cx, buf)).map_ok(drop);
            }
        };
        loop {
            ready!(stream.poll_read_ready(cx))?;
            match stream.try_read(buf.initialize_unfilled()) {
                Ok(len) => {
                    buf.advance(len);
                    return Poll::Ready(Ok(()));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    pub(super) fn poll_write_shared(
        &self,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let stream = match &self.0 {
            System(stream) => stream,
            Simulated(socket) => {
                return with_budget(cx, |cx| poll_write_simulated(socket, cx, bufs));
            }
        };
        loop {
            ready!(stream.poll_write_ready(cx))?;
            // Unlike `writev`, `send` does not raise `SIGPIPE`.
            let written = match bufs {
                [buf] => stream.try_write(buf),
                bufs => stream.try_write_vectored(bufs),
            };
            match written {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                written => return Poll::Ready(written),
            }
        }
    }

    pub(super) fn shut_down_writing(&self) -> io::Result<()> {
        match &self.0 {
            System(stream) => {
                match socket2::SockRef::from(stream).shutdown(Shutdown::Write) {
                    // tokio ignores this error, which follows a reset.
                    Err(error) if error.kind() == io::ErrorKind::NotConnected => Ok(()),
                    result => result,
                }
            }
            Simulated(socket) => socket.stream()?.shutdown(),
        }
    }
}

fn poll_write_simulated(
    socket: &OwnedSocket,
    context: &mut Context<'_>,
    bufs: &[IoSlice<'_>],
) -> Poll<io::Result<usize>> {
    let stream = nonblocking(socket)?;
    if let [buf] = bufs {
        return stream.poll_write(context, &[&**buf]);
    }
    let parts: Vec<&[u8]> = bufs.iter().map(|buf| &**buf).collect();
    stream.poll_write(context, &parts)
}

fn nonblocking(socket: &OwnedSocket) -> io::Result<&steadfast_sim::sockets::TcpStream> {
    socket.expect_nonblocking();
    socket.stream()
}

impl AsRef<Self> for TcpStream {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self(System(stream)) => Pin::new(stream).poll_read(cx, buf),
            simulated @ Self(Simulated(..)) => simulated.poll_read_shared(cx, buf),
        }
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_shared(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_shared(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.shut_down_writing())
    }
}
