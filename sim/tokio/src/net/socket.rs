//! TCP sockets that are configured before they listen or connect.

use std::io;
use std::net::SocketAddr;

use steadfast_sim::__private::{Protocol, Socket};
use steadfast_sim::SimRuntime;

use super::Backend::{self, Simulated, System};
use super::{TcpListener, TcpStream};

/// A TCP socket that is not yet listening or connected; see [`tokio::net::TcpSocket`].
#[derive(Debug)]
pub struct TcpSocket(pub(super) Backend<tokio::net::TcpSocket>);

impl TcpSocket {
    /// Creates an IPv4 socket.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn new_v4() -> io::Result<Self> {
        Self::new(false)
    }

    /// Creates an IPv6 socket.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn new_v6() -> io::Result<Self> {
        Self::new(true)
    }

    fn new(is_ipv6: bool) -> io::Result<Self> {
        Ok(Self(match SimRuntime::current() {
            Some(runtime) => Simulated(Socket::new(&runtime, Protocol::Tcp, is_ipv6).into()),
            None if is_ipv6 => System(tokio::net::TcpSocket::new_v6()?),
            None => System(tokio::net::TcpSocket::new_v4()?),
        }))
    }

    /// Binds the socket to `addr`. Port 0 selects a free port.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is not local or is in use.
    pub fn bind(&self, addr: SocketAddr) -> io::Result<()> {
        either!(&self.0, |socket| socket.bind(addr))
    }

    /// Returns the local address of the socket.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, |socket| socket.local_addr())
    }

    /// Connects to `addr`.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection cannot be established.
    pub async fn connect(self, addr: SocketAddr) -> io::Result<TcpStream> {
        match self.0 {
            System(socket) => Ok(TcpStream(System(socket.connect(addr).await?))),
            Simulated(socket) => TcpStream::connect_simulated(socket, addr).await,
        }
    }

    /// Starts listening, with a queue for `backlog` connections. Linux admits one more.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is already in use.
    pub fn listen(self, backlog: u32) -> io::Result<TcpListener> {
        Ok(TcpListener(match self.0 {
            System(socket) => System(socket.listen(backlog)?),
            Simulated(socket) => {
                socket.listen(backlog)?;
                Simulated(socket)
            }
        }))
    }
}
