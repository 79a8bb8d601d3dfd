//! The routing socket, as far as it lists the interfaces `lo` and `eth0` and their addresses.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::task::Poll;

use nix::errno::Errno;
use nix::libc;
use steadfast_sim::__host::addresses;

use super::Kernel;
use super::call::{Outcome, fail};
use super::descriptor::Events;
use super::interfaces::{INTERFACES, MTU};
use crate::platform::memory::field;

const HEADER_LEN: usize = 16;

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
                &request[8..12],
                &self.port.to_ne_bytes(),
                &body,
            ]
            .concat()
        };
        let own = addresses(&kernel.runtime).0;
        let messages: Vec<_> = match u16::from_ne_bytes(field(request, 4)) {
            libc::RTM_GETLINK => links().map(|link| message(libc::RTM_NEWLINK, link)).into(),
            libc::RTM_GETADDR => {
                let is_wanted = |body: &Vec<u8>| [0, body[0]].contains(&request[HEADER_LEN]);
                let bodies = interface_addresses(own).into_iter().filter(is_wanted);
                bodies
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

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let header = [4 + value.len() as u16, kind].map(u16::to_ne_bytes);
    let mut bytes = [header.as_flattened(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

fn links() -> [Vec<u8>; 2] {
    INTERFACES.map(|interface| {
        let hardware = u32::from(interface.hardware) << 16;
        let header = [hardware, interface.index, interface.flags as u32, 0].map(u32::to_ne_bytes);
        let name = attribute(libc::IFLA_IFNAME, interface.name);
        let address = attribute(libc::IFLA_ADDRESS, &interface.hardware_address);
        let mtu = attribute(libc::IFLA_MTU, &MTU.to_ne_bytes());
        [header.concat(), name, address, mtu].concat()
    })
}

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
        let header = [[family as u8, prefix, 0, scope], index.to_ne_bytes()].concat();
        let attributes = [libc::IFA_ADDRESS, libc::IFA_LOCAL].map(|kind| attribute(kind, &octets));
        [header, attributes.concat()].concat()
    };
    [
        describe(1, Ipv4Addr::LOCALHOST.into()),
        describe(2, own),
        describe(1, Ipv6Addr::LOCALHOST.into()),
    ]
}
