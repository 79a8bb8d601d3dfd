//! Socket options.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::mem::offset_of;

use nix::errno::Errno;
use nix::libc::{self, IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, SOL_SOCKET};
use steadfast_sim::__private::PeerTimeouts;

use super::address::write_sized;
use super::call::{Call, Outcome, fail};
use super::identity::USER;
use super::socket::{Protocol, Socket};
use super::tcp::Tcp;
use super::time::SECOND;
use crate::platform::memory::field;

/// The TCP payload of a 1,500-byte packet with IPv4 headers and the timestamp option.
const SEGMENT_SIZE: i32 = 1_448;

/// The greatest values that Linux accepts for the times of keepalive, in seconds, and for its probes.
const KEEPALIVE_SECONDS_MAX: u32 = 32_767;
const KEEPALIVE_PROBES_MAX: u32 = 127;

/// The level and the name of an option.
type Name = (i32, i32);

/// The options that have been set on a socket. Only `SO_REUSEADDR`, `SO_REUSEPORT`,
/// `SO_KEEPALIVE` with its timing, `SO_LINGER`, `IPV6_V6ONLY` and the timeouts have an effect; the
/// others can be read back.
#[derive(Default, Clone)]
pub(super) struct Options(RefCell<BTreeMap<Name, Vec<u8>>>);

impl Options {
    pub(super) fn is_on(&self, option: i32) -> bool {
        self.is_set((SOL_SOCKET, option))
    }

    pub(super) fn is_only_v6(&self) -> bool {
        self.is_set((IPPROTO_IPV6, libc::IPV6_V6ONLY))
    }

    fn is_set(&self, name: Name) -> bool {
        let options = self.0.borrow();
        options.get(&name).is_some_and(|value| value[..4] != [0; 4])
    }

    /// Returns whether `SO_LINGER` is on with a time of zero.
    pub(super) fn resets_on_close(&self) -> bool {
        let name = (SOL_SOCKET, libc::SO_LINGER);
        // A `struct linger` is two integers: the switch and the time.
        self.is_on(libc::SO_LINGER) && self.0.borrow()[&name][4..] == [0; 4]
    }

    pub(super) fn peer_timeouts(&self) -> PeerTimeouts {
        let options = self.0.borrow();
        let number = |option| {
            let number = i32::from_ne_bytes(field(options.get(&(IPPROTO_TCP, option))?, 0));
            u32::try_from(number).ok().filter(|number| *number > 0)
        };
        let seconds = |option| Some(u64::from(number(option)?.min(KEEPALIVE_SECONDS_MAX)) * SECOND);
        let mut timeouts = PeerTimeouts::default();
        timeouts.idle = seconds(libc::TCP_KEEPIDLE).unwrap_or(timeouts.idle);
        timeouts.interval = seconds(libc::TCP_KEEPINTVL).unwrap_or(timeouts.interval);
        timeouts.probes = number(libc::TCP_KEEPCNT)
            .map_or(timeouts.probes, |count| count.min(KEEPALIVE_PROBES_MAX));
        timeouts.silence = number(libc::TCP_USER_TIMEOUT).map(|ms| u64::from(ms) * 1_000_000);
        timeouts
    }

    /// Returns `SO_RCVTIMEO` or `SO_SNDTIMEO` in nanoseconds.
    pub(super) fn timeout(&self, option: i32) -> Option<u64> {
        let options = self.0.borrow();
        let value = options.get(&(SOL_SOCKET, option))?;
        let seconds = u64::from_ne_bytes(field(value, offset_of!(libc::timeval, tv_sec)));
        let micros = u64::from_ne_bytes(field(value, offset_of!(libc::timeval, tv_usec)));
        let micros = seconds.saturating_mul(1_000_000).saturating_add(micros);
        (micros > 0).then(|| micros.saturating_mul(1_000))
    }
}

