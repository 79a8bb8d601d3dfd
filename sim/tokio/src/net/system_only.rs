//! The parts of tokio's socket API that need a socket of the operating system.
//!
//! They are forwarded to tokio outside a simulation, and fail on a simulated node.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};

use steadfast_sim::SimRuntime;

use super::{TcpListener, TcpSocket, TcpStream, UdpSocket};

/// Returns the error for an operation that simulated sockets do not support.
pub(super) fn unsupported(operation: &str) -> io::Error {
    let text = format!(
        "`{operation}` is not supported on a simulated node, which has no sockets of the operating system"
    );
    io::Error::new(io::ErrorKind::Unsupported, text)
}

/// Fails if the caller runs on a simulated node.
pub(super) fn refuse_on_node(operation: &str) -> io::Result<()> {
    SimRuntime::current().map_or(Ok(()), |_| Err(unsupported(operation)))
}

/// Defines methods that forward to tokio's socket.
macro_rules! forward {
    ($socket:ident: $(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)+) => {
        impl $socket {$(
            #[doc = concat!("See [`tokio::net::", stringify!($socket), "::", stringify!($name), "`].")]
            ///
            /// # Errors
            ///
            /// Returns `Unsupported` if the socket is simulated, or the error of the system
            /// call.
            pub fn $name(&self, $($argument: $type),*) -> io::Result<$result> {
                let socket = self.as_system().ok_or_else(|| unsupported(stringify!($name)))?;
                socket.$name($($argument),*)
            }
        )+}
    };
}

forward! {
    TcpListener:
    fn ttl() -> u32;
    fn set_ttl(ttl: u32) -> ();
}

forward! {
    TcpSocket:
    fn take_error() -> Option<io::Error>;
}

#[cfg(unix)]
forward! {
    TcpSocket:
    fn reuseport() -> bool;
    fn set_reuseport(reuseport: bool) -> ();
}

#[cfg(target_os = "linux")]
forward! {
    TcpSocket:
    fn device() -> Option<Vec<u8>>;
    fn bind_device(interface: Option<&[u8]>) -> ();
}

#[cfg(target_os = "linux")]
forward! {
    TcpStream:
    fn quickack() -> bool;
    fn set_quickack(quickack: bool) -> ();
}

forward! {
    UdpSocket:
    fn broadcast() -> bool;
    fn ttl() -> u32;
    fn set_ttl(ttl: u32) -> ();
    fn take_error() -> Option<io::Error>;
    fn multicast_loop_v4() -> bool;
    fn set_multicast_loop_v4(on: bool) -> ();
    fn multicast_loop_v6() -> bool;
    fn set_multicast_loop_v6(on: bool) -> ();
    fn multicast_ttl_v4() -> u32;
    fn set_multicast_ttl_v4(ttl: u32) -> ();
    fn join_multicast_v4(multiaddr: Ipv4Addr, interface: Ipv4Addr) -> ();
    fn leave_multicast_v4(multiaddr: Ipv4Addr, interface: Ipv4Addr) -> ();
    fn join_multicast_v6(multiaddr: &Ipv6Addr, interface: u32) -> ();
    fn leave_multicast_v6(multiaddr: &Ipv6Addr, interface: u32) -> ();
}

#[cfg(target_os = "linux")]
forward! {
    UdpSocket:
    fn device() -> Option<Vec<u8>>;
    fn bind_device(interface: Option<&[u8]>) -> ();
}

/// Implements the file descriptor traits. They cannot return an error, so they panic for a
/// simulated socket.
macro_rules! descriptors {
    ($($socket:ident)+) => {$(
        #[cfg(unix)]
        impl std::os::fd::AsFd for $socket {
            #[track_caller]
            fn as_fd(&self) -> std::os::fd::BorrowedFd<'_> {
                match self.as_system() {
                    Some(socket) => socket.as_fd(),
                    None => panic!("{}", unsupported("as_fd")),
                }
            }
        }

        #[cfg(unix)]
        impl std::os::fd::AsRawFd for $socket {
            #[track_caller]
            fn as_raw_fd(&self) -> std::os::fd::RawFd {
                std::os::fd::AsFd::as_fd(self).as_raw_fd()
            }
        }
    )+};
}

descriptors!(TcpListener TcpSocket TcpStream UdpSocket);

/// Implements the conversions from the standard library's sockets.
macro_rules! try_from_std {
    ($($socket:ident)+) => {$(
        impl TryFrom<std::net::$socket> for $socket {
            type Error = io::Error;

            fn try_from(socket: std::net::$socket) -> io::Result<Self> {
                Self::from_std(socket)
            }
        }
    )+};
}

try_from_std!(TcpListener TcpStream UdpSocket);
