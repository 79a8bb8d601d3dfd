//! A socket in any stage, with its options. tokio's API and the C library's both operate on it.

#![expect(clippy::missing_errors_doc, reason = "the errors are those of Linux")]

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use nix::errno::Errno;
use steadfast_base::__private::Mutex;
use steadfast_base::runtime::Identity;
use tokio::io::{Interest, ReadBuf, Ready};

use super::driver::with_kernel;
use super::{PortReservation, TcpListener, TcpStream, UdpSocket};
use crate::run::runtime::SimRuntime;
use crate::run::runtime::network::stack::connection::ReadMode;
use crate::run::runtime::network::stack::options::{Interface, Options, SocketOption};
use crate::run::runtime::network::stack::readiness::Readiness;
use crate::run::runtime::task::poll_host;

/// The default of `somaxconn`.
const BACKLOG_MAX: u32 = 4_096;

/// The protocol of a socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "standard names")]
pub enum Protocol {
    Tcp,
    Udp,
}

/// A program's choice of an interface. `0.0.0.0` and 0 leave it to the host.
#[derive(Debug, Clone, Copy)]
pub enum InterfaceId {
    /// The interface with this address.
    Address(Ipv4Addr),
    /// 1 for loopback, or 2 for the network.
    Index(u32),
}

#[derive(Debug)]
enum Role {
    Listener(TcpListener),
    Stream(TcpStream),
    Datagrams(UdpSocket),
}

#[derive(Debug, Default)]
struct Settings {
    options: Options,
    /// Keeps an explicitly bound TCP port reserved.
    reservation: Option<PortReservation>,
}

/// The TCP ports that any socket of the run has been bound to.
#[derive(Default)]
struct BoundPorts(Mutex<BTreeSet<u16>>);

/// A simulated socket.
#[derive(Debug)]
pub struct Socket {
    runtime: SimRuntime,
    pub(crate) protocol: Protocol,
    pub(crate) is_ipv6: bool,
    role: OnceLock<Role>,
    settings: Mutex<Settings>,
    pub(crate) is_blocking: AtomicBool,
    /// The numbers of arrivals before which it is not ready; see [`Self::clear_ready`].
    readable_from: AtomicU64,
    writable_from: AtomicU64,
}

impl Socket {
    /// Creates an unbound, non-blocking socket.
    #[must_use]
    pub fn new(runtime: &SimRuntime, protocol: Protocol, is_ipv6: bool) -> Self {
        Self {
            runtime: runtime.clone(),
            protocol,
            is_ipv6,
            role: OnceLock::new(),
            settings: Mutex::default(),
            is_blocking: AtomicBool::new(false),
            readable_from: AtomicU64::new(0),
            writable_from: AtomicU64::new(0),
        }
    }

    /// Returns a copy, because an operation may call wakers, which may use this socket.
    fn options(&self) -> Options {
        self.settings.lock().options.clone()
    }

    fn check_family(&self, address: SocketAddr) -> Result<(), Errno> {
        match (self.is_ipv6, address.is_ipv6()) {
            (false, true) => Err(Errno::EAFNOSUPPORT),
            (true, false) => Err(Errno::EINVAL),
            _ => Ok(()),
        }
    }

    fn assume(&self, role: Role) -> io::Result<()> {
        self.role.set(role).map_err(|_| Errno::EINVAL.into())
    }

    fn reserved(&self) -> Option<SocketAddr> {
        let settings = self.settings.lock();
        Some(settings.reservation.as_ref()?.local_addr())
    }

    /// Binds the socket. Port 0 selects a free port.
    pub fn bind(&self, address: SocketAddr) -> io::Result<()> {
        self.check_family(address)?;
        if self.role.get().is_some() || self.reserved().is_some() {
            return Err(Errno::EINVAL.into());
        }
        if self.protocol == Protocol::Udp {
            let socket = UdpSocket::bind_with(&self.runtime, address, self.options())?;
            return self.assume(Role::Datagrams(socket));
        }
        let reservation = PortReservation::bind_with(&self.runtime, address, &self.options())?;
        let ports = self.runtime.shared_state::<BoundPorts>();
        ports.0.lock().insert(reservation.local_addr().port());
        self.settings.lock().reservation = Some(reservation);
        Ok(())
    }

    /// Returns `true` for a local TCP address whose port the run has bound, even if it has closed it since.
    #[must_use]
    pub fn is_own_address(&self, address: SocketAddr) -> bool {
        let host = address.ip().to_canonical();
        let ports = self.runtime.shared_state::<BoundPorts>();
        (host.is_loopback() || host.is_unspecified()) && ports.0.lock().contains(&address.port())
    }