/// Returns the default value of an option that can be set. The keepalive settings and the TTL
/// are the defaults of Linux.
fn default_value(name: Name) -> Outcome<Vec<u8>> {
    let number: i32 = match name {
        (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => {
            return Ok(vec![0; size_of::<libc::timeval>()]);
        }
        (SOL_SOCKET, libc::SO_LINGER) => return Ok(vec![0; size_of::<libc::linger>()]),
        (SOL_SOCKET, libc::SO_RCVBUF | libc::SO_SNDBUF) => 65_536,
        (SOL_SOCKET, libc::SO_BROADCAST | libc::SO_KEEPALIVE | libc::SO_PRIORITY)
        | (SOL_SOCKET, libc::SO_OOBINLINE | libc::SO_REUSEADDR | libc::SO_REUSEPORT)
        | (IPPROTO_TCP, libc::TCP_CORK | libc::TCP_NODELAY | libc::TCP_QUICKACK)
        | (IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT | libc::TCP_USER_TIMEOUT)
        | (IPPROTO_IP, libc::IP_BIND_ADDRESS_NO_PORT | libc::IP_TOS)
        | (IPPROTO_IP, libc::IP_MTU_DISCOVER | libc::IP_PKTINFO)
        | (IPPROTO_IP, libc::IP_RECVERR | libc::IP_RECVTOS)
        | (IPPROTO_IPV6, libc::IPV6_DONTFRAG | libc::IPV6_MTU_DISCOVER | libc::IPV6_RECVERR)
        | (IPPROTO_IPV6, libc::IPV6_RECVPKTINFO | libc::IPV6_RECVTCLASS)
        | (IPPROTO_IPV6, libc::IPV6_TCLASS | libc::IPV6_V6ONLY) => 0,
        (IPPROTO_TCP, libc::TCP_MAXSEG) => SEGMENT_SIZE,
        (IPPROTO_TCP, libc::TCP_KEEPIDLE) => 7_200,
        (IPPROTO_TCP, libc::TCP_KEEPINTVL) => 75,
        (IPPROTO_TCP, libc::TCP_KEEPCNT) => 9,
        (IPPROTO_IP, libc::IP_TTL) | (IPPROTO_IPV6, libc::IPV6_UNICAST_HOPS) => 64,
        // As on a kernel without the option.
        _ => return fail(Errno::ENOPROTOOPT),
    };
    Ok(number.to_ne_bytes().to_vec())
}

/// Returns a `tcp_info` with the state, the segment sizes and the initial congestion window.
fn tcp_info(tcp: &Tcp) -> [[u8; 4]; 26] {
    const STATE: usize = 0;
    const SEND_MSS: usize = 4;
    const RECEIVE_MSS: usize = 5;
    const SEND_WINDOW: usize = 20;
    let mut words = [0; 26];
    words[STATE] = tcp.linux_state();
    words[SEND_MSS] = SEGMENT_SIZE;
    words[RECEIVE_MSS] = SEGMENT_SIZE;
    words[SEND_WINDOW] = 10;
    words.map(i32::to_ne_bytes)
}

pub(super) fn set(call: Call<'_>, descriptor: i32, name: Name, address: u64, len: u32) -> Outcome {
    let description = call.description(descriptor)?;
    let socket = Socket::from_description(&description)?;
    let size = default_value(name)?.len();
    if (len as usize) < size {
        return fail(Errno::EINVAL);
    }
    let value = call.memory.read(address, size)?;
    socket.options.0.borrow_mut().insert(name, value);
    if let Protocol::Tcp(tcp) = &socket.protocol {
        tcp.apply(&socket.options);
    }
    Ok(0)
}

pub(super) fn get(call: Call<'_>, descriptor: i32, name: Name, address: u64, len: u64) -> Outcome {
    let description = call.description(descriptor)?;
    let socket = Socket::from_description(&description)?;
    let code =
        |error: Option<std::io::Error>| error.and_then(|error| error.raw_os_error()).unwrap_or(0);
    let number = match (name, &socket.protocol) {
        ((SOL_SOCKET, libc::SO_ERROR), Protocol::Tcp(tcp)) => code(tcp.take_error()),
        ((SOL_SOCKET, libc::SO_ERROR), Protocol::Udp(udp)) => code(udp.take_error()),
        ((SOL_SOCKET, libc::SO_ERROR), _)
        | ((SOL_SOCKET, libc::SO_PROTOCOL), Protocol::Local(_) | Protocol::Netlink(_)) => 0,
        ((SOL_SOCKET, libc::SO_TYPE), Protocol::Local(local)) => local.kind,
        ((SOL_SOCKET, libc::SO_TYPE), Protocol::Tcp(_)) => libc::SOCK_STREAM,
        ((SOL_SOCKET, libc::SO_TYPE), Protocol::Udp(_)) => libc::SOCK_DGRAM,
        ((SOL_SOCKET, libc::SO_ACCEPTCONN), Protocol::Tcp(tcp)) => tcp.is_listening().into(),
        ((SOL_SOCKET, libc::SO_ACCEPTCONN), Protocol::Local(local)) => local.is_listening().into(),
        ((SOL_SOCKET, libc::SO_PEERCRED), Protocol::Local(local)) => {
            let credentials = [local.peer()?.process as u32, USER, USER].map(u32::to_ne_bytes);
            return write_sized(call, credentials.as_flattened(), address, len);
        }
        ((SOL_SOCKET, libc::SO_DOMAIN), _) => socket.family,
        ((SOL_SOCKET, libc::SO_PROTOCOL), Protocol::Tcp(_)) => IPPROTO_TCP,
        ((SOL_SOCKET, libc::SO_PROTOCOL), Protocol::Udp(_)) => libc::IPPROTO_UDP,
        ((IPPROTO_TCP, libc::TCP_INFO), Protocol::Tcp(tcp)) => {
            let words = tcp_info(tcp);
            let bytes = words.as_flattened();
            let capacity = bytes.len().min(call.memory.int(len)? as usize);
            return write_sized(call, &bytes[..capacity], address, len);
        }
        _ => {
            let value = socket.options.0.borrow().get(&name).cloned();
            let value = match value {
                Some(value) => value,
                None => default_value(name)?,
            };
            return write_sized(call, &value, address, len);
        }
    };
    write_sized(call, &number.to_ne_bytes(), address, len)
}
