//! UDP sockets. Datagrams may be lost, duplicated or reordered.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::{fmt, io};

use nix::errno::Errno;
use steadfast::runtime::{Identity, NodeId};

use crate::run::net::address::{address_of, host_at};
use crate::run::net::binding::{Binding, bound_at, has_port, is_in_use, reported};
use crate::run::net::kernel::{HostSockets, Kernel, crashed, with_kernel};
use crate::run::net::packet::{Datagram, SocketPacket};
use crate::run::net::readiness::{Readiness, Waiters};
use crate::run::runtime::SimRuntime;
use crate::run::runtime::annotate::annotate;
use crate::trace::DropCause;
use crate::trace::annotation::{BRIEF_BYTES_MAX, ProgramEvent};

/// The peer of a connected socket, or the destination of a datagram.
#[derive(Clone, Copy)]
struct Peer {
    host: NodeId,
    address: SocketAddr,
}

/// A datagram that has yet to be read.
struct Received {
    from: SocketAddr,
    bytes: Vec<u8>,
}

/// The kernel state of a bound socket.
pub(crate) struct BoundUdp {
    number: u64,
    local: SocketAddr,
    /// The peer, if the socket is connected.
    peer: Option<Peer>,
    queue: VecDeque<Received>,
    /// The memory used by the queue, as Linux accounts for it.
    len: usize,
    error: Option<Errno>,
    /// The number of datagrams and errors that have arrived.
    arrivals: u64,
    pub(crate) readers: Waiters,
}

