//! Socket addresses in a process's memory.

use std::mem::offset_of;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use nix::errno::Errno;
use nix::libc::{self, sockaddr_in, sockaddr_in6, sockaddr_nl, sockaddr_un};

use super::call::{Call, Outcome, fail, unsupported};
use crate::platform::memory::{field, structure};

/// The offsets of the family and of the port, which all families that have them share.
const FAMILY: usize = offset_of!(sockaddr_in, sin_family);
const PORT: usize = offset_of!(sockaddr_in, sin_port);

/// The offsets of the IP address.
const IPV4: usize = offset_of!(sockaddr_in, sin_addr);
const IPV6: usize = offset_of!(sockaddr_in6, sin6_addr);

/// Linux accepts a `sockaddr_in6` without its last field.
const IPV6_LEN_MIN: usize = offset_of!(sockaddr_in6, sin6_scope_id);

/// The address of a socket of any family.
#[derive(Debug, Clone)]
pub(super) enum Address {
    Unspecified,
    Internet(SocketAddr),
    /// The name of a Unix socket: a path, an abstract name that starts with a null byte, or nothing.
    Local(Vec<u8>),
    Netlink(u32),
}

impl Address {
    pub(super) fn read(call: Call<'_>, address: u64, len: u64) -> Outcome<Self> {
        let len = (len as u32 as usize).min(size_of::<sockaddr_un>());
        let bytes = call.memory.read(address, len)?;
        let (family, rest) = bytes.split_first_chunk().ok_or(Errno::EINVAL)?;
        let ip = match i32::from(u16::from_ne_bytes(*family)) {
            libc::AF_UNSPEC => return Ok(Self::Unspecified),
            libc::AF_UNIX => return Ok(Self::Local(rest.to_vec())),
            libc::AF_NETLINK => return Ok(Self::Netlink(0)),
            libc::AF_INET if len >= size_of::<sockaddr_in>() => {
                IpAddr::from(field::<4>(&bytes, IPV4))
            }
            libc::AF_INET6 if len >= IPV6_LEN_MIN => IpAddr::from(field::<16>(&bytes, IPV6)),
            libc::AF_INET | libc::AF_INET6 => return fail(Errno::EINVAL),
            _ => return fail(Errno::EAFNOSUPPORT),
        };
        if ip.is_multicast() || ip == Ipv4Addr::BROADCAST {
            return unsupported("multicast and broadcast");
        }
        Ok(Self::Internet(SocketAddr::new(
            ip,
            u16::from_be_bytes(field(&bytes, PORT)),
        )))
    }

    pub(super) const fn internet(&self) -> nix::Result<SocketAddr> {
        match self {
            Self::Internet(address) => Ok(*address),
            Self::Unspecified | Self::Local(_) | Self::Netlink(_) => Err(Errno::EAFNOSUPPORT),
        }
    }

    pub(super) fn local(self) -> nix::Result<Vec<u8>> {
        match self {
            Self::Local(name) => Ok(name),
            Self::Unspecified | Self::Internet(_) | Self::Netlink(_) => Err(Errno::EINVAL),
        }
    }

    /// Writes the address to a buffer that may be null, and updates the buffer's length.
    pub(super) fn write(&self, call: Call<'_>, buffer: u64, len: u64) -> Outcome {
        let family = |family: i32| (family as u16).to_ne_bytes();
        let bytes = match self {
            Self::Unspecified => Vec::new(),
            Self::Internet(SocketAddr::V4(address)) => structure::<sockaddr_in>(&[
                (FAMILY, &family(libc::AF_INET)),
                (PORT, &address.port().to_be_bytes()),
                (IPV4, &address.ip().octets()),
            ]),
            Self::Internet(SocketAddr::V6(address)) => structure::<sockaddr_in6>(&[
                (FAMILY, &family(libc::AF_INET6)),
                (PORT, &address.port().to_be_bytes()),
                (IPV6, &address.ip().octets()),
            ]),
            Self::Local(name) => [&family(libc::AF_UNIX), &name[..]].concat(),
            Self::Netlink(port) => structure::<sockaddr_nl>(&[
                (FAMILY, &family(libc::AF_NETLINK)),
                (offset_of!(sockaddr_nl, nl_pid), &port.to_ne_bytes()),
            ]),
        };
        write_sized(call, &bytes, buffer, len)
    }
}

/// Writes as much of a value as fits in a buffer that may be null, and stores its length.
pub(super) fn write_sized(call: Call<'_>, value: &[u8], buffer: u64, len: u64) -> Outcome {
    if buffer != 0 {
        let room = usize::try_from(call.memory.int(len)?).map_err(|_| Errno::EINVAL)?;
        call.memory.write(buffer, &value[..value.len().min(room)])?;
        call.memory
            .write(len, &(value.len() as u32).to_ne_bytes())?;
    }
    Ok(0)
}
