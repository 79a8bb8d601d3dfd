//! The routing socket, as far as it lists the interfaces `lo` and `eth0` and their addresses.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::Range;
use std::task::Poll;

use nix::errno::Errno;
use nix::libc;
use steadfast_sim::__private::host::addresses;

use super::Kernel;
use super::call::{Outcome, fail};
use super::descriptor::Events;
use super::interfaces::{INTERFACES, MTU};
use crate::platform::memory::field;

/// The size of `nlmsghdr`.
const HEADER_LEN: usize = 16;

/// The offset of `nlmsg_type` in the header.
const TYPE_OFFSET: usize = 4;

/// The position of `nlmsg_seq` in the header.
const SEQUENCE: Range<usize> = 8..12;

/// The size of `rtattr`.
const ATTRIBUTE_HEADER_LEN: u16 = 4;

/// The maximum number of unread responses.
const QUEUE_MAX: usize = 64;

/// A socket of `NETLINK_ROUTE`.
pub(super) struct Netlink {
    pub(super) port: u32,
    responses: RefCell<VecDeque<Vec<u8>>>,
    requests: Cell<u64>,
}

impl Netlink {
    pub(super) fn new(kernel: &Kernel) -> Self {
        Self {
            port: kernel.id as u32,
            responses: RefCell::default(),
            requests: Cell::new(0),
        }
    }

    pub(super) fn events(&self) -> Events {
        Events::new(self.requests.get(), 0)
            .with(libc::EPOLLIN, self.available() > 0)
            .with(libc::EPOLLOUT, true)
    }

    pub(super) fn available(&self) -> usize {
        self.responses.borrow().front().map_or(0, Vec::len)
    }

    pub(super) fn read(&self, peeks: bool) -> Poll<Vec<u8>> {
        let mut responses = self.responses.borrow_mut();
        let response = if peeks {
            responses.front().cloned()
        } else {
            responses.pop_front()
        };
        response.map_or(Poll::Pending, Poll::Ready)
    }

    /// Responds to a request. Every list but those of the links and the addresses is empty.
    pub(super) fn write(&self, kernel: &Kernel, request: &[u8]) -> Outcome<usize> {
        let mut responses = self.responses.borrow_mut();
        if request.len() <= HEADER_LEN {
            return fail(Errno::EINVAL);
        } else if responses.len() >= QUEUE_MAX {
            return fail(Errno::ENOBUFS);
        }
        let message = |kind: u16, body: Vec<u8>| {
            let len = ((HEADER_LEN + body.len()) as u32).to_ne_bytes();
            let kind = [kind, libc::NLM_F_MULTI as u16].map(u16::to_ne_bytes);
            [
                &len,
                kind.as_flattened(),
                &request[SEQUENCE],
                &self.port.to_ne_bytes(),
                &body,
            ]
            .concat()
        };
        let (own, _) = addresses(&kernel.runtime);
        let messages: Vec<_> = match u16::from_ne_bytes(field(request, TYPE_OFFSET)) {
            libc::RTM_GETLINK => links().map(|link| message(libc::RTM_NEWLINK, link)).into(),
            libc::RTM_GETADDR => {
                // A request and a response both start with the address family.
                let family = request[HEADER_LEN];
                interface_addresses(own)
                    .into_iter()
                    .filter(|body| i32::from(family) == libc::AF_UNSPEC || family == body[0])
                    .map(|body| message(libc::RTM_NEWADDR, body))
                    .collect()
            }
            _ => Vec::new(),
        };
        let done = message(libc::NLMSG_DONE as u16, vec![0; 4]);
        responses.push_back([messages.concat(), done].concat());
        self.requests.update(|count| count + 1);
        kernel.pollers.wake();
        Ok(request.len())
    }
}

/// Returns an `rtattr` with its value, padded to four bytes.
fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let header = [ATTRIBUTE_HEADER_LEN + value.len() as u16, kind].map(u16::to_ne_bytes);
    let mut bytes = [header.as_flattened(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

/// Returns the body of an `RTM_NEWLINK` message for each interface: an `ifinfomsg` and attributes.
fn links() -> [Vec<u8>; 2] {
    INTERFACES.map(|interface| {
        // The first word is the family, a byte of padding and the type. The last is a change mask.
        let hardware = u32::from(interface.hardware) << 16;
        let header = [hardware, interface.index, interface.flags as u32, 0].map(u32::to_ne_bytes);
        let name = attribute(libc::IFLA_IFNAME, interface.name);
        let address = attribute(libc::IFLA_ADDRESS, &interface.hardware_address);
        let mtu = attribute(libc::IFLA_MTU, &MTU.to_ne_bytes());
        [header.concat(), name, address, mtu].concat()
    })
}

/// Returns the body of an `RTM_NEWADDR` message for each address: an `ifaddrmsg` and attributes.
fn interface_addresses(own: IpAddr) -> [Vec<u8>; 3] {
    let describe = |index: u32, address: IpAddr| {
        let (family, prefix, octets) = match address {
            IpAddr::V4(address) => (libc::AF_INET, 8, address.octets().to_vec()),
            IpAddr::V6(address) => (libc::AF_INET6, 128, address.octets().to_vec()),
        };
        let scope = if address.is_loopback() {
            libc::RT_SCOPE_HOST
        } else {
            0
        };
        // The family, the length of the prefix, the flags, the scope and the interface.
        let header = [[family as u8, prefix, 0, scope], index.to_ne_bytes()].concat();
        let attributes = [libc::IFA_ADDRESS, libc::IFA_LOCAL].map(|kind| attribute(kind, &octets));
        [header, attributes.concat()].concat()
    };
    let [loopback, ethernet] = INTERFACES;
    [
        describe(loopback.index, Ipv4Addr::LOCALHOST.into()),
        describe(ethernet.index, own),
        describe(loopback.index, Ipv6Addr::LOCALHOST.into()),
    ]
}
