//! TCP sockets that are configured before they listen or connect.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{LockResult, Mutex, PoisonError};
use std::time::Duration;

use steadfast_sim::SimRuntime;
use steadfast_sim::sockets::{self, PortReservation};

use super::listener::{Listener, TcpListener};
use super::stream::TcpStream;

/// A TCP socket that is not yet listening or connected; see [`tokio::net::TcpSocket`].
#[derive(Debug)]
pub struct TcpSocket(Socket);

#[derive(Debug)]
enum Socket {
    System(tokio::net::TcpSocket),
    Simulated {
        runtime: SimRuntime,
        settings: Mutex<Settings>,
    },
}

/// The options of a simulated socket.
#[derive(Debug)]
struct Settings {
    /// The unspecified address of its family, which stands for an unbound socket.
    any: SocketAddr,
    bound: Option<PortReservation>,
    nodelay: bool,
    keepalive: bool,
    reuseaddr: bool,
    linger: Option<Duration>,
    send_buffer_size: u32,
    recv_buffer_size: u32,
}

impl Settings {
    fn local_addr(&self) -> SocketAddr {
        self.bound
            .as_ref()
            .map_or(self.any, PortReservation::local_addr)
    }
}

/// Unwraps a lock result even if the lock is poisoned: a panic cannot leave [`Settings`]
/// inconsistent, because each write sets one field.
fn ignore_poison<T>(result: LockResult<T>) -> T {
    result.unwrap_or_else(PoisonError::into_inner)
}

impl TcpSocket {
    /// Creates an IPv4 socket.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn new_v4() -> io::Result<Self> {
        let any = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), 0);
        Self::new(any, tokio::net::TcpSocket::new_v4)
    }

    /// Creates an IPv6 socket.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn new_v6() -> io::Result<Self> {
        let any = SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), 0);
        Self::new(any, tokio::net::TcpSocket::new_v6)
    }

    fn new(
        any: SocketAddr,
        system: impl FnOnce() -> io::Result<tokio::net::TcpSocket>,
    ) -> io::Result<Self> {
        let Some(runtime) = SimRuntime::current() else {
            return system().map(Socket::System).map(Self);
        };
        let settings = Settings {
            any,
            bound: None,
            nodelay: false,
            keepalive: false,
            reuseaddr: false,
            linger: None,
            send_buffer_size: 64 << 10,
            recv_buffer_size: 64 << 10,
        };
        Ok(Self(Socket::Simulated {
            runtime,
            settings: Mutex::new(settings),
        }))
    }

    /// Binds the socket to `addr`. Port 0 selects a free port.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is not local or is in use.
    pub fn bind(&self, addr: SocketAddr) -> io::Result<()> {
        match &self.0 {
            Socket::System(socket) => socket.bind(addr),
            Socket::Simulated { runtime, settings } => {
                let mut settings = ignore_poison(settings.lock());
                settings.bound = Some(PortReservation::bind(runtime, addr, settings.reuseaddr)?);
                Ok(())
            }
        }
    }

    /// Returns the local address of the socket.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match &self.0 {
            Socket::System(socket) => socket.local_addr(),
            Socket::Simulated { settings, .. } => {
                let settings = ignore_poison(settings.lock());
                Ok(settings.local_addr())
            }
        }
    }

    /// Connects to `addr`.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection cannot be established.
    pub async fn connect(self, addr: SocketAddr) -> io::Result<TcpStream> {
        let (runtime, settings) = match self.0 {
            Socket::System(socket) => return socket.connect(addr).await.map(TcpStream::system),
            Socket::Simulated { runtime, settings } => (runtime, settings),
        };
        let settings = ignore_poison(settings.into_inner());
        let from = settings.bound.as_ref().map(PortReservation::local_addr);
        let stream = TcpStream::connect_simulated(&runtime, from, addr).await?;
        if settings.keepalive {
            stream.set_keepalive(true);
        }
        let stream = TcpStream::simulated(stream, settings.bound);
        stream.set_nodelay(settings.nodelay)?;
        stream.set_linger(settings.linger)?;
        Ok(stream)
    }

    /// Starts listening, with at most `backlog` pending connections.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is already in use.
    pub fn listen(self, backlog: u32) -> io::Result<TcpListener> {
        let listener = match self.0 {
            Socket::System(socket) => Listener::System(socket.listen(backlog)?),
            Socket::Simulated { runtime, settings } => {
                let settings = ignore_poison(settings.into_inner());
                let address = settings.local_addr();
                // The listener takes over the reserved port.
                drop(settings.bound);
                let listener = sockets::TcpListener::bind(&runtime, address, backlog)?;
                Listener::Simulated {
                    listener,
                    keepalive: settings.keepalive,
                }
            }
        };
        Ok(TcpListener(listener))
    }

    pub(super) const fn as_system(&self) -> Option<&tokio::net::TcpSocket> {
        match &self.0 {
            Socket::System(socket) => Some(socket),
            Socket::Simulated { .. } => None,
        }
    }
}

