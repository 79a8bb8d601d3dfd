//! The state of UDP sockets, and the routing of datagrams.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::task::Waker;

use nix::errno::Errno;
use steadfast_base::runtime::NodeId;

use super::address::{destination, localhost_for};
use super::binding::{Binding, bound_at, reported};
use super::kernel::{Kernel, crashed};
use super::options::{Interface, Options, SocketOption};
use super::packet::{Datagram, SocketPacket};
use super::readiness::{Readiness, Waiters};
use super::tables::Sockets;
use crate::trace::DropCause;

/// The maximum size of a datagram, in bytes.
pub(crate) const LEN_MAX: usize = 65_507;

/// The per-datagram overhead in Linux's accounting.
const OVERHEAD: usize = 768;

/// The multicast groups of which every host is a member.
const ALL_HOSTS: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(224, 0, 0, 1)),
    IpAddr::V6(Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1)),
];

/// Returns whether an address is for multicast, or for broadcast on any or one interface.
pub(super) const fn is_group(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(ip) => {
            ip.is_multicast() || matches!(ip.octets(), [10 | 127 | 255, 255, 255, 255])
        }
        IpAddr::V6(ip) => ip.is_multicast(),
    }
}

/// The receivers of a datagram.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Route {
    Host(NodeId),
    Group(Interface),
}

/// A datagram that has yet to be read.
#[derive(Clone)]
pub(crate) struct Received {
    pub(crate) from: SocketAddr,
    pub(crate) bytes: Vec<u8>,
}

/// The kernel state of a bound socket.
pub(crate) struct BoundUdp {
    pub(crate) local: SocketAddr,
    pub(crate) options: Options,
    /// The peer, if the socket is connected.
    peer: Option<(Route, SocketAddr)>,
    queue: VecDeque<Received>,
    /// The memory used by the queue, as Linux accounts for it.
    len: usize,
    pub(crate) error: Option<Errno>,
    /// The number of datagrams and errors that have arrived.
    arrivals: u64,
    pub(crate) readers: Waiters,
}

impl BoundUdp {
    pub(crate) fn peer_addr(&self) -> Option<SocketAddr> {
        self.peer.map(|(_, address)| address)
    }

    pub(crate) fn readiness(&self) -> Readiness {
        Readiness {
            readable: !self.queue.is_empty(),
            writable: true,
            has_error: self.error.is_some(),
            available: self.queue.front().map_or(0, |next| next.bytes.len()),
            arrivals: self.arrivals,
            ..Readiness::default()
        }
    }

    /// Returns the pending error or the next datagram, which stays queued if `keep` is set.
    pub(crate) fn read(&mut self, keep: bool) -> Result<Option<Received>, Errno> {
        if let Some(error) = self.error.take() {
            return Err(error);
        }
        if keep {
            return Ok(self.queue.front().cloned());
        }
        let next = self.queue.pop_front();
        Ok(next.inspect(|next| self.len -= next.bytes.len() + OVERHEAD))
    }

    fn accepts(&self, host: NodeId, from: SocketAddr) -> bool {
        self.peer
            .is_none_or(|(route, peer)| route == Route::Host(host) && peer.port() == from.port())
    }

    /// Queues a datagram, and returns whether there was room for it.
    fn push(&mut self, received: Received, default_size: usize, wakers: &mut Vec<Waker>) -> bool {
        let len = self.len + received.bytes.len() + OVERHEAD;
        let size = self
            .options
            .size_or(SocketOption::ReceiveBuffer, default_size);
        if len > size && !self.queue.is_empty() {
            return false;
        }
        self.len = len;
        self.arrivals += 1;
        self.queue.push_back(received);
        self.readers.wake(wakers);
        true
    }
}

impl Sockets {
    pub(crate) fn udp(&mut self, host: NodeId, bound: Binding) -> io::Result<&mut BoundUdp> {
        self.host(host).udp.get_mut(&bound).ok_or_else(crashed)
    }

