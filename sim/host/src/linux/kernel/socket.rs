//! The calls that create, bind and connect sockets.

use std::cell::Cell;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr};
use std::task::{Context, Poll, Waker};

use nix::errno::Errno;
use nix::libc;
use steadfast_sim::__private::host::addresses;

use super::address::Address;
use super::call::{Call, Failure, NOW, Outcome, fail, unsupported};
use super::descriptor::{Description, Events, Object};
use super::io::{Envelope, Received};
use super::local::Local;
use super::netlink::Netlink;
use super::options::Options;
use super::pipe::Pipe;
use super::tcp::Tcp;
use super::udp::Udp;
use super::{Kernel, resolver};
use crate::workload::Contact;

/// The default of `net.core.somaxconn`.
const BACKLOG_MAX: u32 = 4_096;

const FLAGS: i32 = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;

/// A socket of any family.
pub(super) struct Socket {
    pub(super) family: i32,
    pub(super) options: Options,
    pub(super) protocol: Protocol,
    /// Whether it is bound to `[::]` with `IPV6_V6ONLY`. It then uses `[::1]`, which is a host's
    /// only IPv6 address, and leaves the port free for IPv4.
    is_narrowed: Cell<bool>,
}

pub(super) enum Protocol {
    Tcp(Tcp),
    Udp(Udp),
    Local(Local),
    Netlink(Netlink),
}

impl Socket {
    fn open(
        call: Call<'_>,
        family: i32,
        protocol: Protocol,
        options: Options,
        flags: i32,
    ) -> Outcome {
        let socket = Self {
            family,
            options,
            protocol,
            is_narrowed: Cell::new(false),
        };
        call.open(
            Object::Socket(Box::new(socket)),
            flags & FLAGS | libc::O_RDWR,
        )
    }

    pub(super) fn from_description(description: &Description) -> nix::Result<&Self> {
        if let Object::Socket(socket) = &description.object {
            return Ok(socket);
        }
        Err(Errno::ENOTSOCK)
    }

    pub(super) fn watch(&self, context: &mut Context<'_>) -> Events {
        match &self.protocol {
            Protocol::Tcp(tcp) => tcp.watch(context),
            Protocol::Udp(udp) => udp.watch(context),
            Protocol::Local(local) => local.events(),
            Protocol::Netlink(netlink) => netlink.events(),
        }
    }

    /// Returns the number of bytes that can be read.
    pub(super) fn available(&self) -> usize {
        let context = &mut Context::from_waker(Waker::noop());
        match &self.protocol {
            Protocol::Tcp(tcp) => tcp.available(context),
            Protocol::Udp(udp) => udp.available(context),
            Protocol::Local(local) => local.pipe().map_or(0, Pipe::available),
            Protocol::Netlink(netlink) => netlink.available(),
        }
    }

    pub(super) fn read(
        &self,
        kernel: &Kernel,
        context: &mut Context<'_>,
        max: usize,
        peeks: bool,
    ) -> Poll<Outcome<Received>> {
        let datagram = |bytes: Vec<u8>, from| Received {
            from: Some(from),
            ..Received::from(bytes)
        };
        match &self.protocol {
            Protocol::Tcp(tcp) => tcp.read(kernel, context, max, peeks).map_ok(Received::from),
            Protocol::Udp(udp) => {
                let read = udp.read(context, peeks);
                if matches!(&read, Poll::Ready(Ok((_, from))) if *from != resolver::ADDRESS) {
                    kernel.on_contact(Contact::Made);
                }
                read.map_ok(|(bytes, from)| datagram(bytes, self.in_family(from)))
            }
            Protocol::Local(local) => {
                let read = local.pipe()?.read(kernel, max, peeks);
                let from = (local.kind != libc::SOCK_STREAM).then_some(Address::Unspecified);
                read.map_ok(|received| Received { from, ..received })
            }
            Protocol::Netlink(netlink) => netlink
                .read(peeks)
                .map(|bytes| Ok(datagram(bytes, Address::Netlink(0)))),
        }
    }

