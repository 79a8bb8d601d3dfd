//! TCP and UDP sockets, simulated or real.
//!
//! A socket is simulated if it was created on a simulated node. Node `n1` has the address
//! `10.0.0.1` and the host name `n1`; see `steadfast_sim::sockets` for the fault model.
//! Unix sockets are not simulated; see [`unix`].
//!
//! `TcpSocket::bind` reserves its port until the socket or its stream is dropped. Without
//! `set_reuseaddr(true)`, it fails while a closed connection on that port is in `TIME_WAIT`.
//! `TcpListener::bind` sets that option, as in tokio.
//!
//! Socket operations and elapsed timers consume tokio's cooperative budget, so a task yields after
//! 128 of them even if none has to wait.
//!
//! The socket defaults of the real machine do not apply. `std::net::ToSocketAddrs` resolves
//! simulated hosts on Linux with glibc. A lookup of a name that no host has fails, unless the test
//! passes that name to `allow_real_io`.
//!
//! # File descriptors
//!
//! On Linux with glibc, `as_fd` and `into_std` give a simulated socket a descriptor that counts
//! against no limit of the machine. `socket2` and `std::net` can then use its options, addresses and
//! data. A call that would block the thread fails with `Unsupported`, and an unknown option with
//! `ENOPROTOOPT`. Raw system calls, `epoll`, `sendmmsg` and `splice` treat the descriptor as closed.
//!
//! A socket that `std::net` or `socket2` creates is a real one, unless the test has
//! `SocketSettings::simulate_std`. `from_std` and `from_std_stream` replace it with a simulated
//! socket that has the same address, and the options that the program has set. They fail for a TCP
//! socket that has connected. An earlier clone of the socket stays real.
//!
//! # Limits on a simulated node
//!
//! - `TCP_NODELAY`, `TCP_QUICKACK`, the type of service, a unicast TTL and a linger duration other
//!   than zero are stored, but have no effect.
//! - Readiness is exact, whereas tokio's can be out of date. A program that does not expect
//!   `WouldBlock` after `readable` therefore passes.
//! - `bind_device` fails with `Unsupported`.
//! - With `SO_REUSEADDR`, a socket can bind the port of any connection, even one without the option.

/// Evaluates the same expression for a real or a simulated socket.
macro_rules! either {
    ($backend:expr, |$socket:ident| $body:expr) => {
        match $backend {
            System($socket) => $body,
            Simulated($socket) => $body,
        }
    };
}

mod address;
mod convert;
mod listener;
mod options;
mod readiness;
mod socket;
mod split;
mod stream;
mod udp;
#[cfg(unix)]
pub mod unix;

pub use address::{ToSocketAddrs, lookup_host};
pub use listener::TcpListener;
pub use socket::TcpSocket;
pub use stream::TcpStream;
#[cfg(unix)]
pub use tokio::net::{UnixDatagram, UnixListener, UnixSocket, UnixStream};
pub use udp::UdpSocket;

/// The read and write halves of a TCP stream.
pub mod tcp {
    pub use super::split::{OwnedReadHalf, OwnedWriteHalf, ReadHalf, ReuniteError, WriteHalf};
}

use std::io;
use std::task::{Context, Poll, Waker};

use steadfast_sim::__private::OwnedSocket;

/// A socket of tokio, or of a simulated node.
#[derive(Debug)]
enum Backend<T> {
    System(T),
    Simulated(OwnedSocket),
}

/// Polls once and returns the result, or `WouldBlock` if it is pending.
fn at_once<T>(poll: impl FnOnce(&mut Context<'_>) -> Poll<io::Result<T>>) -> io::Result<T> {
    match poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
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
