//! The states of a TCP socket, on top of the simulator's listeners and streams.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::{Shutdown, SocketAddr};
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker, ready};

use nix::errno::Errno;
use nix::libc::{self, EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP};
use steadfast_sim::__private::host::{Moment, Resource};
use steadfast_sim::__private::{Readiness, set_peer_timeouts};
use steadfast_sim::sockets::{PortReservation, TcpListener, TcpStream};

use super::Kernel;
use super::call::{Outcome, fail};
use super::descriptor::Events;
use super::options::Options;
use super::socket::{check_route, explained};
use crate::workload::{Contact, Contacts};

/// The addresses of a machine that are bound with `SO_REUSEPORT`.
#[derive(Default)]
pub(super) struct SharedPorts(RefCell<BTreeMap<SocketAddr, Weak<Port>>>);

/// A bound address. The sockets that share it accept from one queue.
struct Port {
    address: SocketAddr,
    reservation: RefCell<Option<PortReservation>>,
    listener: RefCell<Weak<TcpListener>>,
}

/// A TCP socket.
#[derive(Default)]
pub(super) struct Tcp {
    state: RefCell<State>,
    port: RefCell<Option<Rc<Port>>>,
    handshake: Cell<Handshake>,
    is_accepted: bool,
    /// Present if a client has opened it, which may never use it.
    contacts: RefCell<Option<Contacts>>,
    /// The address of its last `connect`, which outlasts the connection.
    target: Cell<Option<SocketAddr>>,
    is_input_shut: Cell<bool>,
    /// The number of reads that the simulator cut short. On Linux, a short read means that the
    /// buffer is empty, and tokio waits for the next edge. The rest counts as a new arrival.
    short_reads: Cell<u64>,
    /// The number of writes that filled the buffer, each of which leads to an edge.
    filling_writes: Cell<u64>,
}

/// The progress of a stream's handshake. A poll can observe its end before `connect` reports it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Handshake {
    #[default]
    Pending,
    Completed,
    /// `connect` or `accept` has reported the established connection to the program.
    Reported,
}

#[derive(Default)]
enum State {
    #[default]
    Unconnected,
    Listening(Rc<TcpListener>),
    Stream(TcpStream),
}

impl Tcp {
    pub(super) fn bind(&self, kernel: &Kernel, address: SocketAddr, options: &Options) -> Outcome {
        if self.local().is_some() {
            return fail(Errno::EINVAL);
        }
        let is_shared = options.is_on(libc::SO_REUSEPORT);
        let mut shared = kernel.machine.ports.0.borrow_mut();
        shared.retain(|_, port| port.strong_count() > 0);
        if is_shared && let Some(port) = shared.get(&address) {
            self.port.replace(port.upgrade());
            return Ok(0);
        }
        let reuses = options.is_on(libc::SO_REUSEADDR);
        let reservation = PortReservation::bind(&kernel.runtime, address, reuses)?;
        let port = Rc::new(Port {
            address: reservation.local_addr(),
            reservation: RefCell::new(Some(reservation)),
            listener: RefCell::default(),
        });
        if is_shared {
            shared.insert(port.address, Rc::downgrade(&port));
        }
        self.port.replace(Some(port));
        Ok(0)
    }

    pub(super) fn listen(&self, kernel: &Kernel, unspecified: SocketAddr, backlog: u32) -> Outcome {
        match &*self.state.borrow() {
            State::Unconnected => {}
            State::Listening(_) => return Ok(0),
            State::Stream(_) => return fail(Errno::EINVAL),
        }
        let bind = |address| TcpListener::bind(&kernel.runtime, address, backlog).map(Rc::new);
        let listener = match &*self.port.borrow() {
            None => bind(unspecified)?,
            Some(port) => {
                // The listener would conflict with its own reservation.
                drop(port.reservation.take());
                let known = port.listener.borrow().upgrade();
                let listener = known.map_or_else(|| bind(port.address), Ok)?;
                port.listener.replace(Rc::downgrade(&listener));
                listener
            }
        };
        self.state.replace(State::Listening(listener));
        kernel.pollers.wake();
        Ok(0)
    }

    pub(super) fn accept(&self, context: &mut Context<'_>) -> Poll<Outcome<(Self, SocketAddr)>> {
        let State::Listening(listener) = &*self.state.borrow() else {
            return Poll::Ready(fail(Errno::EINVAL));
        };
        let (stream, peer) = ready!(listener.poll_accept(context))?;
        let accepted = Self {
            state: RefCell::new(State::Stream(stream)),
            handshake: Cell::new(Handshake::Reported),
            is_accepted: true,
            ..Self::default()
        };
        Poll::Ready(Ok((accepted, peer)))
    }

