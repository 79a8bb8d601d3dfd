//! TCP and UDP sockets, simulated or real.
//!
//! A socket is simulated if it was created on a simulated node. Node `n1` has the address
//! `10.0.0.1` and the host name `n1`; see `steadfast_sim::sockets` for the fault model.
//! Methods that need a socket of the operating system, such as `from_std`, fail with
//! `Unsupported` on a simulated node. Unix sockets are not simulated: they panic on a
//! simulated node, which has no runtime with an I/O driver.
//!
//! `TcpSocket::bind` reserves its port until the socket or its stream is dropped. Without
//! `set_reuseaddr(true)`, it fails while a closed connection on that port is in `TIME_WAIT`.
//! `TcpListener::bind` sets that option, as in tokio.
//!
//! # Limits on a simulated node
//!
//! - `from_std` and `into_std` fail, and a standard socket that you create is a real one. Set
//!   options with `TcpSocket` instead.
//! - `as_fd` and `as_raw_fd` panic, because there is no file descriptor and they cannot return an
//!   error. `socket2::SockRef` and `AsyncFd` therefore cannot be used. Detect dead peers with a
//!   timeout instead of tuning keepalive.
//! - Multicast, `bind_device`, `set_reuseport`, `set_quickack`, and the TTL of listeners and UDP
//!   sockets fail with `Unsupported`.
//! - `set_broadcast` has no effect, and sending to a broadcast address fails.
//! - In place of Unix sockets, use loopback TCP or `tokio::io::duplex`.
//! - A `TcpSocket` accepts addresses of either family.
//! - `try_io`, `async_io`, `from_std_stream`, the type-of-service options, and UDP's
//!   `peek_sender`, `try_recv_buf` and non-async peek methods are not implemented. They do not
//!   compile with `--cfg madsim`.

mod address;
mod listener;
mod socket;
mod split;
mod stream;
mod system_only;
mod udp;

pub use address::{ToSocketAddrs, lookup_host};
pub use listener::TcpListener;
pub use socket::TcpSocket;
pub use stream::TcpStream;
#[cfg(unix)]
pub use tokio::net::{UnixDatagram, UnixListener, UnixSocket, UnixStream, unix};
pub use udp::UdpSocket;

/// The read and write halves of a TCP stream.
pub mod tcp {
    pub use super::split::{OwnedReadHalf, OwnedWriteHalf, ReadHalf, ReuniteError, WriteHalf};
}

use std::io;
use std::task::{Context, Poll, Waker};

use tokio::io::Ready;

/// Polls once and returns the result, or `WouldBlock` if it is pending.
fn at_once<T>(poll: impl FnOnce(&mut Context<'_>) -> Poll<io::Result<T>>) -> io::Result<T> {
    match poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}

/// Returns the readiness set, or `Pending` if it is empty.
fn any_ready(readable: bool, writable: bool) -> Poll<io::Result<Ready>> {
    let mut ready = Ready::EMPTY;
    if readable {
        ready |= Ready::READABLE;
    }
    if writable {
        ready |= Ready::WRITABLE;
    }
    if ready.is_empty() {
        Poll::Pending
    } else {
        Poll::Ready(Ok(ready))
    }
}

/// Returns the error for a name that resolved to no addresses.
fn no_address() -> io::Error {
    let text = "could not resolve to any address";
    io::Error::new(io::ErrorKind::InvalidInput, text)
}

/// Tries each address in order and returns the first success or the last error. Fails if
/// there are no addresses.
fn first_of<T>(
    addresses: &[std::net::SocketAddr],
    mut attempt: impl FnMut(std::net::SocketAddr) -> io::Result<T>,
) -> io::Result<T> {
    let mut last = no_address();
    for address in addresses {
        match attempt(*address) {
            Ok(done) => return Ok(done),
            Err(error) => last = error,
        }
    }
    Err(last)
}
