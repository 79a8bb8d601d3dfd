//! Addresses and names of simulated hosts.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use steadfast::runtime::NodeId;

use super::kernel::with_kernel;
use crate::run::runtime::annotate::annotate;
use crate::run::runtime::{SimRuntime, State};
use crate::trace::annotation::ProgramEvent;

/// The address of the workload's host, independent of the number of nodes.
const WORKLOAD: Ipv4Addr = Ipv4Addr::new(10, 255, 0, 1);

/// Returns the address of a node, such as `10.0.0.1` for `n1`. It is the same for all
/// incarnations.
#[must_use]
pub const fn address(node: NodeId) -> IpAddr {
    let [_, high, middle, low] = node.0.to_be_bytes();
    IpAddr::V4(Ipv4Addr::new(10, high, middle, low))
}

/// Resolves a host name: a node name such as `n1`, `localhost`, a literal address, or a
/// name registered with [`name_host`].
///
/// # Errors
///
/// Returns an error if no host has the name.
pub fn lookup(runtime: &SimRuntime, name: &str) -> io::Result<Vec<IpAddr>> {
    if let Ok(address) = name.parse() {
        return Ok(vec![address]);
    }
    if name == "localhost" {
        return Ok(vec![Ipv4Addr::LOCALHOST.into()]);
    }
    with_kernel(runtime, |kernel| {
        let state = &*kernel.state;
        let numbered = name
            .strip_prefix('n')
            .and_then(|number| number.parse().ok())
            .map(NodeId)
            .filter(|node| state.find(*node).is_some());
        let Some(host) = state.sockets.names.get(name).copied().or(numbered) else {
            let names = host_names(state).join(", ");
            let text = format!("no simulated host is named {name}; the names are {names}");
            return Err(io::Error::new(io::ErrorKind::NotFound, text));
        };
        Ok(vec![address(host)])
    })
}

/// Registers an additional name for the runtime's host. Each incarnation may register it
/// again. If two nodes register the same name, the last one wins.
pub fn name_host(runtime: &SimRuntime, name: &str) {
    with_kernel(runtime, |kernel| {
        let names = &mut kernel.state.sockets.names;
        names.insert(name.to_owned(), runtime.0.node);
        annotate(kernel.state, kernel.now, runtime.0.node, || {
            ProgramEvent::Started
        });
    });
}

/// Returns the registered names, followed by those of the nodes.
pub(crate) fn host_names(state: &State) -> Vec<String> {
    let numbered = state.ids().map(|node| node.to_string());
    state
        .sockets
        .names
        .keys()
        .cloned()
        .chain(numbered)
        .collect()
}

/// Returns the address of a host in this world.
pub(crate) fn address_of(state: &State, host: NodeId) -> IpAddr {
    if host == state.workload_host() {
        WORKLOAD.into()
    } else {
        address(host)
    }
}

/// Returns the host that an address refers to, as seen from `from`.
///
/// A loopback address refers to the host itself. From the workload, it also refers to
/// the single node listening on that port, so that tests need not know where a server
/// runs.
pub(crate) fn host_at(
    state: &State,
    from: NodeId,
    to: SocketAddr,
    listens: impl Fn(NodeId) -> bool,
) -> io::Result<NodeId> {
    let address = to.ip().to_canonical();
    if address.is_loopback() || address.is_unspecified() {
        if from != state.workload_host() || listens(from) {
            return Ok(from);
        }
        let listening: Vec<NodeId> = state.ids().filter(|node| listens(*node)).collect();
        return match listening[..] {
            [] => Ok(from),
            [node] => Ok(node),
            [one, other, ..] => {
                let text = format!(
                    "{to}: {one} and {other} listen on this port; select one by its address, \
                     such as {}",
                    SocketAddr::new(address_of(state, one), to.port())
                );
                Err(io::Error::new(io::ErrorKind::AddrNotAvailable, text))
            }
        };
    }
    let known = match address {
        IpAddr::V4(WORKLOAD) => Some(state.workload_host()),
        IpAddr::V4(address) => {
            let [network, high, middle, low] = address.octets();
            let node = NodeId(u32::from_be_bytes([0, high, middle, low]));
            (network == 10 && state.find(node).is_some()).then_some(node)
        }
        IpAddr::V6(_) => None,
    };
    known.ok_or_else(|| {
        let text = format!(
            "{to}: no simulated host has this address; n1 has {}",
            self::address(NodeId(1))
        );
        io::Error::new(io::ErrorKind::NetworkUnreachable, text)
    })
}
