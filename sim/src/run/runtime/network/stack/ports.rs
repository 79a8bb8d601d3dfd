//! The allocation of local addresses and ports.

use std::io;
use std::net::{IpAddr, SocketAddr};

use nix::errno::Errno;
use steadfast_base::runtime::NodeId;

use super::binding::{Binding, has_port, on_port};
use super::options::Options;
use super::tables::{Endpoint, HostSockets, Sockets};
use super::udp::is_group;

impl HostSockets {
    fn is_bound(&self, port: u16) -> bool {
        has_port(&self.listeners, port) || has_port(&self.reserved, port)
    }

    fn is_tcp_port_taken(&self, port: u16) -> bool {
        self.ports.contains_key(&port) || self.is_bound(port)
    }

    /// Releases the port of an outgoing connection.
    pub(super) fn release_port(&mut self, port: u16, peer: SocketAddr) {
        let peers = self.ports.entry(port).or_default();
        peers.retain(|other| *other != peer);
        if peers.is_empty() {
            self.ports.remove(&port);
        }
    }
}

impl Sockets {
    /// Checks that the host can bind to the address.
    pub(super) fn check_bindable(&self, host: NodeId, address: SocketAddr) -> io::Result<()> {
        let ip = address.ip().to_canonical();
        if ip.is_unspecified() || ip.is_loopback() || self.owner_of(ip) == Some(host) {
            return Ok(());
        }
        Err(Errno::EADDRNOTAVAIL.into())
    }

    /// Checks that a socket that is bound to `from` can reach `to`.
    pub(super) fn check_route(&self, host: NodeId, from: IpAddr, to: IpAddr) -> Result<(), Errno> {
        let (from, to) = (from.to_canonical(), to.to_canonical());
        if from.is_unspecified() {
            return Ok(());
        }
        if from.is_ipv4() != to.is_ipv4() {
            return Err(Errno::ENETUNREACH);
        }
        if from.is_loopback() && self.owner_of(to).is_some_and(|peer| peer != host) {
            return Err(Errno::EINVAL);
        }
        Ok(())
    }

    /// Returns the next ephemeral port that is not taken.
    fn free_port(
        &mut self,
        host: NodeId,
        is_taken: impl Fn(&HostSockets, u16) -> bool,
    ) -> Option<u16> {
        let ports = self.settings.ports.clone();
        let sockets = self.host(host);
        for _ in ports.clone() {
            let next = sockets.last_port.wrapping_add(1);
            let port = if ports.contains(&next) {
                next
            } else {
                *ports.start()
            };
            sockets.last_port = port;
            if !is_taken(sockets, port) {
                return Some(port);
            }
        }
        None
    }

    /// Completes a binding whose port is 0.
    fn with_free_port(
        &mut self,
        host: NodeId,
        mut new: Binding,
        is_taken: impl Fn(&HostSockets, u16) -> bool,
    ) -> io::Result<Binding> {
        new.port = self.free_port(host, is_taken).ok_or(Errno::EADDRINUSE)?;
        Ok(new)
    }

    /// Returns the binding for a new TCP socket.
    pub(super) fn tcp_binding(
        &mut self,
        host: NodeId,
        address: SocketAddr,
        options: &Options,
    ) -> io::Result<Binding> {
        self.check_bindable(host, address)?;
        let new = Binding::new(address, self.next_number(), options);
        if new.port == 0 {
            return self.with_free_port(host, new, HostSockets::is_tcp_port_taken);
        }
        let sockets = self.of(host);
        // `SO_REUSEADDR` does not apply to a listener.
        let excludes = |listener: Binding| {
            new.overlaps(listener) && !(new.reuses_port && listener.reuses_port)
        };
        if on_port(&sockets.listeners, new.port).any(excludes)
            || on_port(&sockets.reserved, new.port).any(|other| new.conflicts(other))
        {
            return Err(Errno::EADDRINUSE.into());
        }
        Ok(new)
    }

    /// Binds a TCP socket that neither listens nor is connected yet.
    pub(crate) fn reserve(
        &mut self,
        host: NodeId,
        address: SocketAddr,
        options: &Options,
    ) -> io::Result<Binding> {
        let new = self.tcp_binding(host, address, options)?;
        // This includes closed connections in `TIME_WAIT`.
        let holds_port = |(_, end): (usize, &Endpoint)| {
            (end.host, end.local.port()) == (host, address.port())
                && new.overlaps(Binding::new(end.local, 0, &Options::default()))
        };
        if !new.reuses_address && !new.reuses_port && self.ends.iter().any(holds_port) {
            return Err(Errno::EADDRINUSE.into());
        }
        self.host(host).reserved.insert(new, ());
        Ok(new)
    }

    /// Allocates the local port of a connection to `to`. Port 0 selects a free one.
    pub(super) fn connection_port(
        &mut self,
        host: NodeId,
        mut port: u16,
        to: SocketAddr,
    ) -> io::Result<u16> {
        if port == 0 {
            let mut free = self.free_port(host, HostSockets::is_tcp_port_taken);
            if free.is_none() {
                // A connection is identified by both of its addresses.
                free = self.free_port(host, |sockets, port| {
                    let peers = sockets.ports.get(&port);
                    peers.is_some_and(|peers| peers.contains(&to)) || sockets.is_bound(port)
                });
            }
            port = free.ok_or(Errno::EADDRNOTAVAIL)?;
        } else if has_port(&self.of(host).reserved, port) {
            // The port may be shared, but not by two open connections to one peer.
            let is_same = |(_, end): (usize, &Endpoint)| {
                (end.host, end.local.port(), end.remote) == (host, port, to)
                    && !end.connection.is_released()
            };
            if self.ends.iter().any(is_same) {
                return Err(Errno::EADDRNOTAVAIL.into());
            }
        } else if self.of(host).is_tcp_port_taken(port) {
            return Err(Errno::EADDRINUSE.into());
        }
        self.host(host).ports.entry(port).or_default().push(to);
        Ok(port)
    }

    /// Returns the binding for a new UDP socket.
    pub(super) fn udp_binding(
        &mut self,
        host: NodeId,
        address: SocketAddr,
        options: &Options,
    ) -> io::Result<Binding> {
        if !is_group(address.ip()) {
            self.check_bindable(host, address)?;
        }
        let new = Binding::new(address, self.next_number(), options);
        if new.port == 0 {
            return self.with_free_port(host, new, |sockets, port| has_port(&sockets.udp, port));
        }
        if on_port(&self.of(host).udp, new.port).any(|other| new.conflicts(other)) {
            return Err(Errno::EADDRINUSE.into());
        }
        Ok(new)
    }
}
