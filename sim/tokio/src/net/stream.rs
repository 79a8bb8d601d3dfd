//! TCP streams.

use std::future::poll_fn;
use std::io::{self, IoSlice, IoSliceMut};
use std::net::{Shutdown, SocketAddr};
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BufMut;
use steadfast_sim::SimRuntime;
use steadfast_sim::sockets::{self, PortReservation};
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf, Ready};

use super::address::{ToSocketAddrs, resolve};
use super::split::{OwnedReadHalf, OwnedWriteHalf, ReadHalf, WriteHalf};
use super::system_only::{refuse_on_node, unsupported};
use super::{any_ready, at_once, no_address};

/// A TCP connection; see [`tokio::net::TcpStream`].
#[derive(Debug)]
pub struct TcpStream(Stream);

#[derive(Debug)]
enum Stream {
    System(tokio::net::TcpStream),
    Simulated(sockets::TcpStream, Mutex<Options>),
}

/// The options of a simulated socket, stored for the getters.
#[derive(Debug)]
struct Options {
    nodelay: bool,
    linger: Option<Duration>,
    ttl: u32,
    /// Keeps an explicitly bound port reserved for as long as the stream exists.
    _port: Option<PortReservation>,
}

impl TcpStream {
    pub(super) const fn system(stream: tokio::net::TcpStream) -> Self {
        Self(Stream::System(stream))
    }

