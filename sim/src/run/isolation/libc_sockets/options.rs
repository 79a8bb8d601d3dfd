//! `setsockopt` and `getsockopt`: the names and encodings of options.

use std::ffi::{c_int, c_void};
use std::io;
use std::net::IpAddr;
use std::sync::atomic::AtomicPtr;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc::{
    self, IPPROTO_IP as IP, IPPROTO_IPV6 as IPV6, IPPROTO_TCP as TCP, SOL_SOCKET, socklen_t,
};

use super::transfer::array;
use super::{code, define, next, serve, with_twin};
use crate::run::runtime::network::stack::options::SocketOption;
use crate::sockets::socket::{InterfaceId, Protocol, Socket};

/// Returns the option with this level and name, if its value is a number.
fn numeric(socket: &Socket, level: c_int, name: c_int) -> Result<SocketOption, Errno> {
    if level == TCP && socket.protocol != Protocol::Tcp || level == IPV6 && !socket.is_ipv6 {
        return Err(Errno::ENOPROTOOPT);
    }
    Ok(match (level, name) {
        (SOL_SOCKET, libc::SO_BROADCAST) => SocketOption::Broadcast,
        (SOL_SOCKET, libc::SO_KEEPALIVE) => SocketOption::KeepAlive,
        (SOL_SOCKET, libc::SO_RCVBUF) => SocketOption::ReceiveBuffer,
        (SOL_SOCKET, libc::SO_REUSEADDR) => SocketOption::ReuseAddress,
        (SOL_SOCKET, libc::SO_REUSEPORT) => SocketOption::ReusePort,
        (SOL_SOCKET, libc::SO_SNDBUF) => SocketOption::SendBuffer,
        (TCP, libc::TCP_KEEPCNT) => SocketOption::KeepCount,
        (TCP, libc::TCP_KEEPIDLE) => SocketOption::KeepIdle,
        (TCP, libc::TCP_KEEPINTVL) => SocketOption::KeepInterval,
        (TCP, libc::TCP_NODELAY) => SocketOption::NoDelay,
        (TCP, libc::TCP_QUICKACK) => SocketOption::QuickAck,
        (TCP, libc::TCP_USER_TIMEOUT) => SocketOption::UserTimeout,
        (IP, libc::IP_MULTICAST_LOOP) => SocketOption::MulticastLoopV4,
        (IP, libc::IP_MULTICAST_TTL) => SocketOption::MulticastTtlV4,
        (IP, libc::IP_TOS) => SocketOption::Tos,
        (IP, libc::IP_TTL) => SocketOption::Ttl,
        (IPV6, libc::IPV6_MULTICAST_HOPS) => SocketOption::MulticastHopsV6,
        (IPV6, libc::IPV6_MULTICAST_LOOP) => SocketOption::MulticastLoopV6,
        (IPV6, libc::IPV6_TCLASS) => SocketOption::TrafficClass,
        (IPV6, libc::IPV6_UNICAST_HOPS) => SocketOption::UnicastHopsV6,
        (IPV6, libc::IPV6_V6ONLY) => SocketOption::OnlyV6,

        (SOL_SOCKET, libc::SO_MARK | libc::SO_OOBINLINE | libc::SO_PRIORITY)
        | (TCP, libc::TCP_CORK | libc::TCP_DEFER_ACCEPT | libc::TCP_FASTOPEN)
        | (TCP, libc::TCP_MAXSEG | libc::TCP_NOTSENT_LOWAT)
        | (IP, libc::IP_BIND_ADDRESS_NO_PORT | libc::IP_MTU_DISCOVER)
        // They request control messages, whose absence a receiver must tolerate.
        | (IP, libc::IP_PKTINFO | libc::IP_RECVTOS)
        | (IPV6, libc::IPV6_RECVPKTINFO | libc::IPV6_RECVTCLASS)
        | (IPV6, libc::IPV6_DONTFRAG | libc::IPV6_MTU_DISCOVER) => SocketOption::Other(level, name),
        // As on a kernel without the option.
        _ => return Err(Errno::ENOPROTOOPT),
    })
}

fn field<const LEN: usize>(value: &[u8], offset: usize) -> Result<[u8; LEN], Errno> {
    let bytes = value.get(offset..).and_then(<[u8]>::first_chunk);
    bytes.copied().ok_or(Errno::EINVAL)
}

fn number(value: &[u8], offset: usize) -> Result<u32, Errno> {
    field(value, offset).map(u32::from_ne_bytes)
}

/// Decodes an `ipv6_mreq`, or an `ip_mreq` that an interface's index may follow.
fn membership(level: c_int, value: &[u8]) -> Result<(IpAddr, InterfaceId), Errno> {
    if level == IPV6 {
        return Ok((
            field::<16>(value, 0)?.into(),
            InterfaceId::Index(number(value, 16)?),
        ));
    }
    let interface = match number(value, 8) {
        Ok(0) | Err(_) => InterfaceId::Address(field(value, 4)?.into()),
        Ok(index) => InterfaceId::Index(index),
    };
    Ok((field::<4>(value, 0)?.into(), interface))
}

