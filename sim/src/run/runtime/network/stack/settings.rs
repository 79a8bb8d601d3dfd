//! The settings that all hosts of a run share, like the sysctls of Linux.

use std::ops::RangeInclusive;

use super::connection::Buffers;

/// The largest buffer, which is Linux's limit for sending. Its segments fit on one link.
const BUFFER_MAX: usize = 4 << 20;

/// The settings of the sockets of all hosts and clients, for [`Test::sockets`](crate::Test::sockets).
///
/// # Examples
///
/// ```
/// use steadfast_sim::sockets::SocketSettings;
///
/// let settings = SocketSettings::default()
///     .ipv6()
///     .ephemeral_ports(50_000..=50_009);
/// let test = steadfast_sim::test("few_ports").sockets(settings);
/// ```
#[derive(Debug, Clone)]
#[non_exhaustive]
#[must_use]
pub struct SocketSettings {
    pub(super) has_ipv6: bool,
    pub(super) ports: RangeInclusive<u16>,
    pub(crate) tcp: Buffers,
    pub(crate) udp_buffer: usize,
    pub(crate) simulates_std: bool,
}

impl Default for SocketSettings {
    fn default() -> Self {
        Self {
            has_ipv6: false,
            ports: 32_768..=60_999,
            tcp: Buffers::default(),
            udp_buffer: 212_992,
            simulates_std: cfg!(steadfast),
        }
    }
}

impl SocketSettings {
    /// Gives each host an IPv6 address too: `fd00::1` for `n1`, and `fd00::ff:1` for the clients.
    /// A name then resolves to the IPv6 address, followed by the IPv4 address. On a process host,
    /// it resolves only to the latter.
    pub const fn ipv6(mut self) -> Self {
        self.has_ipv6 = true;
        self
    }

    /// Sets the ports of sockets that do not choose one, like `ip_local_port_range`. Defaults to
    /// `32_768..=60_999`.
    ///
    /// When none is free, `bind` fails with `AddrInUse` and `connect` with `AddrNotAvailable`.
    /// Connections to different peers can share a port. A connection in `TIME_WAIT` still has one.
    ///
    /// # Panics
    ///
    /// Panics if the range is empty or contains 0.
    #[track_caller]
    pub fn ephemeral_ports(mut self, ports: RangeInclusive<u16>) -> Self {
        assert!(
            !ports.is_empty() && !ports.contains(&0),
            "the ephemeral ports must be a non-empty range above 0, not {ports:?}"
        );
        self.ports = ports;
        self
    }

    /// Sets the bytes that the buffers of a stream hold, unless it has `SO_SNDBUF` or `SO_RCVBUF`.
    /// Both default to 64 KiB. Data leaves the send buffer when the peer's host acknowledges it.
    ///
    /// # Panics
    ///
    /// Panics if a size is 0 or above 4 MiB.
    #[track_caller]
    pub fn tcp_buffers(mut self, send: usize, receive: usize) -> Self {
        self.tcp = Buffers {
            send: checked(send),
            receive: checked(receive),
        };
        self
    }

    /// Sets the size of a UDP socket's receive buffer, unless it has `SO_RCVBUF`. Defaults to
    /// 212,992 bytes. A datagram takes 768 bytes more than its length, and is dropped if it does not
    /// fit, unless the buffer is empty.
    ///
    /// # Panics
    ///
    /// Panics if the size is 0 or above 4 MiB.
    #[track_caller]
    pub fn udp_buffer(mut self, bytes: usize) -> Self {
        self.udp_buffer = checked(bytes);
        self
    }

    /// Also simulates the TCP and UDP sockets that a node creates with `std::net` or `socket2`.
    /// `cargo steadfast` always does. Otherwise, they are real until `from_std` replaces them. This
    /// needs Linux with glibc.
    ///
    /// A call that would block the thread, such as `std::net::TcpStream::connect`, then fails with
    /// `Unsupported`.
    pub const fn simulate_std(mut self) -> Self {
        self.simulates_std = true;
        self
    }
}

#[track_caller]
fn checked(size: usize) -> usize {
    assert!(
        (1..=BUFFER_MAX).contains(&size),
        "a socket's buffer must hold 1 to {BUFFER_MAX} bytes, not {size}"
    );
    size
}
