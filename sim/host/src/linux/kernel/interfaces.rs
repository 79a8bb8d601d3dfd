//! The network interfaces of a machine, and the `ioctl` requests that describe them.

use std::mem::offset_of;
use std::net::{IpAddr, Ipv4Addr};

use nix::errno::Errno;
use nix::libc::{self, IFNAMSIZ, ifreq, sockaddr_in};
use steadfast_sim::__private::host::addresses;

use super::call::{Call, Outcome};
use super::{Kernel, hints, identity};
use crate::platform::memory::structure;

pub(super) const MTU: u32 = 1_500;

const NETMASK: Ipv4Addr = Ipv4Addr::new(255, 0, 0, 0);

pub(super) struct Interface {
    pub(super) index: u32,
    /// The name, with a null byte.
    pub(super) name: &'static [u8],
    pub(super) flags: i32,
    /// The `ARPHRD_*` constant.
    pub(super) hardware: u16,
    pub(super) hardware_address: [u8; 6],
}

pub(super) const INTERFACES: [Interface; 2] = [
    Interface {
        index: 1,
        name: b"lo\0",
        flags: libc::IFF_UP | libc::IFF_RUNNING | libc::IFF_LOOPBACK,
        hardware: libc::ARPHRD_LOOPBACK,
        hardware_address: [0; 6],
    },
    Interface {
        index: 2,
        name: b"eth0\0",
        flags: libc::IFF_UP | libc::IFF_RUNNING | libc::IFF_BROADCAST,
        hardware: libc::ARPHRD_ETHER,
        hardware_address: [2, 0, 0, 0, 0, 1],
    },
];

impl Interface {
    fn address(&self, kernel: &Kernel) -> Ipv4Addr {
        let (own, _) = addresses(&kernel.runtime);
        match own {
            IpAddr::V4(own) if self.flags & libc::IFF_LOOPBACK == 0 => own,
            IpAddr::V4(_) | IpAddr::V6(_) => Ipv4Addr::LOCALHOST,
        }
    }

    /// Returns an `ifreq` with a value.
    fn response(&self, value: &[u8]) -> Vec<u8> {
        structure::<ifreq>(&[(0, self.name), (IFNAMSIZ, value)])
    }
}

/// Returns a `sockaddr_in` with port 0.
fn socket_address(address: Ipv4Addr) -> Vec<u8> {
    structure::<sockaddr_in>(&[
        (offset_of!(sockaddr_in, sin_family), &[libc::AF_INET as u8]),
        (offset_of!(sockaddr_in, sin_addr), &address.octets()),
    ])
}

/// Handles an `SIOCGIF*` request, whose argument is at `address`.
pub(super) fn ioctl(call: Call<'_>, request: u64, address: u64) -> Outcome {
    let value: fn(&Interface, Ipv4Addr) -> Vec<u8> = match request {
        libc::SIOCGIFCONF => return list(call, address),
        libc::SIOCGIFINDEX | libc::SIOCGIFNAME => {
            |interface, _| interface.index.to_ne_bytes().into()
        }
        libc::SIOCGIFFLAGS => |interface, _| interface.flags.to_ne_bytes().into(),
        libc::SIOCGIFMTU => |_, _| MTU.to_ne_bytes().into(),
        libc::SIOCGIFADDR | libc::SIOCGIFDSTADDR => |_, own| socket_address(own),
        libc::SIOCGIFNETMASK => |_, _| socket_address(NETMASK),
        // The network has no broadcast.
        libc::SIOCGIFBRDADDR => |_, _| socket_address(Ipv4Addr::UNSPECIFIED),
        libc::SIOCGIFHWADDR => |interface, _| {
            [
                &interface.hardware.to_ne_bytes()[..],
                &interface.hardware_address,
            ]
            .concat()
        },
        _ => return hints::refuse(call, &format!("`ioctl` {request:#x}"), Errno::ENOTTY),
    };
    let query = call.memory.read(address, size_of::<ifreq>())?;
    // An `ifreq` is a name followed by a value. Only one request selects by the value.
    let is_requested = |interface: &&Interface| match request {
        libc::SIOCGIFNAME => query[IFNAMSIZ..].starts_with(&interface.index.to_ne_bytes()),
        _ => query.starts_with(interface.name),
    };
    let interface = INTERFACES.iter().find(is_requested).ok_or(Errno::ENODEV)?;
    let value = value(interface, interface.address(call.kernel));
    identity::output(call, address, &interface.response(&value))
}

/// Fills an `ifconf`. Without a buffer, it receives only the length.
fn list(call: Call<'_>, address: u64) -> Outcome {
    let [capacity, buffer] = call.memory.words(address)?;
    let describe =
        |interface: Interface| interface.response(&socket_address(interface.address(call.kernel)));
    let mut bytes = INTERFACES.map(describe).concat();
    if buffer != 0 {
        let capacity = (capacity as i32).max(0) as usize;
        bytes.truncate(capacity - capacity % size_of::<ifreq>());
        call.memory.write(buffer, &bytes)?;
    }
    identity::output(call, address, &(bytes.len() as i32).to_ne_bytes())
}
