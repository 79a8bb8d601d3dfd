//! The options of a socket, with the defaults and limits of Linux.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use nix::errno::Errno;

use super::connection::PeerTimeouts;

/// The default of `rmem_max` and `wmem_max`.
const REQUESTED_BUFFER_MAX: u32 = 212_992;

/// The default of `igmp_max_memberships`.
const GROUPS_V4_MAX: usize = 20;

/// An option whose value is a number, or 0 or 1 for a switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
#[expect(missing_docs, reason = "named after the options of Linux")]
pub enum SocketOption {
    Broadcast,
    KeepAlive,
    KeepCount,
    KeepIdle,
    KeepInterval,
    MulticastHopsV6,
    MulticastLoopV4,
    MulticastLoopV6,
    MulticastTtlV4,
    NoDelay,
    OnlyV6,
    QuickAck,
    ReceiveBuffer,
    ReuseAddress,
    ReusePort,
    SendBuffer,
    Tos,
    TrafficClass,
    Ttl,
    UnicastHopsV6,
    UserTimeout,
    /// Another option that has no effect in a simulation, by its level and name.
    Other(i32, i32),
}

impl SocketOption {
    /// Returns the value that Linux stores when a program sets `value`.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the others accept any value"
    )]
    pub(crate) fn accept(self, value: u32) -> Result<u32, Errno> {
        // Linux doubles the size of a buffer, to allow for its own overhead.
        let buffer = |min| (2 * value.min(REQUESTED_BUFFER_MAX)).max(min);
        let range = match self {
            Self::SendBuffer => return Ok(buffer(4_608)),
            Self::ReceiveBuffer => return Ok(buffer(2_304)),
            Self::KeepIdle | Self::KeepInterval => 1..=32_767,
            Self::KeepCount => 1..=127,
            Self::Ttl => 1..=255,
            Self::MulticastTtlV4 | Self::MulticastHopsV6 | Self::UnicastHopsV6 => 0..=255,
            _ => return Ok(value),
        };
        range.contains(&value).then_some(value).ok_or(Errno::EINVAL)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are off")]
    const fn default_value(self) -> u32 {
        match self {
            Self::KeepIdle => 7_200,
            Self::KeepInterval => 75,
            Self::KeepCount => 9,
            Self::Ttl | Self::UnicastHopsV6 => 64,
            Self::MulticastLoopV4 | Self::MulticastLoopV6 | Self::QuickAck => 1,
            Self::MulticastTtlV4 | Self::MulticastHopsV6 => 1,
            _ => 0,
        }
    }
}

/// A network interface of a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Interface {
    Loopback,
    Ethernet,
}

/// The options that a program has set on a socket.
#[derive(Debug, Clone, Default)]
pub(crate) struct Options {
    pub(crate) values: BTreeMap<SocketOption, u32>,
    pub(crate) linger: Option<Duration>,
    pub(crate) multicast_interface: Option<Interface>,
    /// The multicast groups that it has joined.
    pub(super) groups: Vec<(IpAddr, Interface)>,
}

impl Options {
    /// Returns the default options, except for one switch.
    pub(crate) fn with(option: SocketOption, is_on: bool) -> Self {
        let mut options = Self::default();
        options.values.insert(option, is_on.into());
        options
    }

    pub(crate) fn get(&self, option: SocketOption) -> u32 {
        let value = self.values.get(&option).copied();
        value.unwrap_or_else(|| option.default_value())
    }

    pub(crate) fn is_on(&self, option: SocketOption) -> bool {
        self.get(option) != 0
    }

    /// Returns the size of a buffer, whose default is a setting of the run.
    pub(crate) fn size_or(&self, buffer: SocketOption, default: usize) -> usize {
        self.values
            .get(&buffer)
            .map_or(default, |size| *size as usize)
    }

    pub(super) fn peer_timeouts(&self) -> PeerTimeouts {
        let seconds = |option| u64::from(self.get(option)) * 1_000_000_000;
        let milliseconds = u64::from(self.get(SocketOption::UserTimeout));
        PeerTimeouts {
            idle: seconds(SocketOption::KeepIdle),
            interval: seconds(SocketOption::KeepInterval),
            probes: self.get(SocketOption::KeepCount),
            silence: (milliseconds > 0).then_some(milliseconds * 1_000_000),
        }
    }

    pub(crate) fn join(
        &mut self,
        group: IpAddr,
        interface: Option<Interface>,
    ) -> Result<(), Errno> {
        let membership = (group, interface.unwrap_or(Interface::Ethernet));
        if !group.is_multicast() {
            return Err(Errno::EINVAL);
        }
        if self.groups.contains(&membership) {
            return Err(Errno::EADDRINUSE);
        }
        if group.is_ipv4() && self.groups.len() >= GROUPS_V4_MAX {
            return Err(Errno::ENOBUFS);
        }
        self.groups.push(membership);
        Ok(())
    }

    pub(crate) fn leave(
        &mut self,
        group: IpAddr,
        interface: Option<Interface>,
    ) -> Result<(), Errno> {
        let membership = (group, interface.unwrap_or(Interface::Ethernet));
        let index = self.groups.iter().position(|joined| *joined == membership);
        self.groups.remove(index.ok_or(Errno::EADDRNOTAVAIL)?);
        Ok(())
    }
}