    pub(super) fn simulated(stream: sockets::TcpStream, port: Option<PortReservation>) -> Self {
        let options = Options {
            nodelay: false,
            linger: None,
            ttl: 64,
            _port: port,
        };
        Self(Stream::Simulated(stream, Mutex::new(options)))
    }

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
            return Ok(Self::system(stream));
        };
        let mut last = no_address();
        for address in addresses {
            match Self::connect_simulated(&runtime, None, address).await {
                Ok(stream) => return Ok(Self::simulated(stream, None)),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    pub(super) async fn connect_simulated(
        runtime: &SimRuntime,
        from: Option<SocketAddr>,
        to: SocketAddr,
    ) -> io::Result<sockets::TcpStream> {
        let stream = sockets::TcpStream::connect(runtime, from, to)?;
        poll_fn(|context| stream.poll_connected(context)).await?;
        Ok(stream)
    }

    /// Wraps a standard stream, which must be in non-blocking mode.
    ///
    /// # Errors
    ///
    /// Returns `Unsupported` on a simulated node, or an error if the socket cannot be
    /// registered with the current tokio runtime.
    pub fn from_std(stream: std::net::TcpStream) -> io::Result<Self> {
        refuse_on_node("TcpStream::from_std")?;
        tokio::net::TcpStream::from_std(stream).map(Self::system)
    }

    /// Converts to the standard library's socket, which is in non-blocking mode.
    ///
    /// # Errors
    ///
    /// Returns `Unsupported` if the socket is simulated, or the error of the system call.
    pub fn into_std(self) -> io::Result<std::net::TcpStream> {
        match self.0 {
            Stream::System(socket) => socket.into_std(),
            Stream::Simulated(..) => Err(unsupported("into_std")),
        }
    }

    pub(super) const fn as_system(&self) -> Option<&tokio::net::TcpStream> {
        match &self.0 {
            Stream::System(socket) => Some(socket),
            Stream::Simulated(..) => None,
        }
    }

    /// Returns the local address.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is closed.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match &self.0 {
            Stream::System(stream) => stream.local_addr(),
            Stream::Simulated(stream, _) => stream.local_addr(),
        }
    }

    /// Returns the address of the peer.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is not connected.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        match &self.0 {
            Stream::System(stream) => stream.peer_addr(),
            Stream::Simulated(stream, _) => stream.peer_addr(),
        }
    }

    /// Returns and clears the pending socket error, if any.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is closed.
    pub fn take_error(&self) -> io::Result<Option<io::Error>> {
        match &self.0 {
            Stream::System(stream) => stream.take_error(),
            Stream::Simulated(stream, _) => stream.take_error(),
        }
    }

    /// Waits for any of the requested ready states.
    ///
    /// # Errors
    ///
    /// Returns an error if the runtime is shutting down.
    pub async fn ready(&self, interest: Interest) -> io::Result<Ready> {
        if let Stream::System(stream) = &self.0 {
            return stream.ready(interest).await;
        }
        poll_fn(|context| {
            let readable = interest.is_readable() && self.poll_read_ready(context).is_ready();
            let writable = interest.is_writable() && self.poll_write_ready(context).is_ready();
            any_ready(readable, writable)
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

    /// Polling version of [`readable`](Self::readable).
    ///
    /// # Errors
    ///
    /// Returns an error if the runtime is shutting down.
    pub fn poll_read_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &self.0 {
            Stream::System(stream) => stream.poll_read_ready(cx),
            Stream::Simulated(stream, _) => stream.poll_readable(cx).map(Ok),
        }
    }

    /// Polling version of [`writable`](Self::writable).
    ///
    /// # Errors
    ///
    /// Returns an error if the runtime is shutting down.
    pub fn poll_write_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &self.0 {
            Stream::System(stream) => stream.poll_write_ready(cx),
            Stream::Simulated(stream, _) => stream.poll_writable(cx).map(Ok),
        }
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
            Stream::System(stream) => stream.try_read_vectored(bufs),
            Stream::Simulated(stream, _) => {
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
                at_once(|context| stream.poll_read(context, max, &mut fill))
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
            Stream::System(stream) => stream.try_read_buf(buf),
            Stream::Simulated(stream, _) => {
                // As in tokio, read at most one chunk into a growable buffer.
                let max = buf.chunk_mut().len();
                at_once(|context| stream.poll_read(context, max, |part| buf.put_slice(part)))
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
            Stream::System(stream) => stream.try_write(buf),
            Stream::Simulated(stream, _) => at_once(|context| stream.poll_write(context, &[buf])),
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
            Stream::System(stream) => stream.try_write_vectored(bufs),
            Stream::Simulated(..) => at_once(|context| self.poll_write_shared(context, bufs)),
        }
    }

    /// Reads data without removing it from the receive buffer.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection is broken.
    pub async fn peek(&self, buf: &mut [u8]) -> io::Result<usize> {
        if let Stream::System(stream) = &self.0 {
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
            Stream::System(stream) => stream.poll_peek(cx, buf),
            Stream::Simulated(stream, _) => {
                stream.poll_peek(cx, buf.remaining(), |part| buf.put_slice(part))
            }
        }
    }

    /// Returns the `TCP_NODELAY` option. The simulator always sends small writes
    /// immediately.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn nodelay(&self) -> io::Result<bool> {
        match &self.0 {
            Stream::System(stream) => stream.nodelay(),
            Stream::Simulated(_, options) => Ok(lock(options).nodelay),
        }
    }

    /// Sets the `TCP_NODELAY` option.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        match &self.0 {
            Stream::System(stream) => stream.set_nodelay(nodelay),
            Stream::Simulated(_, options) => {
                lock(options).nodelay = nodelay;
                Ok(())
            }
        }
    }

    /// Returns how long dropping the stream waits for unsent data (`SO_LINGER`).
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn linger(&self) -> io::Result<Option<Duration>> {
        match &self.0 {
            Stream::System(stream) => stream.linger(),
            Stream::Simulated(_, options) => Ok(lock(options).linger),
        }
    }

    /// Sets how long dropping the stream waits for unsent data (`SO_LINGER`). With a zero
    /// duration, dropping resets the connection. The simulator cannot block, so it treats
    /// any other duration as `None`.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn set_linger(&self, dur: Option<Duration>) -> io::Result<()> {
        match &self.0 {
            Stream::System(stream) => socket2::SockRef::from(stream).set_linger(dur),
            Stream::Simulated(stream, options) => {
                lock(options).linger = dur;
                stream.set_reset_on_drop(dur == Some(Duration::ZERO));
                Ok(())
            }
        }
    }

    /// Sets a zero linger duration, so that dropping the stream resets the connection.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn set_zero_linger(&self) -> io::Result<()> {
        self.set_linger(Some(Duration::ZERO))
    }

    /// Returns the time-to-live of outgoing packets (`IP_TTL`).
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn ttl(&self) -> io::Result<u32> {
        match &self.0 {
            Stream::System(stream) => stream.ttl(),
            Stream::Simulated(_, options) => Ok(lock(options).ttl),
        }
    }

    /// Sets the time-to-live of outgoing packets (`IP_TTL`). Simulated routes always have
    /// one hop.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn set_ttl(&self, ttl: u32) -> io::Result<()> {
        match &self.0 {
            Stream::System(stream) => stream.set_ttl(ttl),
            Stream::Simulated(_, options) => {
                lock(options).ttl = ttl;
                Ok(())
            }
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
            Stream::System(stream) => stream,
            Stream::Simulated(stream, _) => {
                let read = stream.poll_read(cx, buf.remaining(), |part| buf.put_slice(part));
                return read.map_ok(drop);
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
            Stream::System(stream) => stream,
            Stream::Simulated(stream, _) => {
                return match bufs {
                    [buf] => stream.poll_write(cx, &[&**buf]),
                    bufs => {
                        let parts: Vec<&[u8]> = bufs.iter().map(|buf| &**buf).collect();
                        stream.poll_write(cx, &parts)
                    }
                };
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
            Stream::System(stream) => {
                match socket2::SockRef::from(stream).shutdown(Shutdown::Write) {
                    // tokio ignores this error, which follows a reset.
                    Err(error) if error.kind() == io::ErrorKind::NotConnected => Ok(()),
                    result => result,
                }
            }
            Stream::Simulated(stream, _) => stream.shutdown(),
        }
    }
}

fn lock(options: &Mutex<Options>) -> MutexGuard<'_, Options> {
    options.lock().unwrap_or_else(PoisonError::into_inner)
}

impl AsyncRead for TcpStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self(Stream::System(stream)) => Pin::new(stream).poll_read(cx, buf),
            simulated @ Self(Stream::Simulated(..)) => simulated.poll_read_shared(cx, buf),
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