    pub(crate) fn bind_udp(
        &mut self,
        host: NodeId,
        address: SocketAddr,
        options: Options,
    ) -> io::Result<Binding> {
        let bound = self.udp_binding(host, address, &options)?;
        let socket = BoundUdp {
            local: SocketAddr::new(address.ip(), bound.port),
            options,
            peer: None,
            queue: VecDeque::new(),
            len: 0,
            error: None,
            arrivals: 0,
            readers: Waiters::default(),
        };
        self.host(host).udp.insert(bound, socket);
        Ok(bound)
    }

    pub(crate) fn connect_udp(
        &mut self,
        host: NodeId,
        bound: Binding,
        to: SocketAddr,
    ) -> io::Result<()> {
        let to = destination(to);
        let route = self.route(host, bound, to)?;
        let source = self.source(host, bound, route, to.ip());
        let socket = self.udp(host, bound)?;
        socket.peer = Some((route, to));
        if socket.local.ip().is_unspecified() {
            socket.local.set_ip(source);
        }
        Ok(())
    }

    fn route(&mut self, host: NodeId, bound: Binding, to: SocketAddr) -> io::Result<Route> {
        let ip = to.ip().to_canonical();
        if bound.ip.is_ipv4() && ip.is_ipv6() {
            return Err(Errno::EAFNOSUPPORT.into());
        }
        self.check_route(host, bound.ip, ip)?;
        if bound.is_only_v6 && ip.is_ipv4() {
            return Err(Errno::ENETUNREACH.into());
        }
        let has_groups = ip.is_ipv4() || self.settings.has_ipv6;
        if !is_group(ip) || !has_groups {
            let listens = |node| bound_at(&self.of(node).udp, to).next().is_some();
            return self.host_at(host, to, listens).map(Route::Host);
        }
        let options = &self.udp(host, bound)?.options;
        if !ip.is_multicast() && !options.is_on(SocketOption::Broadcast) {
            return Err(Errno::EACCES.into());
        }
        Ok(Route::Group(match options.multicast_interface {
            Some(chosen) if ip.is_multicast() => chosen,
            _ if ip.is_loopback() || bound.ip.is_loopback() => Interface::Loopback,
            _ => Interface::Ethernet,
        }))
    }

    /// Returns the source address of a datagram.
    fn source(&self, host: NodeId, bound: Binding, route: Route, to: IpAddr) -> IpAddr {
        // A node could not reply to the workload at a loopback address.
        let is_local = [Route::Host(host), Route::Group(Interface::Loopback)].contains(&route);
        if is_local && !bound.ip.is_unspecified() && !is_group(bound.ip) {
            return bound.ip;
        }
        match route {
            Route::Host(_) if is_local && to.to_canonical().is_loopback() => localhost_for(to),
            Route::Group(Interface::Loopback) if to.is_ipv4() => Ipv4Addr::LOCALHOST.into(),
            Route::Host(_) | Route::Group(_) => self.address_for(host, to),
        }
    }

    /// Returns whether a host receives the datagrams for a group. As on Linux, the membership of one
    /// socket admits them to all that are bound to their port.
    fn is_member(&self, host: NodeId, group: IpAddr, interface: Interface) -> bool {
        let has_joined = |socket: &BoundUdp| socket.options.groups.contains(&(group, interface));
        !group.is_multicast()
            || ALL_HOSTS.contains(&group)
            || self.of(host).udp.values().any(has_joined)
    }
}

/// Returns whether a datagram for a group reaches its sender's host, and whether it reaches others.
fn scope(group: IpAddr, interface: Interface, options: &Options) -> (bool, bool) {
    let is_on = |option| options.is_on(option);
    match group.to_canonical() {
        _ if interface == Interface::Loopback => (true, false),
        IpAddr::V4(group) if !group.is_multicast() => (true, true),
        IpAddr::V4(_) => (
            is_on(SocketOption::MulticastLoopV4),
            is_on(SocketOption::MulticastTtlV4),
        ),
        IpAddr::V6(group) => {
            let is_interface_local = group.segments()[0] & 0xf == 1;
            let leaves = is_on(SocketOption::MulticastHopsV6) && !is_interface_local;
            (is_on(SocketOption::MulticastLoopV6), leaves)
        }
    }
}

