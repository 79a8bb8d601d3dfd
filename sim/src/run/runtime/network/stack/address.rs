//! Addresses and names of simulated hosts.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use steadfast_base::runtime::NodeId;

use super::tables::Sockets;

/// The address of the workload's host, independent of the number of nodes.
const WORKLOAD: Ipv4Addr = Ipv4Addr::new(10, 255, 0, 1);

/// The IPv6 network. An address in it ends with the same three bytes as its host's IPv4 address.
const NETWORK_V6: u128 = Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 0).to_bits();
const HOST_BITS: u32 = 0x00ff_ffff;

/// Returns the address of a node, such as `10.0.0.1` for `n1`. It is the same for all
/// incarnations.
#[must_use]
pub const fn address(node: NodeId) -> IpAddr {
    let [_, high, middle, low] = node.0.to_be_bytes();
    IpAddr::V4(Ipv4Addr::new(10, high, middle, low))
}

/// Returns the primary loopback address, in the family and form of `address`.
pub(super) const fn localhost_for(address: IpAddr) -> IpAddr {
    match (address, address.to_canonical()) {
        (IpAddr::V4(_), _) => IpAddr::V4(Ipv4Addr::LOCALHOST),
        (IpAddr::V6(_), IpAddr::V4(_)) => IpAddr::V6(Ipv4Addr::LOCALHOST.to_ipv6_mapped()),
        (IpAddr::V6(_), IpAddr::V6(_)) => IpAddr::V6(Ipv6Addr::LOCALHOST),
    }
}

/// Returns the address that a packet for `to` is sent to. A wildcard means the loopback address.
pub(super) const fn destination(mut to: SocketAddr) -> SocketAddr {
    if to.ip().to_canonical().is_unspecified() {
        to.set_ip(localhost_for(to.ip()));
    }
    to
}

impl Sockets {
    const fn workload_host(&self) -> NodeId {
        NodeId(self.hosts.len() as u32)
    }

    /// Returns the hosts other than the workload's.
    fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..self.workload_host().0).map(NodeId)
    }

    fn has_node(&self, node: NodeId) -> bool {
        (1..self.workload_host().0).contains(&node.0)
    }

    pub(crate) fn lookup(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        if let Ok(address) = name.parse() {
            return Ok(vec![address]);
        }
        let addresses = |v6, v4| {
            if self.settings.has_ipv6 {
                vec![v6, v4]
            } else {
                vec![v4]
            }
        };
        if name == "localhost" {
            return Ok(addresses(
                Ipv6Addr::LOCALHOST.into(),
                Ipv4Addr::LOCALHOST.into(),
            ));
        }
        let numbered = name
            .strip_prefix('n')
            .and_then(|number| number.parse().ok())
            .map(NodeId)
            .filter(|node| self.has_node(*node));
        let Some(host) = self.names.get(name).copied().or(numbered) else {
            // Names ignore case, and a final dot marks one as complete.
            let normalized = name.trim_end_matches('.').to_ascii_lowercase();
            if normalized != name {
                return self.lookup(&normalized);
            }
            let names = self.host_names().join(", ");
            let text = format!("no simulated host is named {name}; the names are {names}");
            return Err(io::Error::new(io::ErrorKind::NotFound, text));
        };
        Ok(addresses(self.address_v6(host), address(host)))
    }

    /// Returns the registered names, followed by those of the nodes.
    pub(crate) fn host_names(&self) -> Vec<String> {
        let numbered = self.nodes().map(|node| node.to_string());
        self.names.keys().cloned().chain(numbered).collect()
    }

    /// Returns the address of a host in this world.
    pub(crate) fn address_of(&self, host: NodeId) -> IpAddr {
        if host == self.workload_host() {
            WORKLOAD.into()
        } else {
            address(host)
        }
    }

    fn address_v6(&self, host: NodeId) -> IpAddr {
        let number = if host == self.workload_host() {
            WORKLOAD.to_bits() & HOST_BITS
        } else {
            host.0
        };
        Ipv6Addr::from_bits(NETWORK_V6 | u128::from(number)).into()
    }

    /// Returns the address from which a host sends to `to` over its network interface.
    pub(super) fn address_for(&self, host: NodeId, to: IpAddr) -> IpAddr {
        if self.settings.has_ipv6 && to.to_canonical().is_ipv6() {
            self.address_v6(host)
        } else {
            self.address_of(host)
        }
    }

    /// Returns the host whose network interface has this address.
    pub(crate) fn owner_of(&self, address: IpAddr) -> Option<NodeId> {
        let low_bits = match address {
            IpAddr::V4(address) => address.to_bits(),
            IpAddr::V6(address) => address.to_bits() as u32,
        };
        let node = NodeId(low_bits & HOST_BITS);
        let host = if self.has_node(node) {
            node
        } else {
            self.workload_host()
        };
        (self.address_for(host, address) == address).then_some(host)
    }

    /// Returns the host that an address refers to, as seen from `from`.
    ///
    /// A loopback address refers to the host itself. From the workload, it also refers to
    /// the single node listening on that port, so that tests need not know where a server
    /// runs.
    pub(crate) fn host_at(
        &self,
        from: NodeId,
        to: SocketAddr,
        listens: impl Fn(NodeId) -> bool,
    ) -> io::Result<NodeId> {
        let address = to.ip().to_canonical();
        if address.is_loopback() || address.is_unspecified() {
            if from != self.workload_host() || listens(from) {
                return Ok(from);
            }
            let listening: Vec<NodeId> = self.nodes().filter(|node| listens(*node)).collect();
            return match listening[..] {
                [] => Ok(from),
                [node] => Ok(node),
                [one, other, ..] => {
                    let text = format!(
                        "{to}: {one} and {other} listen on this port; select one by its address, \
                     such as {}",
                        SocketAddr::new(self.address_of(one), to.port())
                    );
                    Err(io::Error::new(io::ErrorKind::AddrNotAvailable, text))
                }
            };
        }
        self.owner_of(address).ok_or_else(|| {
            let text = format!(
                "{to}: no simulated host has this address; n1 has {}",
                self::address(NodeId(1))
            );
            io::Error::new(io::ErrorKind::NetworkUnreachable, text)
        })
    }
}
