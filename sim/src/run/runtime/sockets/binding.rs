//! Which addresses a bound socket receives on, and which bindings conflict.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use steadfast::collections::SortedMap;

use crate::plan::SimulationModel;

const ANY_V4: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
const ANY_V6: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);

/// A socket's binding: a port and either one address of its host or a wildcard.
pub(super) type Bound = (u16, IpAddr);

/// Returns whether a socket bound to `bound` receives packets for `address`. As on Linux by
/// default, `[::]` covers both address families and `0.0.0.0` covers only IPv4.
fn covers(model: SimulationModel, bound: IpAddr, address: IpAddr) -> bool {
    bound == address
        || bound == ANY_V6
        || bound == ANY_V4 && (address.is_ipv4() || model == SimulationModel::V1)
}

/// Returns whether two bindings conflict.
pub(super) fn overlap(model: SimulationModel, one: Bound, other: Bound) -> bool {
    one.0 == other.0 && (covers(model, one.1, other.1) || covers(model, other.1, one.1))
}

/// Returns the binding that receives packets for `to`, either exactly or by wildcard.
pub(super) fn bound_at<T>(
    model: SimulationModel,
    bindings: &SortedMap<Bound, T>,
    to: SocketAddr,
) -> Option<Bound> {
    let address = match to.ip().to_canonical() {
        // As a destination, a wildcard means the loopback address.
        ANY_V4 if model != SimulationModel::V1 => Ipv4Addr::LOCALHOST.into(),
        ANY_V6 if model != SimulationModel::V1 => Ipv6Addr::LOCALHOST.into(),
        address @ (IpAddr::V4(_) | IpAddr::V6(_)) => address,
    };
    let candidates = [address, ANY_V4, ANY_V6].map(|bound| (to.port(), bound));
    let receives = |bound: &Bound| covers(model, bound.1, address) && bindings.contains_key(bound);
    candidates.into_iter().find(receives)
}

/// Returns `address` as a socket bound to `bound` reports it: an IPv6 socket reports IPv4
/// addresses in their mapped form, such as `::ffff:10.0.0.1`.
pub(super) fn reported(model: SimulationModel, bound: Bound, address: SocketAddr) -> SocketAddr {
    if model == SimulationModel::V1 {
        return address;
    }
    let ip = match address.ip().to_canonical() {
        IpAddr::V4(ip) if bound.1.is_ipv6() => ip.to_ipv6_mapped().into(),
        ip @ (IpAddr::V4(_) | IpAddr::V6(_)) => ip,
    };
    SocketAddr::new(ip, address.port())
}

/// Returns whether any socket is bound to the port.
pub(super) fn has_port<T>(bindings: &SortedMap<Bound, T>, port: u16) -> bool {
    on_port(bindings, port).next().is_some()
}

/// Returns whether the binding `new` conflicts with an existing one.
pub(super) fn is_in_use<T>(
    model: SimulationModel,
    bindings: &SortedMap<Bound, T>,
    new: Bound,
) -> bool {
    on_port(bindings, new.0).any(|bound| overlap(model, bound, new))
}

fn on_port<T>(bindings: &SortedMap<Bound, T>, port: u16) -> impl Iterator<Item = Bound> {
    let from_port = bindings.range((port, ANY_V4)..).map(|(bound, _)| *bound);
    from_port.take_while(move |bound| bound.0 == port)
}