impl Kernel<'_> {
    /// Sends a datagram to `to`, or to the socket's peer.
    pub(crate) fn send_datagram(
        &mut self,
        host: NodeId,
        bound: Binding,
        bytes: &[u8],
        to: Option<SocketAddr>,
    ) -> io::Result<()> {
        let socket = self.sockets.udp(host, bound)?;
        if let Some(error) = socket.error.take() {
            return Err(error.into());
        }
        let (route, to) = match to.map(destination) {
            Some(to) => (self.sockets.route(host, bound, to)?, to),
            None => socket.peer.ok_or(Errno::EDESTADDRREQ)?,
        };
        if to.port() == 0 {
            return Err(Errno::EINVAL.into());
        }
        if bytes.len() > LEN_MAX {
            return Err(Errno::EMSGSIZE.into());
        }
        let source = self.sockets.source(host, bound, route, to.ip());
        let from = SocketAddr::new(source, bound.port);
        let packet = |group_on| {
            SocketPacket::Udp(Datagram {
                from,
                to,
                bytes: bytes.to_vec(),
                group_on,
            })
        };
        let interface = match route {
            Route::Group(interface) => interface,
            Route::Host(peer) => {
                self.transmit(host, peer, packet(None));
                return Ok(());
            }
        };
        // Each copy takes its own link, so faults can reach some members and spare others.
        let (loops, leaves) = scope(to.ip(), interface, &self.sockets.udp(host, bound)?.options);
        for peer in (1..=self.sockets.hosts.len() as u32).map(NodeId) {
            let is_reached = if peer == host { loops } else { leaves };
            if is_reached {
                self.transmit(host, peer, packet(Some(interface)));
            }
        }
        Ok(())
    }

    /// Processes an incoming datagram.
    pub(crate) fn receive_datagram(
        &mut self,
        sender: NodeId,
        host: NodeId,
        datagram: Datagram,
    ) -> Result<(), DropCause> {
        let Datagram {
            from,
            to,
            bytes,
            group_on,
        } = datagram;
        let udp = &self.sockets.of(host).udp;
        if group_on.is_none() && bound_at(udp, to).next().is_none() {
            self.transmit(host, sender, SocketPacket::Unreachable { from, to });
            return Err(DropCause::PortClosed);
        }
        let accepting = bound_at(udp, to).filter(|bound| udp[bound].accepts(sender, from));
        let rank = |bound: &Binding| {
            (
                udp[bound].peer.is_some(),
                bound.rank(self.seed, sender, from),
            )
        };
        let group = to.ip().to_canonical();
        let receivers: Vec<Binding> = match group_on {
            None => accepting.max_by_key(rank).into_iter().collect(),
            Some(interface) if self.sockets.is_member(host, group, interface) => {
                accepting.collect()
            }
            Some(_) => return Err(DropCause::PortClosed),
        };
        if receivers.is_empty() {
            return Err(DropCause::PortClosed);
        }
        let default_size = self.sockets.settings.udp_buffer;
        let mut result = Err(DropCause::InboxFull);
        for (bytes, bound) in std::iter::repeat_n(bytes, receivers.len()).zip(receivers) {
            let Ok(socket) = self.sockets.udp(host, bound) else {
                continue;
            };
            let from = socket.peer_addr().unwrap_or(reported(bound, from));
            if socket.push(Received { from, bytes }, default_size, self.wakers) {
                result = Ok(());
            }
        }
        result
    }

    /// Processes a port-unreachable notification. Only a connected socket reports it.
    pub(crate) fn receive_unreachable(&mut self, host: NodeId, from: SocketAddr, to: SocketAddr) {
        let udp = &self.sockets.of(host).udp;
        let sender = bound_at(udp, from).find(|bound| udp[bound].peer_addr() == Some(to));
        if let Some(bound) = sender
            && let Ok(socket) = self.sockets.udp(host, bound)
        {
            socket.error = Some(Errno::ECONNREFUSED);
            socket.arrivals += 1;
            socket.readers.wake(self.wakers);
        }
    }
}
