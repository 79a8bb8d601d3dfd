//! The calls that create, bind and connect Internet sockets.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::task::{Context, Poll, Waker};

use nix::errno::Errno;
use nix::libc;

use super::call::{Call, Failure, NOW, Outcome, fail, unsupported};
use super::descriptor::{Description, Events, Object};
use super::io::Received;
use super::options::Options;
use super::tcp::Tcp;
use super::udp::Udp;
use super::{Kernel, address};

/// The number of threads that block on one socket at a time; the others wait for their turn.
/// A simulated socket keeps a limited number of wakers.
pub(super) const BLOCKED_MAX: u32 = 32;

/// An Internet socket.
pub(super) struct Socket {
    pub(super) family: i32,
    pub(super) options: Options,
    pub(super) protocol: Protocol,
}

pub(super) enum Protocol {
    Tcp(Tcp),
    Udp(Udp),
}

impl Socket {
    pub(super) fn of(description: &Description) -> Outcome<&Self> {
        if let Object::Socket(socket) = &description.object {
            Ok(socket)
        } else if matches!(&description.object, Object::Pipe(pipe) if pipe.is_socket()) {
            unsupported("this call on a socket pair")
        } else {
            fail(Errno::ENOTSOCK)
        }
    }

    pub(super) fn watch(&self, context: &mut Context<'_>) -> Events {
        match &self.protocol {
            Protocol::Tcp(tcp) => tcp.watch(context),
            Protocol::Udp(udp) => udp.watch(context),
        }
    }

    /// Returns the number of bytes that can be read.
    pub(super) fn available(&self) -> usize {
        let context = &mut Context::from_waker(Waker::noop());
        match &self.protocol {
            Protocol::Tcp(tcp) => tcp.available(context),
            Protocol::Udp(udp) => udp.available(context),
        }
    }

    pub(super) fn read(
        &self,
        kernel: &Kernel,
        context: &mut Context<'_>,
        max: usize,
        peeks: bool,
    ) -> Poll<Outcome<Received>> {
        match &self.protocol {
            Protocol::Tcp(tcp) => tcp.read(kernel, context, max, peeks).map_ok(Received::from),
            Protocol::Udp(udp) => udp.read(context, peeks).map_ok(|(bytes, from)| Received {
                bytes,
                from: Some(self.in_family(from)),
            }),
        }
    }

    pub(super) fn write(
        &self,
        kernel: &Kernel,
        context: &mut Context<'_>,
        bytes: &[u8],
        to: Option<SocketAddr>,
    ) -> Poll<Outcome<usize>> {
        match &self.protocol {
            Protocol::Tcp(tcp) => tcp.write(kernel, context, bytes),
            Protocol::Udp(udp) => {
                udp.bind_if_unbound(kernel, self.unspecified())?;
                Poll::Ready(explained(kernel, udp.write(bytes, to)))
            }
        }
    }

    fn unspecified(&self) -> SocketAddr {
        match self.family {
            libc::AF_INET => (Ipv4Addr::UNSPECIFIED, 0).into(),
            _ => (Ipv6Addr::UNSPECIFIED, 0).into(),
        }
    }

    /// Returns an address as a socket of this family reports it.
    fn in_family(&self, address: SocketAddr) -> SocketAddr {
        match (self.family, address.ip().to_canonical()) {
            (libc::AF_INET6, IpAddr::V4(ip)) => (ip.to_ipv6_mapped(), address.port()).into(),
            (_, ip) => (ip, address.port()).into(),
        }
    }
}

/// Converts an error of the simulated network, and keeps its explanation in the trace.
pub(super) fn explained<T>(kernel: &Kernel, result: std::io::Result<T>) -> Outcome<T> {
    result.map_err(|error| {
        if error.raw_os_error().is_none() {
            kernel.console.note(kernel, &error.to_string());
        }
        error.into()
    })
}

