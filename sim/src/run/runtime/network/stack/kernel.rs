//! The socket layer of the simulated hosts' operating systems.
//!
//! It keeps running while a node is paused, and after its program exits or is killed. It
//! stops when the node loses power.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::task::Waker;
use std::time::Duration;

use nix::errno::Errno;
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use super::address::{destination, localhost_for};
use super::binding::{Binding, bound_at, reported};
use super::connection::{Buffers, Close, Connection, Segment, SegmentKind};
use super::event::{ConnectionEvent, SocketEvent};
use super::options::{Options, SocketOption};
use super::packet::{Destination, EndpointId, SocketPacket, TcpPacket};
use super::readiness::{Readiness, Waiters};
use super::tables::{Endpoint, Listener, Sockets, Timer, Vacancy};
use super::variation::TcpVariation;
use crate::plan::Key;
use crate::trace::annotation::CrashKind;

/// The way in which a program ends while its operating system keeps running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    Orderly,
    Killed,
}

/// The socket layer at one instant. The collected wakers must be woken outside the world's
/// lock.
pub(crate) struct Kernel<'a> {
    pub(crate) sockets: &'a mut Sockets,
    pub(crate) seed: u64,
    pub(crate) now: u64,
    pub(crate) wakers: &'a mut Vec<Waker>,
}

/// Returns the error for a socket whose host has crashed.
pub(crate) fn crashed() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "the node has crashed")
}