    pub(super) fn write(
        &self,
        kernel: &Kernel,
        context: &mut Context<'_>,
        bytes: &[u8],
        envelope: &mut Envelope,
    ) -> Poll<Outcome<usize>> {
        let to = envelope.to.as_ref();
        match (&self.protocol, to) {
            (Protocol::Tcp(tcp), _) => tcp.write(kernel, context, bytes),
            (Protocol::Udp(udp), _) => {
                udp.bind_if_unbound(kernel, self.unspecified())?;
                Poll::Ready(udp.write(kernel, bytes, to.map(Address::internet).transpose()?))
            }
            // No datagram socket has a name, so this fails.
            (Protocol::Local(local), Some(Address::Local(name)))
                if local.kind == libc::SOCK_DGRAM =>
            {
                local.connect(kernel, name).map_ok(|_| 0)
            }
            (Protocol::Local(local), _) => local.pipe()?.write(kernel, bytes, &mut envelope.passed),
            (Protocol::Netlink(netlink), _) => Poll::Ready(netlink.write(kernel, bytes)),
        }
    }

    fn unspecified(&self) -> SocketAddr {
        match self.family {
            libc::AF_INET => (Ipv4Addr::UNSPECIFIED, 0).into(),
            _ => (Ipv6Addr::UNSPECIFIED, 0).into(),
        }
    }

    /// Returns the address to bind on the simulated network.
    fn to_bind(&self, address: &Address) -> nix::Result<SocketAddr> {
        let mut address = address.internet()?;
        if address.is_ipv4() != (self.family == libc::AF_INET) {
            return Err(Errno::EAFNOSUPPORT);
        }
        if self.options.is_only_v6() && address.ip() == Ipv6Addr::UNSPECIFIED {
            self.is_narrowed.set(true);
            address.set_ip(Ipv6Addr::LOCALHOST.into());
        }
        Ok(address)
    }

    /// Returns an address as a socket of this family reports it.
    fn in_family(&self, address: SocketAddr) -> Address {
        Address::Internet(match (self.family, address.ip().to_canonical()) {
            (libc::AF_INET6, IpAddr::V4(ip)) => (ip.to_ipv6_mapped(), address.port()).into(),
            (_, ip) => (ip, address.port()).into(),
        })
    }
}

/// Converts an error of the simulated network, and keeps its explanation in the trace.
pub(super) fn explained<T>(kernel: &Kernel, result: std::io::Result<T>) -> Outcome<T> {
    result.map_err(|error| {
        if error.raw_os_error().is_none() {
            kernel.note(&error.to_string());
        }
        error.into()
    })
}

/// Refuses to reach another node from a socket that is bound to loopback. The workload is exempt,
/// because it can reach such a socket.
pub(super) fn check_route(
    kernel: &Kernel,
    from: Option<SocketAddr>,
    to: SocketAddr,
) -> nix::Result<()> {
    let to = to.ip().to_canonical();
    let is_confined = from.is_some_and(|from| from.ip().to_canonical().is_loopback());
    if !is_confined || to.is_loopback() || to.is_unspecified() {
        return Ok(());
    }
    let (own, workload) = addresses(&kernel.runtime);
    if to != own && to != workload {
        return Err(Errno::EINVAL);
    }
    Ok(())
}