impl BoundUdp {
    const LEN_MAX: usize = 212_992;
    /// The per-datagram overhead in Linux's accounting.
    const OVERHEAD: usize = 768;
}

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
            let behaviors = kernel.state.behaviors;
            let number = kernel.state.sockets.next_number();
            let sockets = kernel.state.sockets.host(host);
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
            let peer_host = kernel.udp_host(self, to)?;
            let source = kernel.source(host, peer_host, to);
            let socket = kernel.udp(host, self)?;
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
            let socket = kernel.udp(host, self)?;
            if let Some(error) = socket.error.take() {
                return Err(error.into());
            }
            let local = socket.local;
            let peer = socket.peer;
            let (peer_host, to) = match (to, peer) {
                (Some(to), _) => (kernel.udp_host(self, to)?, to),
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
            kernel
                .state
                .transmit(kernel.now, host, peer_host, packet, 0);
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
            let sockets = kernel.state.sockets.host(host);
            let socket = sockets.bound_udp(self.bound, self.number)?;
            if let Some(error) = socket.error.take() {
                return Err(error.into());
            }
            let Some(Received { from, bytes }) = socket.queue.front() else {
                socket.readers.add(context.waker(), kernel.wakers);
                return Ok(None);
            };
            let from = *from;
            let len = bytes.len().min(max);
            take(&bytes[..len]);
            if !keep {
                socket.len -= bytes.len() + BoundUdp::OVERHEAD;
                let bytes = socket.queue.pop_front().map(|it| it.bytes);
                annotate(kernel.state, kernel.now, host, || ProgramEvent::Datagram {
                    peer: from.to_string(),
                    start: bytes
                        .iter()
                        .flat_map(|it| it.iter())
                        .take(BRIEF_BYTES_MAX)
                        .copied()
                        .collect(),
                });
            }
            Ok(Some((len, from)))
        });
        received.transpose().map_or(Poll::Pending, Poll::Ready)
    }

    /// Polls for read readiness.
    pub fn poll_readable(&self, context: &mut Context<'_>) -> Poll<()> {
        let is_readable = self.with(|kernel, host| {
            let sockets = kernel.state.sockets.host(host);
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
            let sockets = kernel.state.sockets.host(host);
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
        self.with(|kernel, host| Ok(kernel.udp(host, self)?.local))
    }

    /// Returns the address of the connected peer.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket is not connected.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.with(|kernel, host| {
            let peer = kernel.udp(host, self)?.peer;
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
            if kernel.udp(host, self).is_ok() {
                let socket = kernel.state.sockets.host(host).udp.remove(&self.bound);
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

impl HostSockets {
    fn bound_udp(&mut self, bound: Binding, number: u64) -> io::Result<&mut BoundUdp> {
        let socket = self
            .udp
            .get_mut(&bound)
            .filter(|socket| socket.number == number);
        socket.ok_or_else(crashed)
    }
}

impl Kernel<'_> {
    fn udp(&mut self, host: NodeId, socket: &UdpSocket) -> io::Result<&mut BoundUdp> {
        let sockets = self.state.sockets.host(host);
        sockets.bound_udp(socket.bound, socket.number)
    }

    /// Returns the host that a datagram from `socket` to `to` is sent to.
    fn udp_host(&self, socket: &UdpSocket, to: SocketAddr) -> io::Result<NodeId> {
        let behaviors = self.state.behaviors;
        if behaviors.separates_families
            && socket.bound.ip.is_ipv4()
            && to.ip().to_canonical().is_ipv6()
        {
            return Err(Errno::EAFNOSUPPORT.into());
        }
        host_at(self.state, socket.runtime.node(), to, |node| {
            let udp = &self.state.sockets.hosts[node.0 as usize - 1].udp;
            bound_at(behaviors, udp, to).is_some()
        })
    }

    /// Returns the source address of a datagram.
    fn source(&self, host: NodeId, peer_host: NodeId, to: SocketAddr) -> std::net::IpAddr {
        // A node could not reply to the workload at a loopback address.
        let is_loopback = to.ip().is_loopback()
            || self.state.behaviors.separates_families && to.ip().to_canonical().is_loopback();
        if host == peer_host && is_loopback {
            to.ip()
        } else {
            address_of(self.state, host)
        }
    }

    /// Processes an incoming datagram.
    pub(crate) fn receive_datagram(
        &mut self,
        from: NodeId,
        host: NodeId,
        datagram: Datagram,
    ) -> Result<(), DropCause> {
        let behaviors = self.state.behaviors;
        let sockets = self.state.sockets.host(host);
        let bound = bound_at(behaviors, &sockets.udp, datagram.to);
        let Some((bound, socket)) =
            bound.and_then(|bound| Some((bound, sockets.udp.get_mut(&bound)?)))
        else {
            let packet = SocketPacket::Unreachable {
                from: datagram.from,
                to: datagram.to,
            };
            self.state.transmit(self.now, host, from, packet, 0);
            return Err(DropCause::PortClosed);
        };
        let reported_from = match socket.peer {
            None => reported(behaviors, bound, datagram.from),
            Some(peer) if peer.host == from && peer.address.port() == datagram.from.port() => {
                peer.address
            }
            Some(_) => return Err(DropCause::PortClosed),
        };
        let len = datagram.bytes.len() + BoundUdp::OVERHEAD;
        if socket.len + len > BoundUdp::LEN_MAX {
            return Err(DropCause::InboxFull);
        }
        socket.len += len;
        socket.arrivals += 1;
        socket.queue.push_back(Received {
            from: reported_from,
            bytes: datagram.bytes,
        });
        socket.readers.wake(self.wakers);
        Ok(())
    }

    /// Processes a port-unreachable notification. Only a connected socket reports it.
    pub(crate) fn receive_unreachable(&mut self, host: NodeId, from: SocketAddr, to: SocketAddr) {
        let behaviors = self.state.behaviors;
        let sockets = self.state.sockets.host(host);
        let bound = bound_at(behaviors, &sockets.udp, from);
        let socket = bound.and_then(|bound| sockets.udp.get_mut(&bound));
        if let Some(socket) = socket
            && socket.peer.is_some_and(|peer| peer.address == to)
        {
            socket.error = Some(Errno::ECONNREFUSED);
            socket.arrivals += 1;
            socket.readers.wake(self.wakers);
        }
    }
}