/// Defines accessors for options that a simulated socket stores in its [`Settings`].
macro_rules! settings {
    ($($name:ident, $set:ident: $type:ty, $what:literal;)+) => {
        impl TcpSocket {$(
            #[doc = concat!("Sets ", $what, ".")]
            ///
            /// # Errors
            ///
            /// Returns an error if the system call fails.
            pub fn $set(&self, $name: $type) -> io::Result<()> {
                match &self.0 {
                    Socket::System(socket) => socket.$set($name),
                    Socket::Simulated { settings, .. } => {
                        let mut settings = ignore_poison(settings.lock());
                        settings.$name = $name;
                        Ok(())
                    }
                }
            }

            #[doc = concat!("Returns ", $what, ".")]
            ///
            /// # Errors
            ///
            /// Returns an error if the system call fails.
            pub fn $name(&self) -> io::Result<$type> {
                match &self.0 {
                    Socket::System(socket) => socket.$name(),
                    Socket::Simulated { settings, .. } => {
                        Ok(ignore_poison(settings.lock()).$name)
                    }
                }
            }
        )+}
    };
}

settings! {
    nodelay, set_nodelay: bool, "the `TCP_NODELAY` option, which the simulator ignores";
    keepalive, set_keepalive: bool, "the `SO_KEEPALIVE` option";
    reuseaddr, set_reuseaddr: bool, "the `SO_REUSEADDR` option";
    send_buffer_size, set_send_buffer_size: u32, "the size of the send buffer in bytes, which the simulator ignores";
    recv_buffer_size, set_recv_buffer_size: u32, "the size of the receive buffer in bytes, which the simulator ignores";
}

impl TcpSocket {
    /// Sets how long dropping the stream waits for unsent data (`SO_LINGER`). With a zero
    /// duration, dropping resets the connection.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn set_linger(&self, dur: Option<Duration>) -> io::Result<()> {
        match &self.0 {
            Socket::System(socket) => socket2::SockRef::from(socket).set_linger(dur),
            Socket::Simulated { settings, .. } => {
                let mut settings = ignore_poison(settings.lock());
                settings.linger = dur;
                Ok(())
            }
        }
    }

    /// Sets a zero linger duration, so that dropping the stream resets the connection.
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn set_zero_linger(&self) -> io::Result<()> {
        self.set_linger(Some(Duration::ZERO))
    }

    /// Returns how long dropping the stream waits for unsent data (`SO_LINGER`).
    ///
    /// # Errors
    ///
    /// Returns an error if the system call fails.
    pub fn linger(&self) -> io::Result<Option<Duration>> {
        match &self.0 {
            Socket::System(socket) => socket.linger(),
            Socket::Simulated { settings, .. } => Ok(ignore_poison(settings.lock()).linger),
        }
    }
}