pub(super) fn socket(call: Call<'_>, family: i32, kind: i32, protocol: i32) -> Outcome {
    let protocol = match (family, kind & !FLAGS, protocol) {
        (libc::AF_INET | libc::AF_INET6, libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => {
            Protocol::Tcp(Tcp::default())
        }
        (libc::AF_INET | libc::AF_INET6, libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => {
            Protocol::Udp(Udp::default())
        }
        (
            libc::AF_UNIX,
            kind @ (libc::SOCK_STREAM | libc::SOCK_DGRAM | libc::SOCK_SEQPACKET),
            0,
        ) => Protocol::Local(Local::new(call.kernel, kind)),
        (libc::AF_NETLINK, _, libc::NETLINK_ROUTE) => Protocol::Netlink(Netlink::new(call.kernel)),
        // As for an unprivileged user, on a kernel without other protocols.
        (libc::AF_INET | libc::AF_INET6, libc::SOCK_RAW, _) => return fail(Errno::EPERM),
        (libc::AF_INET | libc::AF_INET6 | libc::AF_UNIX | libc::AF_NETLINK, ..) => {
            return fail(Errno::EPROTONOSUPPORT);
        }
        _ => return fail(Errno::EAFNOSUPPORT),
    };
    Socket::open(call, family, protocol, Options::default(), kind)
}

pub(super) fn socketpair(call: Call<'_>, family: i32, kind: i32, address: u64) -> Outcome {
    if family != libc::AF_UNIX {
        return fail(Errno::EOPNOTSUPP);
    }
    let one = Local::new(call.kernel, kind & !FLAGS);
    let other = one.pair_with(one.own.borrow().clone());
    for (end, offset) in [(one, 0), (other, 4)] {
        let descriptor =
            Socket::open(call, family, Protocol::Local(end), Options::default(), kind)?;
        call.memory
            .write(address + offset, &(descriptor as i32).to_ne_bytes())?;
    }
    Ok(0)
}

pub(super) async fn bind(call: Call<'_>, descriptor: i32, address: u64, len: u64) -> Outcome {
    let description = call.description(descriptor)?;
    let socket = Socket::from_description(&description)?;
    let address = Address::read(call, address, len)?;
    match &socket.protocol {
        Protocol::Tcp(tcp) => tcp.bind(call.kernel, socket.to_bind(&address)?, &socket.options),
        Protocol::Udp(udp) => udp.bind(call.kernel, socket.to_bind(&address)?),
        Protocol::Local(local) => local.bind(call.kernel, address.local()?).await,
        Protocol::Netlink(_) => Ok(0),
    }
}

pub(super) fn listen(call: Call<'_>, descriptor: i32, backlog: i32) -> Outcome {
    let description = call.description(descriptor)?;
    let socket = Socket::from_description(&description)?;
    // Linux queues one connection more than requested.
    let backlog = (backlog as u32).min(BACKLOG_MAX) + 1;
    match &socket.protocol {
        Protocol::Tcp(tcp) => tcp.listen(call.kernel, socket.unspecified(), backlog),
        Protocol::Local(local) => local.listen(backlog),
        Protocol::Udp(_) | Protocol::Netlink(_) => fail(Errno::EOPNOTSUPP),
    }
}

pub(super) async fn accept(
    call: Call<'_>,
    descriptor: i32,
    name: u64,
    len: u64,
    flags: i32,
) -> Outcome {
    let description = call.description(descriptor)?;
    let socket = Socket::from_description(&description)?;
    let deadline = description.deadline(call.kernel, 0, libc::SO_RCVTIMEO);
    let _entered = description.enter_to_wait(deadline).await;
    let (protocol, peer) = match &socket.protocol {
        Protocol::Tcp(listener) => {
            let (tcp, peer) = call
                .retry(deadline, |context| listener.accept(context))
                .await?;
            tcp.apply(&socket.options);
            (Protocol::Tcp(tcp), socket.in_family(peer))
        }
        Protocol::Local(listener) => {
            let local = call
                .retry(deadline, |_| listener.accept(call.kernel))
                .await?;
            let peer = Address::Local(local.peer()?.name.clone());
            (Protocol::Local(local), peer)
        }
        Protocol::Udp(_) | Protocol::Netlink(_) => return fail(Errno::EOPNOTSUPP),
    };
    peer.write(call, name, len)?;
    Socket::open(call, socket.family, protocol, socket.options.clone(), flags)
}

pub(super) async fn connect(call: Call<'_>, descriptor: i32, address: u64, len: u64) -> Outcome {
    let kernel = call.kernel;
    let description = call.description(descriptor)?;
    let socket = Socket::from_description(&description)?;
    let to = Address::read(call, address, len)?;
    let deadline = description.deadline(kernel, 0, libc::SO_SNDTIMEO);
    let tcp = match &socket.protocol {
        Protocol::Tcp(tcp) => tcp,
        Protocol::Udp(udp) if matches!(to, Address::Unspecified) => return udp.disconnect(kernel),
        Protocol::Udp(udp) => {
            udp.bind_if_unbound(kernel, socket.unspecified())?;
            return udp.connect(kernel, to.internet()?);
        }
        Protocol::Local(local) => {
            let name = to.local()?;
            return call.retry(deadline, |_| local.connect(kernel, &name)).await;
        }
        Protocol::Netlink(_) => return Ok(0),
    };
    let is_new = tcp.connect(kernel, to.internet()?)?;
    tcp.apply(&socket.options);
    match call
        .retry(deadline, |context| tcp.poll_connected(context))
        .await
    {
        Err(Failure::Errno(Errno::EAGAIN)) if !is_new && deadline == Some(NOW) => {
            fail(Errno::EALREADY)
        }
        Err(Failure::Errno(Errno::EAGAIN)) => fail(Errno::EINPROGRESS),
        connected => connected,
    }
}

pub(super) fn shutdown(call: Call<'_>, descriptor: i32, how: i32) -> Outcome {
    let description = call.description(descriptor)?;
    let how = match how {
        libc::SHUT_RD => Shutdown::Read,
        libc::SHUT_WR => Shutdown::Write,
        libc::SHUT_RDWR => Shutdown::Both,
        _ => return fail(Errno::EINVAL),
    };
    call.kernel.pollers.wake();
    match &Socket::from_description(&description)?.protocol {
        Protocol::Tcp(tcp) => tcp.shut_down(how),
        Protocol::Local(local) => {
            local.pipe()?.shut_down(how);
            Ok(0)
        }
        Protocol::Udp(_) | Protocol::Netlink(_) => unsupported("shutting down a datagram socket"),
    }
}

/// Implements `getsockname`.
pub(super) fn own_name(call: Call<'_>, descriptor: i32, buffer: u64, len: u64) -> Outcome {
    let description = call.description(descriptor)?;
    let socket = Socket::from_description(&description)?;
    let reported = |local: Option<SocketAddr>| {
        let mut local = local.unwrap_or(socket.unspecified());
        if socket.is_narrowed.get() {
            local.set_ip(Ipv6Addr::UNSPECIFIED.into());
        }
        socket.in_family(local)
    };
    let name = match &socket.protocol {
        Protocol::Tcp(tcp) => reported(tcp.local()),
        Protocol::Udp(udp) => reported(udp.local()),
        Protocol::Local(local) => Address::Local(local.own.borrow().name.clone()),
        Protocol::Netlink(netlink) => Address::Netlink(netlink.port),
    };
    name.write(call, buffer, len)
}

/// Implements `getpeername`.
pub(super) fn peer_name(call: Call<'_>, descriptor: i32, buffer: u64, len: u64) -> Outcome {
    let description = call.description(descriptor)?;
    let socket = Socket::from_description(&description)?;
    let name = match &socket.protocol {
        Protocol::Tcp(tcp) => socket.in_family(tcp.peer().ok_or(Errno::ENOTCONN)?),
        Protocol::Udp(udp) => socket.in_family(udp.peer().ok_or(Errno::ENOTCONN)?),
        Protocol::Local(local) => Address::Local(local.peer()?.name.clone()),
        Protocol::Netlink(_) => Address::Netlink(0),
    };
    name.write(call, buffer, len)
}
