//! Socket bindings: address matching and conflicts.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use steadfast::__private::collections::SortedMap;

use crate::plan::Behaviors;

const ANY_V4: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
const ANY_V6: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);

/// A socket's binding: a port and either one address of its host or a wildcard.
///
/// Bindings are ordered by port first, so that those of one port are adjacent in a map.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Binding {
    pub(crate) port: u16,
    pub(crate) ip: IpAddr,
}

impl Binding {
    pub(crate) const fn new(ip: IpAddr, port: u16) -> Self {
        Self { port, ip }
    }
}

/// Returns whether a socket bound to `bound` receives packets for `address`. As on Linux by
/// default, `[::]` covers both address families and `0.0.0.0` covers only IPv4.
fn covers(behaviors: Behaviors, bound: IpAddr, address: IpAddr) -> bool {
    bound == address
        || bound == ANY_V6
        || bound == ANY_V4 && (address.is_ipv4() || !behaviors.separates_families)
}

/// Returns whether two bindings conflict.
pub(crate) fn overlap(behaviors: Behaviors, one: Binding, other: Binding) -> bool {
    one.port == other.port
        && (covers(behaviors, one.ip, other.ip) || covers(behaviors, other.ip, one.ip))
}

/// Returns the binding that receives packets for `to`, either exactly or by wildcard.
pub(crate) fn bound_at<T>(
    behaviors: Behaviors,
    bindings: &SortedMap<Binding, T>,
    to: SocketAddr,
) -> Option<Binding> {
    let address = match to.ip().to_canonical() {
        // As a destination, a wildcard means the loopback address.
        ANY_V4 if behaviors.separates_families => Ipv4Addr::LOCALHOST.into(),
        ANY_V6 if behaviors.separates_families => Ipv6Addr::LOCALHOST.into(),
        address @ (IpAddr::V4(_) | IpAddr::V6(_)) => address,
    };
    let candidates = [address, ANY_V4, ANY_V6].map(|ip| Binding::new(ip, to.port()));
    let receives =
        |bound: &Binding| covers(behaviors, bound.ip, address) && bindings.contains_key(bound);
    candidates.into_iter().find(receives)
}

/// Returns `address` as a socket bound to `bound` reports it: an IPv6 socket reports IPv4
/// addresses in their mapped form, such as `::ffff:10.0.0.1`.
pub(crate) fn reported(behaviors: Behaviors, bound: Binding, address: SocketAddr) -> SocketAddr {
    if !behaviors.separates_families {
        return address;
    }
    let ip = match address.ip().to_canonical() {
        IpAddr::V4(ip) if bound.ip.is_ipv6() => ip.to_ipv6_mapped().into(),
        ip @ (IpAddr::V4(_) | IpAddr::V6(_)) => ip,
    };
    SocketAddr::new(ip, address.port())
}

/// Returns whether any socket is bound to the port.
pub(crate) fn has_port<T>(bindings: &SortedMap<Binding, T>, port: u16) -> bool {
    on_port(bindings, port).next().is_some()
}

/// Returns whether the binding `new` conflicts with an existing one.
pub(crate) fn is_in_use<T>(
    behaviors: Behaviors,
    bindings: &SortedMap<Binding, T>,
    new: Binding,
) -> bool {
    on_port(bindings, new.port).any(|bound| overlap(behaviors, bound, new))
}

fn on_port<T>(bindings: &SortedMap<Binding, T>, port: u16) -> impl Iterator<Item = Binding> {
    let from_port = bindings
        .range(Binding::new(ANY_V4, port)..)
        .map(|(bound, _)| *bound);
    from_port.take_while(move |bound| bound.port == port)
}