pub(super) fn socket(call: Call<'_>, family: i32, kind: i32, protocol: i32) -> Outcome {
    let flags = kind & (libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC);
    let protocol = match (family, kind & !flags, protocol) {
        (libc::AF_INET | libc::AF_INET6, libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => {
            Protocol::Tcp(Tcp::default())
        }
        (libc::AF_INET | libc::AF_INET6, libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => {
            Protocol::Udp(Udp::default())
        }
        // The C library lists the interfaces to sort addresses, and can do without them.
        (libc::AF_NETLINK, ..) => return fail(Errno::EAFNOSUPPORT),
        (libc::AF_UNIX, ..) => return unsupported("named Unix sockets"),
        _ => return unsupported("sockets other than TCP and UDP"),
    };
    let socket = Socket {
        family,
        options: Options::default(),
        protocol,
    };
    call.open(Object::Socket(socket), flags | libc::O_RDWR)
}

pub(super) fn bind(call: Call<'_>, descriptor: i32, address: u64, len: u64) -> Outcome {
    let description = call.description(descriptor)?;
    let (socket, address) = (
        Socket::of(&description)?,
        address::read(call, address, len)?,
    );
    match &socket.protocol {
        _ if address.is_ipv4() != (socket.family == libc::AF_INET) => fail(Errno::EAFNOSUPPORT),
        Protocol::Tcp(tcp) => tcp.bind(call.kernel, address, &socket.options),
        Protocol::Udp(udp) => match udp.bind_if_unbound(call.kernel, address)? {
            true => Ok(0),
            false => fail(Errno::EINVAL),
        },
    }
}

pub(super) fn listen(call: Call<'_>, descriptor: i32, backlog: i32) -> Outcome {
    let description = call.description(descriptor)?;
    let socket = Socket::of(&description)?;
    match &socket.protocol {
        Protocol::Tcp(tcp) => tcp.listen(call.kernel, socket.unspecified(), backlog),
        Protocol::Udp(_) => fail(Errno::EOPNOTSUPP),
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
    let socket = Socket::of(&description)?;
    let Protocol::Tcp(listener) = &socket.protocol else {
        return fail(Errno::EOPNOTSUPP);
    };
    let deadline = description.deadline(call.kernel, 0, libc::SO_RCVTIMEO);
    let _entered = description
        .enter(if deadline.is_none() {
            BLOCKED_MAX
        } else {
            u32::MAX
        })
        .await;
    let (tcp, peer) = call
        .retry(deadline, |context| listener.accept(context))
        .await?;
    tcp.apply(&socket.options);
    address::write(call, Some(socket.in_family(peer)), name, len)?;
    let accepted = Socket {
        family: socket.family,
        options: socket.options.clone(),
        protocol: Protocol::Tcp(tcp),
    };
    call.open(Object::Socket(accepted), flags | libc::O_RDWR)
}

pub(super) async fn connect(call: Call<'_>, descriptor: i32, address: u64, len: u64) -> Outcome {
    let (kernel, description) = (call.kernel, call.description(descriptor)?);
    let (socket, to) = (
        Socket::of(&description)?,
        address::read(call, address, len)?,
    );
    let tcp = match &socket.protocol {
        Protocol::Tcp(tcp) => tcp,
        Protocol::Udp(udp) => {
            udp.bind_if_unbound(kernel, socket.unspecified())?;
            return explained(kernel, udp.connect(to));
        }
    };
    let is_new = tcp.connect(kernel, to)?;
    tcp.apply(&socket.options);
    let deadline = description.deadline(kernel, 0, libc::SO_SNDTIMEO);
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
    if !(libc::SHUT_RD..=libc::SHUT_RDWR).contains(&how) {
        return fail(Errno::EINVAL);
    }
    let (input, output) = (how != libc::SHUT_WR, how != libc::SHUT_RD);
    call.kernel.pollers.wake();
    if let Object::Pipe(pipe) = &description.object
        && pipe.is_socket()
    {
        pipe.shut_down(input, output);
        return Ok(0);
    }
    match &Socket::of(&description)?.protocol {
        Protocol::Tcp(tcp) => tcp.shut_down(input, output),
        Protocol::Udp(_) => unsupported("shutting down a UDP socket"),
    }
}

/// Implements `getsockname` and `getpeername`.
pub(super) fn name(
    call: Call<'_>,
    descriptor: i32,
    of_peer: bool,
    buffer: u64,
    len: u64,
) -> Outcome {
    let description = call.description(descriptor)?;
    if matches!(&description.object, Object::Pipe(pipe) if pipe.is_socket()) {
        return address::write_sized(call, &(libc::AF_UNIX as u16).to_ne_bytes(), buffer, len);
    }
    let socket = Socket::of(&description)?;
    let name = match (&socket.protocol, of_peer) {
        (Protocol::Tcp(tcp), true) => tcp.peer().ok_or(Errno::ENOTCONN)?,
        (Protocol::Udp(udp), true) => udp.peer().ok_or(Errno::ENOTCONN)?,
        (Protocol::Tcp(tcp), false) => tcp.local().unwrap_or(socket.unspecified()),
        (Protocol::Udp(udp), false) => udp.local().unwrap_or(socket.unspecified()),
    };
    address::write(call, Some(socket.in_family(name)), buffer, len)
}
