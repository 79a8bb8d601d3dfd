//! Name resolution for simulated and real hosts.

use std::future::{Future, poll_fn};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};

use steadfast_sim::__private::tokio::poll_host;
use steadfast_sim::{SimRuntime, sockets};

/// A value that can be resolved to socket addresses, like tokio's trait of the same name.
pub trait ToSocketAddrs: ToTarget {}

impl<T: ToTarget + ?Sized> ToSocketAddrs for T {}

pub(super) mod sealed {
    use std::io;
    use std::net::SocketAddr;

    /// The input of name resolution.
    #[derive(Debug)]
    pub enum Target {
        /// Addresses that need no resolution.
        Addresses(Vec<SocketAddr>),
        /// A host name and a port.
        Name(String, u16),
    }

    pub trait ToTarget {
        fn to_target(&self) -> io::Result<Target>;
    }
}

use sealed::{Target, ToTarget};

use crate::node::leave_for_other_server;

impl<T: ToTarget + ?Sized> ToTarget for &T {
    fn to_target(&self) -> io::Result<Target> {
        (**self).to_target()
    }
}

/// Implements `ToTarget` for types that convert to a single address.
macro_rules! one_address {
    ($($type:ty),+) => {$(
        impl ToTarget for $type {
            fn to_target(&self) -> io::Result<Target> {
                Ok(Target::Addresses(vec![SocketAddr::from(*self)]))
            }
        }
    )+};
}

one_address!(
    SocketAddr,
    SocketAddrV4,
    SocketAddrV6,
    (IpAddr, u16),
    (Ipv4Addr, u16),
    (Ipv6Addr, u16)
);

impl ToTarget for [SocketAddr] {
    fn to_target(&self) -> io::Result<Target> {
        Ok(Target::Addresses(self.to_vec()))
    }
}

impl ToTarget for str {
    fn to_target(&self) -> io::Result<Target> {
        if let Ok(address) = self.parse() {
            return Ok(Target::Addresses(vec![address]));
        }
        let invalid = |text| io::Error::new(io::ErrorKind::InvalidInput, text);
        let (host, port) = self
            .rsplit_once(':')
            .ok_or_else(|| invalid("invalid socket address"))?;
        let port = port.parse().map_err(|_| invalid("invalid port value"))?;
        (host, port).to_target()
    }
}

impl ToTarget for (&str, u16) {
    fn to_target(&self) -> io::Result<Target> {
        let (host, port) = *self;
        Ok(match host.parse::<IpAddr>() {
            Ok(address) => Target::Addresses(vec![SocketAddr::new(address, port)]),
            Err(_) => Target::Name(host.to_owned(), port),
        })
    }
}

impl ToTarget for (String, u16) {
    fn to_target(&self) -> io::Result<Target> {
        (self.0.as_str(), self.1).to_target()
    }
}

impl ToTarget for String {
    fn to_target(&self) -> io::Result<Target> {
        self.as_str().to_target()
    }
}

/// Resolves a host to its addresses. On a simulated node, only simulated hosts are
/// resolved.
///
/// # Errors
///
/// Returns an error if the name is unknown or malformed.
pub async fn lookup_host<T: ToSocketAddrs>(
    host: T,
) -> io::Result<impl Iterator<Item = SocketAddr>> {
    resolve(host).await.map(Vec::into_iter)
}

pub(super) fn resolve<T: ToSocketAddrs>(
    host: T,
) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send {
    let target = host.to_target();
    drop(host);
    async move {
        if let Some(runtime) = SimRuntime::current() {
            poll_fn(|_| poll_host(&runtime)).await;
        }
        let (name, port) = match target? {
            Target::Addresses(addresses) => return Ok(addresses),
            Target::Name(name, port) => (name, port),
        };
        if let Some(runtime) = SimRuntime::current() {
            let hosts = sockets::lookup(&runtime, &name)
                .inspect_err(|_| leave_for_other_server())?
                .into_iter();
            Ok(hosts.map(|host| SocketAddr::new(host, port)).collect())
        } else {
            let addresses = tokio::net::lookup_host((name, port)).await?;
            Ok(addresses.collect())
        }
    }
}
