//! The functions that send and receive data. Control messages are ignored.

use std::ffi::{c_int, c_void};
use std::net::SocketAddr;
use std::sync::atomic::AtomicPtr;
use std::{io, slice};

use nix::errno::Errno;
use nix::libc::{self, iovec, msghdr, sockaddr, socklen_t};

use super::{
    at_once, define, descriptors, is_denied, network, next, read_address, serve, write_address,
};
use crate::sockets::socket::{Protocol, Socket};

const fn one(start: *const c_void, len: usize) -> [iovec; 1] {
    [iovec {
        iov_base: start.cast_mut(),
        iov_len: len,
    }]
}

/// Returns an array of C, whose pointer may be null if it is empty.
pub(super) const unsafe fn array<'a, T>(start: *const T, len: usize) -> &'a [T] {
    if len == 0 {
        return &[];
    }
    // SAFETY: the caller passes `len` elements.
    unsafe { slice::from_raw_parts(start, len) }
}

struct Received {
    len: isize,
    is_truncated: bool,
    from: Option<SocketAddr>,
}

impl Received {
    unsafe fn write_sender(&self, buffer: *mut sockaddr, len: *mut socklen_t) {
        // SAFETY: the buffer is null, or has `*len` bytes.
        unsafe {
            match self.from {
                Some(from) => write_address(from, buffer, len),
                None if buffer.is_null() => {}
                None => *len = 0,
            }
        }
    }
}

unsafe fn receive(socket: &Socket, buffers: &[iovec], flags: c_int) -> io::Result<Received> {
    if flags & (libc::MSG_OOB | libc::MSG_ERRQUEUE) != 0 {
        return Err(Errno::EOPNOTSUPP.into());
    }
    let max = buffers.iter().map(|buffer| buffer.iov_len).sum();
    let peeks = flags & libc::MSG_PEEK != 0;
    let mut bytes = Vec::new();
    let take = |part: &[u8]| bytes.extend_from_slice(part);
    let from = at_once(socket, flags, |context| match socket.protocol {
        Protocol::Udp => socket
            .datagrams()?
            .poll_receive(context, usize::MAX, peeks, take)
            .map_ok(|(_, from)| Some(from)),
        Protocol::Tcp if peeks => socket
            .stream()?
            .poll_peek(context, max, take)
            .map_ok(|_| None),
        Protocol::Tcp => socket
            .stream()?
            .poll_read(context, max, take)
            .map_ok(|_| None),
    })?;
    let mut rest = &bytes[..];
    for buffer in buffers {
        let len = buffer.iov_len.min(rest.len());
        // SAFETY: the buffer has at least `len` bytes.
        unsafe { buffer.iov_base.cast::<u8>().copy_from(rest.as_ptr(), len) };
        rest = &rest[len..];
    }
    let len = match flags & libc::MSG_TRUNC {
        0 => bytes.len().min(max),
        _ => bytes.len(),
    };
    Ok(Received {
        len: len as isize,
        is_truncated: !rest.is_empty(),
        from,
    })
}

/// Sends to the socket's peer if the address `to` is empty.
unsafe fn transmit(
    socket: &Socket,
    buffers: &[iovec],
    flags: c_int,
    (to, to_len): (*const sockaddr, socklen_t),
) -> io::Result<isize> {
    if flags & libc::MSG_OOB != 0 {
        return Err(Errno::EOPNOTSUPP.into());
    }
    // SAFETY: each buffer has its length.
    let bytes = |buffer: &iovec| unsafe { array(buffer.iov_base.cast::<u8>(), buffer.iov_len) };
    let parts: Vec<&[u8]> = buffers.iter().map(bytes).collect();
    let len = match socket.protocol {
        Protocol::Tcp => at_once(socket, flags, |context| {
            socket.stream()?.poll_write(context, &parts)
        })?,
        Protocol::Udp => {
            // SAFETY: the address has its length.
            let to = (to_len > 0).then(|| unsafe { read_address(to, to_len) });
            socket.datagrams()?.send(&parts.concat(), to.transpose()?)?
        }
    };
    Ok(len as isize)
}

const PEER: (*const sockaddr, socklen_t) = (std::ptr::null(), 0);

define!(
    read(fd: c_int, buffer: *mut c_void, len: usize) -> isize,
    -1,
    |real| {
        serve(fd, real, |socket| {
            Ok(receive(socket, &one(buffer, len), 0)?.len)
        })
    }
);

