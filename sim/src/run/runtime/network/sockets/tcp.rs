//! TCP listeners and streams for programs on simulated hosts.

use std::net::SocketAddr;
use std::task::{Context, Poll, Waker, ready};
use std::{fmt, io};

use nix::errno::Errno;
use steadfast_base::runtime::Identity;

use super::contacts::{on_listener, on_response};
use super::driver::{live_host, with_kernel, with_state};
use super::inspect::{on_read, on_use, on_write};
use crate::run::runtime::SimRuntime;
use crate::run::runtime::network::stack::binding::Binding;
use crate::run::runtime::network::stack::connection::{Close, PeerTimeouts, ReadMode};
use crate::run::runtime::network::stack::event::ConnectionEvent;
use crate::run::runtime::network::stack::kernel::crashed;
use crate::run::runtime::network::stack::options::{Options, SocketOption};
use crate::run::runtime::network::stack::packet::EndpointId;
use crate::run::runtime::network::stack::readiness::Readiness;
use crate::run::runtime::network::stack::tables::Endpoint;
use crate::run::runtime::ownership::{current_task, on_accept, on_read_attempt};
use crate::run::runtime::task::poll_host;

/// The local address of a TCP socket that was bound before it listens or connects. Other
/// sockets cannot bind the address until the reservation is dropped.
#[derive(Debug)]
pub struct PortReservation {
    runtime: SimRuntime,
    local: SocketAddr,
    pub(super) bound: Binding,
}

impl PortReservation {
    /// Reserves an address of the runtime's host. Port 0 selects a free port. With `reuses`
    /// (`SO_REUSEADDR`), the port can be shared with connections and with other such
    /// reservations.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is in use or does not belong to this host.
    pub fn bind(runtime: &SimRuntime, address: SocketAddr, reuses: bool) -> io::Result<Self> {
        let options = Options::with(SocketOption::ReuseAddress, reuses);
        Self::bind_with(runtime, address, &options)
    }

    pub(super) fn bind_with(
        runtime: &SimRuntime,
        address: SocketAddr,
        options: &Options,
    ) -> io::Result<Self> {
        let host = live_host(runtime)?;
        let reserved = with_kernel(runtime, |kernel| {
            kernel.sockets.reserve(host, address, options)
        });
        reserved.map(|bound| Self {
            runtime: runtime.clone(),
            local: SocketAddr::new(address.ip(), bound.port),
            bound,
        })
    }

    /// Returns the reserved address.
    #[must_use]
    pub const fn local_addr(&self) -> SocketAddr {
        self.local
    }
}

impl Drop for PortReservation {
    fn drop(&mut self) {
        with_kernel(&self.runtime, |kernel| {
            let sockets = kernel.sockets.host(self.runtime.node());
            sockets.reserved.remove(&self.bound);
        });
    }
}

/// A TCP listener on a simulated host.
pub struct TcpListener {
    runtime: SimRuntime,
    local: SocketAddr,
    pub(super) bound: Binding,
}

impl TcpListener {
    /// Listens on an address of the runtime's host. Port 0 selects a free port. At most
    /// `backlog` connections wait to be accepted; further attempts are dropped and
    /// retransmitted.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is in use or does not belong to this host.
    pub fn bind(runtime: &SimRuntime, address: SocketAddr, backlog: u32) -> io::Result<Self> {
        Self::bind_with(runtime, address, backlog, Options::default())
    }

    pub(super) fn bind_with(
        runtime: &SimRuntime,
        address: SocketAddr,
        backlog: u32,
        options: Options,
    ) -> io::Result<Self> {
        let host = live_host(runtime)?;
        let listening = with_kernel(runtime, |kernel| {
            kernel.listen(host, address, backlog, options)
        });
        // Another machine cannot reach such a listener.
        if !address.ip().is_loopback() {
            on_listener(&runtime.0, false);
        }
        listening.map(|bound| Self {
            runtime: runtime.clone(),
            local: SocketAddr::new(address.ip(), bound.port),
            bound,
        })
    }

