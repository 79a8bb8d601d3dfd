//! The state of UDP sockets, and the routing of datagrams.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;

use nix::errno::Errno;
use steadfast::runtime::NodeId;

use super::binding::{Binding, bound_at, reported};
use super::kernel::{Kernel, crashed};
use super::packet::{Datagram, SocketPacket};
use super::readiness::Waiters;
use super::tables::HostSockets;
use crate::trace::DropCause;

/// The peer of a connected socket, or the destination of a datagram.
#[derive(Clone, Copy)]
pub(crate) struct Peer {
    pub(crate) host: NodeId,
    pub(crate) address: SocketAddr,
}

/// A datagram that has yet to be read.
#[derive(Clone)]
pub(crate) struct Received {
    pub(crate) from: SocketAddr,
    pub(crate) bytes: Vec<u8>,
}

/// The kernel state of a bound socket.
pub(crate) struct BoundUdp {
    pub(crate) number: u64,
    pub(crate) local: SocketAddr,
    /// The peer, if the socket is connected.
    pub(crate) peer: Option<Peer>,
    pub(crate) queue: VecDeque<Received>,
    /// The memory used by the queue, as Linux accounts for it.
    pub(crate) len: usize,
    pub(crate) error: Option<Errno>,
    /// The number of datagrams and errors that have arrived.
    pub(crate) arrivals: u64,
    pub(crate) readers: Waiters,
}

impl BoundUdp {
    pub(crate) const LEN_MAX: usize = 212_992;
    /// The per-datagram overhead in Linux's accounting.
    pub(crate) const OVERHEAD: usize = 768;
}

impl HostSockets {
    pub(crate) fn bound_udp(&mut self, bound: Binding, number: u64) -> io::Result<&mut BoundUdp> {
        let socket = self
            .udp
            .get_mut(&bound)
            .filter(|socket| socket.number == number);
        socket.ok_or_else(crashed)
    }
}

impl Kernel<'_> {
    /// Returns the host that a datagram from `socket` to `to` is sent to.
    pub(crate) fn udp_host(
        &self,
        host: NodeId,
        bound: Binding,
        to: SocketAddr,
    ) -> io::Result<NodeId> {
        let behaviors = self.sockets.behaviors;
        if behaviors.separates_families && bound.ip.is_ipv4() && to.ip().to_canonical().is_ipv6() {
            return Err(Errno::EAFNOSUPPORT.into());
        }
        self.sockets.host_at(host, to, |node| {
            let udp = &self.sockets.hosts[node.0 as usize - 1].udp;
            bound_at(behaviors, udp, to).is_some()
        })
    }

    /// Returns the source address of a datagram.
    pub(crate) fn source(
        &self,
        host: NodeId,
        peer_host: NodeId,
        to: SocketAddr,
    ) -> std::net::IpAddr {
        // A node could not reply to the workload at a loopback address.
        let is_loopback = to.ip().is_loopback()
            || self.sockets.behaviors.separates_families && to.ip().to_canonical().is_loopback();
        if host == peer_host && is_loopback {
            to.ip()
        } else {
            self.sockets.address_of(host)
        }
    }

    /// Processes an incoming datagram.
    pub(crate) fn receive_datagram(
        &mut self,
        from: NodeId,
        host: NodeId,
        datagram: Datagram,
    ) -> Result<(), DropCause> {
        let behaviors = self.sockets.behaviors;
        let sockets = self.sockets.host(host);
        let bound = bound_at(behaviors, &sockets.udp, datagram.to);
        let Some((bound, socket)) =
            bound.and_then(|bound| Some((bound, sockets.udp.get_mut(&bound)?)))
        else {
            let packet = SocketPacket::Unreachable {
                from: datagram.from,
                to: datagram.to,
            };
            self.transmit(host, from, packet);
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
        let behaviors = self.sockets.behaviors;
        let sockets = self.sockets.host(host);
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