define!(
    readv(fd: c_int, buffers: *const iovec, count: c_int) -> isize,
    -1,
    |real| {
        serve(fd, real, |socket| {
            Ok(receive(socket, array(buffers, count as usize), 0)?.len)
        })
    }
);

define!(
    recv(fd: c_int, buffer: *mut c_void, len: usize, flags: c_int) -> isize,
    -1,
    |real| {
        serve(fd, real, |socket| {
            Ok(receive(socket, &one(buffer, len), flags)?.len)
        })
    }
);

define!(
    recvfrom(
        fd: c_int,
        buffer: *mut c_void,
        len: usize,
        flags: c_int,
        from: *mut sockaddr,
        from_len: *mut socklen_t,
    ) -> isize,
    -1,
    |real| {
        serve(fd, real, |socket| {
            let received = receive(socket, &one(buffer, len), flags)?;
            received.write_sender(from, from_len);
            Ok(received.len)
        })
    }
);

unsafe fn receive_message(
    socket: &Socket,
    message: &mut msghdr,
    flags: c_int,
) -> io::Result<isize> {
    // SAFETY: the message's buffers and address have their lengths.
    let received = unsafe {
        let received = receive(socket, array(message.msg_iov, message.msg_iovlen), flags)?;
        received.write_sender(message.msg_name.cast(), &raw mut message.msg_namelen);
        received
    };
    message.msg_controllen = 0;
    message.msg_flags = if received.is_truncated {
        libc::MSG_TRUNC
    } else {
        0
    };
    Ok(received.len)
}

define!(
    recvmsg(fd: c_int, message: *mut msghdr, flags: c_int) -> isize,
    -1,
    |real| {
        serve(fd, real, |socket| {
            receive_message(socket, &mut *message, flags)
        })
    }
);

// It receives one message, as Linux does if the next one has yet to arrive.
define!(
    recvmmsg(
        fd: c_int,
        messages: *mut libc::mmsghdr,
        len: u32,
        flags: c_int,
        timeout: *mut c_void,
    ) -> c_int,
    -1,
    |real| {
        serve(fd, real, |socket| {
            let Some(first) = messages.as_mut().filter(|_| len > 0) else {
                return Ok(0);
            };
            first.msg_len = receive_message(socket, &mut first.msg_hdr, flags)? as u32;
            Ok(1)
        })
    }
);

define!(
    write(fd: c_int, buffer: *const c_void, len: usize) -> isize,
    -1,
    |real| {
        serve(fd, real, |socket| {
            transmit(socket, &one(buffer, len), 0, PEER)
        })
    }
);

define!(
    writev(fd: c_int, buffers: *const iovec, count: c_int) -> isize,
    -1,
    |real| {
        serve(fd, real, |socket| {
            transmit(socket, array(buffers, count as usize), 0, PEER)
        })
    }
);

define!(
    send(fd: c_int, buffer: *const c_void, len: usize, flags: c_int) -> isize,
    -1,
    |real| {
        serve(fd, real, |socket| {
            transmit(socket, &one(buffer, len), flags, PEER)
        })
    }
);

define!(
    sendto(
        fd: c_int,
        buffer: *const c_void,
        len: usize,
        flags: c_int,
        to: *const sockaddr,
        to_len: socklen_t,
    ) -> isize,
    -1,
    |real| {
        // A datagram needs neither `bind` nor `connect`, which report other real sockets.
        if fd < descriptors::FIRST && is_denied("sendto", network(to, to_len)) {
            return -1;
        }
        serve(fd, real, |socket| {
            transmit(socket, &one(buffer, len), flags, (to, to_len))
        })
    }
);

define!(
    sendmsg(fd: c_int, message: *const msghdr, flags: c_int) -> isize,
    -1,
    |real| {
        let to = message
            .as_ref()
            .and_then(|message| network(message.msg_name.cast(), message.msg_namelen));
        if fd < descriptors::FIRST && is_denied("sendmsg", to) {
            return -1;
        }
        serve(fd, real, |socket| {
            let message = &*message;
            let to = (message.msg_name.cast_const().cast(), message.msg_namelen);
            transmit(
                socket,
                array(message.msg_iov, message.msg_iovlen),
                flags,
                to,
            )
        })
    }
);