    /// Polls for the next connection and its peer address.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has crashed.
    pub fn poll_accept(
        &self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        ready!(poll_host(&self.runtime));
        let host = self.runtime.node();
        let accepted = with_state(&self.runtime, |state, now, wakers| {
            let task = state.polled_task(host);
            let accepted = state.with_kernel(now, wakers, |kernel| {
                kernel.accept(host, self.bound, task, context.waker())
            });
            if let Some(Ok((end, _))) = accepted {
                on_use(state, now, end);
                on_accept(&self.runtime.0, state);
                on_listener(&self.runtime.0, true);
            }
            accepted
        });
        let Some(accepted) = accepted else {
            return Poll::Pending;
        };
        let stream = |(end, remote)| (TcpStream::new(&self.runtime, end), remote);
        Poll::Ready(accepted.map(stream))
    }

    /// Returns the readiness, and registers the task for its next change.
    #[doc(hidden)]
    pub fn watch(&self, context: &mut Context<'_>) -> Readiness {
        let host = self.runtime.node();
        with_kernel(&self.runtime, |kernel| {
            kernel.watch_listener(host, self.bound, context.waker())
        })
    }

    /// Returns the local address.
    #[must_use]
    pub const fn local_addr(&self) -> SocketAddr {
        self.local
    }
}

impl Drop for TcpListener {
    fn drop(&mut self) {
        let host = self.runtime.node();
        with_kernel(&self.runtime, |kernel| {
            kernel.stop_listening(host, self.bound);
        });
    }
}

impl fmt::Debug for TcpListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TcpListener")
            .field("node", &self.runtime.node())
            .field("local", &self.local)
            .finish()
    }
}

/// A TCP stream on a simulated host. Dropping it closes the connection; buffered data is
/// still sent.
pub struct TcpStream {
    runtime: SimRuntime,
    pub(super) end: EndpointId,
}

impl TcpStream {
    fn new(runtime: &SimRuntime, end: EndpointId) -> Self {
        Self {
            runtime: runtime.clone(),
            end,
        }
    }

    /// Starts connecting to `to`, optionally from a given local address. Use
    /// [`poll_connected`](Self::poll_connected) to get the result.
    ///
    /// # Errors
    ///
    /// Returns an error if no host has the address or `from` cannot be bound.
    pub fn connect(
        runtime: &SimRuntime,
        from: Option<SocketAddr>,
        to: SocketAddr,
    ) -> io::Result<Self> {
        Self::connect_with(runtime, from, to, &Options::default())
    }

    pub(super) fn connect_with(
        runtime: &SimRuntime,
        from: Option<SocketAddr>,
        to: SocketAddr,
        options: &Options,
    ) -> io::Result<Self> {
        let host = live_host(runtime)?;
        let end = with_state(runtime, |state, now, wakers| {
            let task = state.journal.ownership.tasks.get(current_task());
            let opener = (
                state.polled_task(host),
                task.and_then(|task| task.program.clone()),
            );
            state.with_kernel(now, wakers, |kernel| {
                kernel.connect(host, from, to, options, opener)
            })
        });
        end.map(|end| Self::new(runtime, end))
    }

    /// Polls until the connection is established.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection is refused, or times out after two minutes.
    pub fn poll_connected(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(poll_host(&self.runtime));
        let connected = with_kernel(&self.runtime, |kernel| {
            let Some(end) = kernel.sockets.end(self.end) else {
                return Some(Err(crashed()));
            };
            if end.connection.is_open() {
                kernel.note(self.end, ConnectionEvent::Connected);
                return Some(Ok(()));
            }
            if end.connection.is_broken() {
                let error = end.connection.take_error();
                return Some(Err(error.unwrap_or(Errno::ECONNABORTED).into()));
            }
            end.writers.add(context.waker(), kernel.wakers);
            None
        });
        if matches!(connected, Some(Ok(()))) {
            with_state(&self.runtime, |state, now, _| on_use(state, now, self.end));
        }
        connected.map_or(Poll::Pending, Poll::Ready)
    }

    /// Reads up to `max` bytes and passes them to `take`, in one or two slices. Returns 0
    /// at the end of the stream. A read may return fewer bytes than are available.
    ///
    /// # Errors
    ///
    /// Returns an error, once, if the connection was aborted.
    pub fn poll_read(
        &self,
        context: &mut Context<'_>,
        max: usize,
        take: impl FnMut(&[u8]),
    ) -> Poll<io::Result<usize>> {
        self.read_copy(context, max, ReadMode::Consume, take)
    }