    /// Starts connecting. Returns `false` if an earlier call has done so.
    pub(super) fn connect(&self, kernel: &Kernel, to: SocketAddr) -> Outcome<bool> {
        self.target.set(Some(to));
        match &*self.state.borrow() {
            State::Unconnected => {}
            State::Stream(_) if self.handshake.get() != Handshake::Reported => return Ok(false),
            State::Stream(_) | State::Listening(_) => return fail(Errno::EISCONN),
        }
        kernel.on_contact(Contact::Attempted);
        self.contacts.replace(kernel.contacts());
        check_route(kernel, self.local(), to)?;
        let stream = explained(
            kernel,
            TcpStream::connect(&kernel.runtime, self.local(), to),
        )?;
        self.state.replace(State::Stream(stream));
        kernel.pollers.wake();
        Ok(true)
    }

    /// Polls for the end of the handshake. After a failure, the socket can connect again.
    pub(super) fn poll_connected(&self, context: &mut Context<'_>) -> Poll<Outcome> {
        let connected = match &*self.state.borrow() {
            State::Stream(_) if self.is_established() => Ok(()),
            State::Stream(stream) => ready!(stream.poll_connected(context)),
            State::Unconnected | State::Listening(_) => Err(Errno::ECONNABORTED.into()),
        };
        if connected.is_ok() {
            self.establish(Handshake::Reported);
        } else {
            self.handshake.set(Handshake::Pending);
            self.state.take();
        }
        connected?;
        Poll::Ready(Ok(0))
    }

    /// Applies the options that have an effect on a stream.
    pub(super) fn apply(&self, options: &Options) {
        if let State::Stream(stream) = &*self.state.borrow() {
            set_peer_timeouts(stream, options.peer_timeouts());
            stream.set_keepalive(options.is_on(libc::SO_KEEPALIVE));
            stream.set_reset_on_drop(options.resets_on_close());
        }
    }

    /// Returns the socket's readiness, and registers the waker for changes to it. Also records a
    /// handshake that has completed.
    pub(super) fn watch(&self, context: &mut Context<'_>) -> Events {
        let ready = match &*self.state.borrow() {
            State::Unconnected => return Events::new(0, 0).with(EPOLLOUT | EPOLLHUP, true),
            State::Listening(listener) => listener.watch(context),
            State::Stream(stream) => self.readiness(stream, context),
        };
        let is_shut = self.is_input_shut.get();
        // `EPOLLET` reports an event whenever a counter changes. Leaving the unconnected state,
        // closing and shutting down the input each happen once, and count in both directions.
        let state_edges = 1 + u64::from(ready.closed) + u64::from(is_shut);
        let read_edges = state_edges + ready.arrivals + self.short_reads.get();
        let write_edges = state_edges + self.filling_writes.get();
        Events::new(read_edges, write_edges)
            .with(EPOLLIN, ready.readable || is_shut)
            .with(EPOLLOUT, ready.writable)
            .with(EPOLLRDHUP, ready.read_closed || is_shut)
            .with(EPOLLHUP, ready.closed)
            .with(EPOLLERR, ready.has_error)
    }

    /// Records a handshake that has completed since the last poll, which writes to the trace.
    fn update_established(&self) {
        self.watch(&mut Context::from_waker(Waker::noop()));
    }

    fn readiness(&self, stream: &TcpStream, context: &mut Context<'_>) -> Readiness {
        let ready = stream.watch(context);
        if !self.is_established() && ready.writable && !ready.closed {
            // This records the connection in the trace.
            let connected = stream.poll_connected(context);
            if connected.is_ready() {
                self.establish(Handshake::Completed);
            }
        }
        ready
    }

    pub(super) fn available(&self, context: &mut Context<'_>) -> usize {
        self.with_stream(|stream| stream.watch(context).available)
            .unwrap_or(0)
    }

    pub(super) fn read(
        &self,
        kernel: &Kernel,
        context: &mut Context<'_>,
        max: usize,
        peeks: bool,
    ) -> Poll<Outcome<Vec<u8>>> {
        let mut bytes = Vec::new();
        let take = |part: &[u8]| bytes.extend_from_slice(part);
        let read = self.with_stream(|stream| {
            if peeks {
                stream.poll_peek(context, max, take)
            } else {
                stream.poll_read(context, max, take)
            }
        });
        let len = match read.ok_or(Errno::ENOTCONN)? {
            Poll::Ready(len) => len?,
            Poll::Pending if self.is_input_shut.get() => 0,
            Poll::Pending => return Poll::Pending,
        };
        if !peeks && len < max && self.available(context) > 0 {
            self.short_reads.update(|count| count + 1);
            kernel.pollers.wake();
        }
        Poll::Ready(Ok(bytes))
    }

