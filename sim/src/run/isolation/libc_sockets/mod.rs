//! The C library's functions for sockets. They serve the [`descriptors`] of simulated sockets, and
//! pass all others on.
//!
//! Each unsafe function here needs arguments that are valid for the C function that calls it.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![expect(unsafe_code, reason = "defines and calls functions of the C library")]

mod options;
mod resolver;
mod transfer;

use std::backtrace::Backtrace;
use std::ffi::{c_int, c_ulong, c_void};
use std::io::{self, ErrorKind};
use std::net::{Shutdown, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};

use nix::errno::Errno;
use nix::libc::{self, sockaddr, socklen_t};
use socket2::SockAddr;

use super::descriptors::{self, add_twin, with_twin};
use super::libc_io::{define, is_denied, next};
use super::real_io::{Access, UNIX_SOCKETS, limit_reached, refuses_unix_socket};
use crate::run::call_site::program_frames;
use crate::run::runtime::SimRuntime;
use crate::sockets::socket::{Protocol, Socket};

/// Returns the result of `simulated` for the descriptor of a simulated socket, or else that of `real`.
fn serve<T: From<i8>>(
    descriptor: c_int,
    real: impl FnOnce() -> T,
    simulated: impl FnOnce(&Arc<Socket>) -> io::Result<T>,
) -> T {
    let Some(socket) = descriptors::find(descriptor) else {
        return real();
    };
    simulated(&socket).unwrap_or_else(|error| {
        Errno::set_raw(code(&error));
        T::from(-1)
    })
}

/// Returns the code of an error, which has a message instead if it is specific to a simulation.
fn code(error: &io::Error) -> c_int {
    match (error.raw_os_error(), error.kind()) {
        (Some(code), _) => code,
        (None, ErrorKind::NetworkUnreachable) => libc::ENETUNREACH,
        (None, ErrorKind::AddrNotAvailable) => libc::EADDRNOTAVAIL,
        (None, ErrorKind::Unsupported) => libc::EOPNOTSUPP,
        (None, _) => libc::ENOTCONN,
    }
}

/// Fails if a call that cannot complete yet would block the thread, on which all nodes run.
fn refuse_to_block(socket: &Socket, flags: c_int) -> io::Result<()> {
    if !socket.is_blocking.load(Relaxed) || flags & libc::MSG_DONTWAIT != 0 {
        return Ok(());
    }
    Err(would_block().into())
}

fn would_block() -> Errno {
    limit_reached("blocking socket", || {
        let site = program_frames(&Backtrace::force_capture().to_string());
        format!(
            "a call on a simulated socket failed, because it would block all nodes:\n{site}\nuse tokio's sockets, or run the program on a process host (`steadfast-host`)"
        )
    });
    Errno::EOPNOTSUPP
}

fn at_once<T>(
    socket: &Socket,
    flags: c_int,
    poll: impl FnOnce(&mut Context<'_>) -> Poll<io::Result<T>>,
) -> io::Result<T> {
    if let Poll::Ready(result) = poll(&mut Context::from_waker(Waker::noop())) {
        return result;
    }
    refuse_to_block(socket, flags)?;
    Err(Errno::EAGAIN.into())
}

unsafe fn read_address(address: *const sockaddr, len: socklen_t) -> io::Result<SocketAddr> {
    if address.is_null() {
        return Err(Errno::EFAULT.into());
    }
    // SAFETY: the address has `len` bytes, and the zeroed storage has `capacity` bytes.
    let ((), address) = unsafe {
        SockAddr::try_init(|storage, capacity| {
            storage
                .cast::<u8>()
                .copy_from(address.cast(), len.min(*capacity) as usize);
            Ok(())
        })
    }?;
    Ok(address.as_socket().ok_or(Errno::EAFNOSUPPORT)?)
}

/// Writes as much of an address as fits in a buffer that may be null, and stores its length.
unsafe fn write_address(address: SocketAddr, buffer: *mut sockaddr, len: *mut socklen_t) {
    if buffer.is_null() {
        return;
    }
    let address = SockAddr::from(address);
    // SAFETY: the buffer has `*len` bytes.
    unsafe {
        let copied = address.len().min(*len) as usize;
        buffer
            .cast::<u8>()
            .copy_from(address.as_ptr().cast(), copied);
        *len = address.len();
    }
}

/// Returns the access of a call with this address to a real socket.
unsafe fn network(address: *const sockaddr, len: socklen_t) -> Option<Access<'static>> {
    // SAFETY: every socket address starts with its family.
    let family = unsafe { address.cast::<libc::sa_family_t>().as_ref() }?;
    if c_int::from(*family) == libc::AF_UNIX {
        return Some(Access::Network(UNIX_SOCKETS));
    }
    // SAFETY: the address has `len` bytes.
    unsafe { read_address(address, len) }
        .ok()
        .map(Access::Address)
}