    /// Reads like [`poll_read`](Self::poll_read) without consuming the bytes.
    ///
    /// # Errors
    ///
    /// Returns an error, once, if the connection was aborted.
    pub fn poll_peek(
        &self,
        context: &mut Context<'_>,
        max: usize,
        take: impl FnMut(&[u8]),
    ) -> Poll<io::Result<usize>> {
        self.read_copy(context, max, ReadMode::Peek, take)
    }

    /// Reads into a buffer first, because the caller's `take` must not run under the lock.
    fn read_copy(
        &self,
        context: &Context<'_>,
        max: usize,
        mode: ReadMode,
        mut take: impl FnMut(&[u8]),
    ) -> Poll<io::Result<usize>> {
        let mut bytes = Vec::new();
        let len = ready!(self.read(context, max, mode, |part| bytes.extend_from_slice(part)))?;
        if len > 0 {
            take(&bytes);
        }
        Poll::Ready(Ok(len))
    }

    pub(super) fn read(
        &self,
        context: &Context<'_>,
        max: usize,
        mode: ReadMode,
        take: impl FnMut(&[u8]),
    ) -> Poll<io::Result<usize>> {
        ready!(poll_host(&self.runtime));
        let read = with_state(&self.runtime, |state, now, wakers| {
            let Some(end) = state.sockets.end(self.end) else {
                return Some(Err(crashed()));
            };
            let read = end.connection.read(now, max, mode, take);
            let len = read.and_then(Result::ok).unwrap_or(0);
            end.awaits_reply &= len == 0;
            if read.is_none() {
                end.readers.add(context.waker(), wakers);
            } else if end.connection.must_acknowledge(now) {
                state.with_kernel(now, wakers, |kernel| kernel.flush(self.end));
            }
            on_use(state, now, self.end);
            on_response(&self.runtime.0, state, self.end, len);
            if state.annotator.is_some() && mode == ReadMode::Consume {
                let host = self.runtime.node();
                on_read_attempt(state, now, host, self.end.number, max, read.is_none());
            }
            if len > 0 && mode == ReadMode::Consume {
                on_read(state, now, self.end, len);
            }
            read.map(|read| read.map_err(io::Error::from))
        });
        read.map_or(Poll::Pending, Poll::Ready)
    }

    /// Writes as much of `parts`, in order, as fits in the send buffer.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection was aborted or shut down.
    pub fn poll_write(
        &self,
        context: &mut Context<'_>,
        parts: &[&[u8]],
    ) -> Poll<io::Result<usize>> {
        ready!(poll_host(&self.runtime));
        let written = with_state(&self.runtime, |state, now, wakers| {
            let Some(end) = state.sockets.end(self.end) else {
                return Some(Err(crashed()));
            };
            let is_connecting = !end.connection.is_open() && !end.connection.is_broken();
            let written = if is_connecting {
                None
            } else {
                end.connection.write(parts)
            };
            match written {
                None => end.writers.add(context.waker(), wakers),
                Some(Ok(len)) => {
                    end.awaits_reply = true;
                    on_write(state, now, self.end, parts, len);
                    state.with_kernel(now, wakers, |kernel| kernel.flush(self.end));
                }
                Some(Err(_)) => {}
            }
            on_use(state, now, self.end);
            written.map(|written| written.map_err(io::Error::from))
        });
        written.map_or(Poll::Pending, Poll::Ready)
    }

    /// Polls for read readiness.
    pub(crate) fn poll_readable(&self, context: &mut Context<'_>) -> Poll<()> {
        self.poll_ready(|wakers, end| {
            let is_ready = end.connection.is_readable();
            if !is_ready {
                end.readers.add(context.waker(), wakers);
            }
            is_ready
        })
    }

    /// Polls for write readiness.
    pub(crate) fn poll_writable(&self, context: &mut Context<'_>) -> Poll<()> {
        self.poll_ready(|wakers, end| {
            let is_ready = end.connection.is_writable();
            if !is_ready {
                end.writers.add(context.waker(), wakers);
            }
            is_ready
        })
    }