    /// Starts listening, unless the socket already is. Linux queues one connection more than `backlog`.
    pub fn listen(&self, backlog: u32) -> io::Result<()> {
        match (self.protocol, self.role.get()) {
            (Protocol::Udp, _) => return Err(Errno::EOPNOTSUPP.into()),
            (_, Some(Role::Listener(_))) => return Ok(()),
            (_, Some(_)) => return Err(Errno::EINVAL.into()),
            (_, None) => {}
        }
        let address = self.local_addr()?;
        // The listener takes over the reserved port.
        self.settings.lock().reservation = None;
        let capacity = backlog.min(BACKLOG_MAX) + 1;
        let listener = TcpListener::bind_with(&self.runtime, address, capacity, self.options())?;
        self.assume(Role::Listener(listener))
    }

    pub(crate) fn is_listening(&self) -> bool {
        matches!(self.role.get(), Some(Role::Listener(_)))
    }

    /// Polls for the next connection, which inherits the listener's options.
    pub fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(Self, SocketAddr)>> {
        let Some(Role::Listener(listener)) = self.role.get() else {
            return Poll::Ready(Err(Errno::EINVAL.into()));
        };
        let (stream, peer) = ready!(listener.poll_accept(context))?;
        let options = self.options();
        let socket = Self::new(&self.runtime, Protocol::Tcp, self.is_ipv6);
        socket.assume(Role::Stream(stream))?;
        socket.update(|own| *own = options);
        Poll::Ready(Ok((socket, peer)))
    }

    /// Sets the peer of a UDP socket, or starts connecting a TCP socket.
    pub fn connect(&self, to: SocketAddr) -> io::Result<()> {
        if self.protocol == Protocol::Udp {
            return self.datagrams()?.connect(to);
        }
        if self.role.get().is_some() {
            let is_open = |stream: &TcpStream| stream.with_endpoint(|end| end.connection.is_open());
            let repeated = match self.stream().and_then(is_open) {
                Ok(true) => Errno::EISCONN,
                Ok(false) | Err(_) => Errno::EALREADY,
            };
            return Err(self.take_error()?.unwrap_or(repeated.into()));
        }
        self.check_family(to)?;
        if self.options().is_on(SocketOption::OnlyV6) && to.ip().to_canonical().is_ipv4() {
            return Err(Errno::ENETUNREACH.into());
        }
        let stream = TcpStream::connect_with(&self.runtime, self.reserved(), to, &self.options())?;
        self.assume(Role::Stream(stream))
    }

