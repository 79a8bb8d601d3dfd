//! UDP sockets. Datagrams may be lost, duplicated or reordered.

use std::net::SocketAddr;
use std::task::{Context, Poll, Waker, ready};
use std::{fmt, io};

use nix::errno::Errno;
use steadfast_base::runtime::Identity;

use super::driver::{live_host, with_kernel};
use crate::run::runtime::network::stack::binding::Binding;
use crate::run::runtime::network::stack::options::Options;
use crate::run::runtime::network::stack::readiness::Readiness;
use crate::run::runtime::network::stack::udp::BoundUdp;
use crate::run::runtime::task::poll_host;
use crate::run::runtime::{SimRuntime, annotate_node};
use crate::trace::annotation::{BRIEF_BYTES_MAX, ProgramEvent};

/// A UDP socket on a simulated host.
pub struct UdpSocket {
    runtime: SimRuntime,
    bound: Binding,
}

impl UdpSocket {
    /// Binds a socket. Port 0 selects a free port.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is in use or does not belong to this host.
    pub fn bind(runtime: &SimRuntime, address: SocketAddr) -> io::Result<Self> {
        Self::bind_with(runtime, address, Options::default())
    }

    pub(super) fn bind_with(
        runtime: &SimRuntime,
        address: SocketAddr,
        options: Options,
    ) -> io::Result<Self> {
        let host = live_host(runtime)?;
        let bound = with_kernel(runtime, |kernel| {
            kernel.sockets.bind_udp(host, address, options)
        })?;
        let runtime = runtime.clone();
        Ok(Self { runtime, bound })
    }

    /// Connects the socket to `to`, making it the default destination and the only accepted
    /// source.
    ///
    /// # Errors
    ///
    /// Returns an error if no host has the address.
    pub fn connect(&self, to: SocketAddr) -> io::Result<()> {
        with_kernel(&self.runtime, |kernel| {
            kernel
                .sockets
                .connect_udp(self.runtime.node(), self.bound, to)
        })
    }

    /// Sends a datagram to `to`, or to the connected peer if `to` is `None`. Never blocks.
    ///
    /// # Errors
    ///
    /// Returns an error if the datagram is too long, the host does not exist, or the socket
    /// is connected and an earlier datagram reached a closed port.
    pub fn send(&self, bytes: &[u8], to: Option<SocketAddr>) -> io::Result<usize> {
        with_kernel(&self.runtime, |kernel| {
            kernel.send_datagram(self.runtime.node(), self.bound, bytes, to)
        })?;
        Ok(bytes.len())
    }

    /// Receives the next datagram, or peeks at it if `keep` is set. Passes up to `max`
    /// bytes to `take` and truncates the rest. Returns the number of bytes passed and the
    /// sender's address.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is connected and an earlier datagram reached a closed
    /// port.
    pub fn poll_receive(
        &self,
        context: &mut Context<'_>,
        max: usize,
        keep: bool,
        take: impl FnOnce(&[u8]),
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        ready!(poll_host(&self.runtime));
        let received = self.with(|socket, wakers| {
            let received = socket.read(keep);
            if matches!(received, Ok(None)) {
                socket.readers.add(context.waker(), wakers);
            }
            received
        })?;
        let Some(received) = received? else {
            return Poll::Pending;
        };
        let len = received.bytes.len().min(max);
        take(&received.bytes[..len]);
        if !keep && self.runtime.0.shared.is_annotated {
            annotate_node(&self.runtime, || ProgramEvent::Datagram {
                peer: received.from.to_string(),
                start: received.bytes.into_iter().take(BRIEF_BYTES_MAX).collect(),
            });
        }
        Poll::Ready(Ok((len, received.from)))
    }

    /// Polls for a datagram. As with `epoll`, a pending error does not make the socket readable.
    pub(crate) fn poll_readable(&self, context: &mut Context<'_>) -> Poll<()> {
        ready!(poll_host(&self.runtime));
        let is_readable = self.with(|socket, wakers| {
            let is_readable = socket.readiness().readable;
            if !is_readable {
                socket.readers.add(context.waker(), wakers);
            }
            is_readable
        });
        // After a crash, the next read returns the error.
        if is_readable.unwrap_or(true) {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }

    /// Returns the readiness, and registers the task for its next change.
    #[doc(hidden)]
    pub fn watch(&self, context: &mut Context<'_>) -> Readiness {
        let readiness = self.with(|socket, wakers| {
            socket.readers.add(context.waker(), wakers);
            socket.readiness()
        });
        readiness.unwrap_or_default()
    }

    /// Returns the local address.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has crashed.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.with(|socket, _| socket.local)
    }

    /// Returns the address of the connected peer.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is not connected.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        let peer = self.with(|socket, _| socket.peer_addr())?;
        peer.ok_or_else(|| Errno::ENOTCONN.into())
    }

    /// Runs `work` on the socket's state, or fails if the node has crashed.
    pub(super) fn with<T>(
        &self,
        work: impl FnOnce(&mut BoundUdp, &mut Vec<Waker>) -> T,
    ) -> io::Result<T> {
        with_kernel(&self.runtime, |kernel| {
            let socket = kernel.sockets.udp(self.runtime.node(), self.bound)?;
            Ok(work(socket, kernel.wakers))
        })
    }
}

impl Drop for UdpSocket {
    fn drop(&mut self) {
        with_kernel(&self.runtime, |kernel| {
            let sockets = kernel.sockets.host(self.runtime.node());
            if let Some(mut socket) = sockets.udp.remove(&self.bound) {
                socket.readers.wake(kernel.wakers);
            }
        });
    }
}

impl fmt::Debug for UdpSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Binding { port, ip, .. } = self.bound;
        f.debug_struct("UdpSocket")
            .field("node", &self.runtime.node())
            .field("bound", &SocketAddr::new(ip, port))
            .finish()
    }
}