    pub(super) fn write(
        &self,
        kernel: &Kernel,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Outcome<usize>> {
        let written = self.with_stream(|stream| {
            if !self.is_established() && !self.readiness(stream, context).writable {
                return Poll::Pending;
            }
            stream.poll_write(context, &[bytes])
        });
        let written = written.ok_or(Errno::EPIPE)?;
        if matches!(written, Poll::Ready(Ok(_)))
            && self.with_stream(|stream| stream.watch(context).writable) == Some(false)
        {
            self.filling_writes.update(|count| count + 1);
            kernel.pollers.wake();
        }
        written.map_err(Into::into)
    }

    pub(super) fn shut_down(&self, how: Shutdown) -> Outcome {
        let input = how != Shutdown::Write;
        if self.is_listening() {
            if input {
                self.state.take();
            }
            return Ok(0);
        }
        self.peer().ok_or(Errno::ENOTCONN)?;
        self.is_input_shut.update(|is_shut| is_shut || input);
        if how != Shutdown::Read {
            self.with_stream(TcpStream::shutdown).transpose()?;
        }
        Ok(0)
    }

    /// Records the end of the handshake.
    fn establish(&self, handshake: Handshake) {
        self.handshake.set(handshake);
        if let Some(contacts) = self.contacts.take() {
            contacts.note(Contact::Made);
        }
    }

    /// Returns whether the handshake is known to have completed.
    fn is_established(&self) -> bool {
        self.handshake.get() != Handshake::Pending
    }

    pub(super) fn is_listening(&self) -> bool {
        matches!(*self.state.borrow(), State::Listening(_))
    }

    /// Returns the number of the closest state of Linux.
    pub(super) fn linux_state(&self) -> i32 {
        const ESTABLISHED: i32 = 1;
        const SYN_SENT: i32 = 2;
        const CLOSE: i32 = 7;
        const CLOSE_WAIT: i32 = 8;
        const LISTEN: i32 = 10;
        let context = &mut Context::from_waker(Waker::noop());
        match self.with_stream(|stream| self.readiness(stream, context)) {
            None if self.is_listening() => LISTEN,
            None | Some(Readiness { closed: true, .. }) => CLOSE,
            Some(ready) if ready.read_closed => CLOSE_WAIT,
            Some(_) if self.is_established() => ESTABLISHED,
            Some(_) => SYN_SENT,
        }
    }

    pub(super) fn take_error(&self) -> Option<std::io::Error> {
        match self.with_stream(TcpStream::take_error) {
            Some(Ok(error)) => error,
            Some(Err(_)) | None => None,
        }
    }

    pub(super) fn local(&self) -> Option<SocketAddr> {
        match &*self.state.borrow() {
            State::Unconnected => self.port.borrow().as_ref().map(|port| port.address),
            State::Listening(listener) => Some(listener.local_addr()),
            State::Stream(stream) => stream.local_addr().ok(),
        }
    }

    /// Returns the peer's address if the handshake has completed.
    pub(super) fn peer(&self) -> Option<SocketAddr> {
        self.update_established();
        let peer = self.with_stream(TcpStream::peer_addr)?.ok();
        if self.is_established() { peer } else { None }
    }

    /// Returns its kind and origin, for a census.
    pub(super) fn describe(&self) -> (Resource, String) {
        let port = self.local().map_or(0, |address| address.port());
        match self.target.get() {
            Some(to) => (Resource::Sockets, format!("one from `connect` to {to}")),
            None if self.is_accepted => (
                Resource::Connections,
                format!("one from `accept` on port {port}"),
            ),
            None if self.is_listening() => {
                (Resource::Sockets, format!("a listener on port {port}"))
            }
            None => (
                Resource::Sockets,
                "a TCP socket that never connected".to_owned(),
            ),
        }
    }

    /// Returns the moment that a successful write reaches.
    pub(super) fn moment_of_write(&self) -> Option<Moment> {
        if self.is_accepted {
            return Some(Moment::Reply(self.local()?.port()));
        }
        let peer = self.with_stream(TcpStream::peer_addr)?;
        peer.ok().map(Moment::Request)
    }

    fn with_stream<T>(&self, work: impl FnOnce(&TcpStream) -> T) -> Option<T> {
        match &*self.state.borrow() {
            State::Stream(stream) => Some(work(stream)),
            State::Unconnected | State::Listening(_) => None,
        }
    }
}