/// Returns the node on which the caller runs, and whether it simulates the sockets of `std`.
fn simulated_node() -> Option<(SimRuntime, bool)> {
    let runtime = SimRuntime::current()?;
    // Code under test never runs under the lock.
    let simulates_std = runtime.0.shared.try_lock()?.sockets.settings.simulates_std;
    Some((runtime, simulates_std))
}

fn create(family: c_int, kind: c_int, real: impl FnOnce() -> c_int) -> c_int {
    let protocol = match (family, kind & !(libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK)) {
        (libc::AF_INET | libc::AF_INET6, libc::SOCK_STREAM) => Protocol::Tcp,
        (libc::AF_INET | libc::AF_INET6, libc::SOCK_DGRAM) => Protocol::Udp,
        // tokio's Unix sockets would bind or connect and then panic. Unlike those of the standard
        // library, they are non-blocking from the start.
        (libc::AF_UNIX, _) if kind & libc::SOCK_NONBLOCK != 0 && refuses_unix_socket() => {
            Errno::EOPNOTSUPP.set();
            return -1;
        }
        _ => return real(),
    };
    let Some((runtime, simulates_std)) = simulated_node() else {
        return real();
    };
    let socket = Socket::new(&runtime, protocol, family == libc::AF_INET6);
    if simulates_std {
        return open(socket, kind);
    }
    let descriptor = real();
    add_twin(descriptor, Arc::new(socket));
    descriptor
}

fn open(socket: Socket, flags: c_int) -> c_int {
    socket
        .is_blocking
        .store(flags & libc::SOCK_NONBLOCK == 0, Relaxed);
    descriptors::open(Arc::new(socket))
}

fn start_connecting(socket: &Socket, to: SocketAddr) -> io::Result<c_int> {
    if socket.protocol == Protocol::Udp {
        return socket.connect(to).map(|()| 0);
    }
    refuse_to_block(socket, 0)?;
    socket.connect(to)?;
    socket.apply_options();
    Err(Errno::EINPROGRESS.into())
}

fn control(socket: &Arc<Socket>, command: c_int, argument: c_int) -> io::Result<c_int> {
    match command {
        libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => Ok(descriptors::open(socket.clone())),
        libc::F_GETFL if socket.is_blocking.load(Relaxed) => Ok(libc::O_RDWR),
        libc::F_GETFL => Ok(libc::O_RDWR | libc::O_NONBLOCK),
        libc::F_SETFL => {
            socket
                .is_blocking
                .store(argument & libc::O_NONBLOCK == 0, Relaxed);
            Ok(0)
        }
        libc::F_SETFD => Ok(0),
        _ => Err(Errno::EINVAL.into()),
    }
}

fn events(socket: &Socket) -> i16 {
    let readiness = socket.readiness();
    let flag = |is_set: bool, flag| if is_set { flag } else { 0 };
    flag(readiness.readable, libc::POLLIN)
        | flag(readiness.writable, libc::POLLOUT)
        | flag(readiness.read_closed, libc::POLLRDHUP)
        | flag(readiness.closed, libc::POLLHUP)
        | flag(readiness.has_error, libc::POLLERR)
}

define!(
    socket(family: c_int, kind: c_int, protocol: c_int) -> c_int,
    -1,
    |real| create(family, kind, real)
);

define!(close(fd: c_int) -> c_int, -1, |real| {
    if fd < descriptors::FIRST {
        return real();
    }
    descriptors::close(fd);
    0
});

define!(dup(fd: c_int) -> c_int, -1, |real| {
    serve(fd, real, |socket| control(socket, libc::F_DUPFD, 0))
});