fn set(socket: &Socket, level: c_int, name: c_int, value: &[u8]) -> io::Result<()> {
    match (level, name) {
        (SOL_SOCKET, libc::SO_LINGER) => {
            let time = Duration::from_secs(number(value, 4)?.into());
            socket.set_linger((number(value, 0)? != 0).then_some(time));
            Ok(())
        }
        (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => {
            // No call blocks, so the `timeval` is only stored, in milliseconds.
            let seconds = u64::from_ne_bytes(field(value, 0)?);
            let fraction = u64::from_ne_bytes(field(value, 8)?).div_ceil(1_000);
            let time = seconds.saturating_mul(1_000).saturating_add(fraction);
            socket.set_option(
                SocketOption::Other(level, name),
                time.try_into().unwrap_or(u32::MAX),
            )
        }
        (IP, libc::IP_ADD_MEMBERSHIP) | (IPV6, libc::IPV6_ADD_MEMBERSHIP) => {
            let (group, interface) = membership(level, value)?;
            socket.join(group, interface)
        }
        (IP, libc::IP_DROP_MEMBERSHIP) | (IPV6, libc::IPV6_DROP_MEMBERSHIP) => {
            let (group, interface) = membership(level, value)?;
            socket.leave(group, interface)
        }
        (IP, libc::IP_MULTICAST_IF) | (IPV6, libc::IPV6_MULTICAST_IF) => {
            socket.set_multicast_interface(match membership(level, value) {
                Ok((_, interface)) => interface,
                Err(_) if level == IP => InterfaceId::Address(field(value, 0)?.into()),
                Err(_) => InterfaceId::Index(number(value, 0)?),
            })?;
            socket.set_option(SocketOption::Other(level, name), number(value, 0)?)
        }
        // The options of IPv4 also accept a single byte.
        (IP, _) if value.len() == 1 => {
            socket.set_option(numeric(socket, level, name)?, value[0].into())
        }
        _ => socket.set_option(numeric(socket, level, name)?, number(value, 0)?),
    }
}

fn get(socket: &Socket, level: c_int, name: c_int) -> io::Result<Vec<u8>> {
    let is_tcp = socket.protocol == Protocol::Tcp;
    let stored = || socket.option(SocketOption::Other(level, name));
    let number = match (level, name) {
        (SOL_SOCKET, libc::SO_LINGER) => {
            let linger = socket
                .linger()
                .map_or([0, 0], |time| [1, time.as_secs() as u32]);
            return Ok(linger.map(u32::to_ne_bytes).concat());
        }
        (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => {
            let time = Duration::from_millis(stored().into());
            let timeval = [time.as_secs(), time.subsec_micros().into()];
            return Ok(timeval.map(u64::to_ne_bytes).concat());
        }
        (SOL_SOCKET, libc::SO_ERROR) => socket.take_error()?.as_ref().map_or(0, code),
        (SOL_SOCKET, libc::SO_ACCEPTCONN) => socket.is_listening().into(),
        (SOL_SOCKET, libc::SO_DOMAIN) if socket.is_ipv6 => libc::AF_INET6,
        (SOL_SOCKET, libc::SO_DOMAIN) => libc::AF_INET,
        (SOL_SOCKET, libc::SO_TYPE) if is_tcp => libc::SOCK_STREAM,
        (SOL_SOCKET, libc::SO_TYPE) => libc::SOCK_DGRAM,
        (SOL_SOCKET, libc::SO_PROTOCOL) if is_tcp => TCP,
        (SOL_SOCKET, libc::SO_PROTOCOL) => libc::IPPROTO_UDP,
        // The payload of an Ethernet frame.
        (TCP, libc::TCP_MAXSEG) if is_tcp && stored() == 0 => 1_448,
        (IP, libc::IP_MULTICAST_IF) | (IPV6, libc::IPV6_MULTICAST_IF) => stored() as c_int,
        _ => socket.option(numeric(socket, level, name)?) as c_int,
    };
    Ok(number.to_ne_bytes().to_vec())
}

define!(
    setsockopt(fd: c_int, level: c_int, name: c_int, value: *const u8, len: socklen_t) -> c_int,
    -1,
    |real| {
        let set = |socket: &Socket| set(socket, level, name, array(value, len as usize));
        // The program gets the result of its real socket.
        with_twin(fd, |twin| drop(set(&twin.socket)));
        serve(fd, real, |socket| set(socket).map(|()| 0))
    }
);

define!(
    getsockopt(fd: c_int, level: c_int, name: c_int, buffer: *mut u8, len: *mut socklen_t) -> c_int,
    -1,
    |real| {
        let get = |socket: &Socket| {
            let value = get(socket, level, name)?;
            *len = (*len).min(value.len() as socklen_t);
            buffer.copy_from(value.as_ptr(), *len as usize);
            Ok(0)
        };
        // A socket that may yet be converted must not show the defaults of the machine.
        let mut is_served = false;
        with_twin(fd, |twin| {
            let applies = !twin.has_connected && numeric(&twin.socket, level, name).is_ok();
            is_served = applies && get(&twin.socket).is_ok();
        });
        if is_served {
            0
        } else {
            serve(fd, real, |socket| get(socket))
        }
    }
);