impl Kernel<'_> {
    pub(super) fn emit(&mut self, event: SocketEvent) {
        self.sockets.events.push_back(event);
    }

    pub(super) fn transmit(&mut self, from: NodeId, to: NodeId, packet: SocketPacket) {
        let packet = Box::new(packet);
        self.emit(SocketEvent::Packet { from, to, packet });
    }

    pub(crate) fn listen(
        &mut self,
        host: NodeId,
        address: SocketAddr,
        backlog: u32,
        mut options: Options,
    ) -> io::Result<Binding> {
        // The standard library and tokio set it on their listeners. Other sockets were checked by `reserve`.
        options.values.insert(SocketOption::ReuseAddress, 1);
        let bound = self.sockets.tcp_binding(host, address, &options)?;
        let listener = Listener {
            buffers: self.sockets.buffers(&options),
            backlog: backlog.max(1) as usize,
            ready: VecDeque::new(),
            arrivals: 0,
            waiting: Waiters::default(),
        };
        self.sockets.host(host).listeners.insert(bound, listener);
        Ok(bound)
    }

    pub(crate) fn configure_listener(&mut self, host: NodeId, bound: Binding, options: &Options) {
        let buffers = self.sockets.buffers(options);
        if let Some(listener) = self.sockets.host(host).listeners.get_mut(&bound) {
            listener.buffers = buffers;
        }
    }

    /// Applies a socket's options to its connection.
    pub(crate) fn configure(&mut self, id: EndpointId, options: &Options) {
        let buffers = self.sockets.buffers(options);
        let timeouts = options.peer_timeouts();
        let keeps_alive = options.is_on(SocketOption::KeepAlive);
        let Some(end) = self.sockets.end(id) else {
            return;
        };
        end.on_close = if options.linger == Some(Duration::ZERO) {
            Close::Reset
        } else {
            Close::Graceful
        };
        // Setting another option must not restart the idle time.
        let changes_probes =
            (end.connection.has_keepalive(), end.connection.timeouts) != (keeps_alive, timeouts);
        if changes_probes {
            end.connection.timeouts = timeouts;
            end.connection.set_keepalive(self.now, keeps_alive);
        }
        if changes_probes || end.connection.buffers != buffers {
            self.change(id, |connection, _| connection.buffers = buffers);
        }
    }

    /// Accepts the listener's next connection, or returns `None` if that would block.
    pub(crate) fn accept(
        &mut self,
        host: NodeId,
        bound: Binding,
        task: Label,
        waker: &Waker,
    ) -> Option<io::Result<(EndpointId, SocketAddr)>> {
        loop {
            let listeners = &mut self.sockets.host(host).listeners;
            let Some(listener) = listeners.get_mut(&bound) else {
                return Some(Err(crashed()));
            };
            let Some(id) = listener.ready.pop_front() else {
                listener.waiting.add(waker, self.wakers);
                return None;
            };
            if let Some(end) = self.sockets.end(id) {
                end.listener = None;
                end.task = task;
                let remote = end.remote;
                self.note(id, ConnectionEvent::Accepted);
                return Some(Ok((id, remote)));
            }
        }
    }

    /// Returns a listener's readiness, and registers `waker` for the next connection.
    pub(crate) fn watch_listener(
        &mut self,
        host: NodeId,
        bound: Binding,
        waker: &Waker,
    ) -> Readiness {
        let listener = self.sockets.host(host).listeners.get_mut(&bound);
        let Some(listener) = listener else {
            return Readiness::default();
        };
        listener.waiting.add(waker, self.wakers);
        Readiness {
            readable: !listener.ready.is_empty(),
            arrivals: listener.arrivals,
            ..Readiness::default()
        }
    }

    pub(crate) fn stop_listening(&mut self, host: NodeId, bound: Binding) {
        if let Some(mut listener) = self.sockets.host(host).listeners.remove(&bound) {
            listener.waiting.wake(self.wakers);
            self.release_matching(Close::Reset, |end| end.listener == Some(bound));
        }
    }

    /// Starts connecting, on behalf of a task and its program.
    pub(crate) fn connect(
        &mut self,
        host: NodeId,
        from: Option<SocketAddr>,
        to: SocketAddr,
        options: &Options,
        (task, program): (Label, Option<Label>),
    ) -> io::Result<EndpointId> {
        let to = destination(to);
        let sockets = &self.sockets;
        let listens = |node| bound_at(&sockets.of(node).listeners, to).next().is_some();
        let peer_host = self.sockets.host_at(host, to, listens)?;
        let ip = match from {
            Some(from) if !from.ip().is_unspecified() => {
                self.sockets.check_bindable(host, from)?;
                self.sockets.check_route(host, from.ip(), to.ip())?;
                from.ip()
            }
            _ if to.ip().to_canonical().is_loopback() => localhost_for(to.ip()),
            _ => self.sockets.address_for(host, to.ip()),
        };
        let number = self.sockets.next_number();
        let port = from.map_or(0, |from| from.port());
        let port = self.sockets.connection_port(host, port, to)?;
        let variation = self.variation((host, port), (peer_host, to.port()));
        let buffers = self.sockets.buffers(options);
        let (hosts, addresses) = ((host, peer_host), (SocketAddr::new(ip, port), to));
        let connection = Connection::connecting(self.now, variation);
        let mut end = Endpoint::new(number, hosts, addresses, connection, self.now);
        end.task = task;
        end.program = program;
        end.owns_port = true;
        end.connection.timeouts = options.peer_timeouts();
        let id = self.insert(buffers, end);
        self.flush(id);
        Ok(id)
    }

    /// Chooses the behavior of an endpoint from the hosts and ports of its connection.
    fn variation(&self, local: (NodeId, u16), remote: (NodeId, u16)) -> TcpVariation {
        let (local_host, local_port) = local;
        let (remote_host, remote_port) = remote;
        if local_host == remote_host {
            return TcpVariation::NONE;
        }
        let coordinates = [
            local_host.0,
            local_port.into(),
            remote_host.0,
            remote_port.into(),
        ];
        let coordinates = coordinates.into_iter().map(u64::from);
        TcpVariation::choose(coordinates.fold(Key::new(self.seed, "tcp"), Key::with))
    }

    fn insert(&mut self, buffers: Buffers, mut end: Endpoint) -> EndpointId {
        end.connection.buffers = buffers;
        let number = end.number;
        let slot = self.sockets.ends.insert(end) as u32;
        EndpointId { slot, number }
    }

    /// Sends the endpoint's pending segments and schedules its next timer.
    pub(crate) fn flush(&mut self, id: EndpointId) {
        let now = self.now;
        let Sockets { ends, events, .. } = &mut *self.sockets;
        let Some(end) = ends
            .get_mut(id.slot as usize)
            .filter(|end| end.number == id.number)
        else {
            return;
        };
        while let Some(segment) = end.connection.next_segment(now) {
            let to = match end.peer {
                Some(peer) => Destination::Endpoint(peer),
                None => Destination::Port {
                    from: end.local,
                    to: end.remote,
                },
            };
            let packet = TcpPacket {
                from: id,
                to,
                port: end.remote.port(),
                segment,
            };
            events.push_back(SocketEvent::Segment {
                from: end.host,
                to: end.peer_host,
                packet: Box::new(SocketPacket::Tcp(packet)),
                sender: id,
                arrival: end.arrival,
            });
        }
        if end.connection.is_finished(now) {
            self.remove_endpoint(id);
            return;
        }
        // Keep an earlier entry: a spurious tick is cheaper than one entry per deadline.
        if let Some(due) = end.connection.deadline()
            && end.timer.is_none_or(|timer| due < timer.due)
        {
            // `timer_is_set` supplies the sequence number.
            end.timer = Some(Timer { due, sequence: 0 });
            events.push_back(SocketEvent::Timer { end: id, due });
        }
    }

    fn remove_endpoint(&mut self, id: EndpointId) {
        if self.sockets.end(id).is_none() {
            return;
        }
        let mut end = self.sockets.ends.remove(id.slot as usize);
        end.readers.wake(self.wakers);
        end.writers.wake(self.wakers);
        if end.owns_port {
            let sockets = self.sockets.host(end.host);
            sockets.release_port(end.local.port(), end.remote);
        }
    }

    /// Handles an endpoint's due entry in the event queue. Returns its host, unless the entry is stale.
    pub(crate) fn tick(&mut self, slot: u32, sequence: u64) -> Option<NodeId> {
        let end = self.sockets.ends.get_mut(slot as usize)?;
        end.timer.take_if(|timer| timer.sequence == sequence)?;
        let host = end.host;
        let id = EndpointId {
            slot,
            number: end.number,
        };
        self.change(id, Connection::tick);
        Some(host)
    }

    /// Processes an incoming segment.
    pub(crate) fn receive(&mut self, from: NodeId, to: NodeId, packet: &mut TcpPacket) {
        let segment = &mut packet.segment;
        let id = match packet.to {
            Destination::Endpoint(id) => id,
            Destination::Port {
                from: remote,
                to: local,
            } => {
                self.receive_syn(from, to, packet.from, remote, local, segment);
                return;
            }
        };
        let end = self
            .sockets
            .end(id)
            .filter(|end| end.peer.is_none_or(|peer| peer == packet.from));
        let Some(end) = end else {
            if segment.kind != SegmentKind::Reset {
                self.send_reset(to, from, id, packet.from);
            }
            return;
        };
        if segment.kind == SegmentKind::SynAck {
            end.peer = Some(packet.from);
        }
        if end.connection.is_accepted_by(segment)
            && let Some(bound) = end.listener
            && let Some(listener) = self.sockets.of(to).listeners.get(&bound)
            && listener.is_full()
        {
            // Drop the acknowledgement, as Linux does. The SYN-ACK is retransmitted.
            return;
        }
        self.change(id, |connection, now| connection.receive(now, segment));
    }

    /// Applies `change` to a connection, then wakes waiters and sends the resulting
    /// segments.
    pub(crate) fn change(&mut self, id: EndpointId, change: impl FnOnce(&mut Connection, u64)) {
        let now = self.now;
        let Some(end) = self.sockets.end(id) else {
            return;
        };
        let was_open = end.connection.is_open();
        let was_broken = end.connection.is_broken();
        change(&mut end.connection, now);
        if end.connection.is_readable() {
            end.readers.wake(self.wakers);
        }
        if end.connection.is_writable() {
            end.writers.wake(self.wakers);
        }
        let opens = !was_open && end.connection.is_open();
        let breaks = !was_broken && end.connection.is_broken();
        let listener = end.listener;
        if breaks && (was_open || listener.is_none()) {
            self.note_abort(id);
        }
        if let Some(listener) = listener
            && (opens || breaks && !was_open)
        {
            self.on_handshake_end(id, listener);
        }
        self.flush(id);
    }

    /// Updates the listener after a handshake has completed or failed.
    fn on_handshake_end(&mut self, id: EndpointId, bound: Binding) {
        let Some(end) = self.sockets.end(id) else {
            return;
        };
        let host = end.host;
        if !end.connection.is_open() {
            end.connection.release(self.now, Close::Reset);
            return;
        }
        let listeners = &mut self.sockets.host(host).listeners;
        if let Some(listener) = listeners.get_mut(&bound) {
            listener.ready.push_back(id);
            listener.arrivals += 1;
            listener.waiting.wake(self.wakers);
        }
    }

    /// Processes a connection request.
    fn receive_syn(
        &mut self,
        from: NodeId,
        host: NodeId,
        peer: EndpointId,
        remote: SocketAddr,
        local: SocketAddr,
        segment: &Segment,
    ) {
        let listeners = bound_at(&self.sockets.of(host).listeners, local);
        let Some(bound) = listeners.max_by_key(|bound| bound.rank(self.seed, from, remote)) else {
            let no_endpoint = EndpointId {
                slot: u32::MAX,
                number: 0,
            };
            self.send_reset(host, from, no_endpoint, peer);
            return;
        };
        let number = self.sockets.next_number();
        let listeners = &mut self.sockets.host(host).listeners;
        let Some(listener) = listeners.get_mut(&bound) else {
            return;
        };
        if listener.is_full() {
            // Drop the SYN, as Linux does. The client retransmits it.
            return;
        }
        let buffers = listener.buffers;
        let variation = self.variation((host, local.port()), (from, remote.port()));
        let addresses = (reported(bound, local), reported(bound, remote));
        let connection = Connection::accepting(self.now, segment, variation);
        let mut end = Endpoint::new(number, (host, from), addresses, connection, self.now);
        end.peer = Some(peer);
        end.listener = Some(bound);
        let id = self.insert(buffers, end);
        self.flush(id);
    }

    /// Sends a reset for a connection that does not exist.
    fn send_reset(&mut self, host: NodeId, to_host: NodeId, from: EndpointId, to: EndpointId) {
        let packet = TcpPacket {
            from,
            to: Destination::Endpoint(to),
            port: 0,
            segment: Segment::reset(self.now),
        };
        let packet = SocketPacket::Tcp(packet);
        self.transmit(host, to_host, packet);
    }

    /// Handles a crash. The seed chooses between a killed process, whose sockets the
    /// operating system closes, and a power failure, which sends nothing.
    pub(crate) fn crash(&mut self, host: NodeId, incarnation: u32) {
        let key = Key::new(self.seed, "killed")
            .with(u64::from(host.0))
            .with(u64::from(incarnation));
        if !self.sockets.is_concluded && key.chance(0.5) {
            self.exit(host, Exit::Killed);
            self.sockets.host(host).vacancy = Vacancy::AfterProgramCrash;
            return;
        }
        self.emit(SocketEvent::Crashed(host, CrashKind::PowerFailure));
        self.unbind(host);
        let sockets = std::mem::take(self.sockets.host(host));
        self.sockets.host(host).last_port = sockets.last_port;
        for id in self.select(|end| end.host == host) {
            self.remove_endpoint(id);
        }
    }

    /// Closes the sockets that a program left open when it exited or was killed.
    pub(crate) fn exit(&mut self, host: NodeId, exit: Exit) {
        let is_killed = exit == Exit::Killed;
        if is_killed {
            self.emit(SocketEvent::Crashed(host, CrashKind::Killed));
        }
        self.unbind(host);
        self.sockets.host(host).vacancy = Vacancy::AfterExit;
        if self.sockets.is_concluded {
            return;
        }
        // Reset the connections that were never accepted.
        self.release_matching(Close::Reset, |end| {
            end.host == host && end.listener.is_some()
        });
        for id in self.select(|end| end.host == host && !end.connection.is_released()) {
            if let Some(end) = self.sockets.end(id) {
                end.is_orphan = is_killed;
                end.connection.release(self.now, end.on_close);
            }
            self.flush(id);
        }
    }

    /// Closes the connections that a host has opened at or after the time `since`.
    pub(crate) fn close_since(&mut self, host: NodeId, since: u64) {
        self.release_matching(Close::Graceful, |end| {
            end.host == host && end.opened_at >= since && !end.connection.is_released()
        });
    }

    /// Removes the listeners, UDP sockets and reserved ports of a host.
    fn unbind(&mut self, host: NodeId) {
        let sockets = self.sockets.host(host);
        sockets.reserved.clear();
        for mut listener in std::mem::take(&mut sockets.listeners).into_values() {
            listener.waiting.wake(self.wakers);
        }
        for mut socket in std::mem::take(&mut sockets.udp).into_values() {
            socket.readers.wake(self.wakers);
        }
    }

    /// Closes the matching connections on behalf of the program.
    fn release_matching(&mut self, close: Close, predicate: impl Fn(&Endpoint) -> bool) {
        for id in self.select(predicate) {
            if let Some(end) = self.sockets.end(id) {
                end.connection.release(self.now, close);
            }
            self.flush(id);
        }
    }

    pub(crate) fn select(&self, predicate: impl Fn(&Endpoint) -> bool) -> Vec<EndpointId> {
        let selected = self
            .sockets
            .ends
            .iter()
            .filter(|(_, end)| predicate(end))
            .map(|(key, end)| EndpointId {
                slot: key as u32,
                number: end.number,
            });
        selected.collect()
    }

    /// Closes an endpoint at the program's request.
    pub(crate) fn close(&mut self, id: EndpointId) {
        // The simulator runs the destructors of a killed program, which must have no effect.
        let Some(end) = self.sockets.end(id).filter(|end| !end.is_orphan) else {
            return;
        };
        let connection = &mut end.connection;
        if !connection.is_broken() {
            let written = connection.written();
            let received = connection.received();
            self.note(id, ConnectionEvent::Closed { written, received });
        }
        if let Some(end) = self.sockets.end(id) {
            end.connection.release(self.now, end.on_close);
        }
        self.flush(id);
    }

    /// Records in the trace why a connection was aborted.
    fn note_abort(&mut self, id: EndpointId) {
        let Some(end) = self.sockets.end(id) else {
            return;
        };
        let event = match end.connection.error() {
            Some(_) if end.is_reset_by_fault => ConnectionEvent::ResetByFault,
            Some(Errno::ECONNREFUSED) => ConnectionEvent::Refused,
            Some(Errno::ETIMEDOUT) => ConnectionEvent::TimedOut,
            Some(_) => ConnectionEvent::Reset,
            None => return,
        };
        self.note(id, event);
    }

    /// Records a connection event in the trace.
    pub(crate) fn note(&mut self, id: EndpointId, event: ConnectionEvent) {
        if let Some(end) = self.sockets.get(id) {
            let description = Box::new(self.sockets.describe(end));
            self.emit(SocketEvent::Connection(description, event));
        }
    }
}