define!(
    fcntl(fd: c_int, command: c_int, argument: usize) -> c_int,
    -1,
    |real| {
        // The standard library aborts if this fails for a socket that outlives the thread of its run.
        if fd >= descriptors::FIRST && command == libc::F_GETFD {
            return libc::FD_CLOEXEC;
        }
        serve(fd, real, |socket| {
            control(socket, command, argument as c_int)
        })
    }
);

define!(
    ioctl(fd: c_int, request: c_ulong, value: *mut c_int) -> c_int,
    -1,
    |real| {
        serve(fd, real, |socket| {
            match request {
                libc::FIONBIO => socket.is_blocking.store(*value == 0, Relaxed),
                libc::FIONREAD => *value = socket.readiness().available as c_int,
                _ => return Err(Errno::ENOTTY.into()),
            }
            Ok(0)
        })
    }
);

define!(
    bind(fd: c_int, to: *const sockaddr, len: socklen_t) -> c_int,
    -1,
    |real| {
        if fd < descriptors::FIRST && is_denied("bind", network(to, len)) {
            return -1;
        }
        let address = read_address(to, len);
        with_twin(fd, |twin| {
            twin.has_unseen_port = address.as_ref().is_ok_and(|to| to.port() == 0);
        });
        serve(fd, real, |socket| socket.bind(address?).map(|()| 0))
    }
);

define!(
    connect(fd: c_int, to: *const sockaddr, len: socklen_t) -> c_int,
    -1,
    |real| {
        if fd < descriptors::FIRST && is_denied("connect", network(to, len)) {
            return -1;
        }
        with_twin(fd, |twin| twin.has_connected = true);
        serve(fd, real, |socket| {
            start_connecting(socket, read_address(to, len)?)
        })
    }
);

define!(listen(fd: c_int, backlog: c_int) -> c_int, -1, |real| {
    // A negative number selects the maximum.
    let backlog = backlog as u32;
    with_twin(fd, |twin| twin.backlog = Some(backlog));
    serve(fd, real, |socket| socket.listen(backlog).map(|()| 0))
});

define!(
    accept4(fd: c_int, peer: *mut sockaddr, len: *mut socklen_t, flags: c_int) -> c_int,
    -1,
    |real| {
        serve(fd, real, |listener| {
            let (socket, address) = at_once(listener, 0, |context| listener.poll_accept(context))?;
            write_address(address, peer, len);
            Ok(open(socket, flags))
        })
    }
);

// The kernel reports the descriptors as invalid, which `connect_timeout` would take for a success.
define!(
    poll(all: *mut libc::pollfd, len: libc::nfds_t, timeout: c_int) -> c_int,
    -1,
    |real| {
        let mut ready = real();
        if ready <= 0 {
            return ready;
        }
        for polled in std::slice::from_raw_parts_mut(all, len as usize) {
            if let Some(socket) = descriptors::find(polled.fd) {
                polled.revents = events(&socket) & (polled.events | libc::POLLERR | libc::POLLHUP);
                ready -= c_int::from(polled.revents == 0);
            }
        }
        if ready == 0 && timeout != 0 {
            would_block().set();
            return -1;
        }
        ready
    }
);

define!(shutdown(fd: c_int, how: c_int) -> c_int, -1, |real| {
    serve(fd, real, |socket| {
        socket.shutdown(match how {
            libc::SHUT_RD => Shutdown::Read,
            libc::SHUT_WR => Shutdown::Write,
            libc::SHUT_RDWR => Shutdown::Both,
            _ => return Err(Errno::EINVAL.into()),
        })?;
        Ok(0)
    })
});

define!(
    getsockname(fd: c_int, address: *mut sockaddr, len: *mut socklen_t) -> c_int,
    -1,
    |real| {
        with_twin(fd, |twin| twin.has_unseen_port = false);
        serve(fd, real, |socket| {
            write_address(socket.local_addr()?, address, len);
            Ok(0)
        })
    }
);

define!(
    getpeername(fd: c_int, address: *mut sockaddr, len: *mut socklen_t) -> c_int,
    -1,
    |real| {
        serve(fd, real, |socket| {
            write_address(socket.peer_addr()?, address, len);
            Ok(0)
        })
    }
);
