//! File descriptors, and conversions between tokio's sockets and the standard library's.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, IntoRawFd, OwnedFd, RawFd};

use steadfast_sim::__private::{OwnedSocket, Protocol};
use steadfast_sim::SimRuntime;

use super::Backend::{Simulated, System};
use super::{TcpListener, TcpSocket, TcpStream, UdpSocket};

fn adopt(runtime: &SimRuntime, descriptor: OwnedFd, protocol: Protocol) -> io::Result<OwnedSocket> {
    let socket = OwnedSocket::from_descriptor(runtime, descriptor, protocol)?;
    socket.expect_nonblocking();
    Ok(socket)
}

macro_rules! conversions {
    ($type:ident, $protocol:ident ) => {
        impl $type {
            /// Wraps a standard socket, which must be in non-blocking mode. On a simulated node, a
            /// real socket is [replaced](super#file-descriptors).
            ///
            /// # Errors
            ///
            /// Returns an error if the socket cannot be registered with the runtime.
            #[track_caller]
            pub fn from_std(socket: std::net::$type) -> io::Result<Self> {
                let Some(runtime) = SimRuntime::current() else {
                    return Ok(Self(System(tokio::net::$type::from_std(socket)?)));
                };
                let socket = adopt(&runtime, socket.into(), Protocol::$protocol)?;
                Ok(Self(Simulated(socket)))
            }

            /// Converts to the standard library's socket, which is in non-blocking mode.
            ///
            /// # Errors
            ///
            /// Returns an error if the socket cannot be removed from the runtime.
            pub fn into_std(self) -> io::Result<std::net::$type> {
                match self.0 {
                    System(socket) => socket.into_std(),
                    Simulated(socket) => Ok(socket.into_descriptor()?.into()),
                }
            }
        }

        impl TryFrom<std::net::$type> for $type {
            type Error = io::Error;

            fn try_from(socket: std::net::$type) -> io::Result<Self> {
                Self::from_std(socket)
            }
        }
    };
}

conversions!(TcpListener, Tcp);
conversions!(TcpStream, Tcp);
conversions!(UdpSocket, Udp);

macro_rules! descriptors {
    ($($type:ident)+) => {$(
        impl AsFd for $type {
            fn as_fd(&self) -> BorrowedFd<'_> {
                either!(&self.0, |socket| socket.as_fd())
            }
        }

        impl AsRawFd for $type {
            fn as_raw_fd(&self) -> RawFd {
                self.as_fd().as_raw_fd()
            }
        }
    )+};
}

descriptors!(TcpListener TcpSocket TcpStream UdpSocket);

impl TcpSocket {
    /// Wraps a standard socket that is not connected yet.
    ///
    /// # Panics
    ///
    /// Panics on a simulated node if a real socket cannot be [replaced](super#file-descriptors).
    #[must_use]
    #[track_caller]
    pub fn from_std_stream(stream: std::net::TcpStream) -> Self {
        let Some(runtime) = SimRuntime::current() else {
            return Self(System(tokio::net::TcpSocket::from_std_stream(stream)));
        };
        match OwnedSocket::from_descriptor(&runtime, stream.into(), Protocol::Tcp) {
            Ok(socket) => Self(Simulated(socket)),
            Err(error) => panic!("cannot convert a socket on a simulated node: {error}"),
        }
    }
}

impl IntoRawFd for TcpSocket {
    #[track_caller]
    fn into_raw_fd(self) -> RawFd {
        match self.0 {
            System(socket) => socket.into_raw_fd(),
            Simulated(socket) => socket
                .into_descriptor()
                .expect("the platform supports simulated descriptors")
                .into_raw_fd(),
        }
    }
}