    /// Polls until the connection is established.
    pub fn poll_connected(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.stream()?.poll_connected(context))?;
        self.apply_options();
        Poll::Ready(Ok(()))
    }

    /// Returns the socket's stream.
    #[inline]
    pub fn stream(&self) -> io::Result<&TcpStream> {
        match self.role.get() {
            Some(Role::Stream(stream)) => Ok(stream),
            _ => Err(Errno::ENOTCONN.into()),
        }
    }

    /// Returns the UDP socket, which its first use binds.
    pub fn datagrams(&self) -> io::Result<&UdpSocket> {
        if self.role.get().is_none() {
            self.bind(self.local_addr()?)?;
        }
        match self.role.get() {
            Some(Role::Datagrams(socket)) => Ok(socket),
            _ => Err(Errno::ENOTCONN.into()),
        }
    }

    /// Sends a datagram, which waits only on a host that has crashed itself.
    pub fn poll_send(&self, bytes: &[u8], to: Option<SocketAddr>) -> Poll<io::Result<usize>> {
        poll_host(&self.runtime).map(|()| self.datagrams()?.send(bytes, to))
    }

    /// Reads from the stream, without the copy that a caller's own callback needs.
    pub fn poll_read(
        &self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<usize>> {
        if self.is_cleared(&self.readable_from, context) {
            return Poll::Pending;
        }
        let max = buffer.remaining();
        let take = |part: &[u8]| buffer.put_slice(part);
        self.stream()?.read(context, max, ReadMode::Consume, take)
    }

    /// Returns the readiness, and registers the task for its next change.
    pub fn watch(&self, context: &mut Context<'_>) -> Readiness {
        match self.role.get() {
            Some(Role::Listener(listener)) => listener.watch(context),
            Some(Role::Stream(stream)) => stream.watch(context),
            Some(Role::Datagrams(socket)) => socket.watch(context),
            None => Readiness::default(),
        }
    }

    /// Returns the current readiness.
    #[must_use]
    pub fn readiness(&self) -> Readiness {
        self.watch(&mut Context::from_waker(Waker::noop()))
    }

    /// Hides the current readiness until the next arrival, as `epoll` does after `WouldBlock`.
    pub fn clear_ready(&self, interest: Interest) {
        let readiness = self.readiness();
        if interest.is_readable() {
            self.readable_from.store(readiness.arrivals + 1, Relaxed);
        }
        // A full buffer reports by itself when it has room again.
        if interest.is_writable() && readiness.writable {
            self.writable_from.store(readiness.arrivals + 1, Relaxed);
        }
    }

    /// Reports the current readiness again, as a new registration does.
    pub(crate) fn register(&self) {
        self.readable_from.store(0, Relaxed);
        self.writable_from.store(0, Relaxed);
    }

    fn is_cleared(&self, ready_from: &AtomicU64, context: &mut Context<'_>) -> bool {
        let arrivals = ready_from.load(Relaxed);
        if arrivals == 0 {
            return false;
        }
        let readiness = self.watch(context);
        readiness.arrivals < arrivals && !readiness.read_closed
    }

    /// Polls for read readiness.
    pub fn poll_readable(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.is_cleared(&self.readable_from, context) {
            return Poll::Pending;
        }
        match self.protocol {
            Protocol::Tcp => self.stream()?.poll_readable(context).map(Ok),
            Protocol::Udp => self.datagrams()?.poll_readable(context).map(Ok),
        }
    }

    /// Polls for write readiness.
    pub fn poll_writable(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(poll_host(&self.runtime));
        if self.is_cleared(&self.writable_from, context) {
            return Poll::Pending;
        }
        match self.protocol {
            Protocol::Tcp => self.stream()?.poll_writable(context).map(Ok),
            Protocol::Udp => Poll::Ready(Ok(())),
        }
    }

    /// Polls for any of the states in `interest`.
    pub fn poll_ready(
        &self,
        context: &mut Context<'_>,
        interest: Interest,
    ) -> Poll<io::Result<Ready>> {
        let is_readable = interest.is_readable() && self.poll_readable(context)?.is_ready();
        let is_writable = interest.is_writable() && self.poll_writable(context)?.is_ready();
        let details = if interest.is_error() {
            self.watch(context)
        } else {
            self.readiness()
        };
        let states = [
            (is_readable, Ready::READABLE),
            (is_writable, Ready::WRITABLE),
            (is_readable && details.read_closed, Ready::READ_CLOSED),
            (is_writable && details.closed, Ready::WRITE_CLOSED),
            (interest.is_error() && details.has_error, Ready::ERROR),
        ];
        let present = states
            .into_iter()
            .filter_map(|(is_set, state)| is_set.then_some(state));
        present
            .reduce(|all, state| all | state)
            .map_or(Poll::Pending, |ready| Poll::Ready(Ok(ready)))
    }

    /// Shuts down one or both directions of the stream.
    pub fn shutdown(&self, how: Shutdown) -> io::Result<()> {
        let stream = self.stream()?;
        self.peer_addr()?;
        if how != Shutdown::Write {
            with_kernel(&self.runtime, |kernel| {
                kernel.change(stream.end, |connection, _| connection.read_ended = true);
            });
        }
        if how != Shutdown::Read {
            stream.shutdown()?;
        }
        Ok(())
    }

    /// Returns the local address, which is unspecified until the socket is bound.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match (self.role.get(), self.reserved()) {
            (Some(Role::Listener(listener)), _) => Ok(listener.local_addr()),
            (Some(Role::Stream(stream)), _) => stream.local_addr(),
            (Some(Role::Datagrams(socket)), _) => socket.local_addr(),
            (None, Some(reserved)) => Ok(reserved),
            (None, None) if self.is_ipv6 => Ok((Ipv6Addr::UNSPECIFIED, 0).into()),
            (None, None) => Ok((Ipv4Addr::UNSPECIFIED, 0).into()),
        }
    }

    /// Returns the address of the peer.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        if let Some(Role::Datagrams(socket)) = self.role.get() {
            return socket.peer_addr();
        }
        let stream = self.stream()?;
        if !stream.with_endpoint(|end| end.connection.is_open())? {
            return Err(Errno::ENOTCONN.into());
        }
        stream.peer_addr()
    }

    /// Returns and clears `SO_ERROR`.
    pub fn take_error(&self) -> io::Result<Option<io::Error>> {
        match self.role.get() {
            Some(Role::Stream(stream)) => stream.take_error(),
            Some(Role::Datagrams(socket)) => {
                socket.with(|socket, _| socket.error.take().map(io::Error::from))
            }
            Some(Role::Listener(_)) | None => Ok(None),
        }
    }

    /// Returns the value of an option.
    #[must_use]
    pub fn option(&self, option: SocketOption) -> u32 {
        let defaults = self.runtime.0.shared.lock().sockets.settings.clone();
        let default = match (option, self.protocol) {
            (SocketOption::SendBuffer, Protocol::Tcp) => defaults.tcp.send,
            (SocketOption::ReceiveBuffer, Protocol::Tcp) => defaults.tcp.receive,
            (SocketOption::SendBuffer | SocketOption::ReceiveBuffer, _) => defaults.udp_buffer,
            _ => return self.settings.lock().options.get(option),
        };
        self.settings.lock().options.size_or(option, default) as u32
    }

    /// Sets an option.
    pub fn set_option(&self, option: SocketOption, value: u32) -> io::Result<()> {
        let value = option.accept(value)?;
        if option == SocketOption::OnlyV6 && self.local_addr()?.port() != 0 {
            return Err(Errno::EINVAL.into());
        }
        self.update(|options| options.values.insert(option, value));
        Ok(())
    }

    /// Returns `SO_LINGER`.
    #[must_use]
    pub fn linger(&self) -> Option<Duration> {
        self.settings.lock().options.linger
    }

    /// Sets `SO_LINGER`, in whole seconds. A close cannot block, so only zero has an effect.
    pub fn set_linger(&self, linger: Option<Duration>) {
        let linger = linger.map(|time| Duration::from_secs(time.as_secs()));
        self.update(|options| options.linger = linger);
    }

    /// Joins a multicast group.
    pub fn join(&self, group: IpAddr, interface: InterfaceId) -> io::Result<()> {
        if group.is_ipv6() && !self.is_ipv6 {
            return Err(Errno::ENOPROTOOPT.into());
        }
        let interface = self.interface(interface)?;
        Ok(self.update(|options| options.join(group, interface))?)
    }

    /// Leaves a multicast group.
    pub fn leave(&self, group: IpAddr, interface: InterfaceId) -> io::Result<()> {
        let interface = self.interface(interface)?;
        Ok(self.update(|options| options.leave(group, interface))?)
    }

    /// Sets the interface of outgoing multicasts.
    pub fn set_multicast_interface(&self, interface: InterfaceId) -> io::Result<()> {
        let interface = self.interface(interface)?;
        self.update(|options| options.multicast_interface = interface);
        Ok(())
    }

    fn interface(&self, id: InterfaceId) -> Result<Option<Interface>, Errno> {
        let (shared, node) = (&self.runtime.0.shared, self.runtime.node());
        let own = shared.lock().sockets.address_of(node);
        match id {
            InterfaceId::Index(0) | InterfaceId::Address(Ipv4Addr::UNSPECIFIED) => Ok(None),
            InterfaceId::Index(1) | InterfaceId::Address(Ipv4Addr::LOCALHOST) => {
                Ok(Some(Interface::Loopback))
            }
            InterfaceId::Index(2) => Ok(Some(Interface::Ethernet)),
            InterfaceId::Address(address) if own == address => Ok(Some(Interface::Ethernet)),
            InterfaceId::Index(_) | InterfaceId::Address(_) => Err(Errno::ENODEV),
        }
    }

    fn update<T>(&self, change: impl FnOnce(&mut Options) -> T) -> T {
        let result = change(&mut self.settings.lock().options);
        self.apply_options();
        result
    }

    pub(crate) fn apply_options(&self) {
        let options = self.options();
        let host = self.runtime.node();
        match self.role.get() {
            Some(Role::Listener(listener)) => with_kernel(&self.runtime, |kernel| {
                kernel.configure_listener(host, listener.bound, &options);
            }),
            Some(Role::Stream(stream)) => with_kernel(&self.runtime, |kernel| {
                kernel.configure(stream.end, &options);
            }),
            // The options are irrelevant once the node has crashed.
            Some(Role::Datagrams(socket)) => {
                drop(socket.with(|socket, _| socket.options = options));
            }
            None => {}
        }
    }
}
