//! The options of all types of socket. The documentation of tokio describes them.

#![expect(
    clippy::missing_errors_doc,
    reason = "the errors are those of the system calls"
)]

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use steadfast_sim::__private::{InterfaceId, SocketOption};

use super::Backend::{Simulated, System};
use super::{TcpListener, TcpSocket, TcpStream, UdpSocket};

/// Defines methods that call tokio's, or evaluate their body for a simulated `$socket`.
macro_rules! methods {
    ($type:ident, |$socket:ident| $(
        fn $name:ident($($argument:ident: $input:ty),*) -> $output:ty $body:block
    )+) => {
        impl $type {$(
            #[doc = concat!("See `tokio::net::", stringify!($type), "::", stringify!($name), "`.")]
            #[allow(deprecated, reason = "tokio still has the method")]
            #[track_caller]
            pub fn $name(&self, $($argument: $input),*) -> io::Result<$output> {
                match &self.0 {
                    System(socket) => socket.$name($($argument),*),
                    Simulated($socket) => $body,
                }
            }
        )+}
    };
}

/// Defines the getter and the setter of an option, for each of some types.
macro_rules! option {
    ($option:ident, $get:ident, $set:ident, $value:ident: $($type:ident)+) => {$(
        methods! { $type, |socket|
            fn $get() -> $value { Ok(option!(@$value socket.option(SocketOption::$option))) }
            fn $set(value: $value) -> () { socket.set_option(SocketOption::$option, value.into()) }
        }
    )+};
    (@bool $number:expr) => { $number != 0 };
    (@u32 $number:expr) => { $number };
}

option!(Broadcast, broadcast, set_broadcast, bool: UdpSocket);
option!(KeepAlive, keepalive, set_keepalive, bool: TcpSocket);
option!(MulticastLoopV4, multicast_loop_v4, set_multicast_loop_v4, bool: UdpSocket);
option!(MulticastLoopV6, multicast_loop_v6, set_multicast_loop_v6, bool: UdpSocket);
option!(MulticastTtlV4, multicast_ttl_v4, set_multicast_ttl_v4, u32: UdpSocket);
option!(NoDelay, nodelay, set_nodelay, bool: TcpSocket TcpStream);
#[cfg(target_os = "linux")]
option!(QuickAck, quickack, set_quickack, bool: TcpStream);
option!(ReceiveBuffer, recv_buffer_size, set_recv_buffer_size, u32: TcpSocket);
option!(ReuseAddress, reuseaddr, set_reuseaddr, bool: TcpSocket);
option!(ReusePort, reuseport, set_reuseport, bool: TcpSocket);
option!(SendBuffer, send_buffer_size, set_send_buffer_size, u32: TcpSocket);
option!(Tos, tos, set_tos, u32: TcpSocket UdpSocket);
option!(Tos, tos_v4, set_tos_v4, u32: TcpSocket UdpSocket);
option!(TrafficClass, tclass_v6, set_tclass_v6, u32: TcpSocket UdpSocket);
option!(Ttl, ttl, set_ttl, u32: TcpListener TcpStream UdpSocket);

methods! { UdpSocket, |socket|
    fn join_multicast_v4(group: Ipv4Addr, interface: Ipv4Addr) -> () {
        socket.join(group.into(), InterfaceId::Address(interface))
    }
    fn leave_multicast_v4(group: Ipv4Addr, interface: Ipv4Addr) -> () {
        socket.leave(group.into(), InterfaceId::Address(interface))
    }
    fn join_multicast_v6(group: &Ipv6Addr, interface: u32) -> () {
        socket.join((*group).into(), InterfaceId::Index(interface))
    }
    fn leave_multicast_v6(group: &Ipv6Addr, interface: u32) -> () {
        socket.leave((*group).into(), InterfaceId::Index(interface))
    }
}

macro_rules! linger {
    ($($type:ident)+) => {$(
        methods! { $type, |socket|
            fn linger() -> Option<Duration> { Ok(socket.linger()) }
            fn set_linger(linger: Option<Duration>) -> () {
                socket.set_linger(linger);
                Ok(())
            }
            fn set_zero_linger() -> () {
                socket.set_linger(Some(Duration::ZERO));
                Ok(())
            }
        }
    )+};
}

linger!(TcpSocket TcpStream);

macro_rules! device_and_error {
    ($($type:ident)+) => {$(
        methods! { $type, |socket| fn take_error() -> Option<io::Error> { socket.take_error() } }
        #[cfg(target_os = "linux")]
        methods! { $type, |_socket|
            fn device() -> Option<Vec<u8>> { Ok(None) }
            fn bind_device(interface: Option<&[u8]>) -> () {
                Err(crate::node::unsupported("bind_device", "bind to an address instead"))
            }
        }
    )+};
}

device_and_error!(TcpSocket UdpSocket);
