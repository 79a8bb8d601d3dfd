//! Socket bindings: address matching and conflicts.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use steadfast_base::runtime::NodeId;

use super::address::destination;
use super::options::{Options, SocketOption};
use crate::plan::Key;

const ANY_V4: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
const ANY_V6: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);

/// A socket's binding: a port and either one address of its host or a wildcard.
///
/// Bindings are ordered by port first, so that those of one port are adjacent in a map.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Binding {
    pub(crate) port: u16,
    pub(crate) ip: IpAddr,
    /// Distinguishes the socket from others at its address, also from later ones.
    pub(super) number: u64,
    pub(super) reuses_address: bool,
    pub(super) reuses_port: bool,
    pub(super) is_only_v6: bool,
}

impl Binding {
    pub(super) fn new(address: SocketAddr, number: u64, options: &Options) -> Self {
        Self {
            port: address.port(),
            ip: address.ip().to_canonical(),
            number,
            reuses_address: options.is_on(SocketOption::ReuseAddress),
            reuses_port: options.is_on(SocketOption::ReusePort),
            is_only_v6: options.is_on(SocketOption::OnlyV6),
        }
    }

    /// Returns whether the socket receives packets for `address`. As on Linux by default, `[::]` covers
    /// both address families and `0.0.0.0` covers only IPv4.
    pub(super) fn covers(self, address: IpAddr) -> bool {
        self.ip == address
            || self.ip == ANY_V6 && (address.is_ipv6() || !self.is_only_v6)
            || self.ip == ANY_V4 && address.is_ipv4()
    }

    pub(super) fn overlaps(self, other: Self) -> bool {
        self.port == other.port && (self.covers(other.ip) || other.covers(self.ip))
    }

    /// Returns whether two sockets that do not listen exclude each other.
    pub(super) fn conflicts(self, other: Self) -> bool {
        let is_shared =
            self.reuses_address && other.reuses_address || self.reuses_port && other.reuses_port;
        self.overlaps(other) && !is_shared
    }

    /// Ranks the sockets that could receive a packet. The most specific one wins, and then the latest,
    /// except that `SO_REUSEPORT` spreads the senders over its sockets.
    pub(super) fn rank(self, seed: u64, host: NodeId, from: SocketAddr) -> impl Ord {
        let turn = if self.reuses_port {
            let sender = Key::new(seed, "reuse port")
                .with(host.0.into())
                .with(from.port().into());
            sender.with(self.number).bits()
        } else {
            self.number
        };
        (!self.ip.is_unspecified(), self.ip.is_ipv4(), turn)
    }
}

/// Returns the bindings that receive packets for `to`, either exactly or by wildcard.
pub(super) fn bound_at<T>(
    bindings: &BTreeMap<Binding, T>,
    to: SocketAddr,
) -> impl Iterator<Item = Binding> {
    let address = destination(to).ip().to_canonical();
    on_port(bindings, to.port()).filter(move |bound| bound.covers(address))
}

/// Returns `address` as a socket bound to `bound` reports it: an IPv6 socket reports IPv4
/// addresses in their mapped form, such as `::ffff:10.0.0.1`.
pub(crate) fn reported(bound: Binding, address: SocketAddr) -> SocketAddr {
    let ip = match address.ip().to_canonical() {
        IpAddr::V4(ip) if bound.ip.is_ipv6() => ip.to_ipv6_mapped().into(),
        ip @ (IpAddr::V4(_) | IpAddr::V6(_)) => ip,
    };
    SocketAddr::new(ip, address.port())
}

/// Returns whether any socket is bound to the port.
pub(crate) fn has_port<T>(bindings: &BTreeMap<Binding, T>, port: u16) -> bool {
    on_port(bindings, port).next().is_some()
}

pub(super) fn on_port<T>(
    bindings: &BTreeMap<Binding, T>,
    port: u16,
) -> impl Iterator<Item = Binding> {
    let first = Binding::new(SocketAddr::new(ANY_V4, port), 0, &Options::default());
    let from_port = bindings.range(first..).map(|(bound, _)| *bound);
    from_port.take_while(move |bound| bound.port == port)
}