    /// Returns the readiness, and registers the task for its next change.
    #[doc(hidden)]
    pub fn watch(&self, context: &mut Context<'_>) -> Readiness {
        with_kernel(&self.runtime, |kernel| {
            let Some(end) = kernel.sockets.end(self.end) else {
                return Readiness::default();
            };
            let readiness = end.connection.readiness();
            end.readers.add(context.waker(), kernel.wakers);
            if !readiness.writable {
                end.writers.add(context.waker(), kernel.wakers);
            }
            readiness
        })
    }

    /// Runs `work` on the stream's endpoint, or fails if the node has crashed.
    pub(super) fn with_endpoint<T>(&self, work: impl FnOnce(&mut Endpoint) -> T) -> io::Result<T> {
        with_kernel(&self.runtime, |kernel| {
            kernel.sockets.end(self.end).map(work).ok_or_else(crashed)
        })
    }

    fn poll_ready(
        &self,
        is_ready: impl FnOnce(&mut Vec<Waker>, &mut Endpoint) -> bool,
    ) -> Poll<()> {
        ready!(poll_host(&self.runtime));
        let is_ready = with_state(&self.runtime, |state, now, wakers| {
            on_use(state, now, self.end);
            let end = state.sockets.end(self.end);
            end.is_none_or(|end| is_ready(wakers, end))
        });
        if is_ready {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }

    /// Shuts down the write side. The peer reads the remaining data and then the end of the
    /// stream. As in tokio, it has no effect on an aborted connection.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection is not established yet or the node has crashed.
    pub fn shutdown(&self) -> io::Result<()> {
        with_kernel(&self.runtime, |kernel| {
            let end = kernel.sockets.end(self.end).ok_or_else(crashed)?;
            if end.connection.is_broken() {
                return Ok(());
            }
            end.connection.end_writing()?;
            kernel.flush(self.end);
            Ok(())
        })
    }

    /// Takes the error that aborted the connection, if it has not been reported yet.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has crashed.
    pub fn take_error(&self) -> io::Result<Option<io::Error>> {
        self.with_endpoint(|end| end.connection.take_error().map(io::Error::from))
    }

    /// Sets whether dropping the stream resets the connection instead of closing it
    /// gracefully.
    pub fn set_reset_on_drop(&self, resets: bool) {
        let close = if resets {
            Close::Reset
        } else {
            Close::Graceful
        };
        // The option is irrelevant once the node has crashed.
        drop(self.with_endpoint(|end| end.on_close = close));
    }

    /// Sets the timing for the next call of [`set_keepalive`](Self::set_keepalive), and the limit of
    /// retransmissions.
    pub(crate) fn set_peer_timeouts(&self, timeouts: PeerTimeouts) {
        with_kernel(&self.runtime, |kernel| {
            if let Some(end) = kernel.sockets.end(self.end) {
                end.connection.timeouts = timeouts;
            }
        });
    }

    /// Sets `SO_KEEPALIVE`. With Linux's default timing, an idle connection to an unresponsive
    /// peer then times out after 2 hours and 11 minutes.
    pub fn set_keepalive(&self, is_on: bool) {
        with_kernel(&self.runtime, |kernel| {
            if let Some(end) = kernel.sockets.end(self.end) {
                end.connection.set_keepalive(kernel.now, is_on);
                kernel.flush(self.end);
            }
        });
    }

    /// Returns the local address.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has crashed.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.with_endpoint(|end| end.local)
    }

    /// Returns the peer address.
    ///
    /// # Errors
    ///
    /// Returns an error if the stream is no longer connected.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        let remote = self.with_endpoint(|end| (!end.connection.is_closed()).then_some(end.remote));
        remote?.ok_or_else(|| Errno::ENOTCONN.into())
    }
}

impl Drop for TcpStream {
    fn drop(&mut self) {
        with_kernel(&self.runtime, |kernel| kernel.close(self.end));
    }
}

impl fmt::Debug for TcpStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("TcpStream");
        debug.field("node", &self.runtime.node());
        if let (Ok(local), Ok(remote)) = (self.local_addr(), self.peer_addr()) {
            debug.field("local", &local).field("remote", &remote);
        }
        debug.finish()
    }
}
