//! UDP sockets. Datagrams may be lost, duplicated or reordered.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::{fmt, io};

use nix::errno::Errno;
use steadfast::runtime::{Identity, NodeId};

use super::driver::with_kernel;
use crate::run::net::binding::{Binding, has_port, is_in_use};
use crate::run::net::kernel::{Kernel, crashed};
use crate::run::net::packet::{Datagram, SocketPacket};
use crate::run::net::readiness::{Readiness, Waiters};
use crate::run::net::udp::{BoundUdp, Peer};
use crate::run::runtime::{SimRuntime, annotate_node};
use crate::trace::annotation::{BRIEF_BYTES_MAX, ProgramEvent};

/// A UDP socket on a simulated host.
pub struct UdpSocket {
    runtime: SimRuntime,
    bound: Binding,
    number: u64,
}

impl UdpSocket {
    /// The maximum datagram size, in bytes.
    pub const LEN_MAX: usize = 65_507;

    /// Binds a socket. Port 0 selects a free port.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is in use or does not belong to this host.
    pub fn bind(runtime: &SimRuntime, address: SocketAddr) -> io::Result<Self> {
        if !runtime.0.is_alive() {
            return Err(crashed());
        }
        let host = runtime.node();
        with_kernel(runtime, |kernel| {
            let ip = kernel.check_bindable(host, address)?;
            let behaviors = kernel.sockets.behaviors;
            let number = kernel.sockets.next_number();
            let sockets = kernel.sockets.host(host);
            let port = match address.port() {
                0 => sockets.free_port(|sockets, port| has_port(&sockets.udp, port))?,
                port if is_in_use(behaviors, &sockets.udp, Binding::new(ip, port)) => {
                    return Err(Errno::EADDRINUSE.into());
                }
                port => port,
            };
            let socket = BoundUdp {
                number,
                local: SocketAddr::new(address.ip(), port),
                peer: None,
                queue: VecDeque::new(),
                len: 0,
                error: None,
                arrivals: 0,
                readers: Waiters::default(),
            };
            sockets.udp.insert(Binding::new(ip, port), socket);
            Ok(Self {
                runtime: runtime.clone(),
                bound: Binding::new(ip, port),
                number,
            })
        })
    }

    /// Connects the socket to `to`, making it the default destination and the only accepted
    /// source.
    ///
    /// # Errors
    ///
    /// Returns an error if no host has the address.
    pub fn connect(&self, to: SocketAddr) -> io::Result<()> {
        self.with(|kernel, _| {
            let host = self.runtime.node();
            let peer_host = kernel.udp_host(host, self.bound, to)?;
            let source = kernel.source(host, peer_host, to);
            let socket = kernel
                .sockets
                .host(host)
                .bound_udp(self.bound, self.number)?;
            socket.peer = Some(Peer {
                host: peer_host,
                address: to,
            });
            if socket.local.ip().is_unspecified() {
                socket.local.set_ip(source);
            }
            Ok(())
        })
    }

    /// Sends a datagram to `to`, or to the connected peer if `to` is `None`. Never blocks.
    ///
    /// # Errors
    ///
    /// Returns an error if the datagram is too long, the host does not exist, or the socket
    /// is connected and an earlier datagram reached a closed port.
    pub fn send(&self, bytes: &[u8], to: Option<SocketAddr>) -> io::Result<usize> {
        self.with(|kernel, host| {
            let socket = kernel
                .sockets
                .host(host)
                .bound_udp(self.bound, self.number)?;
            if let Some(error) = socket.error.take() {
                return Err(error.into());
            }
            let local = socket.local;
            let peer = socket.peer;
            let (peer_host, to) = match (to, peer) {
                (Some(to), _) => (kernel.udp_host(host, self.bound, to)?, to),
                (None, Some(peer)) => (peer.host, peer.address),
                (None, None) => return Err(Errno::EDESTADDRREQ.into()),
            };
            if bytes.len() > Self::LEN_MAX {
                return Err(Errno::EMSGSIZE.into());
            }
            let source = kernel.source(host, peer_host, to);
            let datagram = Datagram {
                from: SocketAddr::new(source, local.port()),
                to,
                bytes: bytes.to_vec(),
            };
            let packet = SocketPacket::Udp(datagram);
            kernel.transmit(host, peer_host, packet);
            Ok(bytes.len())
        })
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
        let received = self.with(|kernel, host| {
            let sockets = kernel.sockets.host(host);
            let socket = sockets.bound_udp(self.bound, self.number)?;
            if let Some(error) = socket.error.take() {
                return Err(error.into());
            }
            let received = if keep {
                socket.queue.front().cloned()
            } else {
                socket.queue.pop_front()
            };
            match &received {
                None => socket.readers.add(context.waker(), kernel.wakers),
                Some(_) if keep => {}
                Some(received) => socket.len -= received.bytes.len() + BoundUdp::OVERHEAD,
            }
            Ok(received)
        });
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

    /// Polls for read readiness.
    pub fn poll_readable(&self, context: &mut Context<'_>) -> Poll<()> {
        let is_readable = self.with(|kernel, host| {
            let sockets = kernel.sockets.host(host);
            let socket = sockets.bound_udp(self.bound, self.number)?;
            let is_readable = !socket.queue.is_empty() || socket.error.is_some();
            if !is_readable {
                socket.readers.add(context.waker(), kernel.wakers);
            }
            Ok(is_readable)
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
        let readiness = self.with(|kernel, host| {
            let sockets = kernel.sockets.host(host);
            let socket = sockets.bound_udp(self.bound, self.number)?;
            socket.readers.add(context.waker(), kernel.wakers);
            Ok(Readiness {
                readable: !socket.queue.is_empty(),
                writable: true,
                has_error: socket.error.is_some(),
                available: socket.queue.front().map_or(0, |next| next.bytes.len()),
                arrivals: socket.arrivals,
                ..Readiness::default()
            })
        });
        readiness.unwrap_or_default()
    }

    /// Returns the local address.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has crashed.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.with(|kernel, host| {
            Ok(kernel
                .sockets
                .host(host)
                .bound_udp(self.bound, self.number)?
                .local)
        })
    }

    /// Returns the address of the connected peer.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is not connected.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.with(|kernel, host| {
            let peer = kernel
                .sockets
                .host(host)
                .bound_udp(self.bound, self.number)?
                .peer;
            peer.map(|peer| peer.address)
                .ok_or_else(|| Errno::ENOTCONN.into())
        })
    }

    fn with<T>(
        &self,
        work: impl FnOnce(&mut Kernel<'_>, NodeId) -> io::Result<T>,
    ) -> io::Result<T> {
        with_kernel(&self.runtime, |kernel| work(kernel, self.runtime.node()))
    }
}

impl Drop for UdpSocket {
    fn drop(&mut self) {
        with_kernel(&self.runtime, |kernel| {
            let host = self.runtime.node();
            if kernel
                .sockets
                .host(host)
                .bound_udp(self.bound, self.number)
                .is_ok()
            {
                let socket = kernel.sockets.host(host).udp.remove(&self.bound);
                if let Some(mut socket) = socket {
                    socket.readers.wake(kernel.wakers);
                }
            }
        });
    }
}

impl fmt::Debug for UdpSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Binding { port, ip: address } = self.bound;
        f.debug_struct("UdpSocket")
            .field("node", &self.runtime.node())
            .field("bound", &SocketAddr::new(address, port))
            .finish()
    }
}
